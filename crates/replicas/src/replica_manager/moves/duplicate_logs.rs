//! Resolves duplicate logs for a partition before any of them is opened.
//!
//! Duplicates result from a move whose original log was not deleted, or from a directory that
//! returns after the node ran without it and created an empty replacement log. A moved log is kept
//! instead of its original. Otherwise, the log that has records is kept. If several have records,
//! the log in the directory named by the metadata is kept.

use std::collections::BTreeMap;

use ottla_log::{DirectoryListing, LogContents};
use ottla_metadata::directory;
use ottla_wire::TopicPartition;

use crate::partition::KnownReplica;
use crate::replica_manager::{LoadError, OpenDirectory};

/// The directory index and contents of a duplicate log.
type DuplicateLog = (usize, LogContents);

/// Removes duplicates so that `listings`, which is indexed by directory, has one log per partition.
pub(in crate::replica_manager) fn resolve_duplicates(
    directories: &[OpenDirectory],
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
    for (name, holders) in holders.iter().filter(|(_, holders)| holders.len() > 1) {
        let inspect = |holder: usize| -> Result<DuplicateLog, LoadError> {
            Ok((holder, directories[holder].log_directory.read_contents(name)?))
        };
        let found: Vec<DuplicateLog> =
            holders.iter().copied().map(inspect).collect::<Result<_, _>>()?;
        let Some(kept) = choose(directories, name, &found, known(name)) else {
            let path = directories[found[1].0].log_directory.path().join(name.to_string());
            return Err(LoadError::DuplicateLog { path });
        };
        for (holder, contents) in found.into_iter().filter(|(holder, _)| *holder != kept) {
            let log_directory = &directories[holder].log_directory;
            let path = log_directory.mark_unopened_stray(name, &unique())?;
            listings[holder].partitions.retain(|listed| listed != name);
            if contents.has_records {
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
    Ok(())
}

/// Returns the directory whose log is kept, or `None` if several have records and none is known to
/// be current.
fn choose(
    directories: &[OpenDirectory],
    name: &TopicPartition,
    found: &[DuplicateLog],
    known: Option<KnownReplica>,
) -> Option<usize> {
    let belongs_to_topic = |contents: &LogContents| {
        contents.topic_id.is_none_or(|id| known.is_none_or(|known| known.topic_id == id))
    };
    let has_records =
        |(_, contents): &&DuplicateLog| contents.has_records && belongs_to_topic(contents);
    let mut with_records: Vec<usize> =
        found.iter().filter(has_records).map(|found| found.0).collect();
    let is_current = |holder: &usize| !directories[*holder].log_directory.has_departed(name);
    if with_records.iter().any(is_current) {
        with_records.retain(is_current);
    }
    let is_named = |holder: &usize| known.is_some_and(|known| known.is_in(directories[*holder].id));
    match with_records[..] {
        [] => found.iter().map(|found| found.0).find(is_named).or(Some(found[0].0)),
        [only] => Some(only),
        // Any choice is safe here: the leader will complete a lost replica's log, and a partition
        // that is not in the metadata needs no log.
        [first, ..] if known.is_none_or(|known| known.directory == directory::LOST) => Some(first),
        _ => with_records.iter().copied().find(is_named),
    }
}
