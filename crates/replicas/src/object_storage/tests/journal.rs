//! Tests for diskless acknowledgments and for toggling `ottla.diskless.enable`.

use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_metadata::config::topic::OTTLA_DISKLESS_ENABLE;
use ottla_wire::ErrorCode;
use ottla_world::memory::MemoryDisk;
use tokio::time::{Instant, sleep, timeout};

use super::{DISKLESS, Host, OUTAGE};
use crate::fixture::remote::wait_until;
use crate::fixture::{BROKER, append, batch, config, follow};
use crate::{Waiter, WakeCondition};

#[tokio::test(start_paused = true)]
async fn nothing_is_acknowledged_or_read_before_the_store_has_it() {
    let host = Host::new(&DISKLESS);
    host.produce(1).await;
    host.bucket.store.start_outage(OUTAGE);
    let appended = host.append();
    sleep(OUTAGE / 2).await;
    for acks in [1, -1] {
        assert_eq!(host.partition.is_acknowledged(&appended, acks), Ok(false));
    }
    assert_eq!((host.high_watermark(), host.report().unjournaled_bytes), (1, appended.bytes));
    host.acknowledged(&appended).await;
    assert_eq!((host.high_watermark(), host.report().unjournaled_bytes), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn journal_wakes_acks_1_while_the_high_watermark_waits_for_followers() {
    let host = Host::replicated(&DISKLESS, &[BROKER, 2]);
    host.served().await;
    let appended = host.append();
    let waiter = Waiter::for_commit();
    let _registration = host.partition.waiters().register(&waiter, WakeCondition::Committed(1));
    timeout(OUTAGE, waiter.woken()).await.expect("the upload should wake the waiter");
    let is_acknowledged = |acks| host.partition.is_acknowledged(&appended, acks);
    assert_eq!((is_acknowledged(1), is_acknowledged(-1)), (Ok(true), Ok(false)));
    follow(&host.partition, 2, 0, 1);
    assert_eq!(is_acknowledged(-1), Ok(true));
}

#[tokio::test(start_paused = true)]
async fn producers_are_throttled_and_then_rejected_during_a_storage_outage() {
    let host = Host::new(&DISKLESS);
    host.served().await;
    host.bucket.store.start_outage(OUTAGE);
    let large = batch(&[&"x".repeat(1_000_000)]);
    let send = || host.partition.append(large.clone(), append(0)).map_err(|failure| failure.code);
    let error = (0..200).find_map(|_| send().err());
    assert_eq!((error, host.partition.is_backlogged()), (Some(ErrorCode::NotEnoughReplicas), true));
}

#[tokio::test(start_paused = true)]
async fn uploads_respect_their_interval() {
    let host = Host::new(&DISKLESS);
    host.served().await;
    for _ in 0..100 {
        host.append();
        sleep(Duration::from_millis(1)).await;
    }
    wait_until(|| host.high_watermark() == 100).await;
    let counts =
        host.fixture.partitions().log_store_report().expect("object storage is configured").counts;
    assert!((1..=12).contains(&counts.uploads), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn backlog_does_not_wait_for_the_interval() {
    let interval = Duration::from_secs(10);
    let host = Host::new(&DISKLESS);
    host.served().await;
    let manager = host.fixture.partitions().cluster.log_store.load_full().expect("started");
    manager.intervals.send_modify(|intervals| intervals.upload = interval);
    // The first periodic snapshot would upload the records too.
    sleep(interval).await;
    let large = batch(&[&"x".repeat(1_000_000)]);
    let started_at = Instant::now();
    for _ in 0..10 {
        host.partition.append(large.clone(), append(1)).expect("the leader should be serving");
    }
    wait_until(|| host.high_watermark() == 10).await;
    assert!(started_at.elapsed() < interval);
    host.produce(1).await;
    assert!(started_at.elapsed() >= interval, "the backlog has ended");
}

#[tokio::test(start_paused = true)]
async fn delete_records_completes_once_it_would_survive_a_failover() {
    let host = Host::new(&DISKLESS);
    host.produce(3).await;
    assert_eq!(host.partition.delete_records(2).expect("a leader").low_watermark, 0);
    wait_until(|| host.partition.low_watermark() == Ok(2)).await;
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.served().await;
    assert_eq!(next.partition.log_offsets().expect("open").log_start, 2);
}

#[tokio::test(start_paused = true)]
async fn switch_on_acknowledges_by_the_disk_until_the_store_has_caught_up() {
    let mut host = Host::new(&[]);
    host.produce(3).await;
    host.bucket.store.start_outage(OUTAGE);
    host.fixture.apply([config("t", OTTLA_DISKLESS_ENABLE.name(), Some("true"))]);
    sleep(OUTAGE / 2).await;
    assert_eq!(host.partition.is_acknowledged(&host.append(), -1), Ok(true));
    assert_eq!((host.report().unclaimed, host.report().claimed), (1, 0));
    wait_until(|| host.report().claimed == 1).await;
    let appended = host.append();
    assert_eq!(host.partition.is_acknowledged(&appended, 1), Ok(false));
    host.acknowledged(&appended).await;
    let next = host.successor(MemoryDisk::new(2), &[]);
    next.served().await;
    assert_eq!(next.high_watermark(), 5);
}

#[tokio::test(start_paused = true)]
async fn switch_off_releases_waiters_with_the_next_epoch_and_needs_no_store() {
    let mut host = Host::new(&DISKLESS);
    host.produce(1).await;
    host.bucket.store.start_outage(OUTAGE);
    let appended = host.append();
    host.fixture.apply([config("t", OTTLA_DISKLESS_ENABLE.name(), Some("false"))]);
    sleep(OUTAGE / 4).await;
    assert_eq!(
        host.partition.is_acknowledged(&appended, -1),
        Ok(false),
        "the claim is still valid"
    );
    host.switch_off();
    assert_eq!(host.partition.is_acknowledged(&appended, -1), Ok(true));
    let host = host.restart().await;
    assert_eq!(host.partition.is_acknowledged(&host.append(), -1), Ok(true));
}

#[tokio::test(start_paused = true)]
async fn records_between_off_and_on_survive_the_old_claim() {
    let mut host = Host::new(&DISKLESS);
    host.produce(2).await;
    host.switch_off();
    host.produce(2).await;
    host.bucket.store.start_outage(OUTAGE);
    host.fixture.apply([config("t", OTTLA_DISKLESS_ENABLE.name(), Some("true"))]);
    let host = host.restart().await;
    host.served().await;
    assert_eq!(host.high_watermark(), 4);
}

#[tokio::test(start_paused = true)]
async fn same_leader_reclaims_in_a_new_epoch_and_keeps_serving() {
    let mut host = Host::new(&DISKLESS);
    host.produce(1).await;
    let before = host.append();
    host.fixture.move_leadership(host.id, BROKER);
    let after = host.append();
    assert_eq!(host.partition.is_acknowledged(&after, 1), Ok(false));
    host.acknowledged(&before).await;
    host.acknowledged(&after).await;
    // A controlled shutdown gives up leadership before the final snapshot.
    host.fixture.move_leadership(host.id, -1);
    host.fixture.partitions().write_last_snapshots().await;
    let stored = host.stored().await.expect("a snapshot");
    assert_eq!((stored.leader_epoch, stored.is_claimed, stored.log_end), (LeaderEpoch(1), true, 3));
}
