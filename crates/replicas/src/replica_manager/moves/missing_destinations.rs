//! Decides at startup about logs that may be outdated, because the current log may be in a
//! directory that is offline or gone.

use ottla_log::DirectoryListing;
use ottla_metadata::directory;
use ottla_wire::TopicPartition;

use crate::partition::KnownReplica;
use crate::replica_manager::directories::DirectoryStates;
use crate::replica_manager::{LoadError, OpenDirectory};

/// Keeps each replica offline whose current log may be in an offline directory.
pub(in crate::replica_manager) fn withhold_outdated(
    directories: &[OpenDirectory],
    listings: &[DirectoryListing],
    states: &DirectoryStates,
    known: impl Fn(&TopicPartition) -> Option<KnownReplica>,
) {
    let is_assigned_offline = |known: &KnownReplica| {
        let mut all = directories.iter().enumerate();
        !directory::is_reserved(known.directory)
            && !all.any(|(index, open)| known.is_in(open.id) && !states.is_offline(index))
    };
    for (open, listing) in directories.iter().zip(listings) {
        for (name, topic_id) in open.log_directory.departed() {
            let is_listed = |listing: &DirectoryListing| listing.partitions.contains(&name);
            let is_elsewhere = !is_listed(listing) && listings.iter().any(is_listed);
            if !is_elsewhere && known(&name).is_none_or(|known| known.topic_id == topic_id) {
                open.log_directory.withhold(&name, topic_id);
            }
        }
        for name in &listing.partitions {
            if let Some(known) = known(name).filter(is_assigned_offline) {
                open.log_directory.withhold(name, known.topic_id);
            }
        }
    }
}

/// Handles the originals that have a marker, although no other directory has their log. All
/// directories are online, so either the move did not end, or its destination is gone.
pub(in crate::replica_manager) fn resolve_originals(
    directories: &[OpenDirectory],
    listings: &mut [DirectoryListing],
    known: impl Fn(&TopicPartition) -> Option<KnownReplica>,
    unique: impl Fn() -> String,
) -> Result<(), LoadError> {
    for (index, OpenDirectory { log_directory, .. }) in directories.iter().enumerate() {
        for (name, _) in log_directory.departed() {
            if !listings[index].partitions.contains(&name) {
                continue;
            }
            let mut futures = listings.iter().flat_map(|listing| &listing.futures);
            if futures.any(|future| future.partition == name) {
                log_directory.cancel_departure(&name)?;
            } else if known(&name).is_some_and(|known| known.has_peers) {
                // The replica then counts as lost, so it cannot make the others truncate their logs.
                let path = log_directory.mark_unopened_stray(&name, &unique())?;
                listings[index].partitions.retain(|listed| *listed != name);
                tracing::warn!(
                    partition = %name, path = %path.display(),
                    "log set aside: it was moved to a directory that is gone"
                );
            } else {
                log_directory.cancel_departure(&name)?;
                tracing::warn!(
                    partition = %name,
                    "the log was moved to a directory that is gone: using the original, which lacks \
                     any records that were written after the move"
                );
            }
        }
    }
    Ok(())
}
