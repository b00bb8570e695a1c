//! The task that copies a topic to its table, commits, and runs maintenance.
//!
//! The task receives the topic's settings through a channel. When the channel is closed, the task
//! commits the records that it has read before it exits, because they cannot be reread from a
//! deleted topic.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_iceberg::maintenance::MaintenanceLimits;
use ottla_iceberg::{Mode, Record, WriteMode};
use ottla_registry_client::ClientError;
use ottla_supervision::Job;
use tokio::sync::watch;
use tokio::time::Instant;

use super::key_subject::KeySubject;
use super::reader::TopicReader;
use super::schedule::Schedule;
use super::table::Table;
use super::{Shared, schemas};
use crate::error::{COMMIT, Error, KEY_SCHEMAS, MAINTENANCE, Outage, PARTITIONING};
use crate::topics::{LOOKUP_INTERVAL, TableTopic};

/// Time after which a reopened table that has nothing to commit is considered recovered.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// How long a stopping task keeps appending records it has already fetched.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// How long a table whose keys may be plain waits for the registry.
const KEY_LOOKUP_TIME: Duration = Duration::from_secs(5);

type Settings = watch::Receiver<TableTopic>;

/// A table's jobs, which succeed and fail independently.
struct Jobs {
    merges: Job,
    orphans: Job,
    publication: Job,
    partitioning: Job,
    key_schemas: Job,
}

/// A single attempt to write a table, ending at the first error.
struct Session<'a> {
    shared: &'a Shared,
    jobs: &'a Jobs,
    settings: Settings,
    topic: TableTopic,
    table: Table,
    reader: TopicReader,
    key_subject: KeySubject,
    schedule: Schedule,
    /// The number of bad records logged so far.
    logged_bad_records: u64,
    is_published: bool,
}

/// Writes a topic's table until `settings` is closed. After any error, resumes from the offsets
/// stored in the table.
pub(super) async fn run(shared: Arc<Shared>, mut settings: Settings) {
    let name = settings.borrow().name.clone();
    tracing::info!(topic = name, "this node writes the topic's Iceberg table");
    let mut outage = Outage::new(&name, "write it", &shared.jobs);
    let jobs = Jobs {
        merges: shared.jobs.job(&MAINTENANCE),
        orphans: shared.jobs.job(&MAINTENANCE),
        publication: shared.jobs.job(&COMMIT),
        partitioning: shared.jobs.job(&PARTITIONING),
        key_schemas: shared.jobs.job(&KEY_SCHEMAS),
    };
    while !is_closed(&settings) {
        let outcome = match Session::open(&shared, &jobs, settings.clone()).await {
            Ok(mut session) => {
                let outcome = session.write(&mut outage).await;
                if is_closed(&settings) {
                    return session.log_end(outcome.err());
                }
                outcome
            }
            Err(error) => Err(error),
        };
        if let Err(error) = outcome {
            let backoff = outage.back_off(&error);
            tokio::select! {
                () = backoff => {}
                () = closed(&mut settings) => {}
            }
        }
    }
}

impl<'a> Session<'a> {
    async fn open(shared: &'a Shared, jobs: &'a Jobs, settings: Settings) -> Result<Self, Error> {
        let topic = settings.borrow().clone();
        let store = Arc::clone(&shared.store);
        let catalog = Arc::clone(&shared.catalog);
        let memory = Arc::clone(&shared.memory);
        let table = Table::open(store, catalog, memory, &topic, &shared.jobs).await?;
        Ok(Self {
            shared,
            jobs,
            settings,
            topic,
            table,
            reader: TopicReader::new(&shared.client, shared.memory.fetch_bytes())?,
            key_subject: KeySubject::default(),
            schedule: Schedule::new(),
            logged_bad_records: 0,
            is_published: false,
        })
    }

    async fn write(&mut self, outage: &mut Outage<'_>) -> Result<(), Error> {
        let opened_at = Instant::now();
        while !is_closed(&self.settings) {
            self.topic = self.settings.borrow().clone();
            self.publish().await;
            let interval = self.topic.commit_interval;
            self.read(self.schedule.until_commit(interval).min(LOOKUP_INTERVAL)).await?;
            if self.table.writer.has_pending() {
                self.schedule.mark_pending();
                if !self.table.writer.is_full() && !self.schedule.until_commit(interval).is_zero() {
                    // Yield, or a backlog of fetched records would starve the other tables on this
                    // thread.
                    tokio::task::yield_now().await;
                    continue;
                }
                self.commit().await?;
                outage.end();
            } else if opened_at.elapsed() >= RECOVERY_TIME {
                outage.end();
            }
            match self.run_maintenance().await {
                Err(error @ Error::Outdated(_)) => return Err(error),
                Err(error) => {
                    let topic = &self.topic.name;
                    tracing::warn!(topic, %error, "maintenance of the Iceberg table has failed, will retry");
                }
                Ok(()) => {}
            }
        }
        self.finish().await
    }

    /// Polls once and appends the records. Returns false if there are none.
    async fn read(&mut self, timeout: Duration) -> Result<bool, Error> {
        let mut records = match self.reader.poll(&self.topic, &mut self.table.writer, timeout).await
        {
            Ok(records) => records,
            Err(error) => return self.commit_and_fail(error).await,
        };
        let has_polled = !records.is_empty();
        self.follow_key_schemas(&records).await?;
        if self.key_subject.has_evolved() && self.topic.partitions > 1 {
            records = match self.reader.in_time_order(records).await {
                Ok(records) => records,
                Err(error) => return self.commit_and_fail(error).await,
            };
        }
        self.table.writer.clear_failed_schemas();
        for record in &records {
            let row = borrowed(record);
            if let Some(id) = self.table.writer.missing_schema(&row) {
                let registry = self.shared.registry.as_ref();
                let schema = tokio::select! {
                    schema = schemas::find(registry, &self.topic.name, id, &self.shared.jobs) => Some(schema),
                    () = closed_for(&mut self.settings, DRAIN_TIME) => None,
                };
                let Some(schema) = schema else {
                    return self
                        .commit_and_fail(Error::Outdated("the schema registry is unavailable"))
                        .await;
                };
                self.table.writer.add_schema(id, schema);
            }
            self.table.append(&row).await?;
            self.table.writer.set_last_record(&row, record.leader_epoch.unwrap_or(-1));
        }
        if let Err(error) = self.reader.sync_positions(&mut self.table.writer).await {
            return self.commit_and_fail(error).await;
        }
        Ok(has_polled)
    }

    /// Tells the writer of an upsert table about the key schemas that these records need.
    async fn follow_key_schemas(&mut self, records: &[ConsumerRecord]) -> Result<(), Error> {
        let Some(registry) = &self.shared.registry else { return Ok(()) };
        if self.topic.source.write_mode == WriteMode::Append {
            return Ok(());
        }
        let Some(id) = self.key_subject.unknown_id(records) else { return Ok(()) };
        // Version numbers start again after a hard delete, so cached versions may be wrong.
        let mut registry = registry.with_empty_cache();
        if !self.table.writer.has_key_subject() && self.topic.source.mode == Mode::Raw {
            registry = registry.with_timeout(KEY_LOOKUP_TIME);
        }
        let known = self.key_subject.versions.len();
        let topic = self.topic.name.clone();
        let started_at = Instant::now();
        let mut outage = Outage::new(&topic, "get the key schemas", &self.shared.jobs);
        while let Err(error) = self.key_subject.refresh(&registry, &topic, id, records).await {
            if !self.waits_for_key_schemas(&error, started_at.elapsed()) {
                if !self.jobs.key_schemas.has_failed(&topic) {
                    tracing::warn!(topic, %error, "cannot get the key schemas, so the Iceberg table compares keys as bytes");
                }
                self.jobs.key_schemas.failed(&topic, error);
                self.key_subject.postpone(id);
                return Ok(());
            }
            tokio::select! {
                () = outage.back_off(&error) => continue,
                () = closed(&mut self.settings) => {}
            }
            self.commit().await?;
            return Err(Error::Outdated("the schema registry is unavailable"));
        }
        outage.end();
        self.jobs.key_schemas.succeeded(&topic);
        if !self.key_subject.versions.is_empty() {
            self.table.writer.mark_key_subject();
        }
        if self.key_subject.has_evolved() && self.key_subject.versions.len() > known {
            self.commit().await?;
            self.table.writer.set_key_schemas(self.key_subject.versions.clone());
        }
        Ok(())
    }

    /// Returns whether a failed lookup holds up the table. Without evidence of a key subject, the keys
    /// may be plain, and must not make the table depend on the registry.
    fn waits_for_key_schemas(&self, error: &ClientError, waited: Duration) -> bool {
        if self.table.writer.has_key_subject() || !self.key_subject.versions.is_empty() {
            return true;
        }
        // At first, the registry may still be starting, and values with schemas need it anyway.
        error.is_outage()
            && !self.key_subject.was_looked_up
            && (waited < KEY_LOOKUP_TIME || self.topic.source.mode == Mode::Schema)
    }

    /// Commits the pending records before returning `error`, because it may not be possible to read
    /// them again.
    async fn commit_and_fail(&mut self, error: Error) -> Result<bool, Error> {
        self.commit().await?;
        Err(error)
    }

    async fn commit(&mut self) -> Result<(), Error> {
        if !self.table.writer.has_pending() {
            return Ok(());
        }
        self.schedule.begin_commit();
        self.table.commit().await?;
        self.is_published = false;
        self.publish().await;

        let topic = &self.topic.name;
        let (total, reason) = self.table.writer.bad_records();
        let count = total - std::mem::replace(&mut self.logged_bad_records, total);
        if count > 0 {
            tracing::warn!(topic, count, reason, "the Iceberg table has bad records");
        }
        match self.table.writer.partitioning_error() {
            Some(error) => self.jobs.partitioning.failed(topic, error),
            None => self.jobs.partitioning.succeeded(topic),
        }
        Ok(())
    }

    /// Publishes the committed progress unless it has already been published. A failure only makes
    /// the logs retain more data, so writing continues.
    async fn publish(&mut self) {
        if self.is_published || self.table.writer.has_pending() {
            return;
        }
        let outcome = self.table.publish_progress().await;
        self.is_published = outcome.is_ok();
        let outcome = outcome.map_err(|error| format!("cannot publish the progress: {error}"));
        self.jobs.publication.report(&self.topic.name, &outcome);
    }

    /// Drains the fetched records and makes the final commit.
    async fn finish(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + DRAIN_TIME;
        while Instant::now() < deadline && self.read(Duration::ZERO).await? {}
        self.commit().await
    }

    fn log_end(&self, error: Option<Error>) {
        let topic = &self.topic.name;
        let error = error.map(tracing::field::display);
        if self.table.writer.has_pending() {
            tracing::warn!(
                topic,
                error,
                "the last commit to the Iceberg table has failed; if the topic is deleted, the table lacks its last records"
            );
            return;
        }
        let next_offsets = &self.table.writer.progress().next_offsets;
        match self.reader.lag() {
            0 if error.is_none() => {
                tracing::info!(topic, ?next_offsets, "made the last commit to the Iceberg table");
            }
            lag => tracing::warn!(
                topic,
                ?next_offsets,
                lag,
                error,
                "the last commit to the Iceberg table may not reach the end of the topic; if the topic is deleted, the \
                 table lacks the records after these offsets"
            ),
        }
    }

    /// Runs any maintenance that is due.
    async fn run_maintenance(&mut self) -> Result<(), Error> {
        if self.schedule.begin_maintenance() {
            let limits = limits(&self.topic, self.shared.memory.file_bytes());
            let outcome = self.table.run_maintenance(&limits).await;
            self.jobs.merges.report(&self.topic.name, &outcome);
            outcome?;
        }
        if self.schedule.is_orphan_search_due() {
            let outcome = self.table.delete_orphans().await;
            self.jobs.orphans.report(&self.topic.name, &outcome);
            self.schedule.end_orphan_search(outcome.is_ok());
            outcome?;
        }
        Ok(())
    }
}

fn limits(topic: &TableTopic, file_bytes: u64) -> MaintenanceLimits {
    let limits = MaintenanceLimits { file_bytes, ..MaintenanceLimits::default() };
    match topic.snapshot_retention_ms {
        // The default limit on the number of snapshots must not shorten an explicitly configured
        // retention.
        Some(snapshot_age_ms) => {
            MaintenanceLimits { snapshot_age_ms, snapshots_max: i32::MAX as usize, ..limits }
        }
        None => limits,
    }
}

fn is_closed(settings: &Settings) -> bool {
    settings.has_changed().is_err()
}

async fn closed(settings: &mut Settings) {
    while settings.changed().await.is_ok() {}
}

/// Waits for the channel to close, then for a further `time`.
async fn closed_for(settings: &mut Settings, time: Duration) {
    closed(settings).await;
    tokio::time::sleep(time).await;
}

fn borrowed(record: &ConsumerRecord) -> Record<'_> {
    let headers = record.headers.iter().map(|header| (&header.key[..], header.value.as_deref()));
    Record {
        partition: record.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: headers.collect(),
    }
}
