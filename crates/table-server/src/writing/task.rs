//! Reads a topic into its table, and says when to commit and when to keep up.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_supervision::Job;
use ottla_tables::Record;
use ottla_tables::upkeep::Limits;
use tokio::sync::watch;
use tokio::time::Instant;

use super::reader::Reader;
use super::table::Table;
use super::{Shared, schemas};
use crate::error::{Error, Outage, UPKEEP};
use crate::topics::{LOOKUP_INTERVAL, TableTopic};

/// Time for which a table that was quiet collects records before it shows them.
const LINGER: Duration = Duration::from_secs(1);
/// Upkeep runs after so many commits, or after this time.
const UPKEEP_COMMITS: u32 = 16;
const UPKEEP_INTERVAL: Duration = Duration::from_mins(10);
/// Time between two searches for orphans, which list all files.
const ORPHANS_INTERVAL: Duration = Duration::from_hours(24);
/// Time after which a reopened table that has nothing to commit counts as recovered.
const RECOVERY_TIME: Duration = Duration::from_secs(10);

/// Writes the table of a topic until the task is aborted. After any fault it begins again where the table ends.
pub(super) async fn run(shared: Arc<Shared>, topic: watch::Receiver<TableTopic>) {
    let name = topic.borrow().name.clone();
    tracing::info!(topic = name, "this node writes the topic's Iceberg table");
    let mut outage = Outage::new(&name, "write it", &shared.jobs);
    let upkeep = Upkeep { merges: shared.jobs.job(&UPKEEP), orphans: shared.jobs.job(&UPKEEP) };
    loop {
        let Err(error) = write(&shared, &topic, &mut outage, &upkeep).await;
        outage.pause(&error).await;
    }
}

async fn write(
    shared: &Shared,
    told: &watch::Receiver<TableTopic>,
    outage: &mut Outage<'_>,
    upkeep: &Upkeep,
) -> Result<Infallible, Error> {
    let topic = told.borrow().clone();
    let (store, catalog) = (Arc::clone(&shared.store), Arc::clone(&shared.catalog));
    let mut table = Table::open(store, catalog, &topic, &shared.jobs).await?;
    let opened_at = Instant::now();
    let mut reader = Reader::new(&shared.client)?;
    let (mut schedule, mut bad_records) = (Schedule::new(), 0);
    loop {
        let topic = told.borrow().clone();
        let wait = schedule.until_commit(topic.commit_interval).min(LOOKUP_INTERVAL);
        let polled = reader.poll(&topic, &mut table.writer, wait).await;
        if polled.is_err() {
            // The records before the fault may not be there to be read again.
            table.commit().await?;
        }
        for record in polled? {
            let row = borrowed(&record);
            if let Some(id) = table.writer.missing_schema(&row) {
                let registry = shared.registry.as_ref();
                let schema = schemas::find(registry, &topic.name, id, &shared.jobs).await;
                table.writer.learn(id, schema);
            }
            table.append(&row).await?;
        }
        if table.writer.has_pending() {
            schedule.pending_since.get_or_insert_with(Instant::now);
            if !table.writer.is_full() && !schedule.until_commit(topic.commit_interval).is_zero() {
                // Records that are fetched already would keep other tables from this thread.
                tokio::task::yield_now().await;
                continue;
            }
            schedule.committing();
            table.commit().await?;
            outage.end();
            let (all, reason) = table.writer.bad_records();
            let (count, topic) = (all - std::mem::replace(&mut bad_records, all), &topic.name);
            if count > 0 {
                tracing::warn!(
                    topic,
                    count,
                    reason,
                    "the Iceberg table keeps records as bytes that it cannot read"
                );
            }
        } else if opened_at.elapsed() >= RECOVERY_TIME {
            outage.end();
        }
        match keep_up(shared, &mut table, &mut schedule, upkeep, &topic.name).await {
            Err(error @ Error::Outdated(_)) => return Err(error),
            Err(error) => {
                tracing::warn!(topic = topic.name, %error, "upkeep of the Iceberg table has failed, will retry");
            }
            Ok(()) => {}
        }
    }
}

/// The two parts of upkeep, which succeed and fail independently.
struct Upkeep {
    merges: Job,
    orphans: Job,
}

/// Does the upkeep that is due.
async fn keep_up(
    shared: &Shared,
    table: &mut Table,
    schedule: &mut Schedule,
    upkeep: &Upkeep,
    topic: &str,
) -> Result<(), Error> {
    let now = Instant::now();
    if schedule.commits >= UPKEEP_COMMITS || now >= schedule.upkeep_at {
        (schedule.commits, schedule.upkeep_at) = (0, now + UPKEEP_INTERVAL);
        let _turn = shared.merges.acquire().await;
        let outcome = table.keep_up(&Limits::default()).await;
        upkeep.merges.report(topic, &outcome);
        outcome?;
    }
    if now >= schedule.orphans_at {
        let outcome = table.delete_orphans().await;
        upkeep.orphans.report(topic, &outcome);
        schedule.orphans_at =
            now + if outcome.is_ok() { ORPHANS_INTERVAL } else { UPKEEP_INTERVAL };
        outcome?;
    }
    Ok(())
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

/// Times of a table's next steps.
struct Schedule {
    pending_since: Option<Instant>,
    committed_at: Option<Instant>,
    /// Commits since the last upkeep.
    commits: u32,
    upkeep_at: Instant,
    orphans_at: Instant,
}

impl Schedule {
    fn new() -> Self {
        let soon = Instant::now() + UPKEEP_INTERVAL;
        Self {
            pending_since: None,
            committed_at: None,
            commits: 0,
            upkeep_at: soon,
            orphans_at: soon,
        }
    }

    /// No record waits longer than the interval, and no two commits begin within it.
    fn until_commit(&self, interval: Duration) -> Duration {
        let Some(since) = self.pending_since else { return Duration::MAX };
        let collecting = interval.min(LINGER).saturating_sub(since.elapsed());
        let resting = self.committed_at.map(|at| interval.saturating_sub(at.elapsed()));
        collecting.max(resting.unwrap_or_default())
    }

    fn committing(&mut self) {
        (self.pending_since, self.committed_at) = (None, Some(Instant::now()));
        self.commits += 1;
    }
}
