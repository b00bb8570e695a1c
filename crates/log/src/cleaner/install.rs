//! Replaces one group of segments with its compacted segment, while the log stays in use.
//!
//! Each hold of the log's lock renames the files of at most one segment. Syncs and removals run
//! without the lock. `swap` describes the steps on disk.
use ottla_world::worker::yield_point;

use super::swap::{remove, rename_indexes, sync_directory};
use super::{Compaction, SourceSegment};
use crate::error::Result;
use crate::names::{CLEANED_SUFFIX, SWAP_SUFFIX};
use crate::{Log, LogLock};

impl Compaction {
    /// Swaps in the synced `.cleaned` segment for `group`, and frees the old segments' space.
    pub(super) async fn install(
        &self,
        log: &mut impl LogLock,
        group: &[SourceSegment],
        now_ms: i64,
    ) -> Result<()> {
        let disk = self.disk.as_ref();
        let base_offset = group[0].base_offset;
        rename_indexes(disk, &self.directory, base_offset, [CLEANED_SUFFIX, SWAP_SUFFIX])?;
        sync_directory(disk, &self.directory)?;
        self.step(log, |log| log.begin_swap(base_offset))?;
        self.sync_swap(log).await?;
        for source in group {
            self.step(log, |log| log.swap_out(source.base_offset))?;
        }
        self.sync_swap(log).await?;
        let replaced = self.step(log, |log| log.swap_in(now_ms))?;
        drop(replaced.segments);
        // Fetches keep their files open, so nothing has to wait for `file.delete.delay.ms`.
        replaced.paths.iter().try_for_each(|path| remove(disk, path))?;
        self.sync_swap(log).await?;
        self.step(log, Log::end_swap)?;
        for source in &group[1..] {
            let snapshot = self.step(log, |log| log.retire_merged_snapshot(source.base_offset))?;
            snapshot.iter().try_for_each(|path| remove(disk, path))?;
        }
        Ok(())
    }

    /// Records and checkpoints the cleaned offset, after the last group.
    pub(super) fn finish(&self, log: &mut impl LogLock, cleaned_to: i64) -> Result<()> {
        let checkpoint = self.step(log, |log| log.finish_compaction(cleaned_to))?;
        match checkpoint.map(|checkpoint| checkpoint.write()) {
            Some(Err(error)) => self.locked(log, |log| log.on_cleaner_checkpoint_failed(error)),
            Some(Ok(())) | None => Ok(()),
        }
    }

    async fn sync_swap(&self, log: &mut impl LogLock) -> Result<()> {
        yield_point().await;
        match sync_directory(self.disk.as_ref(), &self.directory) {
            Ok(()) => Ok(()),
            Err(error) => self.locked(log, |log| log.on_swap_sync_failed(error)),
        }
    }

    /// Runs `work` under the log's lock, unless the plan has been revoked.
    pub(super) fn step<T>(
        &self,
        log: &mut impl LogLock,
        work: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        self.locked(
            log,
            |log| if log.has_leased(&self.lease) { work(log) } else { Err(self.stopped()) },
        )
    }

    fn locked<T>(
        &self,
        log: &mut impl LogLock,
        work: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        log.with_log(work).unwrap_or_else(|| Err(self.stopped()))
    }
}
