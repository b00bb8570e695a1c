//! A round: a set of files from the same partition that are closed together.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_connect_api::ConnectError;

use crate::config::Rotation;
use crate::format::Datum;
use crate::object::Object;
use crate::shape::Shape;

/// The maximum number of uploads to complete concurrently.
const UPLOADS_MAX: usize = 8;

/// The destination and timing of an incoming record.
pub struct Arrival {
    /// The object key up to the offset.
    pub prefix: String,
    pub offset: i64,
    /// The record's timestamp, if partitioning or rotation needs it. `None` for a tombstone.
    pub time_ms: Option<i64>,
    pub now_ms: i64,
    /// Whether the bucket already has an object that starts at this record.
    pub object_exists: bool,
}

/// Records with the same directory and shape, stored as one object per view.
pub struct File {
    pub shape: Arc<Shape>,
    pub objects: Vec<Object>,
}

pub struct Round {
    pub first_offset: i64,
    /// Whether the round overwrites an object that a previous task wrote.
    pub replaces: bool,
    files: Vec<File>,
    /// File indexes by key prefix.
    directories: HashMap<String, Vec<usize>>,
    /// Index of the file containing the last record.
    last_file: usize,
    record_count: u64,
    first_time_ms: Option<i64>,
    /// The prefix of the last record that had a timestamp.
    timed_prefix: Option<String>,
    /// The wall-clock times of the last append and of the scheduled rotation.
    appended_ms: i64,
    scheduled_end_ms: Option<i64>,
}

impl Round {
    pub fn new(rotation: &Rotation, first: &Arrival) -> Self {
        let schedule = rotation.schedule.as_ref();
        Self {
            first_offset: first.offset,
            replaces: false,
            files: Vec::new(),
            directories: HashMap::new(),
            last_file: 0,
            record_count: 0,
            first_time_ms: None,
            timed_prefix: None,
            appended_ms: first.now_ms,
            scheduled_end_ms: schedule
                .map(|(period_ms, zone)| zone.next_multiple_ms(first.now_ms, *period_ms)),
        }
    }

    pub fn file_count(&self) -> usize {
        self.files.len()
    }

    /// Iterates over the index and shape of each file in a directory.
    pub fn files_in(&self, prefix: &str) -> impl Iterator<Item = (usize, &Arc<Shape>)> + Clone {
        let indexes = self.directories.get(prefix).map_or(&[][..], Vec::as_slice);
        indexes.iter().map(|index| (*index, &self.files[*index].shape))
    }

    /// Returns whether the record's timestamp or the wall clock requires a new round.
    pub fn ends_before(&self, rotation: &Rotation, next: &Arrival) -> bool {
        let is_other_directory =
            self.timed_prefix.as_ref().is_some_and(|last| *last != next.prefix);
        self.is_past_schedule(next.now_ms)
            || next.time_ms.is_some_and(|time_ms| {
                is_past(rotation, self.first_time_ms, time_ms)
                    || (rotation.is_at_directory_change && is_other_directory)
            })
    }

    /// True if the round ends now, without waiting for the next record.
    pub fn is_due(&self, rotation: &Rotation, is_by_clock: bool, now_ms: i64) -> bool {
        self.is_past_schedule(now_ms)
            || is_past(rotation, Some(self.appended_ms), now_ms)
            || (is_by_clock && is_past(rotation, self.first_time_ms, now_ms))
    }

    pub fn is_full(&self, rotation: &Rotation) -> bool {
        self.record_count >= rotation.records_max
            || self.files[self.last_file].objects.iter().any(Object::is_full)
    }

    /// Adds a file, and returns its index.
    pub fn open(&mut self, prefix: &str, file: File) -> usize {
        self.directories.entry(prefix.to_owned()).or_default().push(self.files.len());
        self.files.push(file);
        self.files.len() - 1
    }

    /// Appends a record to a file, and returns the increase in memory use in bytes.
    pub fn append(
        &mut self,
        index: usize,
        datums: &[Datum],
        arrival: Arrival,
    ) -> Result<usize, ConnectError> {
        let mut grown_bytes = 0;
        for (object, datum) in self.files[index].objects.iter_mut().zip(datums) {
            let before = object.memory_bytes();
            object.append(datum)?;
            grown_bytes += object.memory_bytes().saturating_sub(before);
        }
        self.last_file = index;
        self.appended_ms = arrival.now_ms;
        self.record_count += 1;
        self.replaces |= arrival.object_exists;
        if arrival.time_ms.is_some() {
            self.first_time_ms = self.first_time_ms.or(arrival.time_ms);
            self.timed_prefix = Some(arrival.prefix);
        }
        Ok(grown_bytes)
    }

    pub fn memory_bytes(&self) -> usize {
        self.files.iter().flat_map(|file| &file.objects).map(Object::memory_bytes).sum()
    }

    /// Sends the parts that the last record has filled.
    pub async fn send_parts(&mut self) -> Result<(), ConnectError> {
        for object in &mut self.files[self.last_file].objects {
            object.send_parts().await?;
        }
        Ok(())
    }

    /// Completes some of an ended round's uploads. Returns `true` once all objects are stored.
    pub async fn finish_some(&mut self) -> Result<bool, ConnectError> {
        let first = self.files.len().saturating_sub(UPLOADS_MAX);
        let objects = self.files[first..].iter_mut().flat_map(|file| &mut file.objects);
        let mut uploads = Vec::new();
        for object in objects.filter(|object| !object.is_stored()).take(UPLOADS_MAX) {
            uploads.push(object.finish());
        }
        let outcomes = join_all(uploads).await;
        self.files.retain(|file| !file.objects.iter().all(Object::is_stored));
        outcomes.into_iter().collect::<Result<(), _>>().map(|()| self.files.is_empty())
    }

    fn is_past_schedule(&self, now_ms: i64) -> bool {
        self.scheduled_end_ms.is_some_and(|end_ms| now_ms >= end_ms)
    }
}

/// Returns whether at least `rotate.interval.ms` has passed between two times.
fn is_past(rotation: &Rotation, since_ms: Option<i64>, time_ms: i64) -> bool {
    let times = rotation.interval_ms.zip(since_ms);
    times.is_some_and(|(interval_ms, since_ms)| time_ms.saturating_sub(since_ms) >= interval_ms)
}
