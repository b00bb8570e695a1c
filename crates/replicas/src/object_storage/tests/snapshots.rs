//! Tests for snapshot scheduling.

use std::time::Duration;

use ottla_metadata::config::topic::OTTLA_REMOTE_SNAPSHOT_ENABLE;
use tokio::time::{Instant, sleep};

use super::{Host, OUTAGE};
use crate::fixture::config;
use crate::fixture::remote::wait_until;

const SNAPSHOTS: [(&str, &str); 1] = [(OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), "true")];
/// Slightly longer than the default interval.
const INTERVAL: Duration = Duration::from_secs(61);

#[tokio::test(start_paused = true)]
async fn changes_are_uploaded_within_the_interval_and_idle_logs_cost_nothing() {
    let host = Host::new(&SNAPSHOTS);
    sleep(10 * INTERVAL).await;
    assert_eq!(host.bucket.store.requests(), 0, "the partition is empty");
    for end in 1..=3 {
        host.append();
        sleep(INTERVAL).await;
        assert_eq!(host.stored_end().await, Some(end));
    }
    let requests = host.bucket.store.requests();
    sleep(10 * INTERVAL).await;
    assert_eq!(host.bucket.store.requests(), requests);
    assert_eq!(host.report().snapshot_lag, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn topic_setting_enables_and_disables_snapshots() {
    let mut host = Host::new(&[]);
    host.append();
    sleep(INTERVAL).await;
    assert_eq!(host.bucket.store.requests(), 0);
    host.fixture.apply([config("t", OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), Some("true"))]);
    sleep(INTERVAL).await;
    host.fixture.apply([config("t", OTTLA_REMOTE_SNAPSHOT_ENABLE.name(), None)]);
    host.append();
    sleep(2 * INTERVAL).await;
    assert_eq!(host.stored_end().await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn outage_shows_as_lag_and_holds_no_producer_up() {
    let host = Host::new(&SNAPSHOTS);
    host.bucket.store.start_outage(OUTAGE);
    assert_eq!(host.partition.is_acknowledged(&host.append(), -1), Ok(true));
    wait_until(|| host.report().snapshot_lag > OUTAGE / 2).await;
    wait_until(|| host.report().snapshot_lag.is_zero()).await;
    assert_eq!(host.stored_end().await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn clean_shutdown_writes_a_last_snapshot_unless_another_broker_leads() {
    for (next_leader, expected) in [(-1, 2), (2, 1)] {
        let mut host = Host::new(&SNAPSHOTS);
        host.append();
        sleep(INTERVAL).await;
        host.append();
        host.fixture.move_leadership(host.id, next_leader);
        host.fixture.partitions().write_last_snapshots().await;
        assert_eq!(host.stored_end().await, Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn snapshots_catch_up_before_a_handover() {
    let host = Host::new(&SNAPSHOTS);
    sleep(INTERVAL).await;
    host.append();
    host.fixture.partitions().catch_up_snapshots().await;
    assert_eq!(host.stored_end().await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn clean_shutdown_does_not_wait_for_unavailable_storage() {
    let host = Host::new(&SNAPSHOTS);
    let started_at = Instant::now();
    host.bucket.store.start_outage(OUTAGE);
    host.append();
    host.fixture.partitions().write_last_snapshots().await;
    host.fixture.partitions().stop_remote_storage().await;
    assert!(started_at.elapsed() <= Duration::from_secs(10));
}
