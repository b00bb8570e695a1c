//! Applies [`current_log`] to every partition before any log is opened.
//!
//! Outdated logs are set aside, and logs that may be outdated are withheld, which keeps their
//! replicas offline. A log that cannot be read or renamed does not prevent the broker from starting.

use std::collections::{BTreeMap, BTreeSet};

use ottla_log::{DirectoryListing, LogContents, LogDirectory};
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Random;

use super::current_log::{CurrentLog, Evidence, Trace, current_log};
use crate::jobs::LogJobs;
use crate::partition::KnownReplica;
use crate::replica_manager::OpenDirectory;
use crate::replica_manager::deletion::unique_suffix;
use crate::replica_manager::directories::DirectoryStates;

/// The assumed contents of a partition's only log, which is not read.
const UNREAD: LogContents = LogContents { topic_id: None, has_records: true };

/// The log directories of a starting broker.
pub(in crate::replica_manager) struct LogSelection<'a> {
    pub directories: &'a [OpenDirectory],
    /// Indexed by directory.
    pub listings: &'a mut [DirectoryListing],
    pub states: &'a DirectoryStates,
    pub has_offline_directory: bool,
    pub jobs: &'a LogJobs,
    pub random: &'a dyn Random,
}

impl LogSelection<'_> {
    /// Removes the outdated logs from the listings.
    ///
    /// # Errors
    /// A marker cannot be removed, or a directory's write-ahead log cannot be started.
    pub fn run(
        mut self,
        known: impl Fn(&TopicPartition) -> Option<KnownReplica>,
    ) -> ottla_log::Result<()> {
        let futures = self.listings.iter().flat_map(|listing| &listing.futures);
        let moving: BTreeSet<_> = futures.map(|future| future.partition.clone()).collect();
        for (name, mut traces) in self.traces() {
            let known = known(&name);
            let decision = match self.read_duplicates(&name, &mut traces) {
                Ok(()) => current_log(&Evidence {
                    traces: &traces,
                    known,
                    assigned: known.and_then(|known| self.online_directory_of(known)),
                    has_future: moving.contains(&name),
                    has_offline_directory: self.has_offline_directory,
                }),
                Err(error) => {
                    tracing::error!(partition = %name, %error, "cannot compare the logs of a partition");
                    CurrentLog::Ambiguous
                }
            };
            for trace in traces {
                self.apply(&name, decision, trace, known)?;
            }
        }
        Ok(())
    }

    /// Returns the logs and markers by partition.
    fn traces(&self) -> BTreeMap<TopicPartition, Vec<Trace>> {
        let mut traces: BTreeMap<TopicPartition, Vec<Trace>> = BTreeMap::new();
        for (directory, listing) in self.listings.iter().enumerate() {
            let mut markers: BTreeMap<_, _> =
                self.log_directory(directory).departed().into_iter().collect();
            for name in &listing.partitions {
                let trace = Trace { directory, log: Some(UNREAD), marker: markers.remove(name) };
                traces.entry(name.clone()).or_default().push(trace);
            }
            for (name, topic_id) in markers {
                let trace = Trace { directory, log: None, marker: Some(topic_id) };
                traces.entry(name).or_default().push(trace);
            }
        }
        traces
    }

    /// Reads the contents of a partition's logs if there are several.
    fn read_duplicates(
        &self,
        name: &TopicPartition,
        traces: &mut [Trace],
    ) -> ottla_log::Result<()> {
        if traces.iter().filter(|trace| trace.log.is_some()).count() > 1 {
            for trace in traces.iter_mut().filter(|trace| trace.log.is_some()) {
                trace.log = Some(self.log_directory(trace.directory).read_contents(name)?);
            }
        }
        Ok(())
    }

    fn online_directory_of(&self, known: KnownReplica) -> Option<usize> {
        let directory = self.directories.iter().position(|open| known.is_in(open.id));
        directory.filter(|directory| !self.states.is_offline(*directory))
    }

    /// Carries out a decision in one directory.
    fn apply(
        &mut self,
        name: &TopicPartition,
        decision: CurrentLog,
        trace: Trace,
        known: Option<KnownReplica>,
    ) -> ottla_log::Result<()> {
        let log_directory = &self.directories[trace.directory].log_directory;
        let topic_id = (trace.marker.or(trace.log.and_then(|log| log.topic_id)))
            .or(known.map(|known| known.topic_id))
            .unwrap_or(Uuid::ZERO);
        match (decision, trace.log) {
            (CurrentLog::Offline(topic_id), _) => log_directory.withhold(name, topic_id),
            (_, None) => {}
            (CurrentLog::Ambiguous, Some(_)) => log_directory.withhold_duplicate(name, topic_id),
            (CurrentLog::In(current), Some(_)) if current == trace.directory => {
                log_directory.cancel_departure(name)?;
            }
            (CurrentLog::Original(current), Some(_)) if current == trace.directory => {
                log_directory.cancel_departure(name)?;
                tracing::warn!(
                    partition = %name,
                    "the log was moved to a directory that is gone: using the original, which lacks \
                     any records that were written after the move"
                );
            }
            (_, Some(contents)) => {
                self.listings[trace.directory].partitions.retain(|listed| listed != name);
                log_directory.skip_log(name);
                if let Err(error) = self.set_aside(log_directory, name, contents) {
                    tracing::error!(partition = %name, %error, "cannot set aside an outdated log: it is not used");
                    let path = log_directory.path().join(name.to_string());
                    self.jobs.outdated.failed(path.display(), &error);
                    log_directory.withhold_duplicate(name, topic_id);
                }
            }
        }
        Ok(())
    }

    /// Renames an outdated log, and deletes it if it has no records.
    fn set_aside(
        &self,
        log_directory: &LogDirectory,
        name: &TopicPartition,
        contents: LogContents,
    ) -> ottla_log::Result<()> {
        let path = log_directory.mark_failed_stray(name, &unique_suffix(self.random))?;
        if contents.has_records {
            tracing::warn!(
                partition = %name, path = %path.display(),
                "log set aside, with its records: the current log is or was in another directory"
            );
        } else if let Err(error) = log_directory.remove(&path) {
            tracing::warn!(partition = %name, %error, "cannot remove an empty log that was set aside");
        }
        Ok(())
    }

    fn log_directory(&self, directory: usize) -> &LogDirectory {
        &self.directories[directory].log_directory
    }
}
