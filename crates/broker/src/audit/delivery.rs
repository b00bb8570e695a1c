//! Writes events to the audit topic, and keeps the topic in shape.
//!
//! A batch is retried until the leader acknowledges it, so a failover can duplicate events.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_audit::TOPIC;
use ottla_ids::NodeId;
use ottla_time::ExponentialBackoff;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{ErrorCode, Uuid};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::Audit;
use super::topic::TopicSettings;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::producer::{InternalProducer, OutgoingBatch};

const RETRY_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// A broker's writer for the audit topic.
pub struct TopicWriter {
    broker: Arc<Broker>,
    audit: Arc<Audit>,
    settings: TopicSettings,
    credential: RawTaggedField,
    producer: InternalProducer,
    /// The ID of the topic whose settings this broker has checked. Checking only once keeps brokers
    /// with different settings from undoing each other's changes during a rolling restart.
    checked_topic: Mutex<Option<Uuid>>,
}

impl TopicWriter {
    /// Creates the writer. Returns `None` if the broker does not audit.
    #[must_use]
    pub fn new(broker: &Arc<Broker>, settings: TopicSettings) -> Option<Self> {
        let audit = Arc::clone(broker.audit()?);
        let credential = audit.credential_field()?;
        let producer = InternalProducer::new(broker.node_id, &broker.replicas, "audit")
            .with_topic_field(credential.clone());
        let broker = Arc::clone(broker);
        Some(Self {
            broker,
            audit,
            settings,
            credential,
            producer,
            checked_topic: Mutex::default(),
        })
    }

    /// Writes events, and waits until all in-sync replicas have them.
    ///
    /// # Errors
    /// Returns the reason for a failure, after which the events may or may not be in the topic.
    pub async fn write(&self, events: &[Bytes]) -> Result<(), String> {
        let leader = self.prepare_topic().await?;
        let now_ms = self.broker.clock.now_ms();
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for event in events {
            builder.append(now_ms, None, Some(event), &[]).map_err(|error| error.to_string())?;
        }
        let batch = builder.build().map_err(|error| error.to_string())?.freeze();
        let outgoing = OutgoingBatch { topic: TOPIC.to_owned(), partition: 0, batch };
        let sent = self.producer.send(leader, outgoing, now_ms).await;
        sent.map_err(|code| format!("cannot write to {TOPIC}: {}", code.name()))
    }

    /// Delivers this node's events, until the future is dropped.
    pub async fn run(&self) {
        let recorder = &self.audit.recorder;
        let mut backoff = RETRY_BACKOFF;
        loop {
            let Some(batch) = recorder.batch() else {
                recorder.events_queued().await;
                continue;
            };
            match self.write(&batch.events).await {
                Ok(()) => {
                    recorder.acknowledge(batch.last_id);
                    backoff.reset();
                }
                Err(error) => {
                    tracing::debug!(error, "retrying the delivery of audit events");
                    recorder.delivery_failed(error);
                    sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Creates the topic or corrects its settings if necessary, and returns its leader.
    async fn prepare_topic(&self) -> Result<NodeId, String> {
        let mut checked_topic = self.checked_topic.lock().await;
        let image = Arc::clone(&self.broker.image());
        let Some(topic) = image.topics.by_name(TOPIC) else {
            self.send(self.settings.creation(&image).into()).await?;
            return Err(format!("{TOPIC} is being created"));
        };
        if *checked_topic != Some(topic.id) {
            if let Some(correction) = self.settings.correction(&image) {
                self.send(correction.into()).await?;
                tracing::info!("applied the audit settings to the topic {TOPIC}");
            }
            *checked_topic = Some(topic.id);
        }
        Ok(topic.partition(0).map_or(NodeId::NONE, |partition| partition.leader))
    }

    /// Sends a request about the topic to the controller.
    async fn send(&self, mut request: RequestBody) -> Result<(), String> {
        let fields = match &mut request {
            RequestBody::CreateTopics(request) => &mut request.unknown_tagged_fields,
            RequestBody::IncrementalAlterConfigs(request) => &mut request.unknown_tagged_fields,
            other => unreachable!("{} does not maintain the audit topic", other.api_key()),
        };
        fields.push(self.credential.clone());
        let api = request.api_key();
        let version = *api.stable_versions().end();
        let (code, message) =
            match self.broker.controller.send(request, version, Requester::BROKER).await {
                Ok(response) => first_result(response),
                Err(code) => (code.code(), None),
            };
        match ErrorCode::from_code(code) {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => Ok(()),
            code => {
                let message = message.unwrap_or_default();
                Err(format!("{api} failed for {TOPIC}: {} {message}", code.name()))
            }
        }
    }
}

/// Returns the error code and message for the only item of a request.
fn first_result(response: ResponseBody) -> (i16, Option<String>) {
    let result = match response {
        ResponseBody::CreateTopics(response) => {
            response.topics.into_iter().next().map(|topic| (topic.error_code, topic.error_message))
        }
        ResponseBody::IncrementalAlterConfigs(response) => {
            let resource = response.responses.into_iter().next();
            resource.map(|resource| (resource.error_code, resource.error_message))
        }
        _ => None,
    };
    result.unwrap_or((ErrorCode::UnknownServerError.code(), None))
}
