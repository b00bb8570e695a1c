//! Stores the topic offsets in a table. They are committed atomically with the rows, so a crash
//! cannot make the two disagree.

use ottla_iceberg_progress::{History, Progress};
use serde::{Deserialize, Serialize};

use crate::metadata::{Properties, TableMetadata};

const TOPIC_ID: &str = "ottla.topic-id";
const OFFSETS: &str = "ottla.next-offsets";
const BATCH: &str = "ottla.batch";
/// Stored only as a table property and not in snapshot summaries, because every metadata file
/// repeats all summaries.
const HISTORY: &str = "ottla.history";

/// The value of [`HISTORY`]. It includes its batch ID, because an older release commits without
/// updating the history.
#[derive(Serialize, Deserialize)]
struct StoredHistory {
    batch: String,
    history: History,
}

impl TableMetadata {
    /// Reads the progress from the newest snapshot in the current lineage that has it, so that a
    /// rolled-back table is refilled. Falls back to the table properties if other programs have
    /// expired all such snapshots. Returns `None` for a new table.
    #[must_use]
    pub fn progress(&self) -> Option<Progress> {
        let summaries = self.ancestors().map(|snapshot| &snapshot.summary);
        let mut progress = summaries.chain([&self.properties]).find_map(read)?;
        progress.history = read_history(&progress, &self.properties).unwrap_or_default();
        Some(progress)
    }
}

fn read(properties: &Properties) -> Option<Progress> {
    Some(Progress {
        topic_id: properties.get(TOPIC_ID)?.clone(),
        next_offsets: serde_json::from_str(properties.get(OFFSETS)?).ok()?,
        batch: properties.get(BATCH)?.clone(),
        history: History::default(),
        table: None,
    })
}

fn read_history(progress: &Progress, properties: &Properties) -> Option<History> {
    let stored: StoredHistory = serde_json::from_str(properties.get(HISTORY)?).ok()?;
    (stored.batch == progress.batch).then_some(stored.history)
}

/// Returns the entries to store in a snapshot summary.
pub(crate) fn summary(progress: &Progress) -> Properties {
    let offsets = serde_json::to_string(&progress.next_offsets).expect("offsets are serializable");
    Properties::from([
        (TOPIC_ID.to_owned(), progress.topic_id.clone()),
        (OFFSETS.to_owned(), offsets),
        (BATCH.to_owned(), progress.batch.clone()),
    ])
}

/// Returns the entries to store in the table properties.
pub(crate) fn properties(progress: &Progress) -> Properties {
    let stored = StoredHistory { batch: progress.batch.clone(), history: progress.history.clone() };
    let mut properties = summary(progress);
    properties.insert(HISTORY.to_owned(), serde_json::json!(stored).to_string());
    properties
}
