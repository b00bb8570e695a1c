//! Tests of Produce to diskless topics, where records are acknowledged once they are in object
//! storage.

use std::time::Duration;

use ottla_replicas::fixture::remote::{Bucket, until};
use ottla_wire::ErrorCode;

use super::data_tests::{only, produce, produce_request, response};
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
    ErrorCode::from_code(only(&response(produce(fixture, 12, request).await)).error_code)
}

#[tokio::test(start_paused = true)]
async fn first_records_wait_for_the_take_over_and_all_for_the_store() {
    let bucket = Bucket::default();
    let fixture = diskless(&bucket);
    assert!(fixture.partition("a", 0).is_withheld());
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
async fn take_over_that_waits_for_the_store_refuses_producers() {
    let bucket = Bucket::default();
    bucket.store.start_outage(OUTAGE);
    let fixture = diskless(&bucket);
    assert_eq!(produced(&fixture, 1).await, ErrorCode::NotLeaderOrFollower);
    until(|| !fixture.partition("a", 0).is_withheld()).await;
    assert_eq!(produced(&fixture, 1).await, ErrorCode::None);
}
