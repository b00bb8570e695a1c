//! Tests for the broker as a whole.

use bytes::Bytes;
use ottla_group_coordinator::{Body, Caller, Request};
use ottla_ids::BrokerEpoch;
use ottla_wire::ErrorCode;

use crate::fixture::{Fixture, START_MS, context};
use crate::internal_topics::OFFSETS_TOPIC;

#[tokio::test]
async fn request_future_is_small() {
    let fixture = Fixture::new();
    let connection = context(0).connection;
    let bytes = size_of_val(&fixture.broker.handle(&connection, Bytes::new()));
    assert!(bytes < 3_000, "the handler future costs {bytes} bytes per connection");
}

#[tokio::test]
async fn coordinators_start_once_their_log_is_open() {
    let mut fixture = Fixture::new();
    fixture.create(OFFSETS_TOPIC, 1, &[]);
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let fixture = Fixture::loading_on(disk, clock, image.as_ref().clone());
    let send = || {
        let body = Body::TopicsDeleted(Vec::new());
        fixture.broker.groups.call("g", Request { caller: Caller::default(), body })
    };
    assert_eq!(send().await.err(), Some(ErrorCode::NotCoordinator));
    fixture.load();
    assert_ne!(
        send().await.err(),
        Some(ErrorCode::NotCoordinator),
        "the coordinator is either serving or loading"
    );
}
