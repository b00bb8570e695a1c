//! Passes the simulated logs, and the records that a group received, to the history checker.

use std::time::Duration;

use history::{Event, GroupId, Model, Read, Scan, Session, Value, Violation, Write, properties};
use ottla_client::TopicPartition;
use ottla_client::consumer::ConsumerRecord;
use parking_lot::Mutex;

use crate::cluster::TOPIC;
use crate::partition::{AppendedBatch, Partition};

const GROUP: GroupId = GroupId(0);
const MEMBERS: Session = Session { id: 0, started_at: Duration::ZERO };
/// Writes and scans the logs.
const CLUSTER: Session = Session { id: 1, started_at: Duration::ZERO };

/// The records that the polls of all members have returned.
#[derive(Default)]
pub struct Deliveries(Mutex<Vec<Read>>);

impl Deliveries {
    /// Adds a record. `position` is the offset that the member had to continue at, if any.
    pub fn add(&self, record: &ConsumerRecord, position: Option<i64>) {
        let content = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
        let read = read(record.partition, record.offset, &content);
        self.0.lock().push(Read { session: MEMBERS, group: Some(GROUP), position, ..read });
    }

    /// Checks that the members received only records of the logs, at the expected positions, and
    /// that they received every retained record.
    pub fn check(
        &self,
        partitions: &[Partition],
        is_control: fn(&AppendedBatch) -> bool,
    ) -> Result<(), Violation> {
        let mut model = Model::default();
        model.add_topic(TOPIC);
        let mut scans = Vec::new();
        for (index, partition) in (0..).zip(partitions) {
            let batches = partition.log.iter().filter(|batch| !is_control(batch));
            for (offset, content) in batches.flat_map(|it| (it.base_offset..).zip(&it.values)) {
                let read = read(index, offset, content);
                let write = Write {
                    session: CLUSTER,
                    partition: read.partition.clone(),
                    is_idempotent: true,
                    transaction: None,
                    source: None,
                };
                model.apply(Duration::ZERO, Event::Sent(read.value, write));
                model.apply(Duration::ZERO, Event::Acknowledged { value: read.value, offset });
                if offset >= partition.log_start {
                    scans.push(Event::Read(read));
                }
            }
            let offsets = partition.log_start..partition.next_offset();
            let scan = Scan { session: CLUSTER, offsets };
            scans.push(Event::Scanned(TopicPartition::new(TOPIC, index), scan));
        }
        for read in self.0.lock().iter() {
            model.apply(Duration::ZERO, Event::Read(read.clone()));
        }
        // The model does not know about retention here, so a later deletion excuses no skip.
        properties::check(&model)?;
        for event in scans {
            model.apply(Duration::ZERO, event);
        }
        properties::all_delivered(&model, GROUP, TOPIC)
    }
}

/// Describes a record that [`Partition::append_records`] has numbered. Any other content results in
/// a value that was never sent.
fn read(partition: i32, offset: i64, content: &str) -> Read {
    let number = content.parse().unwrap_or(u32::MAX);
    Read {
        session: CLUSTER,
        group: None,
        partition: TopicPartition::new(TOPIC, partition),
        offset,
        value: Value(((partition as u64) << 32) | u64::from(number)),
        reads_committed: false,
        position: None,
    }
}
