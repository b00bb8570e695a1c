//! Tests that a partition whose lock stays held does not stop the journal.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use ottla_diskless::{JournaledOffsets, LeaderLog};
use tokio::time::timeout;

use super::{DISKLESS, Host};
use crate::fixture::remote::wait_until;
use crate::fixture::{HeldLock, append, batch};
use crate::partition::LeaderLogHandle;
use crate::{Partition, Waiter, WakeCondition};

/// Waits for the first record's upload, without touching the partition's lock.
async fn committed(partition: &Partition) {
    let waiter = Waiter::for_commit();
    let _registration = partition.waiters().register(&waiter, WakeCondition::Committed(1));
    while partition.summary().offsets.expect("open").high_watermark == 0 {
        timeout(Duration::from_secs(1), waiter.woken()).await.expect("the journal uploads");
    }
}

#[tokio::test(start_paused = true)]
async fn journal_skips_a_hung_partition_and_returns_to_it() {
    let mut host = Host::new(&DISKLESS);
    host.fixture.create("healthy", 1, &DISKLESS);
    let healthy = host.fixture.partition("healthy", 0);
    host.served().await;
    wait_until(|| !healthy.is_serving_blocked()).await;
    host.append();
    healthy.append(batch(&["value"]), append(1)).expect("the leader should be serving");
    let held = HeldLock::new(Arc::clone(&host.partition));
    committed(&healthy).await;
    assert!(host.partition.is_lock_stuck(), "the journal has waited for the lock");
    drop(held);
    host.partition.with_log(|_| ());
    committed(&host.partition).await;
}

#[tokio::test(start_paused = true)]
async fn report_of_an_upload_does_not_wait_for_the_lock() {
    let host = Host::new(&DISKLESS);
    host.served().await;
    let log = Arc::new(LeaderLogHandle::in_epoch(&host.partition, host.partition.leader().1));
    let (sender, delivered) = mpsc::channel();
    let held = HeldLock::new(Arc::clone(&host.partition));
    log.deliver(move |log| {
        log.on_journaled(JournaledOffsets { end: 0, log_start: 0 });
        sender.send(()).expect("the test is waiting");
    });
    assert!(delivered.try_recv().is_err(), "the caller has waited for the lock");
    drop(held);
    wait_until(|| delivered.try_recv().is_ok()).await;
}
