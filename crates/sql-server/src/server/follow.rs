//! Reads the command topic and applies its records to the server's streams, tables and queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::{Consumer, ConsumerRecord, Error};

use super::{CommandOutcome, Metastore, OUTCOMES_MAX, Server, ServiceState, VOID};
use crate::commands::{ALTER_SYSTEM, Command, CommandLog};
use crate::history::{History, HistoryEntry, RecordEffect};
use crate::legacy::{self, Evidence, PlanDecision, WaitReason};
use crate::persistent::{self, QueryHandle};
use crate::views;

const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// How long to wait for a command before checking that the cluster is still reachable.
const COMMAND_POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between probes of an unavailable schema registry.
const REGISTRY_PROBE_INTERVAL: Duration = Duration::from_secs(3);

impl Server {
    pub(super) async fn follow_with_retries(self: Arc<Self>, mut consumer: Consumer) {
        loop {
            let outcome = self.follow(&mut consumer).await;
            *self.outage.lock() = outcome.as_ref().err().map(ToString::to_string);
            if let Err(error) = outcome {
                tracing::warn!(%error, "cannot read the command topic, will retry");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }

    async fn follow(self: &Arc<Self>, consumer: &mut Consumer) -> Result<(), Error> {
        let records = consumer.poll(COMMAND_POLL_TIMEOUT).await?;
        let Some(log) = &self.log else { return Ok(()) };
        log.check_reader(consumer)?;
        if records.is_empty() {
            // A consumer cannot distinguish an idle topic from an unreachable cluster.
            log.end_offset().await?;
        }
        let mut history = self.history.lock().await;
        for record in records {
            if record.offset >= history.next_offset {
                self.apply_record(&mut history, &record).await;
            }
            self.applied.send_if_modified(|applied| {
                *applied < history.next_offset && {
                    *applied = history.next_offset;
                    true
                }
            });
        }
        Ok(())
    }

    /// Applies the command in a new record.
    async fn apply_record(self: &Arc<Self>, history: &mut History, record: &ConsumerRecord) {
        let Some(command) = decode(record) else {
            history.next_offset = record.offset + 1;
            return;
        };
        let id = command.id.clone();
        let effect = history.add(record.offset, command);
        self.check_for_newer_release(history);
        match effect {
            RecordEffect::Command => {}
            RecordEffect::Plan => return self.end.store(history.end, Ordering::SeqCst),
            RecordEffect::Stale => {
                let message = "Another server changed something at the same time.".to_owned();
                let outcome = CommandOutcome::new(VOID, message, None);
                self.outcomes.lock().by_offset.insert(record.offset, (id, outcome));
                return;
            }
        }
        let Some(entry) = history.entries.last().cloned() else { return };
        let server = Arc::clone(self);
        let blocked_by = blocker(history, &entry);
        let executed = tokio::task::spawn_blocking(move || {
            // A command without a plan comes from a server that is still running an earlier
            // release.
            let decision = decide(&server.metastore(), &entry, &Evidence::default(), blocked_by);
            server.apply_decision(&server.state, &entry, decision, true);
        });
        if let Err(error) = executed.await {
            tracing::error!(%error, offset = record.offset, "panic while executing a statement");
        }
        views::follow_new(self);
        self.end.store(history.end, Ordering::SeqCst);
    }

    /// Replays all commands and starts the queries that have not been terminated. Running queries
    /// are not interrupted.
    ///
    /// Statements from earlier releases are planned once more, and their plans are stored
    /// permanently. Returns true if any statement is waiting for the schema registry.
    pub(super) async fn replay(
        self: &Arc<Self>,
        history: &mut History,
        consumer: &mut Consumer,
    ) -> Result<bool, Error> {
        let state = ServiceState::new(self.initial_metastore.clone());
        let waits = self.apply_all(&state, history, consumer).await?;
        let mut queries = std::mem::take(&mut *state.queries.lock());
        self.start_queries(&mut queries);
        *self.state.metastore.write() = state.metastore();
        *self.state.queries.lock() = queries;
        views::follow_new(self);
        let mut terminated = std::mem::take(&mut *state.terminated.lock());
        terminated.retain(|terminated| {
            let application_id = terminated.query.config.application_id();
            let successor = self.query(&terminated.query.id);
            successor.is_none_or(|running| running.query.config.application_id() != application_id)
        });
        if !terminated.is_empty() {
            let queries = Arc::clone(&self.state.queries);
            tokio::spawn(persistent::clean_up(self.admin.clone(), queries, terminated));
        }
        self.check_for_newer_release(history);
        self.end.store(history.end, Ordering::SeqCst);
        self.applied.send_replace(history.next_offset);
        Ok(waits)
    }

    async fn apply_all(
        self: &Arc<Self>,
        state: &Arc<ServiceState>,
        history: &mut History,
        consumer: &mut Consumer,
    ) -> Result<bool, Error> {
        let evidence = Arc::new(Evidence::load(&self.admin, &history.entries).await?);
        let mut index = 0;
        let mut waits = false;
        while let Some(entry) = history.entries.get(index).cloned() {
            let server = Arc::clone(self);
            let state = Arc::clone(state);
            let evidence = Arc::clone(&evidence);
            let blocked_by = blocker(history, &entry);
            let writes = history.first_unreadable.is_none();
            let apply = move || match decide(&state.metastore(), &entry, &evidence, blocked_by) {
                PlanDecision::New(plan) if writes => Err(Box::new((entry, plan))),
                decision => Ok(server.apply_decision(&state, &entry, decision, false)),
            };
            // Schema lookups may block.
            match tokio::task::spawn_blocking(apply).await {
                Ok(Ok(is_waiting)) => waits |= is_waiting,
                Ok(Err(new)) => {
                    let (entry, plan) = *new;
                    // If another server wrote a plan first, that plan wins.
                    self.store_plan(history, consumer, entry.plan_command(plan, history.end))
                        .await?;
                    continue;
                }
                Err(error) => tracing::error!(%error, "panic while executing a statement"),
            }
            index += 1;
        }
        history.retains_entries = waits;
        if !waits {
            history.entries = Vec::new();
        }
        Ok(waits)
    }

    /// Stores the plan for an earlier release's command and reads the topic up to that record.
    async fn store_plan(
        &self,
        history: &mut History,
        consumer: &mut Consumer,
        decision: Command,
    ) -> Result<(), Error> {
        let Some(log) = &self.log else { return Ok(()) };
        let offset = log.append(&decision).await?;
        if offset == history.next_offset {
            history.add(offset, decision);
        }
        while history.next_offset <= offset {
            read(consumer, log, history).await?;
        }
        Ok(())
    }

    /// Rejects all further statements if the topic has commands from a later release.
    fn check_for_newer_release(&self, history: &History) {
        let reason = |(offset, reason): &(i64, String)| {
            format!(
                "This service has statements from a later release. This release cannot read \
                 the plan at offset {offset} ({reason}), so it accepts no changes. Start the \
                 later release again."
            )
        };
        *self.newer_release_error.lock() = history.first_unreadable.as_ref().map(reason);
    }

    /// Starts the new queries. A query that is already running is kept instead of its replayed
    /// duplicate.
    fn start_queries(&self, queries: &mut BTreeMap<String, Arc<QueryHandle>>) {
        let mut before = self.state.queries.lock().clone();
        let mut started = 0;
        for (id, running) in queries {
            match before.remove(id) {
                Some(old) if !old.is_placeholder() => *running = old,
                old => {
                    old.iter().for_each(|old| old.stop());
                    self.launch(running, old);
                    started += 1;
                }
            }
        }
        before.values().for_each(|running| running.stop());
        if started > 0 {
            tracing::info!(queries = started, "starting the queries of earlier statements");
        }
    }

    /// Starts a query once the query that it replaces has stopped.
    pub(super) fn launch(&self, query: &Arc<QueryHandle>, replaced: Option<Arc<QueryHandle>>) {
        let reporter = self.initial_metastore.engine.reporter.clone();
        let queries = Arc::clone(&self.state.queries);
        let admin = self.admin.clone();
        let producer = self.producer.clone();
        query.start(admin, producer, queries, replaced, reporter, self.drop_counters.clone());
    }

    /// Waits for the schema registry to become available, then plans the statements that need it.
    pub(super) async fn plan_pending(self: Arc<Self>) {
        let mut waits = true;
        while waits {
            tokio::time::sleep(REGISTRY_PROBE_INTERVAL).await;
            let schemas = self.initial_metastore.engine.schemas.clone();
            let probe = move || schemas.try_latest("_").err();
            if !matches!(tokio::task::spawn_blocking(probe).await, Ok(None)) {
                continue;
            }
            let Some(log) = &self.log else { return };
            let mut history = self.history.lock().await;
            let replayed = match log.reader().await {
                Ok(mut consumer) => self.replay(&mut history, &mut consumer).await,
                Err(error) => Err(error),
            };
            match replayed {
                Ok(is_still_waiting) => waits = is_still_waiting,
                Err(error) => {
                    tracing::warn!(%error, "cannot execute earlier statements yet, will retry")
                }
            }
        }
    }

    /// Applies a command and records the outcome. Returns true if the statement is waiting for the
    /// schema registry.
    fn apply_decision(
        &self,
        state: &ServiceState,
        entry: &HistoryEntry,
        decision: PlanDecision,
        starts_queries: bool,
    ) -> bool {
        let HistoryEntry { offset, command, .. } = entry;
        let (plan, waits) = match decision {
            PlanDecision::Existing(plan) | PlanDecision::New(plan) => (plan, None),
            PlanDecision::Provisional(plan, wait) => (plan, Some(wait)),
        };
        let applied = self.apply_to(state, command, &plan, waits.clone(), starts_queries);
        let outcome = applied.unwrap_or_else(|message| {
            // The previous release accepted passwords in ALTER SYSTEM, so do not log the text.
            let is_setting = command.id == ALTER_SYSTEM;
            let statement = if is_setting { "ALTER SYSTEM" } else { &command.statement[..] };
            tracing::warn!(message, offset, statement, "statement failed");
            CommandOutcome::new("ERROR", message, None)
        });
        let mut outcomes = self.outcomes.lock();
        outcomes.by_id.insert(command.id.clone(), outcome.clone());
        outcomes.by_offset.insert(*offset, (command.id.clone(), outcome));
        while outcomes.by_offset.len() > OUTCOMES_MAX {
            if let Some((_, (id, _))) = outcomes.by_offset.pop_first()
                && !outcomes.by_offset.values().any(|(other, _)| *other == id)
            {
                outcomes.by_id.remove(&id);
            }
        }
        waits.is_some_and(|wait| wait.outage.is_some())
    }
}

/// Determines a command's plan. `blocked_by`, if set, is why this server must not start the query.
fn decide(
    metastore: &Metastore,
    entry: &HistoryEntry,
    evidence: &Evidence,
    blocked_by: Option<String>,
) -> PlanDecision {
    let decision = match entry.plan.clone() {
        Some(Ok(plan)) => PlanDecision::Existing(plan),
        Some(Err(reason)) => return PlanDecision::Existing(PlanDecision::rejected_plan(reason)),
        None => legacy::plan_command(metastore, entry, evidence),
    };
    match (decision, blocked_by) {
        (PlanDecision::Existing(plan) | PlanDecision::New(plan), Some(cause))
            if plan.query.is_some() =>
        {
            PlanDecision::Provisional(plan, WaitReason { cause, outage: None })
        }
        (decision, _) => decision,
    }
}

/// Returns why a command's query must not start, if it may depend on a command that this release
/// cannot read.
fn blocker(history: &History, entry: &HistoryEntry) -> Option<String> {
    let (first, _) =
        history.first_unreadable.as_ref().filter(|(first, _)| *first < entry.offset)?;
    Some(format!("the preceding statement at offset {first} was written by a later release"))
}

/// Decodes a record, or returns `None` if it is not a command.
fn decode(record: &ConsumerRecord) -> Option<Command> {
    let offset = record.offset;
    let topic = &record.topic;
    let skipped = |error: &String| {
        tracing::warn!(error, offset, %topic, "skipped a record that is not a statement");
    };
    Command::decode(record).inspect_err(skipped).ok()
}

/// Adds the topic's next records to the history.
pub(super) async fn read(
    consumer: &mut Consumer,
    log: &CommandLog,
    history: &mut History,
) -> Result<(), Error> {
    for record in consumer.poll(Duration::from_millis(100)).await? {
        match decode(&record) {
            _ if record.offset < history.next_offset => {}
            Some(command) => drop(history.add(record.offset, command)),
            None => history.next_offset = record.offset + 1,
        }
    }
    // Some offsets have no records.
    history.next_offset = history.next_offset.max(consumer.position(log.partition()).await?);
    Ok(())
}
