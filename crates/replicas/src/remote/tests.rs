//! Tests for tiered partitions, using an in-memory disk and object store.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_log::{AbortedTransaction, Isolation, ReadOptions};
use ottla_metadata::MetadataImage;
use ottla_object_store::Faults;
use ottla_tiered::RemoteRecords;
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchViews};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::memory::{ManualClock, MemoryDisk};
use tokio::time::{Instant, sleep};

use super::chunk::Chunk;
use crate::fixture::remote::{Bucket, TIERED, offload, wait_until};
use crate::fixture::{BROKER, Directories, Fixture, START_MS, append, batch, config};
use crate::{Copiers, Fetch, Partition, PartitionRequest, Tier};

const DIRECTORIES: [&str; 2] = ["/a", "/b"];
const RECORDS: i64 = 30;

/// Creates the leader of topic `t` with all records on disk. Broker 2 is an out-of-sync follower.
fn filled(bucket: &Bucket, properties: &[(&str, &str)]) -> (Fixture, Uuid, Arc<Partition>) {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &DIRECTORIES, MetadataImage::empty());
    bucket.attach(fixture.partitions(), properties);
    let id = fixture.create_replicated("t", 1, &TIERED, &[BROKER, 2], &[BROKER]);
    let partition = fixture.partition("t", 0);
    for _ in 0..RECORDS {
        partition.append(batch(&["value"]), append(1)).expect("a leader");
    }
    (fixture, id, partition)
}

/// Returns the offsets of the fetched batches.
fn fetch(
    partition: &Arc<Partition>,
    fetch_offset: i64,
    replica: Option<i32>,
) -> Result<(Vec<i64>, Tier), ErrorCode> {
    let request = PartitionRequest {
        fetch_offset,
        log_start_offset: -1,
        bytes_max: 150,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    };
    let fetch = Fetch {
        replica: replica.map(NodeId),
        replica_epoch: BrokerEpoch::NONE,
        only_from_leader: false,
        isolation: Isolation::HighWatermark,
        bytes_left: usize::MAX,
        min_one_batch: true,
    };
    let (fetched, tier) = partition.fetch_any_tier(&request, &fetch)?;
    let records = fetched.slice.expect("no divergence").read().expect("readable");
    let batches = BatchViews::new(&records).map_while(Result::ok);
    Ok((batches.map(|batch| batch.base_offset).collect(), tier))
}

/// Asserts that a consumer receives each of `offsets` exactly once.
async fn consume(partition: &Arc<Partition>, offsets: Range<i64>) {
    let mut seen: Vec<i64> = Vec::new();
    wait_until(|| {
        let next = offsets.start + seen.len() as i64;
        seen.extend(fetch(partition, next, None).expect("no error").0);
        next >= offsets.end
    })
    .await;
    assert_eq!(seen, offsets.collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn slow_read_survives_its_fetch_and_is_not_repeated() {
    let bucket = Bucket::default();
    let (fixture, _, partition) = filled(&bucket, &[]);
    offload(fixture.partitions(), &partition).await;
    bucket.store.set_faults(Faults { delay_max: Duration::from_secs(20), ..Faults::default() });
    assert_eq!(fetch(&partition, 0, None), Ok((vec![], Tier::Pending)));
    consume(&partition, 0..RECORDS).await;
    let counts =
        fixture.partitions().remote_report().expect("tiered storage should be running").total;
    assert_eq!(counts.fetch_bytes, counts.copy_bytes);
    assert_eq!((counts.fetch_requests, counts.fetch_errors), (counts.copy_requests, 0));
}

#[tokio::test(start_paused = true)]
async fn followers_are_sent_to_the_store_and_serve_consumers_from_it() {
    let (mut fixture, id, partition) = filled(&Bucket::default(), &[]);
    let local_start = offload(fixture.partitions(), &partition).await;
    let moved = Err(ErrorCode::OffsetMovedToTieredStorage);
    assert_eq!(fetch(&partition, local_start - 1, Some(2)), moved);
    assert!(matches!(fetch(&partition, local_start, Some(2)), Ok((_, Tier::Local))));
    fixture.move_leadership(id, 2);
    consume(&partition, 0..RECORDS).await;
}

#[tokio::test(start_paused = true)]
async fn deposed_leader_copies_no_more() {
    let bucket = Bucket::default();
    let (mut fixture, id, partition) = filled(&bucket, &[]);
    bucket.store.start_outage(Duration::from_secs(10));
    wait_until(|| bucket.store.requests() > 0).await;
    fixture.move_leadership(id, 2);
    sleep(Duration::from_secs(60)).await;
    fixture.partitions().run_retention(START_MS);
    assert_eq!(bucket.store.keys(), [""; 0]);
    assert!(matches!(fetch(&partition, 0, None), Ok((_, Tier::Local))));
    fixture.move_leadership(id, BROKER);
    assert!(offload(fixture.partitions(), &partition).await > 0);
}

#[tokio::test(start_paused = true)]
async fn log_start_survives_a_restart_below_the_local_one() {
    for is_clean in [true, false] {
        let bucket = Bucket::default();
        let (fixture, _, partition) = filled(&bucket, &[]);
        offload(fixture.partitions(), &partition).await;
        let objects = bucket.store.keys().len();
        partition.delete_records(7).expect("below the high watermark");
        wait_until(|| bucket.store.keys().len() < objects).await;
        fixture.partitions().stop_remote_storage().await;
        if is_clean {
            fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
            assert_eq!(fixture.text("/a/log-start-offset-checkpoint"), "0\n1\nt 0 7\n");
        }
        let Fixture { disk, clock, image, broker } = fixture;
        drop((broker, partition));
        let fixture = Fixture::on(disk, clock, &DIRECTORIES, image.as_ref().clone());
        bucket.attach(fixture.partitions(), &[]);
        let partition = fixture.partition("t", 0);
        assert_eq!(fetch(&partition, 6, None), Err(ErrorCode::OffsetOutOfRange));
        consume(&partition, 7..RECORDS).await;
    }
}

#[tokio::test(start_paused = true)]
async fn log_start_survives_a_shutdown_before_the_metadata_is_known() {
    let (fixture, _, partition) = filled(&Bucket::default(), &[]);
    offload(fixture.partitions(), &partition).await;
    partition.delete_records(7).expect("below the high watermark");
    fixture.partitions().stop_remote_storage().await;
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, broker, .. } = fixture;
    drop((broker, partition));

    let directories = Directories { directories: &DIRECTORIES, ..Directories::default() };
    let fixture = Fixture::built_on(disk, clock, directories, MetadataImage::empty());
    fixture.load();
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    assert_eq!(fixture.text("/a/log-start-offset-checkpoint"), "0\n1\nt 0 7\n");
}

#[tokio::test(start_paused = true)]
async fn log_that_moves_to_another_directory_keeps_its_remote_records() {
    let (fixture, _, partition) = filled(&Bucket::default(), &[]);
    let local_start = offload(fixture.partitions(), &partition).await;
    let name = TopicPartition::new("t", 0);
    fixture.partitions().move_to(&name, "/b", &fixture.image, START_MS).expect("a directory");
    let copiers = Copiers::new(Arc::clone(fixture.partitions()), fixture.clock.clone());
    copiers.start(Some(1)).expect("a thread");
    while partition.future_directory().is_some() {
        std::thread::yield_now();
    }
    copiers.stop();
    assert_eq!(partition.directory(), 1);
    for _ in 0..RECORDS {
        partition.append(batch(&["value"]), append(1)).expect("a leader");
    }
    assert!(offload(fixture.partitions(), &partition).await > local_start);
    consume(&partition, 0..2 * RECORDS).await;
}

#[tokio::test(start_paused = true)]
async fn tiering_that_is_turned_off_raises_the_log_start_and_empties_the_store() {
    let bucket = Bucket::default();
    let (mut fixture, _, partition) = filled(&bucket, &[]);
    let local_start = offload(fixture.partitions(), &partition).await;
    fixture.apply([
        config("t", "remote.storage.enable", Some("false")),
        config("t", "remote.log.delete.on.disable", Some("true")),
    ]);
    assert_eq!(fetch(&partition, 0, None), Err(ErrorCode::OffsetOutOfRange));
    wait_until(|| bucket.store.keys().is_empty()).await;
    fixture.apply([config("t", "remote.storage.enable", Some("true"))]);
    assert_eq!(partition.log_offsets().map(|offsets| offsets.log_start), Ok(local_start));
}

#[tokio::test(start_paused = true)]
async fn quotas_slow_copies_and_reads_down() {
    let limits = [
        ("remote.log.manager.copy.max.bytes.per.second", "10"),
        ("remote.log.manager.fetch.max.bytes.per.second", "10"),
    ];
    let (fixture, _, partition) = filled(&Bucket::default(), &limits);
    let started_at = Instant::now();
    offload(fixture.partitions(), &partition).await;
    let copied = started_at.elapsed();
    consume(&partition, 0..RECORDS).await;
    let times = [copied, started_at.elapsed() - copied];
    assert!(times.iter().all(|time| time.as_secs() > 50), "{times:?}");
}

#[tokio::test]
async fn internal_topics_are_not_tiered() {
    let mut fixture = Fixture::new();
    for (topic, is_tiered) in [("__consumer_offsets", false), ("__other", true)] {
        fixture.create(topic, 1, &TIERED);
        assert_eq!(fixture.partition(topic, 0).tiering_task_spec().is_some(), is_tiered);
    }
}

#[test]
fn part_of_a_chunk_names_only_the_aborted_transactions_that_it_meets() {
    // Producer 7 aborts offset 0 (marker at 1), commits offset 2 (marker at 3), and aborts offset 4
    // after the chunk.
    let one = |base_offset: i64| {
        let options = BatchOptions {
            base_offset,
            is_transactional: true,
            is_control: base_offset % 2 == 1,
            producer_id: 7,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(START_MS, Some(&[0; 4]), Some(&[0; 6]), &[]).expect("a small record");
        builder.build().expect("a small batch")
    };
    let records: Bytes = (0..5).flat_map(one).collect();
    let aborted = [0, 4].map(|first_offset| AbortedTransaction { producer_id: 7, first_offset });
    let size = records.len() / 5;
    let chunk = Chunk::new(RemoteRecords { records, aborted_transactions: Some(aborted.to_vec()) })
        .expect("batches");
    for (start_offset, max_bytes, min_one_batch, batches, expected) in [
        (0, 5 * size, false, 5, &aborted[..]),
        (1, 2 * size + 1, false, 2, &aborted[..1]),
        (2, 1, true, 1, &[]),
        (2, 9 * size, true, 3, &aborted[1..]),
        (0, size - 1, false, 0, &[]),
    ] {
        let isolation = Isolation::TransactionCommitted;
        let part = chunk.part(&ReadOptions { start_offset, max_bytes, min_one_batch, isolation });
        assert_eq!((part.records.len(), &part.aborted[..]), (batches * size, expected));
    }
}
