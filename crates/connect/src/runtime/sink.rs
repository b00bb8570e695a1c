//! The sink task loop: consumes, converts, transforms and delivers records, then commits the
//! offsets that the sink reports as committable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::admin::{OffsetAndMetadata, TopicOffset};
use ottla_client::consumer::{Commit, Discontinuity, OffsetReset};
use ottla_client::{Consumer, ConsumerRecord, ErrorCode, RebalanceListener, TopicPartition, Uuid};
use ottla_connect_api::config::Properties;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    ConnectError, RecordPosition, SinkConnector, SinkOffsets, SinkPartition, SinkTask,
};
use ottla_connect_warnings::{resolve, retrying, skipped, warn};
use ottla_java::regex::anchored_pattern;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::dead_letters::DeadLetterQueue;
use super::errors::{
    ErrorPolicy, FailedRecord, RETRY, RecordFailure, Stage, report_retry, with_causes,
};
use super::held_partitions::HeldPartitions;
use super::positions::{with_positions, with_stage};
use super::replays::{self, Replays};
use super::reporter::Reporter;
use super::stages::Stages;
use super::{Context, TaskSpec, TaskTarget};
use crate::client_settings;
use crate::store::TaskId;

const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The backoff after a retriable error from the sink.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The interval between calls to `SinkTask::tick`.
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// Subjects of warnings.
const PUT: &str = "sink put";
const TICK: &str = "sink tick";
const COMMIT: &str = "sink offset commit";
const BOUNDS: &str = "sink batch boundaries";

/// State that the consumer's listener shares with the task.
#[derive(Default)]
struct Delivery {
    /// Offsets that are ready to be committed.
    offsets: BTreeMap<TopicPartition, TopicOffset>,
    /// Partitions revoked since the last check, including any that were assigned again.
    revoked: BTreeSet<TopicPartition>,
}

type Delivered = Arc<Mutex<Delivery>>;

/// Commits the delivered offsets before partitions move to another task.
struct CommitOnRevoke(Delivered);

impl RebalanceListener for CommitOnRevoke {
    fn revoked_with_topic_ids(&mut self, partitions: &[TopicPartition]) -> Vec<TopicOffset> {
        let mut delivered = self.0.lock();
        delivered.revoked.extend(partitions.iter().cloned());
        partitions.iter().filter_map(|key| delivered.offsets.remove(key)).collect()
    }

    fn lost(&mut self, partitions: &[TopicPartition]) {
        let mut delivered = self.0.lock();
        delivered.revoked.extend(partitions.iter().cloned());
        delivered.offsets.retain(|key, _| !partitions.contains(key));
    }
}

/// The state of a running sink task.
struct SinkRunner {
    context: Arc<Context>,
    id: TaskId,
    policy: ErrorPolicy,
    stages: Stages,
    dead_letters: Option<DeadLetterQueue>,
    consumer: Consumer,
    delivered: Delivered,
    /// Polled records that wait for a converter, for example until the schema registry is back.
    unconverted: VecDeque<ConsumerRecord>,
    /// Records that the sink has not accepted yet.
    batch: Vec<ConnectRecord>,
    /// The original consumed record for each record in `batch`.
    origins: Vec<ConsumerRecord>,
    /// Whether the sink has seen `batch`, which must then not grow.
    is_offered: bool,
    replays: Replays,
    held: HeldPartitions,
    /// Offsets after `batch` and after skipped records.
    reached: BTreeMap<TopicPartition, i64>,
    /// Topics that `topics.regex` has matched.
    matched: Arc<Mutex<BTreeSet<String>>>,
    /// Partitions that the sink knows about.
    assigned: BTreeSet<TopicPartition>,
    /// `accepted` holds the offsets after all records that the sink has accepted; `committable` holds the
    /// offsets that it has reported as committable.
    accepted: SinkOffsets,
    committable: SinkOffsets,
    /// The topic that each partition's records and offsets above come from.
    topic_ids: BTreeMap<TopicPartition, Uuid>,
    /// The commit in progress, and its offsets.
    commit: Option<(Commit, Vec<TopicOffset>)>,
    committed_at: Instant,
    ticked_at: Instant,
}

/// Runs a sink task until it is told to stop.
///
/// # Errors
/// Returns the error that failed the task.
pub async fn run(
    context: Arc<Context>,
    id: TaskId,
    connector: Arc<dyn SinkConnector>,
    spec: TaskSpec,
    reporter: &Reporter,
    mut target_receiver: watch::Receiver<TaskTarget>,
) -> Result<(), ConnectError> {
    let TaskSpec { config, task_config, .. } = spec;
    let group = format!("connect-{}", id.connector);
    let client_id = format!("connector-consumer-{id}");
    let settings = client_settings::consumer(&context.config, &client_id, &group, &config)?;
    let stages = Stages::new(&context, &config)?;
    let dead_letters = DeadLetterQueue::open(&context.config, &config, &id).await?;
    let delivered = Delivered::default();
    let resets_offsets = settings.offset_reset != OffsetReset::None;
    let held = HeldPartitions::new(&settings);
    let mut consumer = Consumer::new(settings).map_err(client_error)?;
    consumer.disable_discontinuity_warnings();
    if resets_offsets {
        consumer.resume_lost_positions_at_log_start();
    }
    let mut run = SinkRunner {
        policy: ErrorPolicy::new(&config).deferring_retries(),
        stages,
        dead_letters,
        consumer,
        delivered,
        unconverted: VecDeque::new(),
        batch: Vec::new(),
        origins: Vec::new(),
        is_offered: false,
        replays: Replays::default(),
        held,
        reached: BTreeMap::new(),
        matched: Arc::default(),
        assigned: BTreeSet::new(),
        accepted: SinkOffsets::new(),
        committable: SinkOffsets::new(),
        topic_ids: BTreeMap::new(),
        commit: None,
        committed_at: Instant::now(),
        ticked_at: Instant::now(),
        context,
        id,
    };
    let result = run.work(&*connector, &config, &task_config, reporter, &mut target_receiver).await;
    run.shut_down().await;
    result
}

fn is_in_partition(record: &ConsumerRecord, key: &TopicPartition) -> bool {
    record.partition == key.partition && record.topic == key.topic
}

fn position_of(record: &ConsumerRecord) -> (&str, i32, i64) {
    (&record.topic, record.partition, record.offset)
}

fn to_sink_partition(key: &TopicPartition) -> SinkPartition {
    SinkPartition { topic: Arc::clone(&key.topic), partition: key.partition }
}

fn unrecoverable(error: ConnectError) -> ConnectError {
    ConnectError::connect("Exiting WorkerSinkTask due to unrecoverable exception.").caused_by(error)
}

fn client_error(error: ottla_client::Error) -> ConnectError {
    ConnectError::with_class("org.apache.kafka.common.KafkaException", error.to_string())
}

impl SinkRunner {
    async fn subscribe(&mut self, config: &Properties) -> Result<(), ConnectError> {
        let listener = CommitOnRevoke(Arc::clone(&self.delivered));
        let text =
            |key: &str| config.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
        if let Some(expression) = text("topics.regex") {
            let regex = fancy_regex::Regex::new(&anchored_pattern(expression))
                .map_err(|error| ConnectError::config(format!("Invalid regex: {error}")))?;
            let matched = Arc::clone(&self.matched);
            let matching = move |topic: &str| {
                let is_match = regex.is_match(topic).unwrap_or(false);
                if is_match {
                    matched.lock().insert(topic.to_owned());
                }
                is_match
            };
            self.consumer.subscribe_matching(matching).map_err(client_error)?;
            return self.consumer.set_rebalance_listener(listener).map_err(client_error);
        }
        let topics: Vec<&str> = text("topics")
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
            .filter(|topic| !topic.is_empty())
            .collect();
        self.consumer.subscribe_with_listener(topics, listener).await.map_err(client_error)
    }

    async fn work(
        &mut self,
        connector: &dyn SinkConnector,
        config: &Properties,
        task_config: &Properties,
        reporter: &Reporter,
        target_receiver: &mut watch::Receiver<TaskTarget>,
    ) -> Result<(), ConnectError> {
        let mut task = connector.start(task_config).await?;
        self.subscribe(config).await?;
        loop {
            let target = *target_receiver.borrow_and_update();
            match target {
                TaskTarget::Stop => return Ok(()),
                TaskTarget::Run | TaskTarget::Pause => reporter.reached(target),
            }
            loop {
                // While records are waiting, poll with paused partitions to stay in the group.
                let is_waiting = !self.batch.is_empty()
                    || !self.unconverted.is_empty()
                    || !self.replays.unknown().is_empty();
                self.set_paused(target == TaskTarget::Pause || is_waiting)?;
                let timeout = if is_waiting { RETRY_BACKOFF } else { POLL_TIMEOUT };
                let mut polled = tokio::select! {
                    biased;
                    changed = target_receiver.changed() => match changed {
                        Ok(()) => break,
                        Err(_) => return Ok(()),
                    },
                    polled = self.consumer.poll(timeout) => polled.map_err(client_error)?,
                };
                self.handle_discontinuities();
                self.follow_assignment(&mut *task).await?;
                if !task.buffers_records() {
                    self.held.release(&mut self.consumer).await;
                    let admitted = self.held.admit(&mut self.consumer, polled).await;
                    polled = admitted.map_err(client_error)?;
                }
                let polled = self.restore_batches(polled).await?;
                self.unconverted.extend(polled);
                if !self.is_offered {
                    self.convert_records(&mut *task).await?;
                }
                if target == TaskTarget::Run {
                    self.deliver(&mut *task).await?;
                    self.tick(&mut *task).await?;
                }
                self.commit_if_due(task.needs_stable_batches() || !self.held.is_empty());
            }
        }
    }

    fn set_paused(&mut self, paused: bool) -> Result<(), ConnectError> {
        let assigned = self.consumer.assignment();
        let changed =
            if paused { self.consumer.pause(&assigned) } else { self.consumer.resume(&assigned) };
        changed.and_then(|()| self.consumer.pause(&self.held.partitions())).map_err(client_error)
    }

    /// Reports breaks in the consumed partitions, and treats the partitions of recreated topics as
    /// revoked and assigned again. Their offsets start over, so neither the task nor the sink may
    /// keep any offset of the old topic.
    fn handle_discontinuities(&mut self) {
        for discontinuity in self.consumer.take_discontinuities() {
            let subject = format!("continuity of {}", discontinuity.partition().topic);
            match discontinuity {
                Discontinuity::Deleted { .. } => skipped(&subject, &discontinuity),
                _ => warn(&subject, &discontinuity),
            }
            if let Discontinuity::Recreated { partition, .. } = discontinuity
                && self.topic_ids.contains_key(&partition)
            {
                CommitOnRevoke(Arc::clone(&self.delivered)).lost(&[partition]);
            }
        }
    }

    /// Drops records from revoked partitions, and notifies the sink of revoked and newly assigned
    /// partitions.
    async fn follow_assignment(&mut self, task: &mut dyn SinkTask) -> Result<(), ConnectError> {
        let revoked = std::mem::take(&mut self.delivered.lock().revoked);
        let assigned = self.consumer.assignment();
        let has_changed = assigned.len() != self.assigned.len()
            || !assigned.iter().all(|key| self.assigned.contains(key));
        if revoked.is_empty() && !has_changed {
            return Ok(());
        }
        let assigned: BTreeSet<TopicPartition> = assigned.into_iter().collect();
        let is_kept = |key: &TopicPartition| assigned.contains(key) && !revoked.contains(key);
        self.reached.retain(|key, _| is_kept(key));
        self.topic_ids.retain(|key, _| is_kept(key));
        let is_read = |origin: &ConsumerRecord| is_kept(&origin.topic_partition());
        let mut origins = self.origins.iter().map(is_read);
        self.batch.retain(|_| origins.next().unwrap_or(false));
        self.origins.retain(is_read);
        self.unconverted.retain(is_read);
        self.replays.retain(is_kept);
        self.held.retain(is_kept);
        let lost: Vec<SinkPartition> =
            self.assigned.iter().filter(|key| !is_kept(key)).map(to_sink_partition).collect();
        let is_new =
            |key: &&TopicPartition| !self.assigned.contains(*key) || revoked.contains(*key);
        let added: Vec<SinkPartition> =
            assigned.iter().filter(is_new).map(to_sink_partition).collect();
        if task.needs_stable_batches() {
            assigned.iter().filter(is_new).for_each(|key| self.replays.assign(key.clone()));
        }
        for key in &lost {
            self.accepted.remove(key);
            self.committable.remove(key);
        }
        self.assigned = assigned;
        let matched: Vec<String> = self.matched.lock().iter().cloned().collect();
        task.topics_matched(&matched);
        task.assigned(&added, &lost).await.map_err(unrecoverable)
    }

    /// Returns the records that can be delivered, so that a batch that was interrupted before the
    /// assignment keeps its boundaries.
    async fn restore_batches(
        &mut self,
        polled: Vec<ConsumerRecord>,
    ) -> Result<Vec<ConsumerRecord>, ConnectError> {
        if self.replays.is_empty() {
            return Ok(polled);
        }
        let mut ready = self.replays.hold(polled, Instant::now());
        let unknown = self.replays.unknown();
        if !unknown.is_empty() {
            match self.consumer.committed(&unknown).await {
                Ok(committed) => {
                    resolve(BOUNDS);
                    for (key, offset) in committed {
                        let metadata = offset.map(|offset| offset.metadata).unwrap_or_default();
                        self.replays.set_metadata(&key, &metadata);
                    }
                }
                Err(error) => retrying(BOUNDS, format!("cannot read offsets, will retry: {error}")),
            }
        }
        let position = |key: &TopicPartition| self.consumer.position(key).now_or_never()?.ok();
        for (key, offset) in self.replays.release(&mut ready, position, Instant::now()) {
            self.consumer.seek(&key, offset).map_err(client_error)?;
        }
        Ok(ready)
    }

    /// Commits the boundaries of the batch, and returns whether that succeeded.
    async fn commit_bounds(&mut self) -> bool {
        // If an earlier commit were repeated later, it would replace the boundaries.
        if let Some((commit, offsets)) = self.commit.take()
            && let Err(error) = commit.await
        {
            self.commit_failed(offsets, &error);
        }
        let bounds = replays::bounds(&self.origins).into_iter().map(|(partition, offset)| {
            let topic_id = self.topic_ids.get(&partition).copied().unwrap_or_default();
            TopicOffset { partition, topic_id, offset }
        });
        let bounds: Vec<TopicOffset> = bounds.collect();
        if let Err(error) = self.consumer.commit_topic_offsets(&bounds).await {
            if error.code() != Some(ErrorCode::RebalanceInProgress) {
                retrying(PUT, format!("cannot commit offsets before a batch, will retry: {error}"));
            }
            return false;
        }
        let mut delivered = self.delivered.lock();
        for bound in &bounds {
            delivered.offsets.remove(&bound.partition);
        }
        true
    }

    /// Calls `SinkTask::tick` if it is due.
    async fn tick(&mut self, task: &mut dyn SinkTask) -> Result<(), ConnectError> {
        if self.ticked_at.elapsed() < TICK_INTERVAL {
            return Ok(());
        }
        self.ticked_at = Instant::now();
        match task.tick().await {
            Ok(()) => {
                resolve(TICK);
                self.update_committable(task).await
            }
            Err(error) if error.is_retriable() => {
                let error = with_causes(&error);
                retrying(TICK, format!("periodic work of the sink failed, will retry: {error}"));
                Ok(())
            }
            Err(error) => Err(unrecoverable(error)),
        }
    }

    /// Asks the sink which offsets may be committed.
    async fn update_committable(&mut self, task: &mut dyn SinkTask) -> Result<(), ConnectError> {
        let offsets = task.committable(&self.accepted).await.map_err(unrecoverable)?;
        let mut delivered = self.delivered.lock();
        for (key, offset) in offsets {
            let Some(accepted) = self.accepted.get(&key) else { continue };
            let offset = offset.min(*accepted);
            if self.committable.get(&key) != Some(&offset) {
                let partition = TopicPartition::new(Arc::clone(&key.topic), key.partition);
                self.committable.insert(key, offset);
                let topic_id = self.topic_ids.get(&partition).copied().unwrap_or_default();
                let offset = OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
                delivered
                    .offsets
                    .insert(partition.clone(), TopicOffset { partition, topic_id, offset });
            }
        }
        Ok(())
    }

    /// Converts and transforms the polled records, up to one that must wait for a retry.
    async fn convert_records(&mut self, sink: &mut dyn SinkTask) -> Result<(), ConnectError> {
        let mut dlq_records = Vec::new();
        // Records from the same partition are consecutive.
        let mut last: Option<(TopicPartition, i64)> = None;
        let mut topic_id = None;
        while let Some(record) = self.unconverted.pop_front() {
            if last.as_ref().is_none_or(|(key, _)| !is_in_partition(&record, key)) {
                let key = record.topic_partition();
                topic_id = self.consumer.topic_id(&key);
                if let Some(id) = topic_id
                    && self.topic_ids.insert(key.clone(), id) != Some(id)
                {
                    sink.topic_identified(&to_sink_partition(&key), &id.to_string());
                }
                self.reached.extend(last.replace((key, record.offset)));
            }
            let task = &self.id;
            let policy = &self.policy;
            let dead_letters = &self.dead_letters;
            let mut failed = None;
            let mut report = |failure: RecordFailure<'_>| {
                policy.report(task, &failure, FailedRecord::Consumed(&record));
                if policy.tolerates_all {
                    dlq_records.extend(
                        dead_letters
                            .as_ref()
                            .map(|to| to.dead_letter_record(&record, topic_id, &failure)),
                    );
                } else {
                    failed = Some((failure.stage, failure.class.to_owned()));
                }
            };
            let transformed = match self.stages.to_record(policy, &record, &mut report).await {
                Ok(Some(converted)) => self.stages.transform(policy, converted, &mut report).await,
                Ok(None) => Ok(None),
                Err(error) => Err(error),
            };
            if let Err(error) = &transformed
                && error.is_retriable()
            {
                report_retry(error);
                self.unconverted.push_front(record);
                break;
            }
            if let Some((_, next)) = &mut last {
                *next = record.offset + 1;
            }
            let transformed = transformed.map_err(|error| {
                let error = match failed {
                    Some((stage, class)) => with_stage(error, stage.name(), &class),
                    None => error,
                };
                with_positions(error, [position_of(&record)])
            })?;
            if let Some(transformed) = transformed {
                self.batch.push(transformed);
                self.origins.push(record);
            }
        }
        self.reached.extend(last);
        if self.unconverted.is_empty() {
            resolve(RETRY);
        }
        match &self.dead_letters {
            Some(dead_letters) if !dlq_records.is_empty() => dead_letters.write(dlq_records).await,
            _ => Ok(()),
        }
    }

    async fn deliver(&mut self, task: &mut dyn SinkTask) -> Result<(), ConnectError> {
        if !self.batch.is_empty() {
            if task.needs_stable_batches()
                && !self.is_offered
                && !(self.unconverted.is_empty() && self.commit_bounds().await)
            {
                return Ok(());
            }
            self.is_offered = true;
            let position = |origin: &ConsumerRecord| RecordPosition {
                topic: Arc::clone(&origin.topic),
                partition: origin.partition,
                offset: origin.offset,
            };
            let positions: Vec<RecordPosition> = self.origins.iter().map(position).collect();
            match task.put_from(&self.batch, &positions).await {
                Ok(()) => {}
                Err(error) if error.is_retriable() => {
                    let error = with_causes(&error);
                    retrying(PUT, format!("sink cannot accept records now, will retry: {error}"));
                    return Ok(());
                }
                Err(error) => {
                    let batch = self.origins.iter().map(position_of);
                    return Err(unrecoverable(with_positions(error, batch)));
                }
            }
            self.handle_rejected(task.refused_records()).await?;
            self.batch.clear();
            self.origins.clear();
        }
        // The batch has been delivered, or its partitions have been revoked.
        resolve(PUT);
        self.is_offered = false;
        if self.reached.is_empty() {
            return Ok(());
        }
        for (key, offset) in std::mem::take(&mut self.reached) {
            self.context.track_topic(&self.id, &key.topic);
            self.accepted.insert(to_sink_partition(&key), offset);
        }
        self.update_committable(task).await
    }

    /// Sends the records that the sink rejected to the dead-letter queue, or fails if errors are
    /// not tolerated.
    async fn handle_rejected(
        &mut self,
        rejected: Vec<(usize, ConnectError)>,
    ) -> Result<(), ConnectError> {
        const CLASS: &str = "org.apache.kafka.connect.sink.SinkTask";
        let mut dlq_records = Vec::new();
        for (index, error) in rejected {
            let Some(record) = self.origins.get(index) else { continue };
            let failure = RecordFailure { stage: Stage::TaskPut, class: CLASS, error: &error };
            self.policy.report(&self.id, &failure, FailedRecord::Consumed(record));
            let topic_id = self.topic_ids.get(&record.topic_partition()).copied();
            dlq_records.extend(
                self.dead_letters
                    .as_ref()
                    .map(|to| to.dead_letter_record(record, topic_id, &failure)),
            );
            self.policy
                .tolerate(error)
                .map_err(|error| with_positions(error, [position_of(record)]))?;
        }
        match &self.dead_letters {
            Some(dead_letters) if !dlq_records.is_empty() => dead_letters.write(dlq_records).await,
            _ => Ok(()),
        }
    }

    fn take_offsets(&self) -> Vec<TopicOffset> {
        std::mem::take(&mut self.delivered.lock().offsets).into_values().collect()
    }

    fn commit_if_due(&mut self, is_immediate: bool) {
        if let Some((mut commit, offsets)) = self.commit.take() {
            match (&mut commit).now_or_never() {
                Some(Ok(())) => resolve(COMMIT),
                Some(Err(error)) => self.commit_failed(offsets, &error),
                None => {
                    self.commit = Some((commit, offsets));
                    return;
                }
            }
        }
        let interval = self.context.config.offset_flush_interval;
        if !is_immediate && self.committed_at.elapsed() < interval {
            return;
        }
        self.committed_at = Instant::now();
        let offsets = self.take_offsets();
        if offsets.is_empty() {
            resolve(COMMIT);
            return;
        }
        match self.consumer.commit_topic_offsets_later(&offsets) {
            Ok(commit) => self.commit = Some((commit, offsets)),
            Err(error) => self.commit_failed(offsets, &error),
        }
    }

    /// Keeps the offsets for the next commit, unless their partitions have advanced or been revoked.
    fn commit_failed(&self, offsets: Vec<TopicOffset>, error: &ottla_client::Error) {
        if error.code() != Some(ErrorCode::RebalanceInProgress) {
            retrying(COMMIT, format!("cannot commit offsets, will retry: {error}"));
        }
        let mut delivered = self.delivered.lock();
        for offset in offsets {
            let latest = self.committable.get(&to_sink_partition(&offset.partition));
            if latest == Some(&offset.offset.offset) {
                delivered.offsets.entry(offset.partition.clone()).or_insert(offset);
            }
        }
    }

    async fn shut_down(mut self) {
        let offsets = self.take_offsets();
        if !offsets.is_empty()
            && let Err(error) = self.consumer.commit_topic_offsets(&offsets).await
        {
            tracing::warn!(task = %self.id, %error, "cannot commit offsets: these records will be delivered again");
        }
        if let Err(error) = self.consumer.close(self.context.config.offset_flush_timeout).await {
            tracing::warn!(task = %self.id, %error, "cannot close the consumer cleanly");
        }
        if let Some(dead_letters) = &self.dead_letters {
            dead_letters.close().await;
        }
    }
}
