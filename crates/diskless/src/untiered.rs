//! Rebuilds a log that is no longer tiered from a snapshot that still refers to remote segments.
//!
//! Disabling tiering keeps the records on the leader's disk. Until the leader's next snapshot, the
//! bucket has some of them only in remote segments, which are not deleted before that snapshot. A
//! log that is rebuilt meanwhile cannot serve remote records, so it downloads them.
use ottla_tiered::{Download, DownloadRequest, LockedLog, PartitionId};

use crate::error::{Error, Result};
use crate::snapshot::{Manifest, Piece, RemoteSegments};
use crate::storage::{LogStore, with_locked_log};

impl LogStore {
    /// Finds the remote records from `log_start` that the snapshot's writer also had on its disk.
    /// Returns their download and a manifest that counts them as local, or `None` if there are none.
    pub(crate) async fn plan_untiering<'a>(
        &'a self,
        partition: &'a PartitionId,
        manifest: &Manifest,
        log_start: i64,
    ) -> Result<Option<(Download<'a>, Manifest)>> {
        let Some(remote) = &manifest.remote else { return Ok(None) };
        let offsets = remote.local_start().max(log_start)..manifest.start;
        if offsets.is_empty() {
            return Ok(None);
        }
        let known = match self.listed_segments(partition.key(), remote).await {
            // Each segment also describes itself.
            Err(Error::Unreadable { .. }) => Vec::new(),
            listed => listed?,
        };
        let request = DownloadRequest {
            leader_epochs: &manifest.epochs,
            log_start,
            offsets: offsets.clone(),
            known: &known,
        };
        let download = Download::plan(self.parts.store.as_ref(), partition, request).await?;
        let part = download.remote_part();
        if part.local_start > offsets.start {
            // The former leader may have just replaced the segments with a snapshot.
            if self.latest_manifest_number(partition.key()).await? != manifest.number {
                return Err(Error::Conflict);
            }
            tracing::warn!(
                %partition, snapshot_start = offsets.start, start = part.local_start,
                "the oldest records of a snapshot were in remote segments that have been deleted"
            );
        }
        if part.local_start == manifest.start {
            return Ok(None);
        }
        tracing::info!(
            %partition, start = part.local_start, end = manifest.start,
            "downloading remote segments of a topic that is no longer tiered"
        );
        let mut local = manifest.clone();
        local.log_start = part.log_start;
        local.start = part.local_start;
        local.remote = (part.log_start < part.local_start).then(|| RemoteSegments {
            producers: part.producer_snapshot.clone(),
            segments: remote.segments.clone(),
        });
        // The segments may have been compacted before the topic was tiered.
        let offsets = local.start..manifest.start;
        let segments = Piece { compacted_to: offsets.end, offsets, bytes: 0, ..remote.segments };
        local.pieces.insert(0, segments);
        Ok(Some((download, local)))
    }

    /// Appends the remote records that the log is missing.
    pub(crate) async fn append_remote(
        &self,
        mut download: Download<'_>,
        log: &impl LockedLog,
    ) -> Result<()> {
        download.skip_to(with_locked_log(log, |log| Ok(log.log_end_offset()))?);
        loop {
            let _memory = self.reserve(self.object_bytes).await?;
            let Some(batches) = download.next_batches(self.object_bytes).await? else {
                return Ok(());
            };
            with_locked_log(log, |log| self.append_missing(log, &batches))?;
        }
    }
}
