//! The sender task, which drains the accumulator, sends the batches to brokers and handles the
//! responses.
//!
//! The task owns the producer ID and epoch, the in-flight request counts and the time of the next
//! drain.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client_core::cluster::{Backoff, Topics};
use ottla_client_core::{ApiError, Cluster, Error, Target, TopicPartition};
use ottla_wire::ErrorCode;
use ottla_wire::messages::InitProducerIdRequest;
use ottla_wire::messages::produce_response::PartitionProduceResponse;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use super::accumulator::{Accumulator, DrainContext, DrainResult};
use super::availability::Availability;
use super::batch::{Millis, SealedBatch};
use super::batch_action::{BatchAction, BatchContext, is_unwritten, next_action};
use super::broker_channel::{self, ProduceJob, ProduceResult, RequestError, TransactionContext};
use super::config::ProducerConfig;
use super::delivery::BatchResult;
use super::metrics;
use super::sequences::ProducerIdentity;
use super::transactions::{CompletedRequest, TransactionManager, exchange};

/// Capacity of the event queue. The per-broker tasks wait when it is full, so this limits memory
/// rather than the number of requests.
const EVENTS_QUEUED_MAX: usize = 64;

/// Delay before refreshing metadata for partitions without a leader.
const LEADER_WAIT: Duration = Duration::from_millis(100);

/// State shared by the producer and the sender.
pub(super) struct Shared {
    pub(super) config: ProducerConfig,
    pub(super) cluster: Cluster,
    /// Lock order: `accumulator` before `transactions`.
    pub(super) accumulator: Mutex<Accumulator>,
    /// Present only if `transactional.id` is set.
    pub(super) transactions: Option<Mutex<TransactionManager>>,
    pub(super) availability: Mutex<Availability>,
    pub(super) wake: Notify,
    pub(super) closing: AtomicBool,
    /// Whether all clones of the producer have been dropped, in which case no caller can be waiting
    /// for a transaction.
    pub(super) is_dropped: AtomicBool,
    /// The fatal error that stopped the producer.
    pub(super) fatal: OnceLock<Error>,
    pub(super) started: Instant,
}

impl Shared {
    pub(super) fn now(&self) -> Millis {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Results of tasks that the sender started.
pub(super) enum Event {
    /// A Produce request succeeded or failed.
    ProduceCompleted(ProduceResult),
    /// A producer ID request succeeded or failed.
    ProducerIdReceived(Result<ProducerIdentity, Error>),
    /// A metadata refresh succeeded or failed.
    MetadataRefreshed,
    /// A transactional request to a coordinator succeeded or failed.
    TransactionRequestCompleted(CompletedRequest),
}

#[derive(Default)]
struct BrokerChannel {
    jobs: Option<mpsc::Sender<ProduceJob>>,
    in_flight: usize,
    /// End of the throttle time (KIP-219).
    throttled_until: Option<Instant>,
}

/// The sending side of a producer.
pub(super) struct Sender {
    shared: Arc<Shared>,
    links: HashMap<i32, BrokerChannel>,
    events: mpsc::Receiver<Event>,
    event_sender: mpsc::Sender<Event>,
    identity: Option<ProducerIdentity>,
    requesting_producer_id: bool,
    refreshing: bool,
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let (event_sender, events) = mpsc::channel(EVENTS_QUEUED_MAX);
        Self {
            shared,
            links: HashMap::new(),
            events,
            event_sender,
            identity: None,
            requesting_producer_id: false,
            refreshing: false,
        }
    }

    /// Runs until the producer is closed and all pending work has completed.
    pub(super) async fn run(mut self) {
        loop {
            let next = self.step();
            if self.shared.closing.load(Ordering::Acquire)
                && self.shared.accumulator.lock().is_empty()
                && !self.is_awaited_by_transaction()
            {
                return;
            }
            let shared = Arc::clone(&self.shared);
            let deadline = next.map(|at| shared.started + Duration::from_millis(at));
            tokio::select! {
                biased;
                event = self.events.recv() => {
                    let mut event = event;
                    while let Some(happened) = event {
                        self.handle(happened);
                        event = self.events.try_recv().ok();
                    }
                }
                () = shared.wake.notified() => {}
                () = sleep_until(deadline) => {}
            }
        }
    }

    /// Sends all batches that are ready; returns the time of the next step.
    fn step(&mut self) -> Option<Millis> {
        let shared = Arc::clone(&self.shared);
        let now = shared.now();
        let mut accumulator = shared.accumulator.lock();
        let expires = accumulator.expire(now);
        let mut transactions = shared.transactions.as_ref().map(Mutex::lock);
        if let Some(transactions) = &mut transactions {
            self.advance_transaction(transactions, &mut accumulator);
            self.identity = transactions.identity();
            if self.identity.is_none() {
                return expires;
            }
        } else if shared.config.idempotence && self.identity.is_none() {
            let has_batches = !accumulator.is_empty();
            drop(accumulator);
            if has_batches {
                self.init_producer_id();
            }
            return expires;
        }
        let image = shared.cluster.metadata();
        let leader = |key: &TopicPartition| {
            let leader = image.partition(&key.topic, key.partition)?.leader?;
            image.nodes.contains_key(&leader).then_some(leader)
        };
        let in_flight_max = shared.config.in_flight_max;
        let clock = Instant::now();
        let may_send = |node: i32| {
            self.links.get(&node).is_none_or(|link| {
                link.in_flight < in_flight_max
                    && link.throttled_until.is_none_or(|until| until <= clock)
            })
        };
        let may_write = |key: &TopicPartition| {
            transactions.as_ref().is_none_or(|transactions| transactions.may_write(key))
        };
        let drain_context = DrainContext {
            leader: &leader,
            may_send: &may_send,
            may_write: &may_write,
            identity: self.identity,
            is_ending: transactions.as_ref().is_some_and(|transactions| transactions.is_ending()),
        };
        let drained = accumulator.drain(now, &drain_context);
        let transaction = transactions.as_ref().map(|transactions| TransactionContext {
            transactional_id: Arc::clone(transactions.transactional_id()),
            is_implicit: transactions.is_implicit(),
        });
        let has_failed = accumulator.has_failure();
        let topics = accumulator.topics();
        let mut availability = shared.availability.lock();
        for broker in &drained.busy {
            availability.mark_stalled(*broker, now);
        }
        availability
            .retain(|broker| accumulator.partitions().any(|key| leader(key) == Some(broker)));
        drop((availability, accumulator));
        let throttle_deadlines = self.links.values().filter_map(|link| link.throttled_until);
        let resumes = throttle_deadlines
            .filter(|until| *until > clock)
            .min()
            .map(|until| millis(until.duration_since(shared.started)) + 1);
        let is_fresh = || shared.cluster.is_fresh_for(topics.iter().map(|topic| &**topic));
        if !drained.leaderless.is_empty() || (!topics.is_empty() && !is_fresh()) {
            self.refresh(topics, !drained.leaderless.is_empty());
        }
        if let Some(mut transactions) = transactions {
            let is_lost = drained.needs_new_epoch && transactions.sequences_lost();
            if is_lost || has_failed {
                // The next step completes the transaction's pending calls.
                shared.wake.notify_one();
            }
        } else if drained.needs_new_epoch {
            self.bump_epoch();
        }
        let DrainResult { by_leader, next, .. } = drained;
        self.send_batches(by_leader, &image, transaction.as_ref());
        [next, expires, resumes].into_iter().flatten().min()
    }

    /// Advances the transaction: fails batches that must no longer be written, and sends the next
    /// coordinator request.
    fn advance_transaction(
        &self,
        transactions: &mut TransactionManager,
        accumulator: &mut Accumulator,
    ) {
        if let Some(error) = accumulator.take_failure() {
            transactions.send_failed(&error);
        }
        if let Some(error) = transactions.fatal_error() {
            accumulator.fail_all(&error);
        } else if let Some(error) = transactions.unsent_batch_error() {
            accumulator.fail_unwritten(&error);
        }
        let Some(request) = transactions.next_request(!accumulator.is_empty()) else { return };
        let cluster = self.shared.cluster.clone();
        let events = self.event_sender.clone();
        let timeout = self.shared.config.transaction_timeout;
        let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        tokio::spawn(async move {
            let result = exchange(&cluster, timeout_ms, request).await;
            let _ = events.send(Event::TransactionRequestCompleted(result)).await;
        });
    }

    /// Returns true while a call is waiting for a coordinator, or while a caller may still end the
    /// open transaction.
    fn is_awaited_by_transaction(&self) -> bool {
        let Some(transactions) = &self.shared.transactions else { return false };
        let transactions = transactions.lock();
        !self.shared.is_dropped.load(Ordering::Acquire)
            && (transactions.is_open() || transactions.is_busy())
    }

    fn send_batches(
        &mut self,
        by_leader: BTreeMap<i32, Vec<SealedBatch>>,
        image: &ottla_client_core::cluster::MetadataImage,
        transaction: Option<&TransactionContext>,
    ) {
        for (node, batches) in by_leader {
            metrics::record_sent_batches(&self.shared, &batches);
            let ids = batches.iter().map(|batch| {
                let topic = &batch.partition.topic;
                let id = image.topic(topic).map(|known| known.topic_id).unwrap_or_default();
                (Arc::clone(topic), id)
            });
            let transaction = transaction.cloned();
            let job = ProduceJob { topic_ids: ids.collect(), batches, transaction };
            let link = self.links.entry(node).or_default();
            let jobs = link.jobs.get_or_insert_with(|| {
                let (jobs, queue) = mpsc::channel(self.shared.config.in_flight_max);
                let cluster = self.shared.cluster.clone();
                let acks = self.shared.config.acks;
                tokio::spawn(broker_channel::run(
                    cluster,
                    node,
                    acks,
                    queue,
                    self.event_sender.clone(),
                ));
                jobs
            });
            match jobs.try_send(job) {
                Ok(()) => link.in_flight += 1,
                // The queue has room for all in-flight requests, so it can be full or closed only
                // if its task has exited.
                Err(mpsc::error::TrySendError::Full(job))
                | Err(mpsc::error::TrySendError::Closed(job)) => {
                    link.jobs = None;
                    for batch in job.batches {
                        self.retry_batch(batch);
                    }
                    self.shared.wake.notify_one();
                }
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::ProduceCompleted(report) => self.handle_produce_result(report),
            Event::MetadataRefreshed => self.refreshing = false,
            Event::TransactionRequestCompleted(result) => {
                if let Some(transactions) = &self.shared.transactions {
                    transactions.lock().handle_response(result);
                }
            }
            Event::ProducerIdReceived(Ok(identity)) => {
                self.requesting_producer_id = false;
                self.identity = Some(identity);
            }
            Event::ProducerIdReceived(Err(error)) => {
                self.requesting_producer_id = false;
                tracing::error!(%error, "failed to obtain a producer ID; the producer cannot send records");
                let _ = self.shared.fatal.set(error.clone());
                self.shared.accumulator.lock().fail_all(&error);
            }
        }
    }

    fn handle_produce_result(&mut self, report: ProduceResult) {
        let link = self.links.entry(report.node).or_default();
        link.in_flight = link.in_flight.saturating_sub(1);
        match report.result {
            Err(failure) => {
                self.shared.cluster.invalidate_metadata();
                self.log_rejection(report.node, &report.batches, &failure.error);
                self.shared.availability.lock().mark_stalled(report.node, self.shared.now());
                for batch in report.batches {
                    self.handle_request_error(batch, failure.clone());
                }
            }
            Ok(mut responses) => {
                self.shared.availability.lock().mark_responsive(report.node);
                metrics::record_throttle_time(&self.shared, responses.throttle);
                if !responses.throttle.is_zero() {
                    link.throttled_until = Some(Instant::now() + responses.throttle);
                }
                for batch in report.batches {
                    if responses.no_response {
                        self.complete_batch(batch, -1, None);
                        continue;
                    }
                    match responses.by_partition.remove(&batch.partition) {
                        Some(response) => self.handle_partition_response(batch, response),
                        None => {
                            let error = ErrorCode::UnknownServerError.into();
                            self.handle_request_error(
                                batch,
                                RequestError { error, was_sent: true },
                            );
                        }
                    }
                }
            }
        }
    }

    fn handle_partition_response(
        &mut self,
        mut batch: SealedBatch,
        response: PartitionProduceResponse,
    ) {
        let code = ErrorCode::from_code(response.error_code);
        batch.attempts += 1;
        batch.may_be_written |= code.is_error() && !is_unwritten(code);
        let is_next = batch.base_sequence.map(|_| self.shared.accumulator.lock().is_next(&batch));
        let context = BatchContext {
            code,
            record_count: batch.count,
            retries_left: self.retries_left(&batch),
            is_next,
            is_transactional: self.shared.transactions.is_some(),
        };
        if code.is_stale_metadata() {
            self.shared.cluster.invalidate_metadata();
        }
        match next_action(&context) {
            BatchAction::Done => {
                let time = Some(response.log_append_time_ms).filter(|time| *time >= 0);
                self.complete_batch(batch, response.base_offset, time);
            }
            BatchAction::Duplicate => self.complete_batch(batch, -1, None),
            BatchAction::Retry => self.retry_batch(batch),
            BatchAction::RetryWithNewEpoch => {
                self.shared.accumulator.lock().mark_sequence_mismatch(&batch.partition);
                self.retry_batch(batch);
            }
            BatchAction::Split => self.split(batch),
            BatchAction::Fail => {
                let rejection = ApiError { code, message: response.error_message };
                let record_errors = response
                    .record_errors
                    .into_iter()
                    .map(|record| {
                        let message = record.batch_index_error_message;
                        (
                            record.batch_index.max(0).unsigned_abs(),
                            ApiError { code, message }.into(),
                        )
                    })
                    .collect();
                let error = Error::from(rejection);
                self.abandon(&batch, &error);
                batch.completion.complete(BatchResult::Failed { error, record_errors });
            }
        }
    }

    fn complete_batch(&mut self, batch: SealedBatch, base_offset: i64, append_time: Option<i64>) {
        self.shared.accumulator.lock().complete(&batch);
        batch.completion.complete(BatchResult::Appended { base_offset, append_time });
    }

    /// Logs why records are held up even though their broker is reachable.
    fn log_rejection(&self, node: i32, batches: &[SealedBatch], error: &Error) {
        let has_batches = !error.is_retriable() && self.shared.cluster.is_transient(error);
        // Log with decreasing frequency. Logging every attempt would produce one line per second.
        if has_batches
            && batches.first().is_some_and(|batch| (batch.backoffs + 1).is_power_of_two())
        {
            tracing::warn!(node, %error, "authentication with the broker failed; records remain queued");
        }
    }

    /// Handles a batch whose request failed. Only requests that were sent count as attempts, so
    /// batches for an unreachable broker wait for `delivery.timeout.ms` regardless of `retries`.
    fn handle_request_error(
        &mut self,
        mut batch: SealedBatch,
        RequestError { error, was_sent }: RequestError,
    ) {
        batch.may_be_written |= was_sent;
        batch.attempts += u32::from(was_sent);
        if self.shared.cluster.is_transient(&error) && (!was_sent || self.retries_left(&batch)) {
            self.retry_batch(batch);
            return;
        }
        self.abandon(&batch, &error);
        batch.completion.fail(error);
    }

    /// Abandons a batch and fails its transaction.
    fn abandon(&self, batch: &SealedBatch, error: &Error) {
        self.shared.accumulator.lock().abandon(batch);
        if let Some(transactions) = &self.shared.transactions {
            transactions.lock().send_failed(error);
        }
    }

    fn retries_left(&self, batch: &SealedBatch) -> bool {
        batch.attempts <= self.shared.config.client.retries && !batch.completion.is_complete()
    }

    fn retry_batch(&mut self, mut batch: SealedBatch) {
        // The batch was already reported as expired. Writing it now would contradict that error.
        if batch.completion.is_complete() {
            self.shared.accumulator.lock().abandon(&batch);
            return;
        }
        let client = &self.shared.config.client;
        batch.backoffs = batch.backoffs.saturating_add(1);
        let backoff = Backoff::new(client.retry_backoff, client.retry_backoff_max);
        let delay = backoff.after(batch.backoffs, self.shared.cluster.random().next_u64());
        batch.not_before = self.shared.now() + millis(delay);
        let order = batch.order.clone();
        self.shared.accumulator.lock().requeue(&order, vec![batch]);
    }

    fn split(&mut self, batch: SealedBatch) {
        if batch.completion.is_complete() {
            self.shared.accumulator.lock().abandon(&batch);
            return;
        }
        let config = &self.shared.config;
        let order = batch.order.clone();
        let completion = Arc::clone(&batch.completion);
        let mut accumulator = self.shared.accumulator.lock();
        let partition = batch.partition.clone();
        match batch.split(config.compression, config.batch_size) {
            Ok(parts) => accumulator.requeue(&order, parts),
            Err(error) => {
                accumulator.discard(&partition, &order);
                let error = Error::Misuse { detail: error.to_string() };
                if let Some(transactions) = &self.shared.transactions {
                    transactions.lock().send_failed(&error);
                }
                completion.fail(error);
            }
        }
    }

    /// Bumps the epoch, or requests a new producer ID if the epoch is exhausted.
    fn bump_epoch(&mut self) {
        self.identity = self.identity.and_then(ProducerIdentity::next);
        match self.identity {
            Some(_) => self.shared.wake.notify_one(),
            None => self.init_producer_id(),
        }
    }

    fn init_producer_id(&mut self) {
        if std::mem::replace(&mut self.requesting_producer_id, true) {
            return;
        }
        let cluster = self.shared.cluster.clone();
        let events = self.event_sender.clone();
        tokio::spawn(async move {
            let identity = producer_id(&cluster).await;
            let _ = events.send(Event::ProducerIdReceived(identity)).await;
        });
    }

    fn refresh(&mut self, topics: Vec<Arc<str>>, after_wait: bool) {
        if std::mem::replace(&mut self.refreshing, true) {
            return;
        }
        let cluster = self.shared.cluster.clone();
        let events = self.event_sender.clone();
        let create = self.shared.config.create_topics;
        tokio::spawn(async move {
            let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
            if after_wait && cluster.is_fresh_for(names.iter().copied()) {
                tokio::time::sleep(LEADER_WAIT).await;
            }
            let named = Topics::Named { names: &names, create };
            if let Err(error) = cluster.refresh_once(named).await {
                tracing::debug!(%error, "metadata refresh failed");
                tokio::time::sleep(cluster.config().retry_backoff).await;
            }
            let _ = events.send(Event::MetadataRefreshed).await;
        });
    }
}

async fn producer_id(cluster: &Cluster) -> Result<ProducerIdentity, Error> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..InitProducerIdRequest::default()
    };
    // Retry indefinitely. Records that are waiting for the ID expire independently, and later
    // records still need it.
    let mut retry = cluster.wait_within("InitProducerId", Duration::MAX);
    loop {
        let result = cluster.send(&Target::Any, &request).await;
        let checked = result.and_then(|response| {
            ApiError::check(response.error_code, None)?;
            Ok(ProducerIdentity {
                producer_id: response.producer_id,
                epoch: response.producer_epoch,
            })
        });
        match checked {
            Ok(identity) => return Ok(identity),
            // Only this request timed out. The next one may still reach the cluster.
            Err(Error::Timeout { last: Some(last), .. }) => retry.again(*last).await?,
            Err(error) if cluster.is_transient(&error) => retry.pause(error).await?,
            Err(error) => return Err(error),
        }
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn millis(duration: Duration) -> Millis {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
