//! Lists and cleans up the files in a log's directory before the log is opened.
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::TopicPartition;
use ottla_world::{Disk, OpenMode};

use super::OpenLogOptions;
use super::salvage::SALVAGE_FILE;
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::durability::{RECOVERY_MARKER_FILE, REPLAY_MARKER_FILE, RecoveryMarker};
use crate::log::full_truncation::finish_full_truncation;
use crate::names::{
    CLEANED_SUFFIX, DELETED_SUFFIX, FileKind, REBUILDING_SUFFIX, SWAP_SUFFIX, UNSYNCED_SUFFIX,
    parse_directory_name, with_suffix,
};
use crate::segment::{LazyFile, Scan, Segment, SegmentLocation};

/// A log whose files have been listed but not read. It reports the cost of recovery, so that short
/// recoveries can run first.
#[derive(Debug)]
pub struct UnopenedLog {
    pub(super) options: OpenLogOptions,
    pub(super) partition: TopicPartition,
    pub(super) location: Arc<SegmentLocation>,
    pub(super) is_new: bool,
    pub(super) segments: BTreeMap<i64, Box<Segment>>,
    /// Segments with a missing or invalid index.
    pub(super) unindexed: BTreeSet<i64>,
    /// Segments with a `.log.unsynced` marker.
    pub(super) unsynced_segments: BTreeSet<i64>,
    pub(super) snapshots: BTreeSet<i64>,
    pub(super) recovery_marker: RecoveryMarker,
    pub(super) is_salvage_requested: bool,
}

impl UnopenedLog {
    /// Sets [`OpenLogOptions::producer_reset_offset`].
    #[must_use]
    pub fn with_producer_reset_offset(mut self, offset: Option<i64>) -> Self {
        self.options.producer_reset_offset = offset;
        self
    }

    /// Returns the wall-clock time passed in the open options.
    pub fn now_ms(&self) -> i64 {
        self.options.now_ms
    }

    /// Returns the end offset of the records known to be on disk.
    pub(crate) fn recovery_point(&self) -> i64 {
        if self.options.clean { i64::MAX } else { self.options.recovery_point }
    }

    /// Lists the directory, creating it if necessary, and cleans up after interrupted deletions and
    /// compactions.
    pub fn find(disk: Arc<dyn Disk>, mut options: OpenLogOptions) -> Result<UnopenedLog> {
        let _restore = crate::page_cache::suspend_attempt();
        let partition = parse_partition(&options.directory)?;
        let location = new_location(disk, &options);
        let listed = list_files(&location)?;
        let has_marker = listed.iter().flatten().any(|name| name == RECOVERY_MARKER_FILE);
        let checkpointed = options.recovery_point;
        let recovery_marker =
            RecoveryMarker::load(&location.disk, &location.directory, has_marker, checkpointed)?;
        options.recovery_point = recovery_marker.cap_recovery_point(checkpointed);
        let is_new = listed.is_none();
        let mut names = listed.unwrap_or_default();
        if let Some(offset) = recovery_marker.full_truncation_offset() {
            tracing::warn!(%partition, offset, "finishing an interrupted truncation of the whole log");
            finish_full_truncation(&location, &names)?;
            names = list_files(&location)?.unwrap_or_default();
            options.log_start_offset = offset;
        }
        if options.clean {
            recreate_lost_segments(&location, &options, &mut names)?;
        }
        let names = clean_up_files(&location, is_new, names)?;
        let mut found = UnopenedLog {
            options,
            partition,
            location,
            is_new,
            segments: BTreeMap::new(),
            unindexed: BTreeSet::new(),
            unsynced_segments: BTreeSet::new(),
            snapshots: BTreeSet::new(),
            recovery_marker,
            is_salvage_requested: names.iter().any(|name| name == SALVAGE_FILE),
        };
        found.classify_files(&names)?;
        Ok(found)
    }

    /// Like [`UnopenedLog::find`] for a log that was just closed and whose directory was renamed.
    /// The closed log knows its files, so this does not visit them.
    pub(crate) fn from_closed(closed: Log, mut options: OpenLogOptions) -> Result<UnopenedLog> {
        let location = new_location(Arc::clone(&closed.disk), &options);
        let has_marker = closed.recovery_marker.is_set();
        let checkpointed = options.recovery_point;
        let recovery_marker =
            RecoveryMarker::load(&location.disk, &location.directory, has_marker, checkpointed)?;
        options.recovery_point = recovery_marker.cap_recovery_point(checkpointed);
        let segments = closed.segments.iter().map(|(base_offset, segment)| {
            (*base_offset, Box::new(segment.relocated(&location, &options.config)))
        });
        Ok(UnopenedLog {
            segments: segments.collect(),
            options,
            partition: closed.partition,
            location,
            is_new: false,
            unindexed: BTreeSet::new(),
            unsynced_segments: closed.unsynced_segments,
            snapshots: closed.producers.into_snapshots(),
            recovery_marker,
            is_salvage_requested: false,
        })
    }

    fn classify_files(&mut self, names: &[String]) -> Result<()> {
        let files: BTreeSet<(i64, FileKind)> =
            names.iter().filter_map(|name| FileKind::parse(name)).collect();
        let mut segments = Vec::new();
        for (base_offset, kind) in &files {
            match kind {
                FileKind::Records => {
                    let config = &self.options.config;
                    let now_ms = self.options.now_ms;
                    let mut segment = Segment::open(&self.location, *base_offset, config, now_ms)?;
                    let has = |kind| files.contains(&(*base_offset, kind));
                    let is_corrupt = if has(FileKind::TransactionIndex) {
                        segment.transaction_index_is_corrupt()?
                    } else {
                        segment.mark_no_aborts();
                        false
                    };
                    if is_corrupt || !has(FileKind::OffsetIndex) || !has(FileKind::TimeIndex) {
                        self.unindexed.insert(*base_offset);
                    }
                    segments.push((*base_offset, Box::new(segment)));
                }
                FileKind::ProducerSnapshot => {
                    self.snapshots.insert(*base_offset);
                }
                FileKind::OffsetIndex | FileKind::TimeIndex | FileKind::TransactionIndex => {}
            }
        }
        let markers = names.iter().filter_map(|name| name.strip_suffix(REBUILDING_SUFFIX));
        for (base_offset, _) in markers.filter_map(FileKind::parse) {
            if files.contains(&(base_offset, FileKind::Records)) {
                self.unindexed.insert(base_offset);
            }
        }
        let markers = names.iter().filter_map(|name| name.strip_suffix(UNSYNCED_SUFFIX));
        self.unsynced_segments =
            markers.filter_map(FileKind::parse).map(|(base, _)| base).collect();
        // Bulk loading fills the B-tree's nodes, whereas sequential inserts would leave them half
        // empty.
        self.segments = segments.into_iter().collect();
        Ok(())
    }

    /// Returns the log's partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// Returns the number of log bytes that recovery will read.
    pub fn bytes_to_recover(&self) -> u64 {
        self.to_recover().map(|segment| segment.bytes()).sum()
    }

    /// Returns the number of segments that recovery will scan.
    pub fn segments_to_recover(&self) -> usize {
        self.to_recover().count()
    }

    fn to_recover(&self) -> impl Iterator<Item = &Segment> {
        let torn_from = self.torn_from();
        let is_due = move |base_offset: &i64| {
            self.is_salvage_requested
                || *base_offset >= torn_from
                || self.unindexed.contains(base_offset)
        };
        let due = self.segments.iter().filter(move |(base, _)| is_due(base));
        due.map(|(_, segment)| &**segment)
    }

    /// Checks that the log has intact batches without gaps up to `end`, and changes no file.
    ///
    /// # Errors
    /// Returns [`Error::Corrupt`] for the first batch that is damaged or missing.
    pub fn verify_up_to(&self, end: i64) -> Result<()> {
        let first_base = self.segments.keys().next().copied();
        let mut next = first_base.unwrap_or(self.options.log_start_offset);
        for segment in self.segments.values() {
            let records = segment.records().duplicate();
            let mut scan = Scan::batches(&records, 0, segment.bytes());
            // Zero padding may follow the last batch of a segment.
            let next_base = self.segments.range(segment.base_offset() + 1..).next();
            let segment_end = next_base.map_or(end, |(next_base, _)| end.min(*next_base));
            while next < segment_end {
                let Some(located) = scan.next()?.filter(|found| found.header.base_offset == next)
                else {
                    return Err(segment.corrupt(format!("the batch at offset {next} is missing")));
                };
                segment.check_batch(&mut scan, &located)?;
                next = located.header.next_offset();
            }
        }
        if next < end {
            return Err(Error::corrupt(&self.location.directory, "its segments are missing"));
        }
        Ok(())
    }

    /// Returns the offset that the log must reach unless it has lost synced records. The recovery
    /// point's checkpoint has no checksum, so another file must confirm it. With a marker, a
    /// truncation may have been interrupted.
    pub(super) fn required_end(&self) -> i64 {
        let OpenLogOptions { recovery_point, log_start_offset, high_watermark, .. } = self.options;
        let confirmed =
            self.snapshots.last().map_or(high_watermark, |last| high_watermark.max(*last));
        let end = recovery_point.min(confirmed);
        if self.recovery_marker.is_set() || end <= log_start_offset { 0 } else { end }
    }

    /// Returns the base offset of the first segment that may be torn. This segment contains the
    /// last record below the recovery point: that record is on disk, but the indexes may not be.
    pub(super) fn torn_from(&self) -> i64 {
        if self.options.clean {
            return i64::MAX;
        }
        let floor = self
            .segments
            .range(..self.options.recovery_point.max(1))
            .next_back()
            .or_else(|| self.segments.first_key_value());
        floor.map_or(i64::MAX, |(base_offset, _)| *base_offset)
    }
}

fn new_location(disk: Arc<dyn Disk>, options: &OpenLogOptions) -> Arc<SegmentLocation> {
    Arc::new(SegmentLocation {
        disk,
        descriptors: Arc::clone(&options.descriptors),
        directory: options.directory.clone(),
        suffix: "",
        truncations: 0.into(),
    })
}

pub(super) fn rebuild_marker_path(directory: &Path, base_offset: i64) -> PathBuf {
    with_suffix(&FileKind::OffsetIndex.path(directory, base_offset), REBUILDING_SUFFIX)
}

/// Makes the next startup rebuild a synced segment's indexes, which a crash could otherwise leave
/// incomplete without any sign.
pub(super) fn create_rebuild_marker(location: &SegmentLocation, base_offset: i64) -> Result<()> {
    let SegmentLocation { disk, directory, .. } = location;
    let path = rebuild_marker_path(directory, base_offset);
    disk.open(&path, OpenMode::Create).map_err(Error::io("create", &path))?;
    disk.sync_dir(directory).map_err(Error::io("sync", directory))
}

fn parse_partition(directory: &Path) -> Result<TopicPartition> {
    let name = directory.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    parse_directory_name(name)
        .ok_or_else(|| Error::corrupt(directory, "its name is not <topic>-<partition>"))
}

/// Creates an empty file for each segment in the middle of a cleanly closed log of which only the
/// indexes are left. They are the only evidence of the loss, and would be removed as orphans.
fn recreate_lost_segments(
    location: &Arc<SegmentLocation>,
    options: &OpenLogOptions,
    names: &mut Vec<String>,
) -> Result<()> {
    if names.iter().any(|name| name.ends_with(SWAP_SUFFIX)) {
        return Ok(());
    }
    let segments = base_offsets(names, FileKind::Records);
    for &lost in base_offsets(names, FileKind::TimeIndex).difference(&segments) {
        let Some(&previous) = segments.range(..lost).next_back() else { continue };
        let Some(&next) = segments.range(lost..).next() else { continue };
        let previous = Segment::open(location, previous, &options.config, options.now_ms)?;
        let is_covered = previous.next_offset().is_ok_and(|end| end > lost);
        if !is_covered && next > options.log_start_offset {
            LazyFile::new(location, lost, FileKind::Records).create()?;
            *names = list_files(location)?.unwrap_or_default();
        }
    }
    Ok(())
}

/// Returns the offsets in the names of one kind of file.
fn base_offsets(names: &[String], kind: FileKind) -> BTreeSet<i64> {
    let files = names.iter().filter_map(|name| FileKind::parse(name));
    files.filter_map(|(offset, found)| (found == kind).then_some(offset)).collect()
}

/// Removes leftover deleted files and orphaned indexes, and completes or rolls back an interrupted
/// compaction. Returns the remaining file names.
fn clean_up_files(
    location: &SegmentLocation,
    is_new: bool,
    mut names: Vec<String>,
) -> Result<Vec<String>> {
    let SegmentLocation { disk, directory, .. } = location;
    let remove = |name: &str| {
        let path = directory.join(name);
        disk.remove_file(&path).map_err(Error::io("remove", &path))
    };
    if is_new {
        disk.create_dir_all(directory).map_err(Error::io("create", directory))?;
    }
    if names.iter().any(|name| name.ends_with(SWAP_SUFFIX)) {
        crate::cleaner::complete_swap(location, &names)?;
        names = list_files(location)?.unwrap_or_default();
    }
    let mut kept = Vec::new();
    let segments = base_offsets(&names, FileKind::Records);
    for name in names {
        let orphan = FileKind::parse(&name).is_some_and(|(offset, kind)| {
            kind != FileKind::ProducerSnapshot && !segments.contains(&offset)
        });
        let left_over =
            [DELETED_SUFFIX, CLEANED_SUFFIX, ".tmp"].iter().any(|suffix| name.ends_with(suffix));
        if orphan || (left_over && name != REPLAY_MARKER_FILE) {
            remove(&name)?;
        } else {
            kept.push(name);
        }
    }
    Ok(kept)
}

/// Lists the files in the log's directory, or returns `None` if the directory does not exist.
fn list_files(location: &SegmentLocation) -> Result<Option<Vec<String>>> {
    match location.disk.read_dir(&location.directory) {
        Ok(entries) => {
            let files = entries.into_iter().filter(|entry| !entry.is_dir);
            Ok(Some(files.map(|entry| entry.name).collect()))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("list", &location.directory)(error)),
    }
}

impl Log {
    /// Opens or creates the log, recovering it unless it was closed cleanly. The high watermark
    /// stays at the log start offset until [`Log::update_high_watermark`] is called.
    pub fn open(disk: Arc<dyn Disk>, options: OpenLogOptions) -> Result<Log> {
        UnopenedLog::find(disk, options)?.open(&super::RecoveryProgress::default())
    }
}
