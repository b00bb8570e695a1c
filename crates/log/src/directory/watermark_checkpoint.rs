//! Lowers entries of `replication-offset-checkpoint` between its periodic writes.
//!
//! An unclean election, a cluster mirror or a power failure can shorten a log below its checkpointed
//! high watermark. If a restart restored that offset, the records appended since then would count as
//! committed without having been replicated. Such a log therefore lowers its entry before its next
//! append. One write serves all logs that have been shortened until then.
use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::TopicPartition;
use ottla_world::Disk;
use parking_lot::Mutex;

use super::checkpoints::{HIGH_WATERMARKS, OffsetsByPartition, read_offsets_or_empty};
use crate::checkpoint::write_offsets;
use crate::error::Result;

/// The access that the logs of a directory have to its high watermark checkpoint.
#[derive(Debug)]
pub(crate) struct WatermarkCheckpoint {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Held while the file is written.
    pub(super) limits: Mutex<Limits>,
    /// The end offsets of the logs that were shorter than their entries when they were opened.
    pub(super) recovered_ends: Mutex<OffsetsByPartition>,
}

/// The end offsets of shortened logs.
#[derive(Debug, Default)]
pub(super) struct Limits {
    /// The limits that the file may exceed.
    pub(super) pending: OffsetsByPartition,
    /// The limits written since a periodic checkpoint began to collect its offsets, or `None`
    /// if none is in progress.
    written: Option<Vec<(TopicPartition, i64)>>,
}

impl WatermarkCheckpoint {
    pub(super) fn new(disk: Arc<dyn Disk>, directory: &Path) -> Self {
        Self {
            disk,
            path: directory.join(HIGH_WATERMARKS),
            limits: Mutex::default(),
            recovered_ends: Mutex::default(),
        }
    }

    /// Limits a log's entry to `offset` in the next write.
    pub(crate) fn limit(&self, partition: &TopicPartition, offset: i64) {
        self.limits.lock().pending.insert(partition.clone(), offset);
    }

    /// Makes a log's limit durable.
    pub(crate) fn sync(&self, partition: &TopicPartition) -> Result<()> {
        let mut limits = self.limits.lock();
        if !limits.pending.contains_key(partition) {
            return Ok(());
        }
        let offsets = read_offsets_or_empty(self.disk.as_ref(), &self.path)?;
        write_offsets(self.disk.as_ref(), &self.path, &limits.apply(&offsets))?;
        let pending = std::mem::take(&mut limits.pending);
        if let Some(written) = &mut limits.written {
            written.extend(pending);
        }
        Ok(())
    }

    /// Starts a periodic checkpoint, whose offsets may predate the limits that follow.
    pub(super) fn begin(&self) {
        self.limits.lock().written = Some(Vec::new());
    }

    /// Completes a periodic checkpoint by passing its limited offsets to `write`.
    pub(super) fn finish(
        &self,
        offsets: &OffsetsByPartition,
        write: impl FnOnce(&OffsetsByPartition) -> Result<()>,
    ) -> Result<()> {
        let mut limits = self.limits.lock();
        let offsets = limits.apply(offsets);
        limits.written = None;
        write(&offsets)?;
        limits.pending.clear();
        Ok(())
    }
}

impl Limits {
    fn apply<'a>(&self, offsets: &'a OffsetsByPartition) -> Cow<'a, OffsetsByPartition> {
        let mut offsets = Cow::Borrowed(offsets);
        let written = self.written.iter().flatten().map(|(partition, limit)| (partition, limit));
        for (partition, limit) in written.chain(&self.pending) {
            if let Some(offset) = offsets.to_mut().get_mut(partition) {
                *offset = (*offset).min(*limit);
            }
        }
        offsets
    }
}
