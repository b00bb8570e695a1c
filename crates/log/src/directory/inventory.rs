//! The `ottla-inventory` file, which lists the logs in a directory that have held records, with
//! their topic IDs.
//!
//! The file answers two questions that the logs themselves cannot. If a log is missing, were
//! records lost with it, or did the process exit before writing any? If `partition.metadata` is
//! unreadable, which topic does the log belong to?
//!
//! A log is added when its first record is appended, before that record is acknowledged. The entry
//! is not synced until the next high watermark checkpoint: it survives a process crash, and a power
//! failure can lose it only along with other recent writes. An existing log is added again when it
//! is opened. Nothing is inferred from a missing inventory, so the file is removed if it cannot be
//! kept complete, and is written again as soon as the disk allows it.
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::{TopicPartition, Uuid};
use ottla_world::disk::{read_file, replace_file, write_all_at};
use ottla_world::{Disk, OpenMode};
use parking_lot::Mutex;

const FILE_NAME: &str = "ottla-inventory";
const HEADER: &str = "version: 0\n";
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The file is rewritten once obsolete lines outnumber current lines by this many.
const OBSOLETE_LINES_MAX: usize = 1024;

/// The logs in a directory that have held records.
#[derive(Debug)]
pub struct Inventory {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// True if the file was left by an earlier process.
    was_found: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    topic_ids: BTreeMap<TopicPartition, Uuid>,
    /// Number of entries in the file; `None` while changes are kept in memory only.
    lines: Option<usize>,
    /// True if the file may have entries that are not on disk yet.
    is_unsynced: bool,
    /// True if the file was removed after an error, and has not been written again.
    is_abandoned: bool,
}

impl Inventory {
    /// Reads a directory's inventory. An unreadable file is treated as missing.
    pub(super) fn read(disk: Arc<dyn Disk>, directory: &Path) -> Self {
        let path = directory.join(FILE_NAME);
        let bytes = read_file(disk.as_ref(), &path, FILE_BYTES_MAX).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "cannot read the inventory of logs");
            }
            Vec::new()
        });
        let text = String::from_utf8_lossy(&bytes);
        let entries = text.strip_prefix(HEADER);
        let state = entries.map_or_else(State::default, |entries| State {
            topic_ids: entries.lines().filter_map(parse).collect(),
            // A line appended after a torn line would be unreadable.
            lines: text.ends_with('\n').then(|| entries.lines().count()),
            is_unsynced: true,
            is_abandoned: false,
        });
        Self { disk, path, was_found: entries.is_some(), state: Mutex::new(state) }
    }

    /// Returns true if an earlier process maintained the inventory, in which case an unlisted log
    /// never had records here.
    pub fn is_complete(&self) -> bool {
        self.was_found
    }

    /// Returns the ID of the topic whose records were last stored under this name.
    pub fn topic_id(&self, partition: &TopicPartition) -> Option<Uuid> {
        self.state.lock().topic_ids.get(partition).copied()
    }

    /// Creates the file if it is missing. The next startup trusts the file to be complete, so call
    /// this only after any currently missing logs have been reported as lost.
    pub fn begin(&self) {
        let mut state = self.state.lock();
        if state.lines.is_none() {
            self.rewrite(&mut state);
        }
    }

    /// Adds a log that has, or may have, records.
    pub fn add(&self, partition: &TopicPartition, topic_id: Uuid) {
        let mut state = self.state.lock();
        if state.topic_ids.insert(partition.clone(), topic_id) == Some(topic_id) {
            return;
        }
        if state.is_abandoned {
            return self.rewrite(&mut state);
        }
        let Some(lines) = state.lines else { return };
        state.is_unsynced = true;
        match self.append(&line(partition, topic_id)) {
            Ok(()) => state.lines = Some(lines + 1),
            Err(error) => self.abandon(&mut state, &error),
        }
    }

    /// Removes a log that has left the directory. Its line stays until the file is rewritten.
    pub(super) fn remove(&self, partition: &TopicPartition) {
        let mut state = self.state.lock();
        state.topic_ids.remove(partition);
        let lines_max = 2 * state.topic_ids.len() + OBSOLETE_LINES_MAX;
        if state.lines.is_some_and(|lines| lines > lines_max) {
            self.rewrite(&mut state);
        }
    }

    /// Makes the entries durable, without blocking the logs that add further entries.
    pub(super) fn sync(&self) {
        let mut state = self.state.lock();
        if state.is_abandoned {
            return self.rewrite(&mut state);
        }
        if !std::mem::take(&mut state.is_unsynced) || state.lines.is_none() {
            return;
        }
        drop(state);
        let synced = self.disk.open(&self.path, OpenMode::Write).and_then(|file| file.sync_data());
        if let Err(error) = synced {
            self.abandon(&mut self.state.lock(), &error);
        }
    }

    fn append(&self, line: &str) -> io::Result<()> {
        let file = self.disk.open(&self.path, OpenMode::Write)?;
        write_all_at(file.as_ref(), &mut [IoSlice::new(line.as_bytes())], file.len()?)
    }

    fn rewrite(&self, state: &mut State) {
        let mut text = HEADER.to_owned();
        text.extend(state.topic_ids.iter().map(|(partition, id)| line(partition, *id)));
        match replace_file(self.disk.as_ref(), &self.path, text.as_bytes()) {
            Ok(()) => {
                state.lines = Some(state.topic_ids.len());
                state.is_abandoned = false;
            }
            Err(error) => self.abandon(state, &error),
        }
    }

    fn abandon(&self, state: &mut State, error: &io::Error) {
        state.lines = None;
        let path = self.path.display();
        if !std::mem::replace(&mut state.is_abandoned, true) {
            tracing::warn!(%path, %error, "cannot write the inventory of logs, will retry: until then, a restart treats every missing log as lost");
        }
        if let Err(error) = self.disk.remove_file(&self.path)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::error!(%path, %error, "cannot remove an incomplete inventory of logs; hint: remove it before the next start");
        }
    }
}

fn line(partition: &TopicPartition, topic_id: Uuid) -> String {
    format!("{} {} {topic_id}\n", partition.topic, partition.partition)
}

fn parse(line: &str) -> Option<(TopicPartition, Uuid)> {
    let mut words = line.split(' ');
    let partition = TopicPartition::new(words.next()?, words.next()?.parse().ok()?);
    Some((partition, words.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::{Faults, MemoryDisk};

    use super::*;

    const OLD: Uuid = Uuid::from_halves(7, 1);
    const NEW: Uuid = Uuid::from_halves(7, 2);

    fn read(disk: &MemoryDisk) -> Inventory {
        Inventory::read(Arc::new(disk.clone()), Path::new("/"))
    }

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new("t", index)
    }

    #[test]
    fn inventory_is_complete_only_after_initialization() {
        let disk = MemoryDisk::new(1);
        let inventory = read(&disk);
        inventory.add(&partition(0), OLD);
        assert!(!read(&disk).is_complete());

        inventory.begin();
        inventory.add(&partition(1), OLD);
        inventory.add(&partition(1), NEW);
        let next = read(&disk);
        assert!(next.is_complete());
        assert_eq!(
            [0, 1, 2].map(|index| next.topic_id(&partition(index))),
            [Some(OLD), Some(NEW), None]
        );
    }

    #[test]
    fn synced_entry_survives_a_power_failure() {
        for seed in 0..20 {
            let disk = MemoryDisk::new(seed);
            let inventory = read(&disk);
            inventory.begin();
            inventory.add(&partition(0), OLD);
            inventory.sync();
            disk.crash();
            assert_eq!(read(&disk).topic_id(&partition(0)), Some(OLD), "seed {seed}");
        }
    }

    #[test]
    fn torn_line_does_not_hide_later_entries() {
        let disk = MemoryDisk::new(1);
        let torn = format!("{HEADER}{}t 1 AA", line(&partition(0), OLD));
        replace_file(&disk, &Path::new("/").join(FILE_NAME), torn.as_bytes()).unwrap();
        let inventory = read(&disk);
        inventory.begin();
        inventory.add(&partition(2), NEW);
        let next = read(&disk);
        assert_eq!(
            [0, 1, 2].map(|index| next.topic_id(&partition(index))),
            [Some(OLD), None, Some(NEW)]
        );
    }

    #[test]
    fn failed_write_leaves_no_incomplete_inventory() {
        let disk = MemoryDisk::new(1);
        let inventory = read(&disk);
        inventory.begin();
        disk.set_faults(Faults { write_error_one_in: 1, ..Faults::default() });
        inventory.add(&partition(0), OLD);
        disk.set_faults(Faults::default());
        assert!(!read(&disk).is_complete());
    }

    #[test]
    fn inventory_is_written_again_after_a_full_disk() {
        let retries: [fn(&Inventory); 2] =
            [Inventory::sync, |inventory| inventory.add(&partition(1), NEW)];
        for retry in retries {
            let disk = MemoryDisk::new(1);
            let inventory = read(&disk);
            disk.set_faults(Faults { capacity_bytes: 1, ..Faults::default() });
            inventory.begin();
            inventory.add(&partition(0), OLD);
            disk.set_faults(Faults::default());
            assert!(!read(&disk).is_complete());

            retry(&inventory);
            disk.crash();
            assert_eq!(read(&disk).topic_id(&partition(0)), Some(OLD));
        }
    }

    #[test]
    fn obsolete_lines_are_dropped() {
        let disk = MemoryDisk::new(1);
        let inventory = read(&disk);
        inventory.begin();
        inventory.add(&partition(0), OLD);
        for index in 1..3000 {
            inventory.add(&partition(index), NEW);
            inventory.remove(&partition(index));
        }
        let next = read(&disk);
        assert_eq!(next.topic_id(&partition(0)), Some(OLD));
        assert!(next.state.lock().lines <= Some(2 + OBSOLETE_LINES_MAX));
    }
}
