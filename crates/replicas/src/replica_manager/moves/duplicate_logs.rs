//! Resolves duplicate logs for a partition before any of them is opened.
//!
//! Duplicates result from a move whose original log was not deleted, or from a directory that
//! returns after the node ran without it and created an empty replacement log. A moved log is kept
//! instead of its original. Otherwise, the log that has records is kept. If several have records,
//! the log in the directory named by the metadata is kept.

use std::collections::{BTreeMap, BTreeSet};

use ottla_log::{DirectoryListing, LogContents};
use ottla_metadata::directory;
use ottla_wire::{TopicPartition, Uuid};

use crate::partition::KnownReplica;
use crate::replica_manager::directories::DirectoryStates;
use crate::replica_manager::{LoadError, OpenDirectory};

/// One of a partition's logs.
struct DuplicateLog {
    directory: usize,
    contents: LogContents,
    /// The IDs of the directories from which this log was moved.
    origins: BTreeSet<Uuid>,
}

/// Removes duplicates so that `listings`, which is indexed by directory, has one log per partition.
pub(in crate::replica_manager) fn resolve_duplicates(
    directories: &[OpenDirectory],
    states: &DirectoryStates,
    listings: &mut [DirectoryListing],
    known: impl Fn(&TopicPartition) -> Option<KnownReplica>,
    unique: impl Fn() -> String,
) -> Result<(), LoadError> {
    let mut holders: BTreeMap<TopicPartition, Vec<usize>> = BTreeMap::new();
    for (directory, listing) in listings.iter().enumerate() {
        for name in &listing.partitions {
            holders.entry(name.clone()).or_default().push(directory);
        }
    }
    for (name, holders) in holders.into_iter().filter(|(_, holders)| holders.len() > 1) {
        let inspect = |directory: usize| -> Result<DuplicateLog, LoadError> {
            let log_directory = &directories[directory].log_directory;
            Ok(DuplicateLog {
                directory,
                contents: log_directory.read_contents(&name)?,
                origins: log_directory.read_moved_marker(&name)?,
            })
        };
        let found: Vec<DuplicateLog> =
            holders.into_iter().map(inspect).collect::<Result<_, _>>()?;
        let Some(kept) = choose(directories, &found, known(&name)) else {
            let path = directories[found[1].directory].log_directory.path().join(name.to_string());
            return Err(LoadError::DuplicateLog { path });
        };
        for log in found.into_iter().filter(|log| log.directory != kept) {
            let log_directory = &directories[log.directory].log_directory;
            let path = log_directory.mark_unopened_stray(&name, &unique())?;
            listings[log.directory].partitions.retain(|listed| *listed != name);
            if log.contents.has_records {
                let kept = directories[kept].log_directory.path().display();
                tracing::warn!(
                    partition = %name, path = %path.display(), %kept,
                    "log set aside, with its records: another directory has the current log"
                );
            } else {
                log_directory.remove(&path)?;
            }
        }
    }
    if directories.len() > 1 {
        trim_moved_markers(directories, states, listings);
    }
    Ok(())
}

/// Updates the markers of moved logs. An outdated entry would let a moved log displace a
/// replacement that is created later.
fn trim_moved_markers(
    directories: &[OpenDirectory],
    states: &DirectoryStates,
    listings: &[DirectoryListing],
) {
    for (open, listing) in directories.iter().zip(listings) {
        for name in &listing.partitions {
            let trimmed = open.log_directory.read_moved_marker(name).and_then(|mut origins| {
                if origins.is_empty() {
                    return Ok(());
                }
                origins.remove(&open.id);
                retain_stale_copies(&mut origins, directories, states, name);
                open.log_directory.write_moved_marker(name, &origins)
            });
            if let Err(error) = trimmed {
                tracing::warn!(partition = %name, %error, "cannot update the marker of a moved log");
            }
        }
    }
}

/// Keeps the IDs of the directories that may still have a log for the partition.
pub(super) fn retain_stale_copies(
    origins: &mut BTreeSet<Uuid>,
    directories: &[OpenDirectory],
    states: &DirectoryStates,
    name: &TopicPartition,
) {
    for (directory, open) in directories.iter().enumerate() {
        if !origins.contains(&open.id) || states.is_offline(directory) {
            continue;
        }
        match open.log_directory.is_log_durably_gone(name) {
            Ok(true) => {
                origins.remove(&open.id);
            }
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(partition = %name, %error, "cannot confirm that a log is deleted");
                states.report(directory, &error);
            }
        }
    }
}

/// Returns the directory whose log is kept, or `None` if several have records and none is known to
/// be current.
fn choose(
    directories: &[OpenDirectory],
    found: &[DuplicateLog],
    known: Option<KnownReplica>,
) -> Option<usize> {
    let belongs_to_topic = |contents: &LogContents| {
        contents.topic_id.is_none_or(|id| known.is_none_or(|known| known.topic_id == id))
    };
    let of_topic = || found.iter().filter(|log| belongs_to_topic(&log.contents));
    // Two logs that name each other say nothing about their order.
    let is_replaced = |log: &DuplicateLog| {
        of_topic().any(|other| {
            other.origins.contains(&directories[log.directory].id)
                && !log.origins.contains(&directories[other.directory].id)
                && other.contents.has_records
        })
    };
    let with_records: Vec<usize> = of_topic()
        .filter(|log| log.contents.has_records && !is_replaced(log))
        .map(|log| log.directory)
        .collect();
    let is_named = |holder: &usize| {
        let id = directories[*holder].id;
        known.is_some_and(|known| [id, directory::full(id)].contains(&known.directory))
    };
    match with_records[..] {
        [] => found.iter().map(|log| log.directory).find(is_named).or(Some(found[0].directory)),
        [only] => Some(only),
        // Any choice is safe here: the leader will complete a lost replica's log, and a partition
        // that is not in the metadata needs no log.
        [first, ..] if known.is_none_or(|known| known.directory == directory::LOST) => Some(first),
        _ => with_records.iter().copied().find(is_named),
    }
}
