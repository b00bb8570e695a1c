//! Resolves duplicate logs of a partition before any of them is opened.
//!
//! Duplicates result from a crash between the last two renames of a move, or from a directory that
//! returns after the node ran without it and created an empty replacement log. The log that has
//! records is kept. If several have records, the log in the directory named by the metadata is
//! kept.

use std::collections::BTreeMap;

use ottla_log::{Listing, LogContents};
use ottla_metadata::directory;
use ottla_wire::TopicPartition;

use crate::partition::KnownReplica;
use crate::replica_manager::{LoadError, OpenDirectory};

/// The directory index and contents of one duplicate log.
type Found = (usize, LogContents);

/// Removes duplicates so that `listings`, which is indexed by directory, has one log per partition.
pub(in crate::replica_manager) fn settle(
    directories: &[OpenDirectory],
    listings: &mut [Listing],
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
        let look = |holder: usize| -> Result<Found, LoadError> {
            Ok((holder, directories[holder].log_directory.contents_of(&name)?))
        };
        let found: Vec<Found> = holders.into_iter().map(look).collect::<Result<_, _>>()?;
        let Some(kept) = choose(directories, &found, known(&name)) else {
            let path = directories[found[1].0].log_directory.path().join(name.to_string());
            return Err(LoadError::DuplicateLog { path });
        };
        for (holder, contents) in found.into_iter().filter(|(holder, _)| *holder != kept) {
            let log_directory = &directories[holder].log_directory;
            let path = log_directory.set_aside_unopened(&name, &unique())?;
            listings[holder].partitions.retain(|listed| *listed != name);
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
    found: &[Found],
    known: Option<KnownReplica>,
) -> Option<usize> {
    let is_of_topic = |contents: &LogContents| {
        contents.topic_id.is_none_or(|id| known.is_none_or(|known| known.topic_id == id))
    };
    let has_records = |(_, contents): &&Found| contents.has_records && is_of_topic(contents);
    let with_records: Vec<usize> = found.iter().filter(has_records).map(|found| found.0).collect();
    let is_named =
        |holder: &usize| known.is_some_and(|known| known.directory == directories[*holder].id);
    match with_records[..] {
        [] => found.iter().map(|found| found.0).find(is_named).or(Some(found[0].0)),
        [only] => Some(only),
        // Any choice is safe here: the leader will complete a lost replica's log, and a partition
        // that is not in the metadata needs no log.
        [first, ..] if known.is_none_or(|known| known.directory == directory::LOST) => Some(first),
        _ => with_records.iter().copied().find(is_named),
    }
}
