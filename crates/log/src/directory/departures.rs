//! The `<topic>-<partition>.<topic ID>.moved` files, which show that a log has left this directory.
//!
//! A moved log accepts writes before the original is durably deleted, and before the metadata names
//! its new directory. Until then, only this file shows that the original is outdated, or that an
//! empty log here would hide records. The file is created before the move ends, and is removed
//! before this directory has a current log for the partition again.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use ottla_wire::{TopicPartition, Uuid};
use ottla_world::OpenMode;

use super::log_directory::LogDirectory;
use crate::error::{Error, Result};
use crate::names::parse_directory_name;

const SUFFIX: &str = ".moved";

/// The partitions that have a marker or are withheld.
pub(super) type Departures = BTreeMap<TopicPartition, Departure>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Departure {
    topic_id: Uuid,
    /// The reason why the log can be neither opened nor created here.
    withheld: Option<Withheld>,
}

#[derive(Clone, Copy, Debug)]
enum Withheld {
    /// The current log may be in an offline directory.
    Offline,
    /// The log here may be an outdated duplicate.
    Duplicate,
}

fn parse_marker_name(file: &str) -> Option<(TopicPartition, Uuid)> {
    let (partition, topic_id) = file.strip_suffix(SUFFIX)?.rsplit_once('.')?;
    Some((parse_directory_name(partition)?, topic_id.parse().ok()?))
}

impl LogDirectory {
    /// Remembers a file in the directory's listing if it is a marker.
    pub(super) fn note_departure(&self, file: &str) {
        if let Some((partition, topic_id)) = parse_marker_name(file) {
            self.departures.lock().insert(partition, Departure { topic_id, withheld: None });
        }
    }

    /// Returns the partitions that have a marker, with their topic IDs.
    pub fn departed(&self) -> Vec<(TopicPartition, Uuid)> {
        let departures = self.departures.lock();
        departures.iter().map(|(name, departure)| (name.clone(), departure.topic_id)).collect()
    }

    /// Creates the marker durably.
    pub fn mark_departure(&self, partition: &TopicPartition, topic_id: Uuid) -> Result<()> {
        let mut departures = self.departures.lock();
        departures.insert(partition.clone(), Departure { topic_id, withheld: None });
        let path = self.departure_path(partition, topic_id);
        self.disk.open(&path, OpenMode::Create).map_err(Error::io("create", &path))?;
        self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))
    }

    /// Keeps this topic's log from being opened or created here until the next start, because the
    /// current log may be in an offline directory.
    pub fn withhold(&self, partition: &TopicPartition, topic_id: Uuid) {
        let departure = Departure { topic_id, withheld: Some(Withheld::Offline) };
        self.departures.lock().insert(partition.clone(), departure);
    }

    /// Like [`LogDirectory::withhold`], because the log here may be an outdated duplicate.
    pub fn withhold_duplicate(&self, partition: &TopicPartition, topic_id: Uuid) {
        let departure = Departure { topic_id, withheld: Some(Withheld::Duplicate) };
        self.departures.lock().insert(partition.clone(), departure);
    }

    /// Fails if the partition is withheld, unless it is known to belong to another topic.
    pub(super) fn check_not_withheld(
        &self,
        partition: &TopicPartition,
        topic_id: Option<Uuid>,
    ) -> Result<()> {
        let applies = |departure: &Departure| topic_id.is_none_or(|id| id == departure.topic_id);
        let departure = self.departures.lock().get(partition).copied().filter(applies);
        match departure.and_then(|departure| departure.withheld) {
            Some(Withheld::Offline) => Err(Error::MovedAway { path: self.log_path(partition) }),
            Some(Withheld::Duplicate) => Err(Error::Duplicate { path: self.log_path(partition) }),
            None => Ok(()),
        }
    }

    /// Removes the marker durably, if there is one.
    pub fn cancel_departure(&self, partition: &TopicPartition) -> Result<()> {
        self.remove_marker(&mut self.departures.lock(), partition)
    }

    /// Removes the marker, unless the original log is still here. The caller has seen that the
    /// metadata names the log's current directory, or no longer has the replica.
    pub fn complete_departure(&self, partition: &TopicPartition) -> Result<()> {
        let mut departures = self.departures.lock();
        let path = self.log_path(partition);
        if self.disk.exists(&path).map_err(Error::io("stat", &path))? {
            return Ok(());
        }
        // A power failure must not bring the original back without its marker.
        self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?;
        self.remove_marker(&mut departures, partition)
    }

    fn remove_marker(&self, departures: &mut Departures, partition: &TopicPartition) -> Result<()> {
        let Some(departure) = departures.get(partition) else { return Ok(()) };
        let path = self.departure_path(partition, departure.topic_id);
        match self.disk.remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::io("remove", &path)(error));
            }
            _ => self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?,
        }
        departures.remove(partition);
        Ok(())
    }

    fn departure_path(&self, partition: &TopicPartition, topic_id: Uuid) -> PathBuf {
        self.path.join(format!("{partition}.{topic_id}{SUFFIX}"))
    }
}
