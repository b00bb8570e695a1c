//! Names of partitions and of the directories and files that hold them.
use std::path::{Path, PathBuf};

use ottla_wire::TopicPartition;

/// Parses the directory name of a log (`<topic>-<partition>`) or future log
/// (`<topic>-<partition>.<unique>-future`).
pub fn parse_directory_name(name: &str) -> Option<TopicPartition> {
    let name = match name.strip_suffix(FUTURE_SUFFIX) {
        Some(copy) => copy.rsplit_once('.')?.0,
        None => name,
    };
    let (topic, partition) = name.rsplit_once('-')?;
    if topic.is_empty() || partition.is_empty() || !partition.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Some(TopicPartition::new(topic, partition.parse().ok()?))
}

/// The kind of file in a partition's directory, identified by its suffix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum FileKind {
    Records,
    OffsetIndex,
    TimeIndex,
    TransactionIndex,
    ProducerSnapshot,
}

impl FileKind {
    pub(crate) const SEGMENT: [FileKind; 4] =
        [FileKind::Records, FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];

    pub(crate) fn suffix(self) -> &'static str {
        match self {
            FileKind::Records => ".log",
            FileKind::OffsetIndex => ".index",
            FileKind::TimeIndex => ".timeindex",
            FileKind::TransactionIndex => ".txnindex",
            FileKind::ProducerSnapshot => ".snapshot",
        }
    }

    /// Returns the path of this kind of file for the segment or snapshot at `offset`.
    pub(crate) fn path(self, directory: &Path, offset: i64) -> PathBuf {
        directory.join(format!("{offset:020}{}", self.suffix()))
    }

    /// Parses the offset and kind from a file name.
    pub(crate) fn parse(name: &str) -> Option<(i64, FileKind)> {
        let kinds = FileKind::SEGMENT.into_iter().chain([FileKind::ProducerSnapshot]);
        for kind in kinds {
            if let Some(digits) = name.strip_suffix(kind.suffix()) {
                let all_digits = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
                return if all_digits { Some((digits.parse().ok()?, kind)) } else { None };
            }
        }
        None
    }
}

/// The directory suffix of a future log.
pub(crate) const FUTURE_SUFFIX: &str = "-future";
/// Appended to the name of a file that will be removed soon.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";
/// Appended to the name of a segment that compaction is writing.
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
/// Appended to the name of a compacted segment that is ready to be swapped in.
pub(crate) const SWAP_SUFFIX: &str = ".swap";

/// Appended to the name of an offset index to mark a segment whose indexes are being rebuilt.
pub(crate) const REBUILDING_SUFFIX: &str = ".rebuilding";
/// Appended to the name of a closed segment to mark it until it has been synced.
pub(crate) const UNSYNCED_SUFFIX: &str = ".unsynced";
/// Appended to the name of a segment for the file that keeps its damaged bytes.
pub(crate) const DAMAGED_SUFFIX: &str = ".damaged";

/// Appends `suffix` to the last component of `path`.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(suffix);
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names_are_parsed() {
        for (name, expected) in [
            ("topic-0", Some(("topic", 0))),
            ("my-topic-12", Some(("my-topic", 12))),
            ("__consumer_offsets-49", Some(("__consumer_offsets", 49))),
            ("topic", None),
            ("-0", None),
            ("topic-", None),
            ("topic-x", None),
            ("topic--1", Some(("topic-", 1))),
            ("topic-99999999999", None),
            ("a.b-7.0123456789abcdef0123456789abcdef-future", Some(("a.b", 7))),
            ("topic-future", None),
            ("topic-0-future", None),
        ] {
            let expected = expected.map(|(topic, partition)| TopicPartition::new(topic, partition));
            assert_eq!(parse_directory_name(name), expected, "{name}");
        }
    }

    #[test]
    fn file_names_are_parsed() {
        let path = FileKind::TimeIndex.path(Path::new("/d"), 42);
        assert_eq!(path, Path::new("/d/00000000000000000042.timeindex"));
        assert_eq!(
            FileKind::parse("00000000000000000042.timeindex"),
            Some((42, FileKind::TimeIndex))
        );
        assert_eq!(FileKind::parse("leader-epoch-checkpoint"), None);
        assert_eq!(FileKind::parse("x.log"), None);
        assert_eq!(
            with_suffix(&path, ".deleted"),
            Path::new("/d/00000000000000000042.timeindex.deleted")
        );
    }
}
