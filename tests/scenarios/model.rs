//! The results that a deployment must produce. The model is pure, and knows nothing about restarts.
//!
//! Aggregations collect their events instead of counting them. A result therefore shows which event
//! is missing, and a repeated event cannot make up for a lost one.

use std::collections::BTreeMap;

use crate::results::Results;
use crate::scenario::{Deployment, Event, Evolution, Kind, Output};

pub const WINDOW_MS: i64 = 60_000;
pub const SESSION_GAP_MS: i64 = 15_000;
pub const GRACE_MS: i64 = 20_000;
/// The time that one segment of a session store covers.
const SEGMENT_MS: i64 = 60_000;
pub const INITIAL_THRESHOLD: i64 = 10;

/// An event as it is written to its topic.
#[derive(Clone, Debug)]
pub struct Record {
    pub partition: usize,
    pub timestamp: i64,
    pub key: String,
    pub id: usize,
    pub group: String,
    pub amount: i64,
}

impl Record {
    /// Returns the text that stands for the record in results.
    pub fn item(&self) -> String {
        format!("{}:{}", self.id, self.amount)
    }
}

/// Returns a key of `events` and `names`. A key always stays in its partition.
pub fn key(partition: usize, index: usize) -> String {
    format!("p{partition}k{index}")
}

/// Returns the row of a key in the table `names`.
pub fn name(key: &str) -> String {
    key.to_uppercase()
}

#[derive(Clone, Copy, Default)]
pub struct Schema {
    pub is_wide: bool,
    pub added_fields: usize,
}

struct Session {
    start: i64,
    end: i64,
    items: Vec<String>,
}

pub struct Model {
    deployment: Deployment,
    pub partitions: usize,
    pub schema: Schema,
    pub threshold: i64,
    next_id: usize,
    highest_timestamp: i64,
    /// The committed records that `events` holds.
    stored: Vec<Record>,
    stream_times: BTreeMap<usize, i64>,
    /// The events of each partition, key and window start.
    windows: BTreeMap<(usize, String, i64), Vec<String>>,
    sessions: BTreeMap<String, Vec<Session>>,
    /// The results that do not depend on time.
    results: Results,
}

impl Model {
    /// Creates a model whose first event has about this timestamp.
    pub fn new(deployment: &Deployment, timestamp: i64) -> Model {
        Model {
            deployment: deployment.clone(),
            partitions: deployment.partitions,
            schema: Schema::default(),
            threshold: INITIAL_THRESHOLD,
            next_id: 0,
            highest_timestamp: timestamp,
            stored: Vec::new(),
            stream_times: BTreeMap::new(),
            windows: BTreeMap::new(),
            sessions: BTreeMap::new(),
            results: Results::default(),
        }
    }

    /// Gives events their IDs and timestamps.
    pub fn records(&mut self, events: &[Event]) -> Vec<Record> {
        events.iter().map(|event| self.record(event)).collect()
    }

    fn record(&mut self, event: &Event) -> Record {
        let partition = event.partition % self.partitions;
        let timestamp = self.highest_timestamp + event.seconds * 1000;
        self.highest_timestamp = self.highest_timestamp.max(timestamp);
        self.next_id += 1;
        Record {
            partition,
            timestamp,
            key: key(partition, event.key),
            id: self.next_id,
            group: event.group.to_string().repeat(event.group_bytes),
            amount: if self.schema.is_wide { event.amount } else { event.amount % (1 << 31) },
        }
    }

    pub fn evolve(&mut self, evolution: Evolution) {
        match evolution {
            Evolution::WidenAmount => self.schema.is_wide = true,
            Evolution::AddField => self.schema.added_fields += 1,
        }
    }

    /// Adds records to the topic without processing them.
    pub fn store(&mut self, records: &[Record]) {
        self.stored.extend_from_slice(records);
    }

    /// Removes the records of one partition, or of all partitions, from the topic.
    pub fn delete(&mut self, partition: Option<usize>) {
        self.stored.retain(|record| partition.is_some_and(|deleted| record.partition != deleted));
    }

    /// Returns the records that a new reader of the topic gets.
    pub fn readable(&self) -> Vec<Record> {
        self.stored.iter().filter(|record| self.fits(record)).cloned().collect()
    }

    /// Returns whether the deployment's `INT` column, if it has one, can hold the amount.
    fn fits(&self, record: &Record) -> bool {
        self.deployment.kind != Kind::Sql || i32::try_from(record.amount).is_ok()
    }

    pub fn process(&mut self, records: &[Record]) {
        for record in records {
            if !self.fits(record) {
                continue;
            }
            self.results.append(Output::Copied, &record.key, record.item());
            self.results.append(Output::Regrouped, &record.group, record.item());
            self.join(record);
            let stream_time = self.stream_times.entry(record.partition).or_default();
            *stream_time = record.timestamp.max(*stream_time);
            let stream_time = *stream_time;
            self.add_to_window(record, stream_time);
            self.add_to_session(record, stream_time);
        }
    }

    pub fn join(&mut self, record: &Record) {
        let item = format!("{}:{}", record.item(), name(&record.key));
        self.results.append(Output::Joined, &record.key, item);
    }

    pub fn append_line(&mut self, record: &Record) {
        self.results.append(Output::Lines, "", record.item());
    }

    pub fn update(&mut self, key: &str, amount: Option<i64>) {
        let amount = amount.filter(|amount| *amount > self.threshold);
        self.results.replace(Output::Filtered, key, amount.iter().map(i64::to_string).collect());
    }

    fn add_to_window(&mut self, record: &Record, stream_time: i64) {
        let start = record.timestamp - record.timestamp % WINDOW_MS;
        if !is_closed(start, stream_time) {
            let window = (record.partition, record.key.clone(), start);
            self.windows.entry(window).or_default().push(record.item());
        }
    }

    fn add_to_session(&mut self, record: &Record, stream_time: i64) {
        let time = record.timestamp;
        let close_time = stream_time - GRACE_MS - SESSION_GAP_MS;
        // As in the cases recorded from Kafka Streams, a late record can join an expired session to
        // an open one, and the expired session keeps its row.
        let retained_from = close_time - close_time % SEGMENT_MS;
        let is_near = |session: &Session| {
            session.end >= retained_from.max(time - SESSION_GAP_MS)
                && session.start <= time + SESSION_GAP_MS
        };
        let sessions = self.sessions.entry(record.key.clone()).or_default();
        let mut merged = Session { start: time, end: time, items: vec![record.item()] };
        for session in sessions.iter().filter(|session| is_near(session)) {
            merged.start = merged.start.min(session.start);
            merged.end = merged.end.max(session.end);
            merged.items.extend_from_slice(&session.items);
        }
        if merged.end >= close_time {
            for Session { start, end, items } in sessions.extract_if(.., |session| is_near(session))
            {
                if end <= close_time {
                    let key = format!("{}@{start}/{end}", record.key);
                    self.results.replace(Output::Sessions, &key, items);
                }
            }
            sessions.push(merged);
        }
    }

    /// Returns the results of the deployment's outputs.
    pub fn results(&self) -> Results {
        let mut results = self.results.clone();
        for ((partition, key, start), items) in &self.windows {
            let key = format!("{key}@{start}");
            results.replace(Output::Windowed, &key, items.clone());
            if is_closed(*start, self.stream_times[partition]) {
                results.replace(Output::Closed, &key, items.clone());
            }
        }
        for (key, sessions) in &self.sessions {
            for Session { start, end, items } in sessions {
                results.replace(Output::Sessions, &format!("{key}@{start}/{end}"), items.clone());
            }
        }
        results.only(&self.deployment.outputs)
    }
}

fn is_closed(window_start: i64, stream_time: i64) -> bool {
    window_start + WINDOW_MS + GRACE_MS <= stream_time
}
