//! Remembers what a session has written and read, so that its later queries can wait for it.
//!
//! Each HTTP request is a new session. A client that continues a session gets the writes as
//! JSON, such as `{"orders":{"0":[12,1767225600000]}}`, and sends them with each later request, to any server.

use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_sql::json::{Json, number};
use parking_lot::Mutex;

use crate::views::offsets::Offsets;
use crate::views::{LastWrite, LastWrites};

/// A session's last record in each partition. Copies of the session share it.
#[derive(Clone, Default)]
pub(crate) struct Writes {
    written: Arc<Mutex<LastWrites>>,
    /// The offsets that the session's queries have seen, directly or through views.
    seen: Arc<Mutex<Offsets>>,
}

impl Writes {
    /// Records an acknowledged write. Its offset replaces a higher one from a deleted topic.
    pub fn add(&self, partition: TopicPartition, offset: i64, time_ms: i64) {
        // The response for a duplicate batch has no offset, so readers wait for the whole partition.
        let end = if offset < 0 { i64::MAX } else { offset + 1 };
        self.written.lock().insert(partition, LastWrite { end, time_ms });
    }

    pub fn last(&self) -> LastWrites {
        self.written.lock().clone()
    }

    /// Records how far a query has read.
    pub fn add_seen(&self, offsets: Offsets) {
        self.seen.lock().extend(offsets);
    }

    /// Returns the offsets that the session's next query must see.
    pub fn floor(&self) -> Offsets {
        let mut floor = self.seen.lock().clone();
        for (partition, write) in self.last() {
            let end = floor.entry(partition).or_default();
            *end = write.end.max(*end);
        }
        floor
    }

    pub fn to_json(&self) -> Json {
        let pair = |write: &LastWrite| Json::Array(vec![number(write.end), number(write.time_ms)]);
        let writes = Vec::from_iter(self.last());
        let topics = writes.chunk_by(|left, right| left.0.topic == right.0.topic).map(|topic| {
            let ends = topic.iter().map(|(key, write)| (key.partition.to_string(), pair(write)));
            (topic[0].0.topic.to_string(), Json::Object(ends.collect()))
        });
        Json::Object(topics.collect())
    }

    /// Reads the output of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Option<Self> {
        let Json::Object(topics) = json else { return None };
        let mut writes = LastWrites::new();
        for (topic, partitions) in topics {
            let Json::Object(partitions) = partitions else { return None };
            for (partition, write) in partitions {
                let [end, time_ms] = write.elements() else { return None };
                let end = end.as_i64().filter(|end| *end >= 0)?;
                let partition = TopicPartition::new(&topic[..], partition.parse().ok()?);
                writes.insert(partition, LastWrite { end, time_ms: time_ms.as_i64()? });
            }
        }
        Some(Self { written: Arc::new(Mutex::new(writes)), ..Self::default() })
    }
}
