//! Remembers what a session has written, so that its later queries can wait for it.
//!
//! An HTTP request is a session of its own. A client that continues a session gets the writes as
//! JSON, such as `{"orders":{"0":12}}`, and sends them with each later request, to any server.

use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_sql::json::{Json, number};
use parking_lot::Mutex;

use crate::views::offsets::Offsets;

/// The offset after a session's last record in each partition. Copies of the session share it.
#[derive(Clone, Default)]
pub(crate) struct Writes(Arc<Mutex<Offsets>>);

impl Writes {
    /// Records an acknowledged write. Its offset replaces a higher one from a deleted topic.
    pub fn add(&self, partition: TopicPartition, offset: i64) {
        // The response for a duplicate batch has no offset, so readers wait for the whole partition.
        let end = if offset < 0 { i64::MAX } else { offset + 1 };
        self.0.lock().insert(partition, end);
    }

    pub fn offsets(&self) -> Offsets {
        self.0.lock().clone()
    }

    pub fn to_json(&self) -> Json {
        let offsets = Vec::from_iter(self.offsets());
        let topics = offsets.chunk_by(|left, right| left.0.topic == right.0.topic).map(|topic| {
            let ends = topic.iter().map(|(key, end)| (key.partition.to_string(), number(end)));
            (topic[0].0.topic.to_string(), Json::Object(ends.collect()))
        });
        Json::Object(topics.collect())
    }

    /// Reads the output of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Option<Self> {
        let Json::Object(topics) = json else { return None };
        let mut offsets = Offsets::new();
        for (topic, ends) in topics {
            let Json::Object(ends) = ends else { return None };
            for (partition, end) in ends {
                let partition = TopicPartition::new(&topic[..], partition.parse().ok()?);
                offsets.insert(partition, end.as_i64().filter(|end| *end >= 0)?);
            }
        }
        Some(Self(Arc::new(Mutex::new(offsets))))
    }
}
