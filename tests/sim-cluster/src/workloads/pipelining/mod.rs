//! Idempotent producers that speak the protocol directly and behave like librdkafka's and Java's.
//!
//! Ottla's producer avoids the races that pipelining opens, so it cannot show whether the broker is
//! safe for these producers. `model` makes the decisions, and this module performs the I/O.

mod model;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt as _, StreamExt as _};
use ottla_client::cluster::{Target, Topics};
use ottla_client::connection::Connection;
use ottla_client::{Cluster, TopicPartition};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use ottla_wire::records::BatchOptions;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::model::{Attempt, Library, Model, RETRY_BACKOFF};
use super::actor::{Actor, IsDone, REQUEST_TIMEOUT};
use super::payload;
use crate::history::{Event, Session, Value, Write};
use crate::world::now_ms;
use crate::{coverage, trace};

/// Long enough for most faults to end.
const ERROR_DELAY_MAX_MS: u64 = 4_000;

/// An attempt with its base offset or error.
type Response = (Attempt, Result<i64, ErrorCode>);

/// Sends batches without waiting for their acknowledgments.
pub(super) async fn run(actor: &Actor, topic: &str, is_done: IsDone<'_>) -> Result<()> {
    let (session, cluster) = actor.connect(&actor.client_config());
    let partitions = cluster.metadata_of(&[topic]).await?.partitions_of(topic);
    ensure!(!partitions.is_empty(), "{topic} does not exist");
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let response = cluster.send(&Target::Any, &request).await?;
    ensure!(response.error_code == 0, "there is no producer ID: {response:?}");

    let library = actor.rng.pick(&[Library::Librdkafka, Library::Java]);
    let mut producer = Producer {
        actor,
        session,
        cluster: &cluster,
        producer_id: response.producer_id,
        version: if library == Library::Java { 13 } else { 10 },
        latency: Duration::from_millis(actor.rng.pick(&[0, 0, 100, 400])),
        model: Model::new(library, partitions.len()),
        partitions,
        links: BTreeMap::new(),
    };
    let refresh_interval = Duration::from_millis(actor.rng.pick(&[100, 500, 2000]));
    let refresh = async {
        loop {
            sleep(refresh_interval).await;
            let _ = cluster.refresh_once(Topics::Named { names: &[topic], create: false }).await;
        }
    };
    tokio::select! {
        biased;
        result = producer.run(is_done) => result,
        never = refresh => never,
    }
}

/// The connection to one broker.
struct Link {
    connection: Connection,
    responses: FuturesOrdered<BoxFuture<'static, Response>>,
    /// Includes a response that has arrived but is delayed.
    in_flight: usize,
}

struct Producer<'a> {
    actor: &'a Actor,
    session: Session,
    /// Provides only the metadata.
    cluster: &'a Cluster,
    producer_id: i64,
    /// The version of Produce, which determines whether a request has topic names or IDs.
    version: i16,
    /// The minimum time until a response is read.
    latency: Duration,
    model: Model,
    partitions: Vec<TopicPartition>,
    links: BTreeMap<i32, Link>,
}

impl Producer<'_> {
    async fn run(&mut self, is_done: IsDone<'_>) -> Result<()> {
        let actor = self.actor;
        loop {
            let mut pause = actor.pause_writes().boxed();
            loop {
                self.send().await?;
                let response = tokio::select! {
                    biased;
                    response = self.receive() => response,
                    () = &mut pause => break,
                };
                let Some((broker, response)) = response else { continue };
                if response.1.is_err() && actor.misbehaves(2) {
                    self.send_before_error(response.0.partition).await?;
                }
                self.complete(broker, &response)?;
            }
            if is_done() {
                break;
            }
            self.add_batch(actor.rng.below(self.partitions.len() as u64) as usize);
        }
        let flush = async {
            while !self.model.is_empty() {
                self.send().await?;
                if let Some((broker, response)) = self.receive().await {
                    self.complete(broker, &response)?;
                }
            }
            Ok(())
        };
        timeout(REQUEST_TIMEOUT, flush).await.context("some sends are unfinished")?
    }

    /// Sends another batch just before an error is read. The error is late, as on a slow network, so
    /// the partition may have recovered.
    async fn send_before_error(&mut self, index: usize) -> Result<()> {
        if self.model.has_room(index) {
            self.actor.sleep(self.actor.millis(0..ERROR_DELAY_MAX_MS)).await;
            self.add_batch(index);
        }
        self.send().await
    }

    fn add_batch(&mut self, index: usize) {
        if !self.model.has_room(index) {
            return;
        }
        let write = Write {
            session: self.session,
            partition: self.partitions[index].clone(),
            is_idempotent: true,
            transaction: None,
            source: None,
        };
        // A batch must fit in the smallest segment.
        let count = self.actor.rng.pick(&[1, 1, 2]);
        let values: Vec<_> = (0..count).map(|_| Value(self.actor.next_id())).collect();
        for value in &values {
            self.actor.history().record(Event::Sent(*value, write.clone()));
        }
        self.model.add(index, values);
    }

    /// Sends every batch that may be sent now.
    async fn send(&mut self) -> Result<()> {
        for index in 0..self.partitions.len() {
            let metadata = self.cluster.metadata();
            let partition = self.partitions[index].clone();
            let Ok(leader) = metadata.leader(&partition) else { continue };
            if self.model.is_empty() || !self.connect(leader.id, &leader.address()).await {
                continue;
            }
            while let Some(attempt) = self.model.take(index, leader.id, trace::now()) {
                let options = BatchOptions {
                    producer_id: self.producer_id,
                    producer_epoch: attempt.epoch,
                    base_sequence: attempt.sequence,
                    ..BatchOptions::default()
                };
                let topic_id = metadata.topic_id(&partition.topic);
                let request =
                    payload::request(topic_id, &partition, &attempt.values, options, now_ms())?;
                self.start(leader.id, attempt, &request).await;
            }
        }
        Ok(())
    }

    /// Returns true if there is a connection. As in the real producers, all requests on a closed
    /// connection fail before a new one is opened.
    async fn connect(&mut self, broker: i32, address: &str) -> bool {
        if let Some(link) = self.links.get(&broker)
            && !(link.connection.is_closed() && link.in_flight == 0)
        {
            return !link.connection.is_closed();
        }
        let Ok(connection) = self.actor.open(address).await else { return false };
        self.links
            .insert(broker, Link { connection, responses: FuturesOrdered::new(), in_flight: 0 });
        true
    }

    async fn start(&mut self, broker: i32, attempt: Attempt, request: &ProduceRequest) {
        let link = self.links.get_mut(&broker).expect("the caller has connected");
        let pending = link.connection.start(request, self.version).await;
        let readable_at = Instant::now() + self.latency;
        link.in_flight += 1;
        link.responses.push_back(Box::pin(async move {
            let response = async { pending?.response(REQUEST_TIMEOUT).await }.await;
            sleep_until(readable_at).await;
            (attempt, response.map_or(Err(ErrorCode::NetworkException), |it| result(&it)))
        }));
    }

    /// Returns the next response and its broker, or `None` when a retry may be due. The future is
    /// cancel-safe.
    async fn receive(&mut self) -> Option<(i32, Response)> {
        let next = poll_fn(|context| {
            for (broker, link) in &mut self.links {
                if let Poll::Ready(Some(response)) = link.responses.poll_next_unpin(context) {
                    return Poll::Ready((*broker, response));
                }
            }
            Poll::Pending
        });
        timeout(RETRY_BACKOFF, next).await.ok()
    }

    fn complete(&mut self, broker: i32, (attempt, result): &Response) -> Result<()> {
        self.links.get_mut(&broker).expect("a link with requests is kept").in_flight -= 1;
        tracing::debug!(producer_id = self.producer_id, ?attempt, ?result, "a batch has a result");
        for event in self.model.complete(attempt, *result, trace::now())? {
            self.actor.history().record(event);
        }
        Ok(())
    }
}

fn result(response: &ProduceResponse) -> Result<i64, ErrorCode> {
    let result = payload::base_offset(response);
    // A partition that lacks replicas returns the same error without a message.
    let has_message = response.responses[0].partition_responses[0].error_message.is_some();
    if result == Err(ErrorCode::NotEnoughReplicas) && has_message {
        coverage::hit("pipelined batch held back");
    }
    result
}
