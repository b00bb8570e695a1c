//! Manages a partition's rounds: chooses each record's file and decides when a round ends.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};
use ottla_object_store::ObjectStore;

use crate::config::SinkConfig;
use crate::existing::ExistingObjects;
use crate::format::Datum;
use crate::identity::Identity;
use crate::object::{Leftover, Object};
use crate::round::{Arrival, File, Round};
use crate::shape::Shape;

/// The maximum number of cached shapes per partition.
const SHAPES_MAX: usize = 100;

#[derive(Default)]
pub struct Partition {
    pub existing: ExistingObjects,
    /// `None` if the cluster has no topic IDs.
    pub identity: Option<Identity>,
    open: Option<Round>,
    /// Ended rounds awaiting upload, oldest first. No records are accepted in the meantime, so
    /// there are at most two.
    ended: VecDeque<Round>,
    /// Previously seen shapes, newest first.
    shapes: VecDeque<Arc<Shape>>,
    /// The offset after the last record.
    next_offset: i64,
    /// True after a round that overwrote nothing, which shows that no previous task got further.
    is_past_leftovers: bool,
}

/// An encoded record and its destination file.
pub struct RoutedRecord {
    ends_round: bool,
    /// Index in the open round; `None` for a new file.
    file: Option<usize>,
    shape: Arc<Shape>,
    datums: Vec<Datum>,
}

impl Partition {
    /// Resets the state if offsets go backward, as they do when the log was truncated.
    pub fn reset_if_rewound(&mut self, position: &RecordPosition) {
        let RecordPosition { topic, partition, offset } = position;
        if *offset < self.next_offset {
            ottla_connect_warnings::warn(
                &format!("rewind of {topic}-{partition}"),
                format_args!(
                    "{topic}-{partition} went back to offset {offset}, so later objects are replaced"
                ),
            );
            self.end_round();
            *self = Self {
                ended: std::mem::take(&mut self.ended),
                identity: self.identity.take(),
                ..Self::default()
            };
        }
    }

    /// Chooses a record's file and encodes the record, without modifying any file.
    ///
    /// # Errors
    /// Fails if the record is rejected.
    pub fn route(
        &mut self,
        config: &SinkConfig,
        record: &ConnectRecord,
        arrival: &Arrival,
    ) -> Result<RoutedRecord, ConnectError> {
        let mut ends_round =
            self.open.as_ref().is_some_and(|round| round.ends_before(&config.rotation, arrival));
        let known = self.shapes.iter().find(|shape| shape.fits(record)).cloned();
        if let Some(round) = self.open.as_ref().filter(|_| !ends_round) {
            let mut files = round.files_in(&arrival.prefix);
            let own = files.clone().find(|(_, shape)| shape.fits(record)).map(|file| (file, None));
            let projected = || {
                files.find_map(|file| {
                    Some((file, Some(file.1.project(record, config.compatibility)?)))
                })
            };
            ends_round = match own.or_else(projected) {
                Some(((index, shape), value)) if !arrival.object_exists => {
                    let datums = shape.encode(record, value.as_ref().unwrap_or(&record.value))?;
                    return Ok(RoutedRecord {
                        ends_round: false,
                        file: Some(index),
                        shape: Arc::clone(shape),
                        datums,
                    });
                }
                // An existing object starts at this record, so appending it to the open file would
                // store it twice.
                Some(_) => true,
                // A new schema ends the round. A previously seen schema gets a parallel file, or
                // alternating schemas would rotate on every change.
                None => {
                    let is_new_schema =
                        known.is_none() && round.files_in(&arrival.prefix).next().is_some();
                    is_new_schema || round.file_count() >= config.rotation.files_max
                }
            };
        }
        let is_known = known.is_some();
        let shape =
            known.map_or_else(|| Shape::for_record(record, &config.parts).map(Arc::new), Ok)?;
        let datums = shape.encode(record, &record.value)?;
        if !is_known {
            self.shapes.push_front(Arc::clone(&shape));
            self.shapes.truncate(SHAPES_MAX);
        }
        Ok(RoutedRecord { ends_round, file: None, shape, datums })
    }

    /// Appends a record to its file, and returns the increase in memory use in bytes.
    pub fn append(
        &mut self,
        store: &Arc<dyn ObjectStore>,
        config: &SinkConfig,
        routed: RoutedRecord,
        arrival: Arrival,
    ) -> Result<usize, ConnectError> {
        if routed.ends_round {
            self.end_round();
        }
        self.next_offset = arrival.offset.saturating_add(1);
        let leftover = match (arrival.object_exists, self.is_past_leftovers) {
            (true, _) => Leftover::Object,
            (false, false) => Leftover::Upload,
            (false, true) => Leftover::Nothing,
        };
        let round = self.open.get_or_insert_with(|| Round::new(&config.rotation, &arrival));
        let (index, opened_bytes) = match routed.file {
            Some(index) => (index, 0),
            None => {
                let stem = config.stem(&arrival.prefix, arrival.offset);
                let objects = routed.shape.views.iter().map(|view| {
                    Object::new(
                        store,
                        config,
                        format!("{stem}{}", view.extension),
                        &view.encoder,
                        leftover,
                    )
                });
                let objects = objects.collect::<Result<Vec<_>, _>>()?;
                let opened_bytes = objects.iter().map(Object::memory_bytes).sum();
                (round.open(&arrival.prefix, File { shape: routed.shape, objects }), opened_bytes)
            }
        };
        let grown_bytes = round.append(index, &routed.datums, arrival)?;
        if round.is_full(&config.rotation) {
            self.end_round();
        }
        Ok(opened_bytes + grown_bytes)
    }

    /// Ends the open round if a wall-clock rotation is due.
    pub fn tick(&mut self, config: &SinkConfig, now_ms: i64) {
        let is_by_clock = config.partitioner.is_by_clock();
        if self
            .open
            .as_ref()
            .is_some_and(|round| round.is_due(&config.rotation, is_by_clock, now_ms))
        {
            self.end_round();
        }
    }

    pub fn end_round(&mut self) {
        if let Some(round) = self.open.take() {
            self.is_past_leftovers = !round.replaces;
            self.ended.push_back(round);
        }
    }

    pub fn has_ended_rounds(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Returns the memory used by the open round.
    pub fn memory_bytes(&self) -> usize {
        self.open.as_ref().map_or(0, Round::memory_bytes)
    }

    /// Returns the first offset of the oldest round that is not fully uploaded.
    pub fn unstored_offset(&self) -> Option<i64> {
        self.ended.front().or(self.open.as_ref()).map(|round| round.first_offset)
    }

    /// Uploads some objects from the oldest ended round.
    pub async fn finish_some(&mut self) -> Result<(), ConnectError> {
        if let Some(round) = self.ended.front_mut()
            && round.finish_some().await?
        {
            self.ended.pop_front();
        }
        Ok(())
    }

    /// Sends the parts that the last record has filled.
    pub async fn send_parts(&mut self) -> Result<(), ConnectError> {
        match &mut self.open {
            Some(round) => round.send_parts().await,
            None => Ok(()),
        }
    }
}
