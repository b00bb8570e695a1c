//! Tests for failover to a log without records: an emptied log, or the replacement for a lost log.

use bytes::Bytes;
use ottla_ids::BrokerEpoch;
use ottla_metadata::config::topic::{OTTLA_DISKLESS_ENABLE, OTTLA_REMOTE_SNAPSHOT_ENABLE};
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_world::Disk;
use ottla_world::memory::{Faults, MemoryDisk};
use tokio::time::sleep;

use super::{DISKLESS, Host, OUTAGE};
use crate::fixture::replication::{LeaderResponse, apply_response, next_fetch};
use crate::fixture::{BROKER, Directories, Fixture, START_MS, config};

impl Host {
    /// Returns the log start and end offsets once the partition is served.
    async fn served_offsets(&self) -> (i64, i64) {
        self.served().await;
        let offsets = self.partition.log_offsets().unwrap();
        (offsets.log_start, offsets.log_end)
    }

    /// Enables diskless mode as the controller does, with a new leader epoch.
    fn switch_on(&mut self, leader: i32) {
        let records =
            [config("t", OTTLA_DISKLESS_ENABLE.name(), Some("true")), self.election(leader, false)];
        self.fixture.apply(records);
    }

    /// Starts a broker on an empty disk. It creates its log with the next change to the partition.
    fn replacement(&self, disk: &MemoryDisk) -> Fixture {
        let clock = self.fixture.clock.clone();
        let image = self.fixture.image.as_ref().clone();
        let directories = Directories { directories: &["/data"], ..Directories::default() };
        let fixture = Fixture::built_on(disk.clone(), clock, directories, image);
        fixture.load();
        self.bucket.attach_all(fixture.partitions(), 2, &[]);
        fixture
    }
}

#[tokio::test(start_paused = true)]
async fn stale_claim_does_not_bring_deleted_records_back() {
    for (later_records, is_retry) in [(0, false), (0, true), (2, false)] {
        let mut host = Host::new(&DISKLESS);
        host.produce(3).await;
        host.bucket.store.start_outage(OUTAGE);
        if is_retry {
            host.partition.delete_records(-1).unwrap();
        }
        host.switch_off();
        host.produce(later_records).await;
        let end = host.partition.delete_records(-1).unwrap().low_watermark;
        host.switch_on(BROKER);
        assert_eq!(host.restart().await.served_offsets().await, (end, end));
    }
}

#[tokio::test(start_paused = true)]
async fn follower_keeps_a_deletion_that_is_newer_than_the_claim() {
    for (start, is_reset) in [(2, true), (3, true), (5, true), (3, false)] {
        let mut host = Host::replicated(&DISKLESS, &[BROKER, 2]);
        host.produce(3).await;
        host.bucket.store.start_outage(OUTAGE);
        host.switch_off();
        host.fixture.apply([host.election(2, false)]);
        let response = if is_reset {
            host.partition.with_log(|log| log.truncate_to(0, START_MS).unwrap());
            LeaderResponse::OutOfRange(start, 5)
        } else {
            let records = Bytes::new();
            LeaderResponse::Records { records, high_watermark: start, log_start_offset: start }
        };
        let fetch = next_fetch(&host.partition, host.partition.leader().1).unwrap();
        assert!(apply_response(&host.partition, &fetch, response, START_MS));
        host.switch_on(2);
        assert_eq!(host.restart().await.served_offsets().await, (start, start.max(3)));
    }
}

#[tokio::test(start_paused = true)]
async fn emptied_log_that_missed_an_unclean_election_is_rebuilt() {
    for (deleted, has_marker) in [(2, true), (3, true), (5, true), (5, false)] {
        let mut stale = Host::new(&[]);
        stale.produce(deleted).await;
        stale.partition.delete_records(-1).unwrap();
        stale.switch_on(-1);
        stale.fixture.partitions().stop_remote_storage().await;
        stale.fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        let disk = stale.fixture.disk.clone();
        disk.kill();
        if !has_marker {
            disk.remove_file("/data/t-0/ottla-emptied".as_ref()).unwrap();
        }

        let next = stale.successor(MemoryDisk::new(2), &[]);
        next.produce(3).await;
        assert_eq!(next.successor(disk, &[]).served_offsets().await, (0, 3), "{deleted}");
    }
}

/// Returns a stopped broker whose three records are in a snapshot.
async fn lost_host() -> Host {
    let host = Host::new(&[(OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "true")]);
    host.produce(3).await;
    sleep(OUTAGE).await;
    host.fixture.partitions().stop_remote_storage().await;
    host
}

#[tokio::test(start_paused = true)]
async fn replacement_log_is_recovered_after_a_crash_at_any_point_of_its_creation() {
    for restart in [MemoryDisk::kill, MemoryDisk::crash] {
        for operations in 0.. {
            let host = lost_host().await;
            let disk = MemoryDisk::new(operations);
            let mut interrupted = host.replacement(&disk);
            disk.stop_after(operations);
            interrupted.apply([host.election(-1, false)]);
            let is_created = !disk.is_stopped();
            interrupted.partitions().stop_remote_storage().await;
            drop(interrupted);
            restart(&disk);
            assert_eq!(host.successor(disk, &[]).served_offsets().await, (0, 3), "{operations}");
            if is_created {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn log_goes_offline_if_its_restore_marker_cannot_be_written() {
    let host = Host::new(&DISKLESS);
    host.produce(3).await;
    let disk = MemoryDisk::new(2);
    let mut next = host.successor(disk.clone(), &[]);
    disk.set_faults(Faults { directory_error_one_in: 1, ..Faults::default() });
    next.switch_off();
    assert_ne!(next.partition.with_log(|log| log.is_offline()), Some(false));
}

#[tokio::test(start_paused = true)]
async fn deletion_of_all_records_is_marked_before_it_is_acknowledged() {
    let host = Host::new(&[]);
    host.produce(3).await;
    host.partition.delete_records(-1).unwrap();
    assert!(host.fixture.disk.exists("/data/t-0/ottla-emptied".as_ref()).unwrap());
}

#[tokio::test(start_paused = true)]
async fn new_follower_recovers_the_snapshot_if_it_is_elected_before_it_is_in_sync() {
    let host = lost_host().await;
    let disk = MemoryDisk::new(2);
    let mut follower = host.replacement(&disk);
    follower.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
        topic_id: host.id,
        partition_id: 0,
        leader: 2,
        isr: Some(vec![2]),
        ..PartitionChangeRecord::default()
    })]);
    follower.partitions().stop_remote_storage().await;
    drop(follower);
    disk.kill();
    assert_eq!(host.successor(disk, &[]).served_offsets().await, (0, 3));
}
