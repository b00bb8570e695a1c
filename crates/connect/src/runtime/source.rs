//! The source task loop: polls, transforms, converts and sends records, and commits their offsets.

mod delete_events;
mod key_changes;
mod key_shape;
mod live_rows;
mod ownership;
mod removals;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::producer::Delivery;
use ottla_client::{ClientConfig, Error, Producer, ProducerRecord};
use ottla_connect_api::json::Json;
use ottla_connect_api::removal::Removal;
use ottla_connect_api::{ConnectError, SourceConnector, SourceRecord, SourceTask, TransactionEnd};
use ottla_connect_warnings::{resolve, retrying, skipped};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};

use self::key_changes::KeyChanges;
use self::removals::Removals;
use super::errors::{ErrorPolicy, FailedRecord, RecordFailure, with_causes};
use super::reporter::Reporter;
use super::stages::Stages;
use super::stall::STALL_INTERVAL;
use super::submitted_records::{SendResult, SubmittedRecords};
use super::topics::TopicCreation;
use super::transactions::{Boundary, Transactions};
use super::{Context, TaskSpec, TaskTarget, stopped};
use crate::client_settings;
use crate::settings::ExactlyOnce;
use crate::store::{ConnectorOffsets, TaskId};

/// The backoff after a retriable error from the source.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Subjects of warnings.
const POLL: &str = "source poll";
const SEND: &str = "source send";

/// The state of a running source task.
struct SourceRunner {
    context: Arc<Context>,
    id: TaskId,
    policy: ErrorPolicy,
    stages: Stages,
    topics: Option<TopicCreation>,
    producer: Producer,
    /// The configuration of the producer, with which the task also reads its topics.
    client: ClientConfig,
    offsets: ConnectorOffsets,
    commits: Commits,
    removals: Removals,
    key_changes: KeyChanges,
    /// The topic of the record being sent. The buffer is reused to avoid an allocation per record.
    sending_to: String,
}

/// How offsets are committed.
enum Commits {
    /// After the records are acknowledged. A crash can duplicate records.
    Acknowledged(SubmittedRecords),
    /// In the same transaction as the records.
    Transactions(Transactions),
}

impl Commits {
    /// Waits for the outcome of the oldest in-flight record. In a transaction, the commit reports
    /// the outcome instead.
    async fn oldest_result(&mut self) -> SendResult {
        match self {
            Commits::Acknowledged(acknowledged) => acknowledged.oldest_result().await,
            Commits::Transactions(_) => std::future::pending().await,
        }
    }
}

/// An event that interrupts the wait for source records.
enum Event {
    CommitIsDue,
    SendCompleted(SendResult),
}

/// Runs a source task until it is told to stop.
///
/// # Errors
/// Returns the error that failed the task.
pub async fn run(
    context: Arc<Context>,
    id: TaskId,
    connector: Arc<dyn SourceConnector>,
    spec: TaskSpec,
    reporter: &Reporter,
    mut target_receiver: watch::Receiver<TaskTarget>,
) -> Result<(), ConnectError> {
    let started = SourceRunner::start(&context, &id, &spec, &mut target_receiver.clone()).await?;
    let Some(mut run) = started else { return Ok(()) };
    let mut task = match connector.start(&spec.task_config, &run.offsets).await {
        Ok(task) => task,
        Err(error) => {
            run.close(Duration::ZERO).await;
            return Err(error);
        }
    };
    let result = run.work(reporter, &mut *task, &mut target_receiver).await;
    let ended = run.shut_down(result.is_ok(), &mut *task).await;
    result.and(ended)
}

/// Skips a record that cannot be written, if errors are tolerated.
///
/// # Errors
/// Fails if errors are not tolerated or the error is not specific to this record.
pub fn handle_send_error(tolerates_all: bool, error: Error) -> Result<(), ConnectError> {
    if tolerates_all && !error.is_retriable() {
        skipped(SEND, format!("skipped a record that cannot be written: {error}"));
        return Ok(());
    }
    Err(unrecoverable("Unrecoverable exception from producer send callback", &error))
}

fn unrecoverable(message: &str, error: &Error) -> ConnectError {
    let class = "org.apache.kafka.common.KafkaException";
    ConnectError::connect(message).caused_by(ConnectError::with_class(class, error.to_string()))
}

impl SourceRunner {
    /// Creates the producer and loads the offsets. Returns `None` if the task was stopped in the
    /// meantime.
    async fn start(
        context: &Arc<Context>,
        id: &TaskId,
        spec: &TaskSpec,
        stop: &mut watch::Receiver<TaskTarget>,
    ) -> Result<Option<SourceRunner>, ConnectError> {
        let worker = &context.config;
        let config = &spec.config;
        let policy = ErrorPolicy::new(config);
        let client_id = format!("connector-producer-{id}");
        let (producer, client, commits) = match &worker.cluster {
            Some(cluster) if cluster.exactly_once == ExactlyOnce::Enabled => {
                let name = format!("{}-{id}", cluster.group_id);
                let settings =
                    client_settings::transactional(worker, &client_id, &name, Some(config))?;
                let client = settings.client.clone();
                let producer = fenced_producer(context, id, spec, settings, stop).await?;
                let Some(producer) = producer else { return Ok(None) };
                let boundary = Boundary::new(config, worker.offset_flush_interval);
                let notify_timeout = worker.offset_flush_timeout;
                let transactions =
                    Transactions::new(id.clone(), producer.clone(), boundary, notify_timeout);
                (producer, client, Commits::Transactions(transactions))
            }
            _ => {
                let settings = client_settings::producer(worker, &client_id, Some(config))?;
                let client = settings.client.clone();
                let producer = Producer::new(settings)
                    .map_err(|error| ConnectError::config(error.to_string()))?;
                let acknowledged = SubmittedRecords::new(id.clone(), policy.tolerates_all);
                (producer, client, Commits::Acknowledged(acknowledged))
            }
        };
        let is_exactly_once = matches!(commits, Commits::Transactions(_));
        let open = async {
            let offsets =
                ConnectorOffsets::open(worker, &context.offsets, &id.connector, config).await?;
            if is_exactly_once {
                offsets.catch_up(&producer).await?;
            }
            Ok::<_, ConnectError>(offsets)
        };
        let opened = tokio::select! {
            opened = open => opened.map(Some),
            () = stopped(stop) => Ok(None),
        };
        let offsets = match opened {
            Ok(Some(offsets)) => offsets,
            unopened => {
                // A transaction left open would block every reader of the offsets topic.
                let limit =
                    if is_exactly_once { worker.offset_flush_timeout } else { Duration::ZERO };
                let _ = producer.close(limit).await;
                return unopened.map(|_| None);
            }
        };
        Ok(Some(SourceRunner {
            policy,
            stages: Stages::new(context, config)?,
            topics: TopicCreation::new(worker, config)?,
            producer,
            commits,
            client,
            removals: Removals::default(),
            key_changes: KeyChanges::default(),
            offsets,
            context: Arc::clone(context),
            id: id.clone(),
            sending_to: String::new(),
        }))
    }

    async fn work(
        &mut self,
        reporter: &Reporter,
        task: &mut dyn SourceTask,
        target_receiver: &mut watch::Receiver<TaskTarget>,
    ) -> Result<(), ConnectError> {
        let period = match &self.commits {
            Commits::Transactions(Transactions { boundary: Boundary::Interval(own), .. }) => *own,
            _ => self.context.config.offset_flush_interval,
        };
        let mut ticks = interval(period.max(Duration::from_millis(1)));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let target = *target_receiver.borrow_and_update();
            if target == TaskTarget::Stop {
                return Ok(());
            }
            reporter.reached(target);
            if target == TaskTarget::Pause {
                self.commit_before_pause(task).await?;
                if target_receiver.changed().await.is_err() {
                    return Ok(());
                }
                continue;
            }
            while let Some(polled) = self.poll(task, &mut ticks, target_receiver).await? {
                let records = match polled {
                    Ok(records) => records,
                    Err(error) if error.is_retriable() => {
                        let error = with_causes(&error);
                        retrying(POLL, format!("cannot read from the source, will retry: {error}"));
                        match timeout(RETRY_BACKOFF, target_receiver.changed()).await {
                            Err(_) => continue,
                            Ok(_) => break,
                        }
                    }
                    Err(error) => return Err(error),
                };
                resolve(POLL);
                if !self.send_batch(task, records, target_receiver).await? {
                    return Ok(());
                }
                if target_receiver.has_changed().unwrap_or(true) {
                    break;
                }
            }
        }
    }

    /// Waits for records, committing in the meantime. Returns `None` if the goal has changed.
    async fn poll(
        &mut self,
        task: &mut dyn SourceTask,
        ticks: &mut tokio::time::Interval,
        target_receiver: &mut watch::Receiver<TaskTarget>,
    ) -> Result<Option<Result<Vec<SourceRecord>, ConnectError>>, ConnectError> {
        loop {
            // Source polls are cancel-safe.
            let event = tokio::select! {
                biased;
                // An error means that the worker is gone, and the next check of the goal ends the
                // task.
                _ = target_receiver.changed() => return Ok(None),
                _ = ticks.tick() => Event::CommitIsDue,
                polled = task.poll() => return Ok(Some(polled)),
                result = self.commits.oldest_result() => Event::SendCompleted(result),
            };
            match (event, &mut self.commits) {
                (Event::CommitIsDue, _) => {
                    self.commit(task).await?;
                    // Commits that take longer than the interval must not starve the source.
                    ticks.reset();
                }
                (Event::SendCompleted(result), Commits::Acknowledged(acknowledged)) => {
                    acknowledged.complete_oldest(result, task)?;
                    acknowledged.batch_sent(task).await?;
                }
                (Event::SendCompleted(_), Commits::Transactions(_)) => {}
            }
        }
    }

    /// Sends a batch. Returns `false` if the task was stopped before the batch was sent.
    async fn send_batch(
        &mut self,
        task: &mut dyn SourceTask,
        records: Vec<SourceRecord>,
        target_receiver: &watch::Receiver<TaskTarget>,
    ) -> Result<bool, ConnectError> {
        let ended = task.ended_partitions().into_iter().map(|partition| (partition, Json::Null));
        let without_records: Vec<(Json, Json)> = ended.chain(task.passed_offsets()).collect();
        let ends = match &self.commits {
            Commits::Transactions(transactions) if transactions.boundary == Boundary::Connector => {
                task.transaction_ends()
            }
            Commits::Transactions(_) => Vec::new(),
            Commits::Acknowledged(_) => {
                let mut stop = target_receiver.clone();
                // A send can block on unavailable brokers, which must not delay a stop.
                return tokio::select! {
                    sent = self.send(task, records, &[], without_records) => sent.map(|()| true),
                    () = stopped(&mut stop) => Ok(false),
                };
            }
        };
        // A stop waits for the batch to finish, so its transaction is committed in full or not at
        // all.
        self.send(task, records, &ends, without_records).await?;
        Ok(true)
    }

    async fn send(
        &mut self,
        task: &mut dyn SourceTask,
        records: Vec<SourceRecord>,
        ends: &[TransactionEnd],
        without_records: Vec<(Json, Json)>,
    ) -> Result<(), ConnectError> {
        let mut ends = ends.iter().copied().peekable();
        for (sent, record) in records.into_iter().enumerate() {
            while let Some(end) = ends.next_if(|end| end.records <= sent) {
                self.end_transaction(end, task).await?;
            }
            if let Some(removal) = Removal::from_record(&record.record) {
                Box::pin(self.carry_out(removal, record.partition, record.offset, task)).await?;
                continue;
            }
            let original = self.policy.copy_for_log(&record).map(|record| {
                let (partition, offset) = task.written_out(record.partition, record.offset);
                SourceRecord { record: record.record, partition, offset }
            });
            self.send_record(record, original).await?;
        }
        for (partition, offset) in without_records {
            self.track_offset(None, partition, offset);
        }
        for end in ends {
            self.end_transaction(end, task).await?;
        }
        match &mut self.commits {
            Commits::Acknowledged(acknowledged) => acknowledged.batch_sent(task).await,
            Commits::Transactions(transactions) => {
                transactions.batch_sent(&self.offsets, task).await
            }
        }
    }

    async fn end_transaction(
        &mut self,
        end: TransactionEnd,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        let Commits::Transactions(transactions) = &mut self.commits else { return Ok(()) };
        if !end.is_commit {
            transactions.abort().await?;
        }
        transactions.commit(&self.offsets, task).await
    }

    async fn send_record(
        &mut self,
        record: SourceRecord,
        original: Option<SourceRecord>,
    ) -> Result<(), ConnectError> {
        let task = &self.id;
        let policy = &self.policy;
        let SourceRecord { record, partition, offset } = record;
        let mut report = |failure: RecordFailure<'_>| {
            policy.report(task, &failure, FailedRecord::Source(original.as_ref()));
        };
        let unchecked = self.key_changes.unchecked(&record);
        let mut delivery = None;
        if let Some(record) = self.stages.transform(&self.policy, record, &mut report).await?
            && let Some(converted) =
                self.stages.to_bytes(&self.policy, &record, &mut report).await?
        {
            if let Some(topics) = &mut self.topics {
                topics.ensure(&record.topic).await?;
            }
            self.context.track_topic(&self.id, &record.topic);
            if let Some(key) = unchecked {
                Box::pin(self.check_key(key, &record.topic, &record.key)).await;
            }
            delivery = self
                .dispatch(ProducerRecord {
                    topic: record.topic,
                    partition: record.partition,
                    timestamp: record.timestamp,
                    key: converted.key,
                    value: converted.value,
                    headers: converted.headers,
                })
                .await?;
        }
        self.track_offset(delivery, partition, offset);
        Ok(())
    }

    /// Queues an offset to be committed with or after the preceding records. Null deletes the
    /// partition's offset.
    fn track_offset(&mut self, delivery: Option<Delivery>, partition: Json, offset: Json) {
        match &mut self.commits {
            Commits::Acknowledged(acknowledged) => acknowledged.add(delivery, partition, offset),
            Commits::Transactions(transactions) => transactions.add(delivery, partition, offset),
        }
    }

    async fn dispatch(
        &mut self,
        mut record: ProducerRecord,
    ) -> Result<Option<Delivery>, ConnectError> {
        self.key_changes.add_header(&mut record);
        if let Commits::Transactions(transactions) = &mut self.commits {
            if record.topic == self.offsets.topic() {
                return Err(ConnectError::connect(
                    "Source tasks may not produce to their own offsets topics when exactly-once support is enabled",
                ));
            }
            transactions.begin()?;
            return self
                .send_when_available(record)
                .await
                .map(Some)
                .map_err(|error| unrecoverable("Unrecoverable exception trying to send", &error));
        }
        match self.send_when_available(record).await {
            Ok(sent) => Ok(Some(sent)),
            Err(error) => handle_send_error(self.policy.tolerates_all, error).map(|()| None),
        }
    }

    /// Sends a record, with a warning while the brokers or the topic are unavailable. If topic
    /// creation is enabled, a deleted topic is recreated.
    async fn send_when_available(&mut self, record: ProducerRecord) -> Result<Delivery, Error> {
        self.sending_to.clone_from(&record.topic);
        let topic = &self.sending_to;
        let sending = self.producer.send(record);
        tokio::pin!(sending);
        if let Some(sent) = (&mut sending).now_or_never() {
            return sent;
        }
        loop {
            if let Ok(sent) = timeout(STALL_INTERVAL, &mut sending).await {
                resolve(SEND);
                return sent;
            }
            let waiting = format!("records are waiting for topic {topic}");
            retrying(
                SEND,
                format!("{waiting}: it does not exist, or its brokers are not responding"),
            );
            if let Some(topics) = &mut self.topics
                && let Err(error) = topics.ensure_again(topic).await
            {
                retrying(SEND, format!("{waiting}: {}", with_causes(&error)));
            }
        }
    }

    /// Commits between batches, if a commit is due.
    async fn commit(&mut self, task: &mut dyn SourceTask) -> Result<(), ConnectError> {
        let limit = self.context.config.offset_flush_timeout;
        match &mut self.commits {
            Commits::Acknowledged(acknowledged) => {
                acknowledged.commit(&self.offsets, limit, task).await
            }
            Commits::Transactions(transactions) => {
                transactions.commit_if_due(&self.offsets, task).await
            }
        }
    }

    /// Commits before the task pauses.
    async fn commit_before_pause(&mut self, task: &mut dyn SourceTask) -> Result<(), ConnectError> {
        match &mut self.commits {
            Commits::Acknowledged(_) => self.commit(task).await,
            Commits::Transactions(transactions) => transactions.end(&self.offsets, task).await,
        }
    }

    async fn shut_down(
        &mut self,
        is_healthy: bool,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        let limit = self.context.config.offset_flush_timeout;
        let committed = match &mut self.commits {
            // Commit the acknowledged offsets even if the task has failed.
            Commits::Acknowledged(acknowledged) => {
                if timeout(limit, self.producer.flush()).await.is_err() {
                    tracing::warn!(task = %self.id, "records not acknowledged in time: they will be sent again after a restart");
                }
                acknowledged.commit(&self.offsets, limit, task).await
            }
            Commits::Transactions(transactions) if is_healthy => {
                transactions.end(&self.offsets, task).await
            }
            Commits::Transactions(_) => Ok(()),
        };
        // Allow time to abort an open transaction, but do not wait for anything else.
        let limit =
            if matches!(self.commits, Commits::Transactions(_)) { limit } else { Duration::ZERO };
        self.close(limit).await;
        committed
    }

    async fn close(&mut self, limit: Duration) {
        // Records that are still in flight are abandoned.
        let _ = self.producer.close(limit).await;
        self.offsets.close().await;
    }
}

/// Creates a transactional producer after fencing its predecessors (KIP-618): earlier instances of
/// this task, and all tasks from the connector's previous configuration. Returns `None` if the task
/// was stopped first.
async fn fenced_producer(
    context: &Context,
    id: &TaskId,
    spec: &TaskSpec,
    settings: ottla_client::ProducerConfig,
    stop: &mut watch::Receiver<TaskTarget>,
) -> Result<Option<Producer>, ConnectError> {
    let fencing = context.fencing.get().ok_or_else(|| {
        ConnectError::connect("exactly-once sources require a worker in distributed mode")
    })?;
    tokio::select! {
        fenced = fencing.fence(&id.connector) => fenced?,
        () = stopped(stop) => return Ok(None),
    }
    let failed = |error: Error| unrecoverable("Failed to initialize the task's producer", &error);
    let producer = Producer::new(settings).map_err(failed)?;
    // Do not cancel this on stop: a request left in flight could fence the successor's producer.
    producer.init_transactions().await.map_err(failed)?;
    if !fencing.is_current(id, spec.generation).await? {
        stopped(stop).await;
        return Ok(None);
    }
    Ok(Some(producer))
}
