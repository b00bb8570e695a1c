//! Damages synced files while the node is down.
//!
//! A missing index must have no effect, so the simulation simply continues. A flipped bit does cost
//! a batch, so it is tried on a copy of the log.
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_log::{Log, OpenLogOptions};
use ottla_wire::records::BatchViews;
use ottla_world::Disk;
use ottla_world::disk::{read_file, replace_file};
use ottla_world::memory::MemoryDisk;

use crate::node::DIRECTORY;
use crate::simulation::{Partition, Simulation};

/// The header fields that the checksum does not cover.
const BASE_OFFSET: std::ops::Range<usize> = 0..8;
const LEADER_EPOCH: std::ops::Range<usize> = 12..16;

type Files = BTreeMap<PathBuf, Vec<u8>>;

impl Simulation {
    /// Damages a log that was closed cleanly.
    pub(crate) fn damage(&mut self) -> Result<(), String> {
        let index = self.rng.below(self.partitions.len() as u64) as usize;
        let directory = Path::new(DIRECTORY).join(self.partitions[index].name.to_string());
        let files = read_files(&self.disk, &directory).map_err(|error| error.to_string())?;
        let segments: Vec<&PathBuf> = segments(&files).map(|(path, _)| path).collect();
        if segments.is_empty() {
            return Ok(());
        }
        let segment = segments[self.rng.below(segments.len() as u64) as usize];
        self.report.damaged_logs += 1;
        self.flip_bit(&self.partitions[index], &files, segment)
            .map_err(|violation| format!("{}: {violation}", segment.display()))?;
        let missing = segment.with_extension(self.rng.pick(&["index", "timeindex"]));
        self.trace(|| format!("{} is removed", missing.display()));
        let removed = self.disk.remove_file(&missing).and_then(|()| self.disk.sync_dir(&directory));
        removed.map_err(|error| error.to_string())
    }

    /// Checks that startup changes no segment after a flipped bit, and that salvaging the log then
    /// costs only the damaged batch.
    fn flip_bit(
        &self,
        partition: &Partition,
        intact: &Files,
        segment: &Path,
    ) -> Result<(), String> {
        let batches: Vec<_> = BatchViews::new(&intact[segment]).flatten().collect();
        let number = self.rng.below(batches.len() as u64) as usize;
        let field = [BASE_OFFSET, LEADER_EPOCH, 0..batches[number].size()];
        let field = &field[self.rng.below(3) as usize];
        let byte = field.start + self.rng.below(field.len() as u64) as usize;
        let start: usize = batches[..number].iter().map(|batch| batch.size()).sum();
        let mut files = intact.clone();
        files.remove(&segment.with_extension("index"));
        files.get_mut(segment).expect("one of the files")[start + byte] ^= 1 << self.rng.below(8);

        let failed =
            |error: &dyn std::error::Error| format!("byte {byte} of batch {number}: {error}");
        let directory = segment.parent().expect("a segment is in a directory");
        let disk = write_files(&files, directory).map_err(|error| failed(&error))?;
        let mut options =
            OpenLogOptions::new(directory, Arc::clone(&partition.config), self.now_ms);
        options.clean = true;
        options.recovery_point = partition.history.synced;
        let open = || Log::open(Arc::new(disk.clone()), options.clone());
        let read = || read_files(&disk, directory).map_err(|error| failed(&error));
        let opened = open();
        if !segments(&read()?).eq(segments(&files)) {
            return Err(format!(
                "startup changed a segment after damage in byte {byte} of batch {number}"
            ));
        }
        match opened {
            // A base offset can move within a gap without any contradiction.
            Ok(_) if BASE_OFFSET.contains(&byte) || LEADER_EPOCH.contains(&byte) => return Ok(()),
            Ok(_) => {
                return Err(format!("damage in byte {byte} of batch {number} was not noticed"));
            }
            Err(error) if error.is_damaged_segment() => {}
            Err(error) => return Err(failed(&error)),
        }

        replace_file(&disk, &directory.join("ottla-salvage"), b"")
            .map_err(|error| failed(&error))?;
        let end = open().map_err(|error| failed(&error))?.log_end_offset();
        let mut expected = intact[segment].clone();
        expected.drain(start..start + batches[number].size());
        // Next to a gap, either of two overlapping batches may have the damaged base offset.
        let is_exact = BASE_OFFSET.contains(&byte) || read()?.get(segment) == Some(&expected);
        if !is_exact || end < partition.history.synced {
            return Err(format!(
                "salvage lost more than batch {number}, and the log ends at {end}"
            ));
        }
        Ok(())
    }
}

/// Returns the segments that have records.
fn segments(files: &Files) -> impl Iterator<Item = (&PathBuf, &Vec<u8>)> {
    let is_segment = |path: &Path| path.extension().is_some_and(|extension| extension == "log");
    files.iter().filter(move |(path, bytes)| is_segment(path) && !bytes.is_empty())
}

fn read_files(disk: &MemoryDisk, directory: &Path) -> io::Result<Files> {
    let paths = disk.read_dir(directory)?.into_iter().map(|entry| directory.join(entry.name));
    paths.map(|path| read_file(disk, &path, 1 << 20).map(|bytes| (path, bytes))).collect()
}

fn write_files(files: &Files, directory: &Path) -> io::Result<MemoryDisk> {
    let disk = MemoryDisk::new(0);
    disk.create_dir_all(directory)?;
    files.iter().try_for_each(|(path, bytes)| replace_file(&disk, path, bytes))?;
    Ok(disk)
}
