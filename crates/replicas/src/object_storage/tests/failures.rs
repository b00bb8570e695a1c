//! Tests for missing objects, deferred deletions and the job monitor.

use std::time::Duration;

use ottla_ids::BrokerEpoch;
use ottla_log::Isolation;
use ottla_object_store::{ObjectStore, list_all};
use ottla_tiered::SegmentState;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_world::memory::MemoryDisk;
use tokio::time::sleep;

use super::{DISKLESS, Host, OUTAGE};
use crate::fixture::remote::{TIERED, offload, wait_until};
use crate::fixture::{BROKER, Fixture, START_MS, config};
use crate::{Fetch, PartitionRequest};

impl Host {
    /// Deletes the objects whose keys contain `part`.
    async fn lose_objects(&self, part: &str) {
        let store = self.bucket.store.as_ref();
        for object in list_all(store, "").await.expect("listed") {
            if object.key.contains(part) {
                store.delete(&object.key).await.expect("deleted");
            }
        }
    }

    /// Makes a broker the only replica and the recovering leader, as a failover does.
    fn fail_over_to(&mut self, broker: i32) {
        self.fixture.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id: self.id,
            partition_id: 0,
            leader: broker,
            replicas: Some(vec![broker]),
            isr: Some(vec![broker]),
            leader_recovery_state: 1,
            ..PartitionChangeRecord::default()
        })]);
    }

    fn copied_segments(&self) -> usize {
        let segments = self.bucket.catalog.segments(&self.partition.remote_id());
        segments.iter().filter(|(_, state)| *state == SegmentState::CopyFinished).count()
    }

    /// Creates a leader whose snapshot refers to remote segments and whose disk still has all 30
    /// records.
    async fn tiered() -> Self {
        let host = Self::new(&[&TIERED[..], &DISKLESS].concat());
        host.produce(30).await;
        sleep(OUTAGE).await;
        assert!(host.copied_segments() > 0);
        host
    }

    fn end_tiering(&mut self) {
        self.fixture.apply([
            config("t", "remote.storage.enable", Some("false")),
            config("t", "remote.log.delete.on.disable", Some("true")),
        ]);
    }

    /// Returns the log start offset and high watermark of a new leader with an empty disk.
    async fn offsets_after_failover(&self) -> (i64, i64) {
        self.fixture.partitions().stop_remote_storage().await;
        let next = self.successor(MemoryDisk::new(2), &[]);
        next.served().await;
        let offsets = next.partition.log_offsets().expect("open");
        (offsets.log_start, offsets.high_watermark)
    }
}

#[tokio::test(start_paused = true)]
async fn failover_does_not_serve_without_its_claim() {
    for loses_claim in [false, true] {
        let mut host = Host::new(&DISKLESS);
        host.produce(3).await;
        host.fail_over_to(BROKER + 1);
        sleep(OUTAGE).await;
        if loses_claim {
            host.lose_objects("").await;
        }
        host.fail_over_to(BROKER);
        host.partition = host.fixture.partition("t", 0);
        sleep(OUTAGE).await;
        assert_eq!(host.partition.is_serving_blocked(), loses_claim);
        assert_eq!(host.failing_jobs().contains(&"partition-recovery"), loses_claim);
    }
}

#[tokio::test(start_paused = true)]
async fn former_leader_keeps_its_log_until_the_new_leader_serves() {
    for (restarts, deletes_topic) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut host = Host::new(&DISKLESS);
        host.produce(3).await;
        host.fail_over_to(BROKER + 1);
        let mut fixture = host.fixture;
        if restarts {
            fixture.partitions().stop_remote_storage().await;
            fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
            fixture.disk.crash();
            let image = fixture.image.as_ref().clone();
            fixture = Fixture::on(fixture.disk.clone(), fixture.clock.clone(), &["/data"], image);
        }
        let remaining = |fixture: &Fixture| {
            fixture.partitions().remove_deleted(i64::MAX);
            let mut names = fixture.subdirectories("/data");
            names.retain(|name| name.starts_with("t-0"));
            names
        };
        fixture.move_leadership(host.id, -1);
        fixture.move_leadership(host.id, BROKER + 1);
        assert_eq!(remaining(&fixture), ["t-0"]);
        if deletes_topic {
            fixture.delete(host.id);
        } else {
            fixture.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
                topic_id: host.id,
                partition_id: 0,
                leader_recovery_state: 0,
                ..PartitionChangeRecord::default()
            })]);
        }
        assert!(remaining(&fixture).is_empty(), "{restarts} {deletes_topic}");
    }
}

#[tokio::test(start_paused = true)]
async fn partition_that_moves_back_to_its_kept_log_replaces_a_lost_piece() {
    let mut host = Host::new(&DISKLESS);
    host.produce(3).await;
    sleep(OUTAGE).await;
    host.lose_objects("piece-").await;
    host.fail_over_to(BROKER + 1);
    sleep(OUTAGE).await;
    host.fail_over_to(BROKER);
    host.partition = host.fixture.partition("t", 0);
    host.served().await;
    assert_eq!(host.offsets_after_failover().await, (0, 3));
}

#[tokio::test(start_paused = true)]
async fn partition_whose_manifest_is_missing_is_not_served_empty() {
    let host = Host::new(&DISKLESS);
    host.produce(3).await;
    sleep(OUTAGE).await;
    host.lose_objects("manifest-").await;
    let next = host.successor(MemoryDisk::new(2), &[]);
    sleep(OUTAGE).await;
    assert!(next.partition.is_serving_blocked());
}

#[tokio::test(start_paused = true)]
async fn remote_segments_are_deleted_only_after_a_snapshot_has_their_local_records() {
    let mut host = Host::tiered().await;
    host.end_tiering();
    wait_until(|| host.copied_segments() == 0).await;
    assert_eq!(host.offsets_after_failover().await, (0, 30));
}

#[tokio::test(start_paused = true)]
async fn failover_right_after_the_end_of_tiering_keeps_exactly_the_leaders_records() {
    for has_remote_only_records in [false, true] {
        let mut host = Host::tiered().await;
        let mut local_start = 0;
        if has_remote_only_records {
            local_start = offload(host.fixture.partitions(), &host.partition).await;
        }
        host.produce(30).await;
        sleep(OUTAGE).await;
        host.fixture.partitions().stop_remote_storage().await;
        host.end_tiering();

        let next = host.successor(MemoryDisk::new(2), &[]);
        next.served().await;
        let size = |host: &Host| host.partition.with_log(|log| log.size());
        assert_eq!(size(&next), size(&host));
        wait_until(|| next.copied_segments() == 0).await;
        assert_eq!(next.offsets_after_failover().await, (local_start, 60));
    }
}

#[tokio::test(start_paused = true)]
async fn failover_after_the_end_of_tiering_starts_after_a_deleted_segment() {
    let mut host = Host::tiered().await;
    host.fixture.partitions().stop_remote_storage().await;
    host.end_tiering();
    let (deleted, _) = &host.bucket.catalog.segments(&host.partition.remote_id())[1];
    host.lose_objects(&deleted.id.to_string()).await;
    assert_eq!(host.offsets_after_failover().await, (deleted.next_offset(), 30));
}

#[tokio::test(start_paused = true)]
async fn shutdown_right_after_the_end_of_tiering_writes_the_snapshot_first() {
    let mut host = Host::tiered().await;
    host.end_tiering();
    host.fixture.partitions().catch_up_snapshots().await;
    assert_eq!(host.offsets_after_failover().await, (0, 30));
}

#[tokio::test(start_paused = true)]
async fn failing_jobs_are_listed_until_the_store_is_back() {
    let host = Host::tiered().await;
    host.bucket.store.start_outage(OUTAGE);
    host.append();
    sleep(OUTAGE / 2).await;
    assert_eq!(host.failing_jobs(), ["journal-upload", "partition-snapshot"]);
    sleep(OUTAGE).await;
    assert_eq!(host.failing_jobs(), [""; 0]);

    let tiered = Host::new(&TIERED);
    tiered.bucket.store.start_outage(OUTAGE);
    tiered.produce(30).await;
    sleep(OUTAGE / 2).await;
    assert!(tiered.failing_jobs().contains(&"remote-copy"));
}

#[tokio::test(start_paused = true)]
async fn fenced_partition_is_listed() {
    let host = Host::new(&DISKLESS);
    host.produce(1).await;
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.served().await;
    host.append();
    sleep(OUTAGE).await;
    assert_eq!(host.failing_jobs(), ["diskless-fenced"]);
}

#[tokio::test(start_paused = true)]
async fn missing_remote_segment_is_listed_while_consumers_ask_for_it() {
    let host = Host::new(&TIERED);
    host.produce(30).await;
    offload(host.fixture.partitions(), &host.partition).await;
    host.lose_objects(".rsm-manifest").await;
    let request = PartitionRequest {
        fetch_offset: 0,
        log_start_offset: -1,
        bytes_max: 1000,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    };
    let fetch = Fetch {
        replica: None,
        replica_epoch: BrokerEpoch::NONE,
        only_from_leader: false,
        isolation: Isolation::HighWatermark,
        bytes_left: 1000,
        min_one_batch: true,
    };
    host.partition.fetch_any_tier(&request, &fetch).expect("the consumer should wait");
    sleep(Duration::from_secs(5)).await;
    assert!(host.failing_jobs().contains(&"remote-read"));
    sleep(Duration::from_secs(60)).await;
    assert!(!host.failing_jobs().contains(&"remote-read"));
}
