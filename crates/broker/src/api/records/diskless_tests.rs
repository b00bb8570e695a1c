//! Tests for producing to diskless topics, where records are acknowledged once they are in object
//! storage.

use std::time::Duration;

use ottla_replicas::fixture::remote::{Bucket, wait_until};
use ottla_wire::ErrorCode;

use super::data_tests::{only_partition, produce, produce_request, response};
use crate::fixture::{Fixture, batch, metrics};

const OUTAGE: Duration = Duration::from_secs(60);

/// Returns a broker with a new diskless topic `a`.
fn diskless(bucket: &Bucket) -> Fixture {
    let mut fixture = Fixture::new();
    bucket.attach_all(fixture.partitions(), 1, &[]);
    fixture.create("a", 1, &[("ottla.diskless.enable", "true")]);
    fixture
}

async fn produced(fixture: &Fixture, acks: i16) -> ErrorCode {
    let request = produce_request("a", 0, acks, Some(batch(&["x"])));
    ErrorCode::from_code(only_partition(&response(produce(fixture, 12, request).await)).error_code)
}

#[tokio::test(start_paused = true)]
async fn produce_waits_for_failover_and_object_storage() {
    let bucket = Bucket::default();
    let fixture = diskless(&bucket);
    assert!(fixture.partition("a", 0).is_serving_blocked());
    assert_eq!(produced(&fixture, 1).await, ErrorCode::None);
    let page = metrics(&fixture).await;
    for line in
        ["ottla_diskless_uploads_total 1", "ottla_diskless_partitions_claimed{topic=\"a\"} 1"]
    {
        assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
    }
    bucket.store.start_outage(OUTAGE);
    for acks in [1, -1] {
        assert_eq!(produced(&fixture, acks).await, ErrorCode::RequestTimedOut);
    }
}

#[tokio::test(start_paused = true)]
async fn failover_blocked_on_object_storage_rejects_produce() {
    let bucket = Bucket::default();
    bucket.store.start_outage(OUTAGE);
    let fixture = diskless(&bucket);
    assert_eq!(produced(&fixture, 1).await, ErrorCode::NotLeaderOrFollower);
    wait_until(|| !fixture.partition("a", 0).is_serving_blocked()).await;
    assert_eq!(produced(&fixture, 1).await, ErrorCode::None);
}
