//! Tests for diskless failover, covering both the new and the previous leader.

use std::sync::Arc;

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::Isolation;
use ottla_metadata::config::topic::{OTTLA_DISKLESS_ENABLE, OTTLA_REMOTE_SNAPSHOT_ENABLE};
use ottla_object_store::Faults;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_world::memory::MemoryDisk;
use tokio::time::sleep;

use super::{DISKLESS, Host, OUTAGE};
use crate::fixture::remote::{TIERED, offload, wait_until};
use crate::fixture::{BROKER, LockHolds, START_MS, append, batch, config, follow};
use crate::{Fetch, IsrDecision, OffsetQuery, Partition, PartitionRequest, timestamp};

/// Returns the errors from Produce, Fetch, ListOffsets, OffsetForLeaderEpoch, DeleteRecords and
/// DescribeProducers.
fn errors(partition: &Arc<Partition>) -> [Option<ErrorCode>; 6] {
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
    let query = OffsetQuery {
        timestamp: timestamp::EARLIEST,
        current_leader_epoch: None,
        isolation: None,
        only_from_leader: false,
    };
    [
        partition.append(batch(&["late"]), append(1)).err().map(|failure| failure.code),
        partition.fetch(&request, &fetch).err(),
        partition.offset_for(&query).err(),
        partition.epoch_end(None, LeaderEpoch(0)).err(),
        partition.delete_records(0).err(),
        partition.active_producers().err(),
    ]
}

const REJECTED: [Option<ErrorCode>; 6] = [Some(ErrorCode::NotLeaderOrFollower); 6];

#[tokio::test(start_paused = true)]
async fn empty_disk_serves_nothing_until_it_has_all_and_then_reports_its_recovery() {
    let host = Host::new(&DISKLESS);
    host.produce(3).await;
    host.bucket.store.start_outage(OUTAGE);
    let next = host.successor(MemoryDisk::new(2), &[]);
    sleep(OUTAGE / 2).await;
    assert_eq!((errors(&next.partition), next.report().recovering), (REJECTED, 1));
    assert_eq!(next.partition.isr_proposal(), None);
    next.partition.serving_unblocked().await;
    assert_eq!(next.high_watermark(), 3);
    let former_end = next
        .partition
        .epoch_end(None, LeaderEpoch(0))
        .expect("the leader should be serving")
        .expect("a known epoch");
    assert_eq!(former_end.end_offset, 3);
    let (_, proposal) = next.fixture.partitions().take_isr_proposals().pop().expect("a report");
    let partition_epoch = proposal.partition_epoch.next();
    let decision = IsrDecision::Current {
        isr: vec![NodeId(BROKER)],
        leader_epoch: LeaderEpoch(2),
        partition_epoch,
    };
    next.partition.on_isr_decision(&proposal, decision);
    next.fixture.partitions().maybe_shrink_isrs();
    assert_eq!(next.partition.isr_proposal(), None, "should be reported only once");
    assert_eq!(errors(&next.partition), [None; 6]);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_records_are_readable_again_with_too_few_replicas_in_sync() {
    let mut host = Host::replicated(&[DISKLESS[0], ("min.insync.replicas", "2")], &[BROKER, 2]);
    host.produce(3).await;
    let topic_id = host.id;
    let isr = Some(vec![BROKER]);
    let alone = PartitionChangeRecord { topic_id, partition_id: 0, isr, ..Default::default() };
    host.fixture.apply([MetadataRecord::PartitionChange(alone)]);
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.served().await;
    assert_eq!(next.high_watermark(), 3);
}

#[tokio::test(start_paused = true)]
async fn recovered_records_are_not_committed_before_an_in_sync_follower_has_them() {
    let configs = [DISKLESS[0], ("min.insync.replicas", "3")];
    let mut host = Host::replicated(&configs, &[BROKER, 2, 3]);
    host.produce(3).await;
    let topic_id = host.id;
    let isr = Some(vec![BROKER, 2]);
    let shrunk = PartitionChangeRecord { topic_id, partition_id: 0, isr, ..Default::default() };
    host.fixture.apply([MetadataRecord::PartitionChange(shrunk)]);
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.produce(1).await;
    assert_eq!(next.high_watermark(), 0);
    for (follower_end, high_watermark) in [(2, 2), (4, 3)] {
        follow(&next.partition, 2, 0, follower_end);
        assert_eq!(next.high_watermark(), high_watermark);
    }
}

#[tokio::test(start_paused = true)]
async fn fenced_leader_acknowledges_nothing_more() {
    let host = Host::new(&DISKLESS);
    host.produce(1).await;
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.served().await;
    let lost = host.append();
    wait_until(|| host.partition.is_acknowledged(&lost, 1) != Ok(false)).await;
    assert_eq!(host.partition.is_acknowledged(&lost, 1), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!((errors(&host.partition), host.high_watermark()), (REJECTED, 1));
}

#[tokio::test(start_paused = true)]
async fn leader_that_has_missed_an_epoch_fails_over_again() {
    let mut host = Host::new(&DISKLESS);
    host.produce(1).await;
    let between = host.successor(MemoryDisk::new(2), &[]);
    between.produce(3).await;
    let lost = host.append();
    let elections = [-1, 2, -1, BROKER].map(|leader| host.election(leader, false));
    host.fixture.apply(elections);
    host.served().await;
    assert_eq!(host.high_watermark(), 4);
    assert_eq!(host.partition.is_acknowledged(&lost, 1), Err(ErrorCode::NotLeaderOrFollower));
}

#[tokio::test(start_paused = true)]
async fn failover_completes_after_diskless_is_disabled() {
    for is_off_before in [false, true] {
        let host = Host::new(&DISKLESS);
        host.produce(3).await;
        host.bucket.store.start_outage(OUTAGE);
        let off = is_off_before.then(|| config("t", OTTLA_DISKLESS_ENABLE.name(), None));
        let mut next = host.successor(MemoryDisk::new(2), off.as_slice());
        sleep(OUTAGE / 2).await;
        next.switch_off();
        next.served().await;
        assert_eq!(next.high_watermark(), 3);
        assert_eq!(next.partition.is_acknowledged(&next.append(), -1), Ok(true));
    }
}

#[tokio::test(start_paused = true)]
async fn unfinished_switch_of_a_large_log_continues_while_serving() {
    let mut host = Host::new(&[]);
    let large = batch(&[&"x".repeat(1_000_000)]);
    for _ in 0..34 {
        host.partition.append(large.clone(), append(1)).expect("a leader");
    }
    host.fixture.apply([config("t", OTTLA_DISKLESS_ENABLE.name(), Some("true"))]);
    let host = host.restart().await;
    host.bucket.store.set_faults(Faults { delay_max: OUTAGE / 1000, ..Faults::default() });
    host.partition.serving_unblocked().await;
    assert_eq!(host.partition.is_acknowledged(&host.append(), -1), Ok(true));
    wait_until(|| host.report().claimed == 1).await;
}

#[tokio::test(start_paused = true)]
async fn empty_leader_leaves_remote_segments_alone() {
    let host = Host::new(&[&TIERED[..], &DISKLESS].concat());
    host.produce(30).await;
    offload(host.fixture.partitions(), &host.partition).await;
    sleep(OUTAGE).await;
    host.fixture.partitions().stop_remote_storage().await;
    let segments = || host.bucket.catalog.segment_count(&host.partition.remote_id());
    let before = segments();
    host.bucket.store.start_outage(OUTAGE);
    let next = host.successor(MemoryDisk::new(2), &[]);
    sleep(OUTAGE / 2).await;
    assert_eq!(next.partition.tiering_task_spec(), None);
    next.produce(1).await;
    sleep(OUTAGE).await;
    let offsets = next.partition.log_offsets().expect("open");
    assert_eq!((offsets.log_start, offsets.high_watermark), (0, 31));
    assert!(before > 0 && segments() >= before);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_records_survive_leaders_on_a_store_that_fails() {
    let mut host = Host::new(&DISKLESS);
    let delay_max = OUTAGE / 10_000;
    let late_max = OUTAGE / 100;
    let faults =
        Faults { delay_max, lost_request: 9, lost_response: 9, late: 9, repeated: 9, late_max };
    host.bucket.store.set_faults(faults);
    let mut former = Vec::new();
    for round in 0..10 {
        host.produce(5).await;
        let acknowledged = host.high_watermark();
        host.append();
        let next = host.successor(MemoryDisk::new(round), &[]);
        next.served().await;
        assert!(next.high_watermark() >= acknowledged.max(host.high_watermark()), "round {round}");
        former.push(std::mem::replace(&mut host, next));
    }
}

#[tokio::test(start_paused = true)]
async fn replacement_log_resumes_its_recovery_after_a_restart() {
    let host = Host::new(&[(OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "true")]);
    host.produce(3).await;
    sleep(OUTAGE).await;
    assert_eq!(host.stored_end().await, Some(3));
    host.fixture.partitions().stop_remote_storage().await;

    host.bucket.store.start_outage(OUTAGE);
    let next = host.successor(MemoryDisk::new(2), &[]).restart().await;
    next.served().await;
    assert_eq!(next.high_watermark(), 3);
    assert!(!next.restart().await.partition.is_serving_blocked());
}

#[tokio::test(start_paused = true)]
async fn divergent_log_is_repaired_in_steps() {
    // Without a shared record, the log is emptied instead of truncated.
    for acknowledged in [0, 1] {
        let host = Host::new(&[DISKLESS[0], ("internal.segment.bytes", "100")]);
        host.produce(acknowledged).await;
        let next = host.successor(MemoryDisk::new(2), &[]);
        next.produce(1).await;
        for _ in 0..200 {
            host.append();
        }
        host.fixture.partitions().stop_remote_storage().await;
        host.fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        host.fixture.disk.crash();
        let returned = next.successor(host.fixture.disk.clone(), &[]);
        let holds = LockHolds::observe(&returned.fixture.disk);
        returned.served().await;
        holds.assert_at_most(150);
        assert_eq!(returned.partition.log_offsets().unwrap().log_end, acknowledged as i64 + 1);
    }
}
