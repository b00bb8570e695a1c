//! Saves the catalog to a file, so that a restart only has to read newer events. The file is just a
//! cache of the topic.
//!
//! The file consists of record batches with one event per record. The final record has the topic ID
//! as its key and the positions as its value, which makes a truncated file detectable. A header
//! marks the events that the topic may have lost, so that their repair survives a restart.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use ottla_ids::LeaderEpoch;
use ottla_tiered::{METADATA_TOPIC, PartitionId, SegmentEvent};
use ottla_wire::Uuid;
use ottla_wire::records::{BatchBuilder, BatchOptions, Batches, HeaderView};
use ottla_world::Disk;
use ottla_world::disk::{read_file, replace_file};
use parking_lot::Mutex;

use super::progress::{CatalogProgress, Position, Positions, decode_records};

/// Minimum number of new events that triggers a periodic snapshot.
const NEW_EVENTS_MIN: i64 = 100_000;
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const EVENTS_PER_BATCH: usize = 1_000;
const FILE_BYTES_MAX: u64 = 16 << 30;
const UNREPAIRED_HEADER: HeaderView<'static> = HeaderView { key: b"unrepaired", value: None };

type BoxError = Box<dyn Error + Send + Sync>;

/// The contents of a snapshot file.
#[derive(Default)]
struct Snapshot {
    positions: Positions,
    events: Vec<SegmentEvent>,
    unrepaired: BTreeSet<PartitionId>,
}

/// A broker's snapshot file.
pub(super) struct SnapshotFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    progress: Arc<CatalogProgress>,
    /// Number of events that the file covers. The lock also guards access to the file.
    written: Mutex<i64>,
}

impl SnapshotFile {
    pub fn new(disk: Arc<dyn Disk>, path: PathBuf, progress: Arc<CatalogProgress>) -> Self {
        Self { disk, path, progress, written: Mutex::new(0) }
    }

    /// Initializes the catalog from the file if its topic ID matches, and otherwise starts from the
    /// beginning of the topic.
    pub async fn load(self: &Arc<Self>, topic_id: Uuid) {
        self.blocking(move |file, written| {
            let found = file.read().unwrap_or_else(|error| {
                let path = file.path.display();
                tracing::warn!(%path, %error, "cannot use a snapshot: reading {METADATA_TOPIC} from the beginning");
                None
            });
            let own = found.filter(|snapshot| snapshot.positions.topic_id == topic_id);
            let Snapshot { positions, events, unrepaired } = own.unwrap_or_default();
            *written = positions.event_count();
            file.progress.initialize(Positions { topic_id, ..positions }, &events);
            file.progress.catalog.mark_events_lost(|partition| unrepaired.contains(partition));
        })
        .await;
    }

    /// Rewrites the file whenever enough new events have arrived, until the future is dropped.
    pub async fn write_periodically(self: Arc<Self>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.write_after(NEW_EVENTS_MIN).await;
        }
    }

    /// Rewrites the file if there are any new events.
    pub async fn write_if_stale(self: &Arc<Self>) {
        self.write_after(1).await;
    }

    async fn write_after(self: &Arc<Self>, new_events_min: i64) {
        self.blocking(move |file, written| {
            if file.progress.event_count() - *written < new_events_min {
                return;
            }
            let (positions, events) = file.progress.snapshot();
            let unrepaired = file.progress.catalog.unrepaired_partitions();
            let snapshot = Snapshot { positions, events, unrepaired };
            let replace = |bytes: Vec<u8>| Ok(replace_file(file.disk.as_ref(), &file.path, &bytes)?);
            match encode(&snapshot).and_then(replace) {
                Ok(()) => *written = snapshot.positions.event_count(),
                Err(error) => {
                    let path = file.path.display();
                    tracing::warn!(%path, %error, "cannot write a snapshot of {METADATA_TOPIC}: the next startup will take \
                         longer");
                }
            }
        })
        .await;
    }

    async fn blocking(self: &Arc<Self>, work: impl FnOnce(&Self, &mut i64) + Send + 'static) {
        let file = Arc::clone(self);
        let done =
            ottla_world::worker::spawn_blocking(move || work(&file, &mut file.written.lock()))
                .await;
        if let Some(panic) = done.err().and_then(|error| error.try_into_panic().ok()) {
            std::panic::resume_unwind(panic);
        }
    }

    fn read(&self) -> Result<Option<Snapshot>, BoxError> {
        match read_file(self.disk.as_ref(), &self.path, FILE_BYTES_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            bytes => decode(bytes?.into()).map(Some),
        }
    }
}

fn encode(snapshot: &Snapshot) -> Result<Vec<u8>, BoxError> {
    let Snapshot { positions, events, unrepaired } = snapshot;
    let mut bytes = Vec::new();
    for events in events.chunks(EVENTS_PER_BATCH) {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for event in events {
            let header = unrepaired.contains(&event.partition).then_some(UNREPAIRED_HEADER);
            batch.append(0, None, Some(&event.encode()?), header.as_slice())?;
        }
        bytes.extend_from_slice(&batch.build()?);
    }
    let mut value = Vec::new();
    for (partition, position) in &positions.by_partition {
        value.put_i32(*partition);
        value.put_i64(position.offset);
        value.put_i32(position.last_epoch.0);
    }
    let mut last = BatchBuilder::new(BatchOptions::default());
    last.append(0, Some(positions.topic_id.as_bytes()), Some(&value), &[])?;
    bytes.extend_from_slice(&last.build()?);
    Ok(bytes)
}

fn decode(bytes: Bytes) -> Result<Snapshot, BoxError> {
    let mut unrepaired = BTreeSet::new();
    let mut events = Vec::new();
    for batch in Batches::new(bytes) {
        for record in decode_records(&batch?)? {
            let is_unrepaired =
                record.headers.iter().any(|header| header.key == UNREPAIRED_HEADER.key);
            let mut value = record.value.unwrap_or_default();
            let Some(key) = record.key else {
                let Some(event) = SegmentEvent::decode(&value)? else { continue };
                if is_unrepaired {
                    unrepaired.insert(event.partition.clone());
                }
                events.push(event);
                continue;
            };
            let mut positions = Positions {
                topic_id: Uuid::from_bytes(key[..].try_into()?),
                ..Positions::default()
            };
            while value.has_remaining() {
                let partition = value.try_get_i32()?;
                let position = Position {
                    offset: value.try_get_i64()?,
                    last_epoch: LeaderEpoch(value.try_get_i32()?),
                };
                positions.by_partition.insert(partition, position);
            }
            return Ok(Snapshot { positions, events, unrepaired });
        }
    }
    Err("the file is truncated".into())
}

#[cfg(test)]
mod tests {
    use ottla_ids::{LeaderEpoch, NodeId};
    use ottla_tiered::{RemoteSegment, SegmentChange, SegmentState, Writer};
    use ottla_world::memory::MemoryDisk;

    use super::*;

    const TOPIC_ID: Uuid = Uuid::from_bytes([1; 16]);

    fn partition() -> PartitionId {
        PartitionId { topic_id: Uuid::from_bytes([2; 16]), partition: 0, topic: "a".to_owned() }
    }

    /// Returns a segment's events up to the state `last`.
    fn events(number: u8, last: SegmentState, leader_epoch: LeaderEpoch) -> Vec<SegmentEvent> {
        use SegmentState::{CopyFinished, DeleteFinished, DeleteStarted};
        let segment_id = Uuid::from_bytes([number; 16]);
        let offset = i64::from(number);
        let segment = RemoteSegment {
            id: segment_id,
            start_offset: offset,
            end_offset: offset,
            max_timestamp_ms: 7,
            leader_epochs: Vec::new(),
            bytes: 9,
            is_transaction_index_empty: true,
        };
        let states = [CopyFinished, DeleteStarted, DeleteFinished]
            .into_iter()
            .filter(|state| *state <= last);
        let changes = [SegmentChange::Added(segment)]
            .into_iter()
            .chain(states.map(|state| SegmentChange::Updated { segment_id, state }));
        let writer = Some(Writer { leader_epoch, skip_if_finished: false });
        let event = |(timestamp_ms, change)| SegmentEvent {
            partition: partition(),
            broker_id: NodeId(1),
            timestamp_ms,
            change,
            writer,
        };
        (100..).zip(changes).map(event).collect()
    }

    fn append(progress: &CatalogProgress, events: &[SegmentEvent]) {
        let base_offset = progress.position(3).offset;
        let mut batch = BatchBuilder::new(BatchOptions { base_offset, ..BatchOptions::default() });
        batch.append(0, None, Some(b"no event"), &[]).expect("a record");
        for event in events {
            batch.append(0, None, Some(&event.encode().expect("an event")), &[]).expect("a record");
        }
        progress.apply(3, batch.build().expect("a batch").freeze()).expect("a valid batch");
    }

    async fn started(disk: &Arc<MemoryDisk>, topic_id: Uuid) -> Arc<SnapshotFile> {
        let file =
            Arc::new(SnapshotFile::new(Arc::clone(disk) as _, "/snapshot".into(), Arc::default()));
        file.load(topic_id).await;
        file
    }

    #[tokio::test]
    async fn catalog_from_a_snapshot_behaves_like_one_from_the_topic() {
        use SegmentState::{CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};
        let disk = Arc::new(MemoryDisk::new(1));
        let first = started(&disk, TOPIC_ID).await;
        for (number, state) in (1..).zip([CopyStarted, CopyFinished, DeleteStarted, DeleteFinished])
        {
            append(&first.progress, &events(number, state, LeaderEpoch(5)));
        }
        first.write_if_stale().await;
        let second = started(&disk, TOPIC_ID).await;
        assert_eq!(second.progress.snapshot(), first.progress.snapshot());
        // A deletion by a deposed leader is still ignored.
        append(&second.progress, &events(2, DeleteStarted, LeaderEpoch(4))[2..]);
        let segments = second.progress.catalog.segments(&partition());
        let states: Vec<SegmentState> = segments.into_iter().map(|(_, state)| state).collect();
        assert_eq!(states, [CopyStarted, CopyFinished, DeleteStarted]);
        let other_topic = started(&disk, Uuid::from_bytes([9; 16])).await;
        assert!(other_topic.progress.catalog.partitions().is_empty());
    }

    #[tokio::test]
    async fn pending_repair_survives_a_restart() {
        for is_lost in [false, true] {
            let disk = Arc::new(MemoryDisk::new(1));
            let first = started(&disk, TOPIC_ID).await;
            append(&first.progress, &events(1, SegmentState::CopyFinished, LeaderEpoch(5)));
            first.progress.catalog.mark_events_lost(|_| is_lost);
            first.write_if_stale().await;

            let second = started(&disk, TOPIC_ID).await;
            let unrepaired = second.progress.catalog.unrepaired_partitions();
            assert_eq!(unrepaired.contains(&partition()), is_lost);
        }
    }

    #[test]
    fn truncated_or_corrupt_snapshot_is_rejected() {
        let positions =
            Positions { topic_id: TOPIC_ID, by_partition: [(3, Position::at(2))].into() };
        let events = events(1, SegmentState::CopyFinished, LeaderEpoch(0));
        let bytes =
            encode(&Snapshot { positions, events, ..Snapshot::default() }).expect("encoded");
        assert!(decode(bytes.clone().into()).is_ok());
        for length in 0..bytes.len() {
            assert!(decode(Bytes::copy_from_slice(&bytes[..length])).is_err(), "{length}");
        }
        let mut damaged = bytes;
        damaged[100] ^= 1;
        assert!(decode(damaged.into()).is_err());
    }
}
