//! The offsets that a table holds. They are committed with the rows, so no crash can part the two.

use std::collections::BTreeMap;

use crate::metadata::{Properties, TableMetadata};

const TOPIC_ID: &str = "ottla.topic-id";
const OFFSETS: &str = "ottla.next-offsets";
const BATCH: &str = "ottla.batch";

/// The part of a topic that is in a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Differs from the topic's if that was deleted and made anew.
    pub topic_id: String,
    /// The first offset that the table does not have, by partition.
    pub next_offsets: BTreeMap<i32, i64>,
    /// Name of the last rows, by which their writer knows that a commit without an answer was taken.
    pub(crate) batch: String,
}

impl Progress {
    /// Finds it in the newest snapshot that has it among the current one and its ancestors, so a table that was rolled back is
    /// filled again. Where other programs have expired all of these, the table's properties have it. `None` for a new table.
    #[must_use]
    pub fn of(table: &TableMetadata) -> Option<Self> {
        let summaries = table.ancestors().map(|snapshot| &snapshot.summary);
        summaries.chain([&table.properties]).find_map(Self::read)
    }

    fn read(properties: &Properties) -> Option<Self> {
        Some(Self {
            topic_id: properties.get(TOPIC_ID)?.clone(),
            next_offsets: serde_json::from_str(properties.get(OFFSETS)?).ok()?,
            batch: properties.get(BATCH)?.clone(),
        })
    }

    pub(crate) fn properties(&self) -> Properties {
        let offsets = serde_json::to_string(&self.next_offsets).expect("numbers are JSON");
        Properties::from([
            (TOPIC_ID.to_owned(), self.topic_id.clone()),
            (OFFSETS.to_owned(), offsets),
            (BATCH.to_owned(), self.batch.clone()),
        ])
    }
}
