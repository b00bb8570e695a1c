//! Keeps all clients, including super users, from changing the audit topic.
//!
//! | Action | Where it is stopped |
//! |---|---|
//! | Produce, DeleteRecords, a producer's AddPartitionsToTxn | The authorization checks, in `access` |
//! | Creating, deleting, extending or configuring the topic | [`send_unless_protected`] |
//! | Transaction markers | [`Broker::is_protected_topic`] and [`Broker::ignores_marker`] |
//! | Dead-letter records | `shares::dead_letters` |
//!
//! Reassignments and leader elections stay possible, because they repair the topic.
//!
//! ACLs cannot distinguish a broker from a super user. A broker that writes to the audit topic
//! therefore presents its incarnation ID, which only the metadata log holds.

use ottla_audit::TOPIC;
use ottla_coordinator_runtime::TransactionMarker;
use ottla_metadata::{MetadataImage, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::incremental_alter_configs_request::AlterableConfig;
use ottla_wire::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, ProduceRequest, RequestBody, ResponseBody,
};

use super::has_credential;
use super::topic::MIN_ISR;
use crate::api::error_response;
use crate::broker::Broker;

impl Broker {
    /// Returns true for the audit topic while auditing is enabled.
    pub(crate) fn is_protected_topic(&self, topic: &str) -> bool {
        topic == TOPIC && self.audit().is_some()
    }

    /// Returns true if another broker is writing its events. `fields` are the tagged fields of the
    /// topic in its produce request.
    #[inline]
    pub(crate) fn is_audit_write(&self, topic: &str, fields: &[RawTaggedField]) -> bool {
        !fields.is_empty()
            && self.is_protected_topic(topic)
            && has_credential(fields, &self.image())
    }

    /// Returns true for a produce request with another broker's events.
    #[inline]
    pub(crate) fn is_audit_request(&self, request: &ProduceRequest) -> bool {
        matches!(request.topic_data.as_slice(),
            [topic] if self.is_audit_write(&topic.name, &topic.unknown_tagged_fields))
    }

    /// Returns true for a marker in the audit topic that would end no transaction. A transaction
    /// can be open there only if it began before auditing was enabled.
    pub(crate) fn ignores_marker(&self, marker: &TransactionMarker) -> bool {
        if !self.is_protected_topic(&marker.topic) {
            return false;
        }
        let partition = self.replicas.find(&marker.topic, marker.partition, &self.image());
        partition.and_then(|partition| partition.active_producers()).is_ok_and(|producers| {
            !producers.iter().any(|producer| {
                producer.producer_id == marker.ended.producer.producer_id
                    && producer.current_transaction_start_offset >= 0
            })
        })
    }
}

/// Passes a request to `send` without its changes to the audit topic, and adds a denial for each of
/// them to the response.
///
/// # Errors
/// Returns the error from `send`.
pub async fn send_unless_protected<F: Future<Output = Result<ResponseBody, ErrorCode>>>(
    mut request: RequestBody,
    version: i16,
    image: &MetadataImage,
    send: impl FnOnce(RequestBody) -> F,
) -> Result<ResponseBody, ErrorCode> {
    let denied = take_protected(&mut request, image).and_then(|protected| {
        error_response(&protected, version, ErrorCode::TopicAuthorizationFailed)
    });
    let mut response = send(request).await?;
    if let Some(denied) = denied {
        append(&mut response, denied);
    }
    Ok(response)
}

/// Returns true if a configuration resource is the audit topic.
pub(super) fn is_about_audit_topic(resource_type: i8, name: &str) -> bool {
    resource_type == ResourceType::Topic.code() && name == TOPIC
}

/// Moves the changes to the audit topic into a separate request, which may be empty.
fn take_protected(request: &mut RequestBody, image: &MetadataImage) -> Option<RequestBody> {
    Some(match request {
        RequestBody::CreateTopics(request) => {
            // A name that differs only in periods and underscores would collide with the topic.
            let topics =
                request.topics.extract_if(.., |topic| topic.name.replace('.', "_") == TOPIC);
            CreateTopicsRequest { topics: topics.collect(), ..Default::default() }.into()
        }
        RequestBody::CreatePartitions(request) => {
            let topics = request.topics.extract_if(.., |topic| topic.name == TOPIC).collect();
            CreatePartitionsRequest { topics, ..Default::default() }.into()
        }
        RequestBody::DeleteTopics(request) => {
            let id = image.topics.by_name(TOPIC).map(|topic| topic.id);
            let topic_names = request.topic_names.extract_if(.., |name| name == TOPIC).collect();
            let topics = request.topics.extract_if(.., |topic| {
                topic.name.as_deref() == Some(TOPIC) || Some(topic.topic_id) == id
            });
            DeleteTopicsRequest { topic_names, topics: topics.collect(), ..Default::default() }
                .into()
        }
        RequestBody::AlterConfigs(request) => {
            let resources = request.resources.extract_if(.., |resource| {
                is_about_audit_topic(resource.resource_type, &resource.resource_name)
            });
            AlterConfigsRequest { resources: resources.collect(), ..Default::default() }.into()
        }
        RequestBody::IncrementalAlterConfigs(request) => {
            let resources = request.resources.extract_if(.., |resource| {
                is_about_audit_topic(resource.resource_type, &resource.resource_name)
                    && !resource.configs.iter().all(is_needed_for_repair)
            });
            IncrementalAlterConfigsRequest { resources: resources.collect(), ..Default::default() }
                .into()
        }
        _ => return None,
    })
}

/// Returns true for the changes to the topic's settings that clients may make. A higher minimum ISR
/// could be used to stop all writes.
fn is_needed_for_repair(config: &AlterableConfig) -> bool {
    match config.name.as_str() {
        MIN_ISR => {
            config.config_operation == 0 && matches!(config.value.as_deref(), Some("1" | "2"))
        }
        "leader.replication.throttled.replicas" | "follower.replication.throttled.replicas" => true,
        _ => false,
    }
}

fn append(response: &mut ResponseBody, denied: ResponseBody) {
    use ResponseBody::{
        AlterConfigs, CreatePartitions, CreateTopics, DeleteTopics, IncrementalAlterConfigs,
    };
    match (response, denied) {
        (CreateTopics(all), CreateTopics(denied)) => all.topics.extend(denied.topics),
        (CreatePartitions(all), CreatePartitions(denied)) => all.results.extend(denied.results),
        (DeleteTopics(all), DeleteTopics(denied)) => all.responses.extend(denied.responses),
        (AlterConfigs(all), AlterConfigs(denied)) => all.responses.extend(denied.responses),
        (IncrementalAlterConfigs(all), IncrementalAlterConfigs(denied)) => {
            all.responses.extend(denied.responses);
        }
        _ => {}
    }
}
