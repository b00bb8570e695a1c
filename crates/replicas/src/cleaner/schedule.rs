//! Chooses the next log to clean, and remembers how far each one is cleaned.
//!
//! The offsets are kept in `cleaner-offset-checkpoint`, one file a log directory. An entry belongs to a
//! topic id as soon as its log was seen: a topic that is created again under its name starts at 0.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_log::{Compaction, CompactionNeed, Error, TopicPartition};
use ottla_wire::Uuid;
use parking_lot::Mutex;

use crate::partition::CleaningTurn;
use crate::partition::Partition;
use crate::replica_manager::ReplicaManager;

/// The pause before a compaction is tried again for which the disk had no room.
const ROOM_RETRY_MS: i64 = 30_000;

/// The state of every log that is or was compacted.
#[derive(Debug)]
pub(super) struct Schedule {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<TopicPartition, Entry>,
    uncleanable: BTreeSet<TopicPartition>,
    /// Logs for whose compaction the disk had no room, with the time of the next try.
    deferred: BTreeMap<TopicPartition, i64>,
    outlook: Outlook,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// `None` while the entry comes from a checkpoint and its log was not seen yet.
    topic_id: Option<Uuid>,
    directory: usize,
    cleaned_to: i64,
}

/// The result of the last check of all logs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Outlook {
    /// The time of that look.
    pub at_ms: Option<i64>,
    /// The largest share of a log that is not cleaned.
    pub dirty_ratio_max: f64,
    /// The longest time by which `max.compaction.lag.ms` is missed.
    pub delay_ms_max: i64,
}

/// Logs that can't be cleaned, of one directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Uncleanable {
    pub partitions: usize,
    pub bytes: u64,
}

fn name(partition: &Partition) -> TopicPartition {
    TopicPartition::new(&**partition.topic(), partition.index())
}

impl Schedule {
    /// Reads the checkpoints of earlier runs.
    pub(super) fn load(partitions: &ReplicaManager) -> Self {
        let mut entries = BTreeMap::new();
        for (directory, open) in partitions.directories.iter().enumerate() {
            match open.log_directory.cleaned_offsets() {
                Ok(offsets) => entries.extend(offsets.into_iter().map(|(name, cleaned_to)| {
                    (name, Entry { topic_id: None, directory, cleaned_to })
                })),
                Err(error) => {
                    tracing::warn!(%error, "cannot read the cleaner's checkpoint: the logs of this directory are cleaned from their start")
                }
            }
        }
        Self { state: Mutex::new(State { entries, ..State::default() }) }
    }

    /// The dirtiest log that needs cleaning and that no thread cleans.
    pub(super) fn next(&self, partitions: &ReplicaManager, now_ms: i64) -> Option<Arc<Partition>> {
        self.forget_unknown_partitions(partitions);
        let mut outlook = Outlook { at_ms: Some(now_ms), ..Outlook::default() };
        let mut waiting: Vec<(f64, Arc<Partition>)> = Vec::new();
        for partition in partitions.all() {
            // Else tombstones could be removed from a part that still has their keys.
            if !partition.is_being_cleaned()
                && partition.take_rebuilt()
                && self.cleaned_to(&partition).is_some()
            {
                self.cleaned(partitions, &partition, 0);
            }
            let Some(need) = self.need(&partition, now_ms) else { continue };
            outlook.dirty_ratio_max = outlook.dirty_ratio_max.max(need.ratio());
            outlook.delay_ms_max = outlook.delay_ms_max.max(need.delay_ms);
            if need.is_enough() && !partition.is_being_cleaned() {
                waiting.push((need.ratio(), partition));
            }
        }
        self.state.lock().outlook = outlook;
        let dirtiest = waiting.into_iter().max_by(|left, right| left.0.total_cmp(&right.0));
        dirtiest.map(|(_, partition)| partition)
    }

    fn need(&self, partition: &Partition, now_ms: i64) -> Option<CompactionNeed> {
        let name = name(partition);
        let cleaned_to = {
            let state = self.state.lock();
            // No longer than the pause, also after the clock was set back.
            let is_deferred = state.deferred.get(&name).is_some_and(|retry_ms| {
                (1..=ROOM_RETRY_MS).contains(&retry_ms.saturating_sub(now_ms))
            });
            if is_deferred || state.uncleanable.contains(&name) {
                return None;
            }
            state.entries.get(&name).map(|entry| entry.cleaned_to)
        };
        match partition.with_whole_log(|log| log.compaction_need(cleaned_to, now_ms))? {
            Ok(need) => need,
            Err(error) => {
                self.failed(partition, &error, now_ms);
                None
            }
        }
    }

    /// The next step for a log whose turn it is.
    pub(super) fn plan(
        &self,
        partition: &Partition,
        _turn: &CleaningTurn<'_>,
        now_ms: i64,
    ) -> Option<Compaction> {
        let cleaned_to = self.cleaned_to(partition);
        match partition.with_whole_log(|log| log.plan_compaction(cleaned_to, now_ms))? {
            Ok(plan) => plan,
            Err(error) => {
                self.failed(partition, &error, now_ms);
                None
            }
        }
    }

    /// The offset up to which a log is cleaned.
    pub(super) fn cleaned_to(&self, partition: &Partition) -> Option<i64> {
        self.state.lock().entries.get(&name(partition)).map(|entry| entry.cleaned_to)
    }

    /// Notes that a log is cleaned up to an offset.
    pub(super) fn cleaned(&self, partitions: &ReplicaManager, partition: &Partition, to: i64) {
        let directory = partition.directory();
        let topic_id = Some(partition.topic_id());
        let entry = Entry { topic_id, directory, cleaned_to: to };
        self.state.lock().entries.insert(name(partition), entry);
        self.write(partitions, directory);
    }

    /// Notes that a compaction failed. A full disk may have room for it soon; any other fault is final.
    pub(super) fn failed(&self, partition: &Partition, error: &Error, now_ms: i64) {
        if !error.is_out_of_room() {
            return self.give_up(partition, error);
        }
        let (topic, index) = (partition.topic(), partition.index());
        tracing::warn!(%topic, partition = index, %error, "no room to compact a log, will retry");
        let retry_ms = now_ms.saturating_add(ROOM_RETRY_MS);
        self.state.lock().deferred.insert(name(partition), retry_ms);
    }

    /// Notes that a log can't be cleaned: it is skipped until the settings change or the node starts
    /// again.
    pub(super) fn give_up(&self, partition: &Partition, error: &(dyn std::error::Error + 'static)) {
        let (topic, index) = (partition.topic(), partition.index());
        tracing::warn!(%topic, partition = index, error, "log not compacted until its topic's settings change or the node restarts");
        self.state.lock().uncleanable.insert(name(partition));
    }

    /// Has every log tried again.
    pub(super) fn forgive(&self) {
        let mut state = self.state.lock();
        state.uncleanable.clear();
        state.deferred.clear();
    }

    /// Removes the entries of deleted topics, and of older topics of the same name.
    fn forget_unknown_partitions(&self, partitions: &ReplicaManager) {
        if !partitions.is_loaded() {
            return;
        }
        let mut changed = BTreeSet::new();
        let mut state = self.state.lock();
        let State { entries, uncleanable, deferred, .. } = &mut *state;
        let hosted = |name: &TopicPartition| partitions.get(&name.topic, name.partition);
        entries.retain(|name, entry| {
            let partition = hosted(name).filter(|partition| {
                let id = partition.topic_id();
                *entry.topic_id.get_or_insert(id) == id
            });
            let Some(partition) = partition else {
                changed.insert(entry.directory);
                return false;
            };
            // The log may have moved; it was not compacted meanwhile.
            let directory = partition.directory();
            if entry.directory != directory {
                changed.extend([std::mem::replace(&mut entry.directory, directory), directory]);
            }
            true
        });
        uncleanable.retain(|name| hosted(name).is_some());
        deferred.retain(|name, _| hosted(name).is_some());
        drop(state);
        for directory in changed {
            self.write(partitions, directory);
        }
    }

    fn write(&self, partitions: &ReplicaManager, directory: usize) {
        if partitions.is_offline(directory) {
            return;
        }
        // Held while the file is written, so that an older state never replaces a newer one.
        let state = self.state.lock();
        let own = state.entries.iter().filter(|(_, entry)| entry.directory == directory);
        let offsets = own.map(|(name, entry)| (name.clone(), entry.cleaned_to)).collect();
        let log_directory = &partitions.directories[directory].log_directory;
        if let Err(error) = log_directory.checkpoint_cleaned_offsets(&offsets) {
            tracing::error!(%error, "cannot write the cleaner's checkpoint");
            partitions.states.report(directory, &error);
        }
    }

    /// The result of the last check of all logs.
    pub(super) fn outlook(&self) -> Outlook {
        self.state.lock().outlook
    }

    /// Logs that can't be cleaned, by directory.
    pub(super) fn uncleanable(&self, partitions: &ReplicaManager) -> Vec<Uncleanable> {
        let names = self.state.lock().uncleanable.clone();
        let mut by_directory = vec![Uncleanable::default(); partitions.directories.len()];
        for name in names {
            let Some(partition) = partitions.get(&name.topic, name.partition) else { continue };
            let bytes = partition.usage().map_or(0, |usage| usage.bytes);
            let counts = &mut by_directory[partition.directory()];
            counts.partitions += 1;
            counts.bytes += bytes;
        }
        by_directory
    }
}
