//! Lets a subscription emit changes only at the states on which the views that it reads agree.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use ottla_client::{ConsumerRecord, TopicPartition};
use ottla_sql::cuts::Frontier;
use ottla_sql::engine::StandardClientQuery;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::select::push::Inputs;
use crate::server::Server;
use crate::views::{ReadPoint, ReadPoints, offsets};

/// A state that no record has come closer to for this long may no longer exist.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Gate {
    /// `None` if the subscription reads no view that has marks, or waits for its sources' progress.
    points: Option<ReadPoints>,
    changes: watch::Receiver<Option<i64>>,
    tables: BTreeSet<String>,
    /// The offsets up to which records pass. `None` lets no record pass.
    target: Option<Frontier>,
    /// The values of `NOW()` for which the views have their rows at the target.
    span: Range<i64>,
    /// Whether the next records may belong to a later state.
    needs_target: bool,
    progress_at: Instant,
    /// The offset after each partition's last record that has passed.
    passed: BTreeMap<TopicPartition, i64>,
    held: BTreeMap<TopicPartition, VecDeque<ConsumerRecord>>,
    /// Whether the first rows have been emitted.
    has_started: bool,
}

impl Gate {
    pub fn new(server: &Server, query: &StandardClientQuery, points: ReadPoints) -> Self {
        let points = Some(points).filter(|points| query.starts_with_snapshot && !points.is_empty());
        let tables = query.topics.iter().filter(|topic| topic.is_table);
        Self {
            target: points.is_none().then(Frontier::new),
            points,
            changes: server.cuts.changes(),
            tables: tables.map(|topic| topic.name.clone()).collect(),
            span: i64::MIN..i64::MAX,
            needs_target: true,
            progress_at: Instant::now(),
            passed: BTreeMap::new(),
            held: BTreeMap::new(),
            has_started: false,
        }
    }

    /// Lets no state precede the one from which the subscription has loaded rows.
    pub fn start_at(&mut self, point: &ReadPoint, is_loaded: impl Fn(&str) -> bool) {
        let ends = point.all_ends();
        self.passed = offsets::from_frontier(&ends);
        self.passed.retain(|partition, _| is_loaded(&partition.topic));
        self.target = Some(ends);
        self.span = point.span();
        self.needs_target = false;
    }

    /// Returns the time nearest to `now` at which the query's conditions agree with those of its views.
    pub fn clock(&self, now: i64) -> i64 {
        now.clamp(self.span.start, self.span.end - 1)
    }

    /// Returns true if a partition has records that wait for a later state.
    pub fn holds(&self, partition: &TopicPartition) -> bool {
        self.held.contains_key(partition)
    }

    /// Completes when records that are held may be able to pass.
    pub async fn wait_for_marks(&mut self) {
        if self.held.is_empty() || self.changes.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Takes new records, and returns those that the query may process now.
    pub fn admit(&mut self, records: Vec<ConsumerRecord>) -> Vec<ConsumerRecord> {
        let Some(points) = &self.points else { return records };
        for record in records {
            let partition = record.topic_partition();
            if self.passed.get(&partition).is_some_and(|end| record.offset < *end) {
                // The topic was recreated or truncated.
                self.passed.remove(&partition);
            }
            self.held.entry(partition).or_default().push_back(record);
        }
        let is_stalled = self.progress_at.elapsed() >= STALL_TIMEOUT;
        if (self.needs_target || is_stalled)
            && let Some(point) =
                if self.target.is_some() { points.common() } else { points.first() }
            && let ends = point.all_ends()
            && self.passed.iter().all(|(key, end)| limit(&ends, key) >= *end)
        {
            self.target = Some(ends);
            self.span = point.span();
            self.needs_target = false;
            self.progress_at = Instant::now();
        }
        let Some(target) = &self.target else { return Vec::new() };
        let mut admitted = Vec::new();
        self.held.retain(|partition, records| {
            let count = records.partition_point(|one| one.offset < limit(target, partition));
            admitted.extend(records.drain(..count));
            if let Some(last) = admitted.last().filter(|_| count > 0) {
                self.passed.insert(partition.clone(), last.offset + 1);
                self.progress_at = Instant::now();
            }
            !records.is_empty()
        });
        admitted
    }

    /// Returns true if the records that have passed amount to a state that the query may emit.
    pub fn is_consistent(&mut self, inputs: &mut Inputs) -> bool {
        let Some(target) = &self.target else { return false };
        let mut is_consistent = true;
        for partition in inputs.partitions() {
            let next_held = self.held.get(&partition).and_then(VecDeque::front);
            let position = next_held.map(|record| record.offset);
            let position = position.or_else(|| inputs.position(&partition)).unwrap_or(0);
            let is_table = self.tables.contains(&*partition.topic);
            let horizon = if is_table { inputs.compaction_horizon(&partition) } else { 0 };
            self.needs_target |= next_held.is_some() && position < horizon;
            is_consistent &= position >= horizon
                && match target.get(&partition.topic) {
                    Some(offsets) => position >= offsets.get(partition.partition),
                    None => self.has_started || inputs.has_read_backlog(&partition),
                };
        }
        self.needs_target |= is_consistent;
        self.has_started |= is_consistent;
        is_consistent
    }
}

fn limit(target: &Frontier, partition: &TopicPartition) -> i64 {
    target.get(&partition.topic).map_or(i64::MAX, |offsets| offsets.get(partition.partition))
}
