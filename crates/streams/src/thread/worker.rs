//! The main loop of a stream thread: poll, restore, process and commit.
//!
//! After a recoverable failure, the thread closes its tasks without committing, replaces its
//! producer, and rejoins the group. Processing then resumes from the last commit.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::consumer::OffsetReset;
use ottla_client::consumer::group::StreamsGroupView;
use ottla_client::{Consumer, ConsumerRecord, ErrorCode};
use ottla_streams_core::assignor::JVM_MEMBERS;
use ottla_streams_core::task::ProducerRecord;
use ottla_streams_core::topology::SubtopologyTopics;
use ottla_streams_core::{Error, ErrorKind, Result};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::ThreadHandle;
use super::backlog::Backlog;
use super::batch::{BatchScheduler, DEFERRED_TICK_INTERVAL};
use super::membership::{self, Membership};
use super::ordered::{OrderedScheduler, TurnContext};
use super::output::RecordCollector;
use super::rebalance::{Listener, Shared};
use super::restore::Restorer;
use super::streams_group::{self, StreamsGroup};
use super::tasks::Turn;
use crate::application::Application;
use crate::errors::client_error;
use crate::meters::Activity;
use crate::state::ThreadState;
use crate::task_assignor::TaskAssignor;
use crate::task_timeout::TaskTimeout;
use crate::{batch_settings, predecessor, progress, topics};

/// Timeout for each step of a thread's shutdown.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Backoff between attempts to join a group that has incompatible members.
const REJECTED_JOIN_BACKOFF: Duration = Duration::from_millis(500);
/// Backoff before a thread rejoins after a failure.
const JOIN_BACKOFF: Duration = Duration::from_millis(100);
/// Extra time beyond the session timeout that the coordinator may need to expire stopped members.
const SESSION_EXPIRY_MARGIN: Duration = Duration::from_secs(3);

pub(super) struct Worker<'a> {
    pub application: &'a Arc<Application>,
    pub handle: &'a Arc<ThreadHandle>,
    pub shared: Arc<Shared>,
    pub consumer: Consumer,
    /// Set with `group.protocol=streams`. Otherwise the consumer joins the group by subscribing.
    pub streams_group: Option<StreamsGroup>,
    pub restorer: Restorer,
    pub backlog: Backlog,
    pub subtopologies: Vec<SubtopologyTopics>,
    /// Set if the thread preserves timestamp order across repartition topics.
    ordered: Option<OrderedScheduler>,
    pub batch: BatchScheduler,
    /// The contents of the progress topic, if the assignment being applied has needed them.
    pub history: Option<progress::History>,
    /// True if a gap has been reported since the last commit.
    pub has_skipped_gap: bool,
    /// True if a source topic that is also a store's changelog was recreated.
    pub must_rebuild_stores: bool,
    /// Wall-clock time at which this member triggers a follow-up rebalance.
    pub next_rebalance_ms: Option<i64>,
    /// True once the thread has its assignment.
    pub is_assigned: bool,
    /// True while another thread still holds the lock on an assigned task's state.
    pub waits_for_state: bool,
    committed_at: Instant,
    /// When the current rebalance started.
    rebalancing_since: Option<Instant>,
    purged_at: Instant,
    summarized_at: Instant,
    /// Record, punctuation and commit totals at the last summary.
    summarized: [u64; 3],
    pub task_timeout: TaskTimeout,
    /// When incompatible members first prevented this thread from joining.
    pub rejected_since: Option<Instant>,
    /// True at startup and after a failure that requires rejoining the group.
    must_join: bool,
    /// The missing output topics that the thread waits for before it joins again.
    missing_sinks: Vec<Arc<str>>,
    /// Output buffers to reuse in the next turn.
    pub spare_buffers: Vec<Vec<ProducerRecord>>,
}

/// The result of the poll at the start of a loop iteration.
enum PollEvent {
    Records(Vec<ConsumerRecord>),
    /// A task assignment from a classic group.
    Assignment,
    /// A heartbeat response from the streams group coordinator.
    Heartbeat(Box<StreamsGroupView>),
}

/// The outcome of an offset commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitOutcome {
    /// The offsets were committed.
    Done,
    /// The commit was rejected because the group is rebalancing.
    Rebalancing,
    /// The commit timed out.
    TimedOut,
}

/// Runs a thread until it is stopped or fails.
pub(super) async fn run(application: &Arc<Application>, handle: &Arc<ThreadHandle>) -> Result<()> {
    let mut worker = Worker::new(application, handle)?;
    let shared = Arc::clone(&worker.shared);
    let work = Box::pin(async move {
        let outcome = worker.run_loop().await;
        Ok(worker.shut_down(outcome).await)
    });
    if let Ok(outcome) = application.abort.guard(work).await {
        return outcome;
    }
    shared.tasks.lock().clear();
    // A producer that is merely dropped keeps sending.
    shared.output.lock().await.close(Duration::ZERO).await;
    Ok(())
}

impl<'a> Worker<'a> {
    fn new(application: &'a Arc<Application>, handle: &'a Arc<ThreadHandle>) -> Result<Self> {
        let settings = &application.settings;
        let subtopologies = application.topology.topics(&application.config)?;
        let repartitions = subtopologies.iter().flat_map(|one| one.repartitions.keys());
        let shared = Arc::new(Shared {
            progress_topic: Mutex::default(),
            input_cluster: Mutex::default(),
            repartition_topics: repartitions.cloned().collect(),
            tasks: Arc::clone(&handle.tasks),
            output: tokio::sync::Mutex::new(create_record_collector(application, handle)?),
            exactly_once: settings.exactly_once,
            membership: Membership::new(
                application.admin.cluster().clone(),
                settings.consumer.session_timeout,
                settings.has_streams_group,
            ),
            thread: Arc::clone(handle),
            assigned: Notify::new(),
            error: Mutex::default(),
        });
        let mut config = settings.consumer.clone();
        config.client.client_id = format!("{}-consumer", handle.name);
        // Each thread is a separate group member.
        let static_id = config.group_instance_id.take();
        config.group_instance_id = static_id.map(|id| format!("{id}-{}", handle.index));
        let mut restore = settings.restore_consumer.clone();
        restore.client.client_id = format!("{}-restore-consumer", handle.name);
        let mut consumer = Consumer::new(config).map_err(|error| client_error(&error))?;
        let mut streams_group = None;
        if settings.has_streams_group {
            streams_group = Some(StreamsGroup::new(&consumer)?);
        } else {
            let assignor = Arc::new(TaskAssignor {
                application: Arc::clone(application),
                thread: Arc::clone(handle),
            });
            consumer = consumer.assigned_by(assignor).map_err(|error| client_error(&error))?;
        }
        consumer.set_offset_reset_policy(offset_reset_policy(application, &shared));
        consumer.resume_lost_positions_at_log_start();
        consumer.disable_discontinuity_warnings();
        Ok(Self {
            application,
            handle,
            shared,
            consumer,
            streams_group,
            restorer: Restorer::new(restore, Arc::clone(application))?,
            backlog: Backlog::default(),
            batch: BatchScheduler::default(),
            ordered: (settings.keeps_order && !application.has_batch_stages())
                .then(|| OrderedScheduler::new(&subtopologies))
                .flatten(),
            subtopologies,
            history: None,
            has_skipped_gap: false,
            must_rebuild_stores: false,
            next_rebalance_ms: None,
            is_assigned: false,
            waits_for_state: false,
            committed_at: Instant::now(),
            rebalancing_since: None,
            purged_at: Instant::now(),
            summarized_at: Instant::now(),
            summarized: [0; 3],
            task_timeout: TaskTimeout::default(),
            rejected_since: None,
            must_join: true,
            missing_sinks: Vec::new(),
            spare_buffers: Vec::new(),
        })
    }

    /// Joins the group as a new member. Tasks from an earlier membership are closed without
    /// committing.
    async fn join(&mut self) -> Result<()> {
        self.shared.tasks.lock().clear();
        self.backlog = Backlog::default();
        self.batch.reset();
        *self.handle.blocked_since.lock() = None;
        self.clear_in_flight();
        self.is_assigned = false;
        self.waits_for_state = false;
        self.must_rebuild_stores = false;
        if self.handle.set_state(ThreadState::Starting) {
            self.application.on_thread_state_change();
        }
        {
            // Discard the producer before leaving the group, which triggers a commit. The open
            // transaction's input offsets were dropped with the tasks.
            let mut output = self.shared.output.lock().await;
            if output.is_initialized() {
                let mut missing = output.missing_topics();
                // The application creates its internal topics when it joins.
                missing.retain(|topic| !self.is_internal_topic(topic));
                self.missing_sinks = missing;
                output.close(Duration::ZERO).await;
                *output = create_record_collector(self.application, self.handle)?;
            }
        }
        self.restorer.retain(&BTreeSet::new()).await?;
        self.consumer.unsubscribe().await;
        if let Some(group) = &mut self.streams_group {
            group.member.suspend().await;
        }
        // Discard the earlier membership's pending assignment and listener error.
        let _ = self.shared.assigned.notified().now_or_never();
        self.shared.error.lock().take();
        // The new tasks resume from the last commit, and find these gaps again.
        self.consumer.take_discontinuities();
        let application = self.application;
        // Under at-least-once, each further attempt would add the same records to the stores again.
        topics::wait_for_sinks(application, &self.missing_sinks).await?;
        progress::prepare(application).await?;
        *self.shared.progress_topic.lock() = application.progress.usable_topic().cloned();
        application.global.ready().await;
        self.shared.output.lock().await.init().await?;
        application
            .predecessor_removed
            .get_or_init(|| predecessor::remove_members(application))
            .await;
        match self.streams_group {
            Some(_) => self.join_streams_group()?,
            None => self.subscribe().await?,
        }
        self.must_join = false;
        Ok(())
    }

    fn is_internal_topic(&self, topic: &str) -> bool {
        let mut changelogs = self.subtopologies.iter().flat_map(|one| &one.changelogs);
        self.is_repartition_topic(topic)
            || *topic == *self.application.progress.partition.topic
            || changelogs.any(|changelog| *changelog.topic == *topic)
    }

    async fn subscribe(&mut self) -> Result<()> {
        let sources = self.subtopologies.iter().flat_map(|subtopology| &subtopology.sources);
        let topics: BTreeSet<String> = sources.map(|topic| topic.to_string()).collect();
        let listener = Listener {
            shared: Arc::clone(&self.shared),
            application: Arc::clone(self.application),
        };
        let patterns = self.application.topology.source_patterns()?;
        let subscribed = if patterns.is_empty() {
            self.consumer.subscribe_with_listener(topics, listener).await
        } else {
            let progress_topic = Arc::clone(&self.application.progress.partition.topic);
            let matches = move |topic: &str| {
                topics.contains(topic)
                    || *topic != *progress_topic
                        && patterns.iter().any(|pattern| pattern.is_match(topic))
            };
            let subscribed = self.consumer.subscribe_matching(matches);
            subscribed.and_then(|()| self.consumer.set_rebalance_listener(listener))
        };
        subscribed.map_err(|error| client_error(&error))
    }

    async fn run_loop(&mut self) -> Result<()> {
        while !self.handle.is_stopping() {
            let outcome = if self.must_join {
                tokio::select! {
                    () = self.handle.stop.notified() => return Ok(()),
                    outcome = self.join() => outcome,
                }
            } else {
                self.run_once().await
            };
            let Err(error) = outcome else { continue };
            self.application.set_retriable_error(Some(&error));
            if let Some(others) = conflicting_members(&error)
                && self.wait_for_conflicting_members(others).await
            {
                // A subscribed consumer retries the join on its own.
                self.must_join |= self.streams_group.is_some();
                continue;
            }
            match error.kind() {
                ErrorKind::TaskMigrated => tracing::warn!(
                    thread = self.handle.name(), %error,
                    "the thread missed a rebalance; closing its tasks and rejoining the group"
                ),
                ErrorKind::TaskCorrupted => tracing::error!(
                    thread = self.handle.name(),
                    ?error,
                    "records could not be written; retrying from the last commit"
                ),
                _ => {
                    self.task_timeout.check(error.clone(), self.application).await?;
                    tracing::warn!(
                        thread = self.handle.name(), %error,
                        "the cluster did not respond in time; retrying from the last commit"
                    );
                }
            }
            self.must_join = true;
            self.sleep(JOIN_BACKOFF).await;
        }
        Ok(())
    }

    /// Sleeps for `duration`, returning early if the thread is stopped.
    async fn sleep(&self, duration: Duration) {
        let _ = tokio::time::timeout(duration, self.handle.stop.notified()).await;
    }

    /// Backs off before retrying a join that is blocked by the members described in `others`.
    /// Returns false once they have outlasted the session timeout. Until then they may be stopped
    /// instances, because Kafka Streams does not leave the group on shutdown.
    async fn wait_for_conflicting_members(&mut self, others: &str) -> bool {
        let session = self.application.settings.consumer.session_timeout;
        if self.rejected_since.is_none() {
            tracing::warn!(
                thread = self.handle.name(),
                session_timeout_ms = session.as_millis(),
                "the group has {others}; waiting for the sessions of stopped members to expire"
            );
        }
        let since = *self.rejected_since.get_or_insert_with(Instant::now);
        if since.elapsed() > session + SESSION_EXPIRY_MARGIN {
            return false;
        }
        self.sleep(REJECTED_JOIN_BACKOFF).await;
        true
    }

    async fn run_once(&mut self) -> Result<()> {
        let is_paused = self.application.is_paused();
        let is_blocked = is_paused
            || self.batch.awaits_commit
            || self.ordered.as_ref().is_some_and(|each| !each.has_progressed);
        let has_work = self.restorer.is_restoring_active()
            || !is_blocked && self.shared.tasks.lock().have_work();
        let poll_timeout = self.adapt_timeouts();
        let timeout = if has_work {
            Duration::ZERO
        } else if self.shared.tasks.lock().have_deferred() {
            poll_timeout.min(DEFERRED_TICK_INTERVAL)
        } else {
            poll_timeout
        };
        let started_at = Instant::now();
        let Some(polled) = self.poll(timeout).await? else { return Ok(()) };
        let records =
            if let PollEvent::Records(records) = &polled { records.len() as u64 } else { 0 };
        if records > 0 || is_paused || !self.restorer.is_idle() {
            self.batch.set_busy();
        }
        self.handle.meters.poll.record(1, records, started_at.elapsed(), self.now());
        if let Some(error) = self.shared.error.lock().take() {
            return Err(error);
        }
        self.handle_gaps().await?;
        if self.must_rebuild_stores {
            // New tasks restore their stores from the new topic, as they would after a restart.
            self.must_join = true;
            return self.commit().await.map(drop);
        }
        match polled {
            PollEvent::Records(records) => self.add_records(records)?,
            PollEvent::Assignment => self.apply_assignment().await?,
            PollEvent::Heartbeat(view) => self.apply_heartbeat(&view).await?,
        }
        if self.waits_for_state {
            self.apply_assignment().await?;
        }
        if self.next_rebalance_ms.is_some_and(|time| time <= self.now()) {
            self.next_rebalance_ms = None;
            self.consumer.enforce_rebalance().map_err(|error| client_error(&error))?;
        }
        self.restore().await?;
        // Read the flag again, because `pause` may have been called during the poll.
        if self.application.is_paused() {
            // A paused instance keeps polling to stay in the group, and fetches until its buffers
            // are full.
            self.pause_full_partitions()?;
        } else if self.application.has_batch_stages() {
            self.process_batches().await?;
            // A turn usually consumes the whole poll, so only what remains counts as buffered.
            self.pause_full_partitions()?;
            self.check_batch_backlog().await?;
        } else {
            self.pause_full_partitions()?;
            self.process().await?;
            self.check_backlog();
        }
        self.log_summary();
        if self.must_commit() {
            self.advance_idle_partitions().await?;
            self.commit().await?;
        }
        Ok(())
    }

    /// Waits for records or a group event. Returns `None` if the thread is stopped.
    async fn poll(&mut self, timeout: Duration) -> Result<Option<PollEvent>> {
        // Polling fails if the consumer has neither a subscription nor assigned partitions.
        let can_poll = self.streams_group.as_ref().is_none_or(StreamsGroup::has_partitions);
        let consumer = &mut self.consumer;
        let records = async {
            if can_poll {
                return consumer.poll(timeout).await.map_err(|error| client_error(&error));
            }
            tokio::time::sleep(timeout).await;
            Ok(Vec::new())
        };
        Ok(tokio::select! {
            biased;
            () = self.handle.stop.notified() => None,
            () = self.shared.assigned.notified() => Some(PollEvent::Assignment),
            view = streams_group::heartbeat(&mut self.streams_group, self.application) => {
                Some(PollEvent::Heartbeat(view?))
            }
            records = records => Some(PollEvent::Records(records?)),
            () = self.handle.wake.notified() => Some(PollEvent::Records(Vec::new())),
        })
    }

    /// Returns true if a commit is due.
    ///
    /// The group rejects ordinary offset commits during a rebalance, which can last a whole session
    /// timeout if a member crashed. In the meantime, the thread only commits when it cannot wait.
    /// Under at-least-once, that is when buffered store changes must be written. Under
    /// exactly-once, it is before the transaction times out, which works because transactional
    /// offset commits are accepted during a rebalance.
    pub fn must_commit(&mut self) -> bool {
        let settings = &self.application.settings;
        let is_full = self.shared.tasks.lock().needs_commit(settings.unwritten_bytes);
        if !self.consumer.is_rebalancing() {
            self.rebalancing_since = None;
            let is_due = self.committed_at.elapsed() >= settings.commit_interval;
            return is_full || is_due || self.has_skipped_gap;
        }
        let since = *self.rebalancing_since.get_or_insert_with(Instant::now);
        if !settings.exactly_once {
            return is_full;
        }
        since.elapsed() >= self.commit_delay_max() && self.is_transaction_old()
    }

    /// Returns true if a commit that is due must not wait, because the transaction could time out.
    pub fn is_transaction_old(&self) -> bool {
        self.shared.exactly_once && self.committed_at.elapsed() >= self.commit_delay_max()
    }

    fn commit_delay_max(&self) -> Duration {
        self.application.settings.producer.transaction_timeout / 3
    }

    /// Logs a summary of the thread's work if the summary interval has elapsed.
    fn log_summary(&mut self) {
        let interval = self.application.settings.summary_interval;
        if interval.is_none_or(|interval| self.summarized_at.elapsed() < interval) {
            return;
        }
        self.summarized_at = Instant::now();
        let meters = &self.handle.meters;
        let work = [&meters.process, &meters.punctuate, &meters.commit].map(Activity::events);
        let [processed, punctuated, committed] = work;
        let last = std::mem::replace(&mut self.summarized, work);
        tracing::info!(
            thread = self.handle.name(),
            records = processed - last[0],
            punctuations = punctuated - last[1],
            commits = committed - last[2],
            "processed since the last summary"
        );
    }

    /// Gives each task a turn and sends the output to the producer.
    async fn process(&mut self) -> Result<()> {
        let now = self.now();
        let started_at = Instant::now();
        let turn = if let Some(ordered) = &mut self.ordered {
            let output = &mut *self.shared.output.lock().await;
            let context =
                TurnContext { tasks: &self.shared.tasks, consumer: &mut self.consumer, output };
            ordered.process(context, now).await?
        } else {
            let mut tasks = self.shared.tasks.lock();
            tasks.set_lags(|partition| self.consumer.lag(partition));
            tasks.process(now, &mut self.spare_buffers)?
        };
        self.finish_turn(turn, started_at).await
    }

    /// Updates the meters for a turn, and sends its output to the producer.
    pub async fn finish_turn(&mut self, turn: Turn, started_at: Instant) -> Result<()> {
        let now = self.now();
        let Turn { processed, punctuated, punctuation_time, produced } = turn;
        let meters = &self.handle.meters;
        if processed > 0 {
            let elapsed = started_at.elapsed().saturating_sub(punctuation_time);
            meters.process.record(processed, processed, elapsed, now);
            self.task_timeout.clear();
        }
        if punctuated > 0 {
            meters.punctuate.record(punctuated, 0, punctuation_time, now);
        }
        let mut output = self.shared.output.lock().await;
        for mut records in produced {
            output.send(&mut records).await?;
            self.spare_buffers.push(records);
        }
        Ok(())
    }

    pub fn clear_in_flight(&mut self) {
        if let Some(ordered) = &mut self.ordered {
            ordered.clear_in_flight();
        }
    }

    pub fn now(&self) -> i64 {
        self.consumer.cluster().now_ms()
    }

    fn add_records(&mut self, records: Vec<ConsumerRecord>) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let unread = self.shared.tasks.lock().add_records(records)?;
        for (partition, offset) in unread {
            // The next assignment creates the task, which must start at this offset.
            self.consumer.seek(&partition, offset).map_err(|error| client_error(&error))?;
        }
        Ok(())
    }

    /// Pauses partitions whose buffers are full and resumes the others.
    pub fn pause_full_partitions(&mut self) -> Result<()> {
        let limit = self.application.settings.buffered_records;
        let full = self.shared.tasks.lock().full_partitions(limit);
        let paused: BTreeSet<_> = self.consumer.paused().into_iter().collect();
        let assigned: BTreeSet<_> = self.consumer.assignment().into_iter().collect();
        let to_pause: Vec<_> =
            full.difference(&paused).filter(|key| assigned.contains(key)).cloned().collect();
        let to_resume: Vec<_> = paused.difference(&full).cloned().collect();
        self.consumer.pause(&to_pause).map_err(|error| client_error(&error))?;
        self.consumer.resume(&to_resume).map_err(|error| client_error(&error))
    }

    /// Commits everything the tasks have processed. Offsets that fail to commit are included in the
    /// next commit.
    pub async fn commit(&mut self) -> Result<CommitOutcome> {
        let outcome = self.flush_and_commit().await;
        // As in Kafka Streams, the interval starts when the commit ends. Otherwise slow commits
        // would leave little time for processing, and the caches would combine few updates.
        self.committed_at = Instant::now();
        self.has_skipped_gap = false;
        outcome
    }

    async fn flush_and_commit(&mut self) -> Result<CommitOutcome> {
        let started_at = Instant::now();
        let offsets = self.shared.commit(Some(&mut self.consumer)).await?;
        if !offsets.is_empty() {
            match self.consumer.commit_topic_offsets(&offsets).await {
                Ok(()) => self.task_timeout.clear(),
                Err(error) if error.code() == Some(ErrorCode::RebalanceInProgress) => {
                    tracing::debug!(
                        thread = self.handle.name(),
                        "a rebalance is in progress; the offsets will be included in the next \
                         commit"
                    );
                    self.shared.save().await?;
                    return Ok(CommitOutcome::Rebalancing);
                }
                Err(error) => {
                    // A topic may have been deleted, in which case the next poll revokes its
                    // partitions.
                    self.consumer.cluster().invalidate_metadata();
                    self.task_timeout.check(client_error(&error), self.application).await?;
                    tracing::warn!(
                        thread = self.handle.name(), %error,
                        "the offsets could not be committed; they will be included in the next \
                         commit"
                    );
                    return Ok(CommitOutcome::TimedOut);
                }
            }
        }
        if !self.shared.exactly_once {
            self.shared.save().await?;
            self.shared.tasks.lock().mark_committed();
        }
        self.handle.meters.commit.record(1, 0, started_at.elapsed(), self.now());
        self.purge();
        Ok(CommitOutcome::Done)
    }

    /// Makes the final commit before shutdown. Waits for any rebalance to finish, since commits are
    /// rejected until then.
    async fn commit_on_shutdown(&mut self) -> Result<()> {
        let started_at = Instant::now();
        // After a failure, the tasks may not have received all polled records, and their output may
        // not have been written.
        if self.must_join {
            return Ok(());
        }
        self.advance_idle_partitions().await?;
        while !self.shared.tasks.lock().running_ids().is_empty() {
            if let Some(error) = self.shared.error.lock().take() {
                return Err(error);
            }
            let is_late = started_at.elapsed() >= CLOSE_TIMEOUT;
            let is_possible = is_late || !self.consumer.is_rebalancing();
            if is_possible && (self.commit().await? != CommitOutcome::Rebalancing || is_late) {
                break;
            }
            // Leave the records for the tasks' next owner.
            let polled = self.consumer.poll(self.application.settings.poll_timeout).await;
            polled.map_err(|error| client_error(&error))?;
        }
        Ok(())
    }

    /// Deletes processed records from repartition topics, which would otherwise retain them
    /// forever.
    fn purge(&mut self) {
        if self.purged_at.elapsed() < self.application.settings.purge_interval {
            return;
        }
        self.purged_at = Instant::now();
        let mut processed = self.shared.tasks.lock().take_committed();
        processed.retain(|partition, _| self.is_repartition_topic(&partition.topic));
        if processed.is_empty() {
            return;
        }
        let admin = self.application.admin.clone();
        self.application.runtime.spawn(async move {
            let processed: Vec<_> = processed.into_iter().collect();
            if let Err(error) = admin.delete_records(&processed).await {
                tracing::warn!(%error, "cannot delete processed records of repartition topics");
            }
        });
    }

    /// Commits unless the thread has failed, and closes its clients.
    async fn shut_down(mut self, outcome: Result<()>) -> Result<()> {
        let outcome = match outcome {
            Ok(()) => match self.commit_on_shutdown().await {
                Err(error) if is_transient(&error) => {
                    tracing::warn!(thread = self.handle.name(), %error, "last commit before closing the thread failed");
                    Ok(())
                }
                committed => committed,
            },
            failed => failed,
        };
        self.shared.tasks.lock().clear();
        self.shared.output.lock().await.close(CLOSE_TIMEOUT).await;
        if let Some(group) = &mut self.streams_group {
            // If the leave request is lost, the member's session expires instead.
            let leaving = group.close(self.application.remains_in_group());
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, leaving).await;
        }
        let closed = if self.application.remains_in_group() {
            self.consumer.close_and_remain_in_group(CLOSE_TIMEOUT).await
        } else {
            self.consumer.close(CLOSE_TIMEOUT).await
        };
        if let Err(error) = closed {
            tracing::warn!(thread = self.handle.name(), %error, "the consumer did not close cleanly");
        }
        outcome
    }
}

/// Returns the reset policy of each topic. Repartition topics always start at the earliest offset,
/// because another instance may write to them before this instance has its tasks.
fn offset_reset_policy(
    application: &Arc<Application>,
    shared: &Shared,
) -> impl Fn(&str) -> Option<OffsetReset> + Send + Sync + 'static {
    let repartition_topics = shared.repartition_topics.clone();
    let application = Arc::clone(application);
    move |topic| {
        let is_repartitioned = repartition_topics.contains(topic);
        Some(if is_repartitioned { OffsetReset::Earliest } else { application.reset_policy(topic) })
    }
}

/// If existing members caused a join error, returns a description of them. They may already have
/// stopped.
fn conflicting_members(error: &Error) -> Option<&'static str> {
    match error.message() {
        JVM_MEMBERS => Some("incompatible members, such as instances of Kafka Streams for the JVM"),
        streams_group::OTHER_PROTOCOL => Some("members with another group.protocol"),
        streams_group::SAME_INSTANCE_ID => Some("a member with the same group.instance.id"),
        _ => None,
    }
}

/// Returns true for transient errors, after which a restarted application resumes from its last
/// commit.
fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::TaskMigrated | ErrorKind::TaskCorrupted | ErrorKind::Timeout)
}

/// Creates a thread's producer. Under exactly-once it reuses the transactional ID of the thread's
/// previous producer, and so fences it.
fn create_record_collector(
    application: &Application,
    handle: &Arc<ThreadHandle>,
) -> Result<RecordCollector> {
    let settings = &application.settings;
    let mut config = settings.producer.clone();
    config.client.client_id = format!("{}-producer", handle.name);
    if settings.exactly_once {
        let process = &application.process_id;
        let application = &settings.application_id;
        config.transactional_id = Some(format!("{application}-{process}-{}", handle.index));
    } else if batch_settings::has_state(&application.topology) {
        let timeout = settings.consumer.session_timeout;
        for warning in membership::limit_delivery(&mut config, timeout, &application.config) {
            tracing::warn!(thread = %handle.name, "{warning}");
        }
    }
    let mut collector = RecordCollector::new(config, &application.config, Arc::clone(handle))?;
    if batch_settings::has_state(&application.topology) {
        // Like a transaction, an atomic commit cannot leave out a record.
        collector.disable_handler();
    }
    if settings.exactly_once && application.has_batch_stages() {
        collector.take_acknowledged();
    }
    Ok(collector)
}
