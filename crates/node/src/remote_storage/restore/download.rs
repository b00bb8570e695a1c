//! Downloads one partition from object storage: first its snapshot and journal, then any remote
//! segments uploaded later.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{LogStore, StoredLog};
use ottla_ids::LeaderEpoch;
use ottla_log::{Log, LogDirectory, TieringConfig};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::tiering::is_enabled;
use ottla_metadata::config::topic::REMOTE_STORAGE_ENABLE;
use ottla_object_store::{ObjectStore, StoreError};
use ottla_replicas::SettingsSource;
use ottla_tiered::{FoundSegment, FoundSegments, PartitionId, RemoteSegment};
use ottla_wire::TopicPartition;

use super::gaps::gaps;
use super::listing::{LostManifest, SnapshotDirectories};
use super::records::BoxError;

/// Maximum attempts per partition on transient object storage errors, and the backoff between
/// attempts.
const ATTEMPTS: usize = 5;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Tolerance for comparing a broker's clock with object timestamps, which have one-second
/// resolution.
const CLOCK_SLACK_MS: i64 = 2_000;

/// The lost cluster's data in object storage.
pub(super) struct Source<'a> {
    pub store: Arc<dyn ObjectStore>,
    pub logs: LogStore,
    pub snapshot_dirs: SnapshotDirectories,
    pub lost: &'a MetadataImage,
    pub settings: SettingsSource,
    pub now_ms: i64,
}

/// The data that object storage holds for one partition.
#[derive(Default)]
pub(super) struct Downloaded {
    /// `None` in a dry run.
    pub log: Option<Log>,
    pub snapshot: Option<StoredLog>,
    pub segments: FoundSegments,
    /// A message about the earliest segments, if they no longer exist.
    pub expired: Option<String>,
    /// One message per damaged or missing object.
    pub damaged: Vec<String>,
}

/// Why an attempt failed.
enum DownloadError {
    /// Another attempt may succeed.
    Retriable(StoreError),
    /// An object is damaged or missing.
    Damage(String),
    Other(BoxError),
}

impl Source<'_> {
    /// Rebuilds a partition's log in `directory`. With `None`, only inspects the bucket.
    pub(super) async fn download(
        &self,
        partition: &PartitionId,
        directory: Option<&LogDirectory>,
    ) -> Result<Downloaded, BoxError> {
        let mut log = directory.map(|directory| self.create(partition, directory)).transpose()?;
        let mut attempts = 1;
        loop {
            let mut downloaded = Downloaded { log, ..Downloaded::default() };
            match self.attempt(partition, &mut downloaded).await {
                Ok(()) => return Ok(downloaded),
                Err(DownloadError::Retriable(error)) if attempts < ATTEMPTS => {
                    tracing::warn!(%partition, %error, "object storage request failed, will retry");
                }
                Err(DownloadError::Retriable(error)) => return Err(error.into()),
                Err(DownloadError::Damage(error)) => return Err(error.into()),
                Err(DownloadError::Other(error)) => return Err(error),
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
            log = downloaded.log;
            attempts += 1;
        }
    }

    /// Creates an empty log with its topic's configuration.
    pub(super) fn create(
        &self,
        partition: &PartitionId,
        directory: &LogDirectory,
    ) -> Result<Log, BoxError> {
        let name = TopicPartition::new(partition.topic.as_str(), partition.partition);
        let config = self.settings.topic(self.lost, &partition.topic).log;
        let mut log = directory.create_log(&name, Some(partition.topic_id), config, self.now_ms)?;
        log.set_tiering(self.is_tiered(partition).then(TieringConfig::default))?;
        Ok(log)
    }

    fn is_tiered(&self, partition: &PartitionId) -> bool {
        self.lost.configs.topic(&partition.topic).is_some_and(|own| is_enabled(own))
    }

    async fn attempt(
        &self,
        partition: &PartitionId,
        into: &mut Downloaded,
    ) -> Result<(), DownloadError> {
        let described = match self.snapshot_dirs.has_manifest(partition) {
            Ok(true) => self.logs.describe(partition).await.map_err(DownloadError::from),
            Ok(false) => Ok(None),
            Err(LostManifest { key }) => Err(DownloadError::Damage(format!(
                "{} has lost its manifest",
                self.store.url(&key)
            ))),
        };
        into.snapshot = into.tolerate_damage(described)?.flatten();
        if let Some(log) = into.log.as_mut().filter(|_| into.snapshot.is_some()) {
            // If an object is damaged, the log keeps the records that precede it.
            let rebuilt = self.logs.rebuild(partition, log).await;
            into.snapshot = into.tolerate_damage(rebuilt)?.flatten().or(into.snapshot.take());
            let missing = self.logs.missing_journal_object(partition);
            into.damaged.extend(missing.map(|url| {
                format!("{url} does not exist, and may have held the last records of {partition}")
            }));
        }
        // A topic whose tiering was turned off may have segments that are yet to be deleted.
        let own = self.lost.configs.topic(&partition.topic);
        if !own.is_some_and(|own| own.contains_key(REMOTE_STORAGE_ENABLE.name())) {
            return Ok(());
        }
        // A damaged list does not stop the restore, because each segment has a manifest that describes it.
        let known = match into.snapshot {
            Some(_) => {
                match self.logs.remote_segments(partition).await.map_err(DownloadError::from) {
                    Err(DownloadError::Damage(_)) => None,
                    listed => Some(listed?),
                }
            }
            None => None,
        };
        let described = known.as_deref().unwrap_or_default();
        let log_start = into.snapshot.as_ref().map_or(0, |snapshot| snapshot.log_start);
        into.segments =
            FoundSegments::list_from(self.store.as_ref(), partition, described, log_start).await?;
        if self.is_tiered(partition) {
            if let Some(known) = &known {
                self.skip_discarded(partition, known, into);
            }
            into.damaged.extend(into.segments.damaged.iter().map(ToString::to_string));
            let adopted = self.adopt(partition, into).await;
            into.tolerate_damage(adopted)?;
            self.record_gaps(partition, into);
        }
        Ok(())
    }

    /// Skips segments from a discarded history, such as one abandoned by restoring a disk backup.
    /// They have the same offsets and leader epochs as the records that replaced them, and differ
    /// only in that a later snapshot does not list them.
    fn skip_discarded(
        &self,
        partition: &PartitionId,
        known: &[RemoteSegment],
        into: &mut Downloaded,
    ) {
        // Restoring a backup does not roll back a diskless partition.
        let Some(snapshot) = into.snapshot.as_ref().filter(|snapshot| !snapshot.is_claimed) else {
            return;
        };
        let known: BTreeSet<_> = known.iter().map(|segment| segment.id).collect();
        let mut kept = into.segments.complete.clone();
        kept.retain(|found| {
            known.contains(&found.segment.id)
                || found.written_ms >= snapshot.as_of_ms.saturating_sub(CLOCK_SLACK_MS)
                // The segment has expired, and is listed so that the leader deletes it.
                || found.segment.next_offset() <= snapshot.log_start
        });
        let local_start = into.log.as_ref().map_or(0, Log::local_log_start_offset);
        let end = kept.iter().map(|found| found.segment.next_offset()).fold(local_start, i64::max);
        let gaps_in = |segments: &[FoundSegment]| {
            let segments = segments.iter().map(|found| &found.segment);
            gaps(snapshot.log_start..end, segments.map(|one| one.start_offset..one.next_offset()))
        };
        let segments = into.segments.complete.len() - kept.len();
        // The snapshot's list may be incomplete, so a segment is never skipped unless something
        // replaces it.
        if segments > 0 && gaps_in(&kept) == gaps_in(&into.segments.complete) {
            tracing::warn!(
                %partition, segments, folder = self.store.url(&partition.key_prefix()),
                "remote segments are older than the last snapshot, which does not use them; they stay in the bucket, unused"
            );
            into.segments.complete = kept;
        }
    }

    /// Restarts the log after the latest leader's last remote segment, if that segment extends past
    /// the log end offset.
    async fn adopt(
        &self,
        partition: &PartitionId,
        into: &mut Downloaded,
    ) -> Result<(), DownloadError> {
        let segments = into.segments.complete.iter().map(|found| &found.segment);
        let last = segments.max_by_key(|segment| (last_epoch(segment), segment.end_offset));
        let (Some(log), Some(last)) = (&mut into.log, last) else { return Ok(()) };
        if last.next_offset() <= log.log_end_offset() || last_epoch(last) < log.latest_epoch() {
            return Ok(());
        }
        let part = last
            .download_remote_part(self.store.as_ref(), partition, log.log_start_offset())
            .await?;
        log.start_after_remote(&part, self.now_ms).map_err(|error| match error {
            ottla_log::Error::Corrupt { .. } => {
                let [_, indexes, _] = partition.object_keys(last);
                DownloadError::Damage(format!("cannot read {}: {error}", self.store.url(&indexes)))
            }
            error => DownloadError::Other(error.into()),
        })
    }

    fn record_gaps(&self, partition: &PartitionId, into: &mut Downloaded) {
        let segments = into
            .segments
            .complete
            .iter()
            .map(|found| found.segment.start_offset..found.segment.next_offset());
        let start = into.snapshot.as_ref().map_or(0, |snapshot| snapshot.log_start);
        let end = match &into.log {
            Some(log) => log.local_log_start_offset(),
            None => segments.clone().map(|offsets| offsets.end).max().unwrap_or(start),
        };
        let gaps = gaps(start..end, segments);
        let message = |gap: std::ops::Range<i64>| {
            let first = gap.start;
            let last = gap.end - 1;
            let directory = self.store.url(&partition.key_prefix());
            format!("no complete segment in {directory} has the offsets {first} to {last}")
        };
        into.expired = gaps.before.filter(|_| into.snapshot.is_some()).map(message);
        into.damaged.extend(gaps.within.into_iter().map(message));
    }
}

impl Downloaded {
    /// Returns the highest leader epoch found in object storage.
    pub(super) fn leader_epoch(&self) -> Option<LeaderEpoch> {
        let segments = self.segments.complete.iter().map(|found| last_epoch(&found.segment));
        let snapshot = self.snapshot.as_ref().map(|snapshot| snapshot.leader_epoch);
        segments.chain([snapshot, self.log.as_ref().and_then(Log::latest_epoch)]).max().flatten()
    }

    /// Records damage and propagates any other error.
    fn tolerate_damage<T>(
        &mut self,
        read: Result<T, impl Into<DownloadError>>,
    ) -> Result<Option<T>, DownloadError> {
        match read.map_err(Into::into) {
            Err(DownloadError::Damage(message)) => {
                self.damaged.push(message);
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}

fn last_epoch(segment: &RemoteSegment) -> Option<LeaderEpoch> {
    segment.leader_epochs.last().map(|last| last.leader_epoch)
}

impl From<StoreError> for DownloadError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::NotFound { .. } => Self::Damage(error.to_string()),
            StoreError::Failed { .. } => Self::Retriable(error),
            error => Self::Other(error.into()),
        }
    }
}

impl From<ottla_diskless::Error> for DownloadError {
    fn from(error: ottla_diskless::Error) -> Self {
        match error {
            ottla_diskless::Error::Store(error) => error.into(),
            ottla_diskless::Error::Unreadable { .. } => Self::Damage(error.to_string()),
            error => Self::Other(error.into()),
        }
    }
}

impl From<ottla_tiered::Error> for DownloadError {
    fn from(error: ottla_tiered::Error) -> Self {
        match error {
            ottla_tiered::Error::Store(error) => error.into(),
            ottla_tiered::Error::Unreadable { .. } => Self::Damage(error.to_string()),
            error => Self::Other(error.into()),
        }
    }
}
