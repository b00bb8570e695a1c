//! Detects that compaction may have removed a tombstone before a view read it.
//!
//! A tombstone stays for `delete.retention.ms`. Each server therefore compares the view's offsets
//! with the end offsets several times within that period. A tombstone can be gone only if an unread
//! record may be older than the period, and if records after the view's offset are missing.
//! Where two samples are too far apart, the times of the view's commits fill the gap.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ottla_client::{Error, ErrorCode, TopicPartition};
use ottla_sql::parser::syntax::SourceKind;

use super::progress::StoredProgress;
use super::{RunningView, offsets};
use crate::persistent::now_ms;
use crate::select::is_intact;
use crate::server::Server;

const CLEANUP_POLICY: &str = "cleanup.policy";
const TOMBSTONE_RETENTION: &str = "delete.retention.ms";
const INTERVAL_MIN_MS: i64 = 500;
const INTERVAL_MAX_MS: i64 = 60_000;
/// A file in the query's state directory, with the lowest [`Unread::since_ms`] as a decimal number.
/// An idle view commits nothing, so its commits do not show for how long it was away.
const READ_AT_FILE: &str = "tables-read-at";

/// The records of a partition that a view has not read.
struct Unread {
    offset: i64,
    /// None of these records was written before this time.
    since_ms: i64,
    /// An end offset that the view has yet to reach, and its time.
    target: Option<(i64, i64)>,
    /// The offset at which the view started. Until it is past that, it has no row to delete.
    first_offset: i64,
    sampled_ms: i64,
}

impl Unread {
    fn new(first_offset: i64, offset: i64, since_ms: i64) -> Self {
        Self { offset, since_ms, target: None, first_offset, sampled_ms: since_ms }
    }

    fn advance(&mut self, offset: i64, end: i64, now: i64) {
        self.offset = offset;
        self.sampled_ms = now;
        if let Some((_, time_ms)) = self.target.take_if(|(target, _)| offset >= *target) {
            self.since_ms = time_ms;
        }
        if offset >= end || offset <= self.first_offset {
            self.since_ms = now;
        } else {
            self.target.get_or_insert((end, now));
        }
    }
}

/// Follows the partitions that a view reads as tables.
pub(super) struct TombstoneWatch<'a> {
    server: &'a Server,
    view: &'a RunningView,
    topics: Vec<String>,
    unread: BTreeMap<TopicPartition, Unread>,
    is_loaded: bool,
    interval_ms: i64,
}

impl<'a> TombstoneWatch<'a> {
    pub fn new(server: &'a Server, view: &'a RunningView) -> Self {
        let topics = table_topics(server, view);
        Self { server, view, topics, unread: BTreeMap::new(), is_loaded: false, interval_ms: 0 }
    }

    /// Returns the reason once the view may have missed a tombstone, or `None` if it reads no table.
    pub async fn run(mut self) -> Option<String> {
        while !self.topics.is_empty() {
            match self.check().await {
                Ok(Some(reason)) => return Some(reason),
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(view = self.view.name, %error, "cannot check a view's tables");
                }
            }
            let interval_ms = self.interval_ms.max(INTERVAL_MIN_MS);
            tokio::time::sleep(Duration::from_millis(interval_ms.unsigned_abs())).await;
        }
        None
    }

    async fn check(&mut self) -> Result<Option<String>, Error> {
        if !self.is_loaded {
            self.load().await?;
        }
        let now = now_ms();
        let admin = &self.server.admin;
        let mut interval_ms = INTERVAL_MAX_MS;
        for topic in &self.topics {
            let Some(retention_ms) = tombstone_retention_ms(self.server, topic).await? else {
                // No tombstone is removed meanwhile.
                let own = self.unread.iter_mut().filter(|(key, _)| *key.topic == **topic);
                own.for_each(|(_, unread)| unread.since_ms = now);
                continue;
            };
            interval_ms = interval_ms.min(retention_ms / 4).max(INTERVAL_MIN_MS);
            let partitions = offsets::partitions(admin, &[topic]).await?;
            let starts = offsets::starts(admin, &partitions).await?;
            let ends = offsets::stable_ends(admin, &partitions).await?;
            let positions = offsets::positions(admin, &self.view.query.query, &partitions).await?;
            for (partition, end) in ends {
                let start = starts.get(&partition).copied().unwrap_or(0);
                let first = Unread::new(start, start, now);
                let unread = self.unread.entry(partition.clone()).or_insert(first);
                let sample = Sample { partition: &partition, start, end, retention_ms };
                if sample.shows_loss(self.server, self.view, unread).await? {
                    return Ok(Some(format!(
                        "Partition {} of topic {topic} was compacted while the view did not read it \
                         for longer than {TOMBSTONE_RETENTION} ({retention_ms} ms), so deleted rows \
                         may remain.",
                        partition.partition
                    )));
                }
                unread.advance(positions.get(&partition).copied().unwrap_or(start), end, now);
            }
        }
        self.interval_ms = interval_ms;
        if let Some(since_ms) = self.unread.values().map(|unread| unread.since_ms).min() {
            // Without the file, the next start relies on the times of the commits.
            let _ = std::fs::write(self.read_at_file(), since_ms.to_string());
        }
        Ok(None)
    }

    /// Learns how far the view had read when this server started it.
    async fn load(&mut self) -> Result<(), Error> {
        let started_ms = self.view.query.created_at_ms;
        let stored = StoredProgress::read(self.server, self.view, started_ms).await?;
        let saved = std::fs::read_to_string(self.read_at_file()).ok();
        let read_at = saved.and_then(|text| text.parse().ok()).unwrap_or(i64::MIN);
        for (partition, commits) in &stored.commits {
            let is_table = self.topics.iter().any(|topic| **topic == *partition.topic);
            if let Some(commit) = commits.first().filter(|_| is_table) {
                let first_offset = stored.first_start(partition).unwrap_or(0);
                let unread = Unread::new(first_offset, commit.offset, commit.time_ms.max(read_at));
                self.unread.insert(partition.clone(), unread);
            }
        }
        self.is_loaded = true;
        Ok(())
    }

    fn read_at_file(&self) -> PathBuf {
        self.view.query.state_directory().join(READ_AT_FILE)
    }
}

/// The current offsets of a compacted partition.
struct Sample<'a> {
    partition: &'a TopicPartition,
    start: i64,
    end: i64,
    retention_ms: i64,
}

impl Sample<'_> {
    /// Returns true if one of the unread records may have been a tombstone that is gone.
    async fn shows_loss(
        &self,
        server: &Server,
        view: &RunningView,
        unread: &mut Unread,
    ) -> Result<bool, Error> {
        // The requests for this sample may have waited through an outage.
        let now = now_ms();
        if !self.was_read_late(server, unread, self.end, now).await? {
            return Ok(false);
        }
        if now - unread.sampled_ms <= self.retention_ms / 2 {
            return Ok(true);
        }
        let stored = StoredProgress::read(server, view, unread.since_ms).await?;
        for commit in stored.commits.get(self.partition).into_iter().flatten() {
            if commit.offset > unread.offset {
                if self.was_read_late(server, unread, commit.offset, commit.time_ms).await? {
                    return Ok(true);
                }
                let since_ms = unread.since_ms.max(commit.time_ms);
                *unread = Unread::new(unread.first_offset, commit.offset, since_ms);
            }
        }
        self.was_read_late(server, unread, self.end, now).await
    }

    /// Returns true if compaction may have removed a tombstone before `offset` by the time `read_ms`.
    async fn was_read_late(
        &self,
        server: &Server,
        unread: &Unread,
        offset: i64,
        read_ms: i64,
    ) -> Result<bool, Error> {
        // The query itself reports the records before the log start offset.
        Ok(unread.offset > unread.first_offset
            && unread.offset >= self.start
            && read_ms - unread.since_ms > self.retention_ms
            && !is_intact(server.admin.cluster(), self.partition, unread.offset..offset).await?)
    }
}

/// Returns the topics that a view reads as tables.
fn table_topics(server: &Server, view: &RunningView) -> Vec<String> {
    let metastore = server.metastore();
    let engine = &metastore.engine;
    let sources = &engine.catalog.sources;
    let reads = engine.running.get(&view.query.query.id).into_iter().flat_map(|query| &query.reads);
    let definition = sources.get(&view.name).and_then(|source| source.view.as_ref());
    let inferred = definition.into_iter().flat_map(|definition| &definition.inferred);
    let all = reads.filter_map(|name| sources.get(name)).chain(inferred);
    let tables = all.filter(|source| source.kind == SourceKind::Table);
    tables.map(|table| table.format.topic.clone()).collect()
}

/// Returns `None` if the topic is not compacted, or if the server may not describe its settings.
async fn tombstone_retention_ms(server: &Server, topic: &str) -> Result<Option<i64>, Error> {
    let keys = [CLEANUP_POLICY, TOMBSTONE_RETENTION];
    let configs = match ottla_state_topic::configs(&server.admin, topic, &keys).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => return Ok(None),
        configs => configs?,
    };
    let is_compacted = configs.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
    Ok(configs.get(TOMBSTONE_RETENTION).filter(|_| is_compacted).and_then(|ms| ms.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_view_that_never_reaches_the_end_still_advances() {
        let mut unread = Unread::new(0, 1, 0);
        unread.advance(5, 10, 100);
        unread.advance(9, 20, 200);
        assert_eq!(unread.since_ms, 0);
        unread.advance(15, 30, 300);
        assert_eq!(unread.since_ms, 100);
        unread.advance(30, 30, 400);
        assert_eq!(unread.since_ms, 400);
    }
}
