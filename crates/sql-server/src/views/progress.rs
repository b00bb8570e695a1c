//! Reads a view's progress topic, and adds the server's notes to it.
//!
//! Kafka Streams ignores the keys of the notes. The value of `view caught-up` is `1`, that of
//! `view omission` is the reason as text, and that of `view topic` is the ID of the view's topic. That of
//! `view skipped RUN` is a decimal count of rows.
//!
//! The first server to find that a view has caught up, or may have missed tombstones, writes a
//! note. The conclusion then survives a restart, even if the view is paused.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::{Error, ProducerRecord, TopicPartition, Uuid};
use ottla_state_topic::StateTopic;
use ottla_streams::{ProgressEntry, progress_topic};

use super::{RunningView, offsets};
use crate::server::Server;

const CAUGHT_UP_KEY: &str = "view caught-up";
pub(crate) const OMISSION_KEY: &str = "view omission";
const TOPIC_KEY: &str = "view topic";
const SKIPPED_PREFIX: &str = "view skipped ";
const POLL_TIMEOUT: Duration = Duration::from_millis(10);

pub(super) enum Note<'a> {
    CaughtUp,
    Omission(&'a str),
    TopicId(&'a str),
    /// A run of the view's query, and the number of rows that it has skipped.
    Skipped(&'a str, i64),
}

#[derive(Default)]
pub(super) struct StoredProgress {
    pub has_caught_up: bool,
    pub omission: Option<String>,
    pub topic_id: Option<String>,
    pub skipped: BTreeMap<String, i64>,
    /// The ID and the start offsets that each source topic had when the view first found it.
    pub first_starts: BTreeMap<String, (Uuid, Vec<i64>)>,
    /// Each partition's commits that compaction has left, in order.
    pub commits: BTreeMap<TopicPartition, Vec<Commit>>,
}

pub(super) struct Commit {
    pub offset: i64,
    pub time_ms: i64,
}

impl StoredProgress {
    /// Reads the topic, which is empty until the view starts. Of the commits before `from_ms`, only
    /// each partition's last one is kept.
    pub async fn read(server: &Server, view: &RunningView, from_ms: i64) -> Result<Self, Error> {
        let mut stored = Self::default();
        let name = progress_topic(view.query.query.config.application_id());
        if !server.topics().await?.contains_key(&name) {
            return Ok(stored);
        }
        // A transaction that a crash has left open must not delay the notes.
        let isolation = IsolationLevel::ReadUncommitted;
        let client = server.config.client.clone();
        let topic = StateTopic::find(&server.admin, &name, client, isolation).await?;
        let ends = offsets::high_watermarks(&server.admin, &topic.partitions).await?;
        let mut reader = topic.reader().await?;
        for (partition, end) in ends {
            while reader.position(&partition).await? < end {
                for record in reader.poll(POLL_TIMEOUT).await? {
                    if let Some((key, value)) = record.key.as_ref().zip(record.value.as_ref()) {
                        stored.apply(key, value, record.timestamp, from_ms);
                    }
                }
            }
        }
        Ok(stored)
    }

    /// Returns the start offset that a partition had when the view first found its topic.
    pub fn first_start(&self, partition: &TopicPartition) -> Option<i64> {
        let (_, offsets) = self.first_starts.get(&*partition.topic)?;
        offsets.get(usize::try_from(partition.partition).ok()?).copied()
    }

    fn apply(&mut self, key: &[u8], value: &[u8], time_ms: i64, from_ms: i64) {
        self.has_caught_up |= key == CAUGHT_UP_KEY.as_bytes();
        if key == OMISSION_KEY.as_bytes() {
            self.omission = Some(String::from_utf8_lossy(value).into_owned());
        }
        if key == TOPIC_KEY.as_bytes() {
            self.topic_id = Some(String::from_utf8_lossy(value).into_owned());
        }
        if let Some(run) = key.strip_prefix(SKIPPED_PREFIX.as_bytes())
            && let Ok(rows) = String::from_utf8_lossy(value).parse()
        {
            self.skipped.insert(String::from_utf8_lossy(run).into_owned(), rows);
        }
        match ProgressEntry::decode(key, value) {
            Some(ProgressEntry::Source(topic, start)) => {
                self.first_starts
                    .entry(topic.to_string())
                    .or_insert((start.topic_id, start.offsets));
            }
            Some(ProgressEntry::Partition(partition, commit)) => {
                let commits = self.commits.entry(partition).or_default();
                if time_ms < from_ms {
                    commits.clear();
                }
                commits.push(Commit { offset: commit.offset, time_ms });
            }
            _ => {}
        }
    }
}

/// Stores a note, unless the view runs without a progress topic.
pub(super) async fn store(
    server: &Server,
    view: &RunningView,
    note: Note<'_>,
) -> Result<(), Error> {
    let (key, value) = match note {
        Note::CaughtUp => (CAUGHT_UP_KEY.to_owned(), "1".to_owned()),
        Note::Omission(reason) => (OMISSION_KEY.to_owned(), reason.to_owned()),
        Note::TopicId(id) => (TOPIC_KEY.to_owned(), id.to_owned()),
        Note::Skipped(run, rows) => (format!("{SKIPPED_PREFIX}{run}"), rows.to_string()),
    };
    view.query.wait_until_started().await;
    let name = progress_topic(view.query.query.config.application_id());
    if offsets::partitions(&server.admin, &[&name]).await?.is_empty() {
        return Ok(());
    }
    let record = ProducerRecord::new(name, value).with_key(key).with_partition(0);
    server.producer.send(record).await?.await.map(drop)
}
