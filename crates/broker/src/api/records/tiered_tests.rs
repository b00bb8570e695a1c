//! Tests for Fetch and ListOffsets on records that exist only in remote storage.

use std::time::Duration;

use ottla_replicas::fixture::remote::{Bucket, TIERED, offload};
use ottla_replicas::timestamp;
use ottla_wire::ErrorCode;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{FetchRequest, ListOffsetsRequest};
use ottla_wire::records::{BatchBuilder, BatchOptions};
use tokio::time::Instant;

use super::data_tests::{fetch_request, fetched_partitions, offsets};
use super::{fetch, list_offsets};
use crate::fixture::{Fixture, START_MS, append, batch, context, metrics};

/// Returns a broker whose topic `a` has 20 records, and the local log start offset. Record 5 has
/// the largest timestamp.
async fn tiered(bucket: &Bucket) -> (Fixture, i64) {
    let mut fixture = Fixture::new();
    bucket.attach(fixture.partitions(), &[]);
    fixture.create("a", 1, &TIERED);
    let partition = fixture.partition("a", 0);
    for offset in 0..20 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        let time = START_MS + if offset == 5 { 100 } else { offset };
        builder.append(time, None, Some(b"value"), &[]).expect("a small record");
        partition.append(builder.build().expect("a batch").freeze(), append(1)).expect("a leader");
    }
    let local_start = offload(fixture.partitions(), &partition).await;
    assert!(local_start > 10, "{local_start}");
    (fixture, local_start)
}

/// Returns the error code and batch base offsets of each partition.
async fn fetched(fixture: &Fixture, request: FetchRequest) -> Vec<(i16, Vec<i64>)> {
    let response = fetch(&fixture.broker, &context(12), request).await;
    let bases = |records: &[u8]| offsets(records).into_iter().map(|(base, _)| base).collect();
    fetched_partitions(&response)
        .iter()
        .map(|(_, data, records)| (data.error_code, bases(records)))
        .collect()
}

pub(super) async fn listed(fixture: &Fixture, timestamp: i64) -> (ErrorCode, i64) {
    let partitions = vec![ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() }];
    let topic = ListOffsetsTopic { name: "a".to_owned(), partitions, ..Default::default() };
    let request = ListOffsetsRequest {
        replica_id: -1,
        timeout_ms: 2000,
        topics: vec![topic],
        ..ListOffsetsRequest::default()
    };
    let response = list_offsets(&fixture.broker, &context(11), request).await;
    let found = &response.topics[0].partitions[0];
    (ErrorCode::from_code(found.error_code), found.offset)
}

#[tokio::test(start_paused = true)]
async fn fetch_with_zero_max_wait_gets_remote_records() {
    let (fixture, _) = tiered(&Bucket::default()).await;
    let mut seen: Vec<i64> = Vec::new();
    while seen.len() < 20 {
        let found = fetched(&fixture, fetch_request(&[("a", seen.len() as i64)])).await;
        assert!(matches!(&found[..], [(0, bases)] if !bases.is_empty()), "{found:?}");
        seen.extend(&found[0].1);
    }
    assert_eq!(seen, (0..20).collect::<Vec<i64>>());
    let page = metrics(&fixture).await;
    let value = |name: &str| {
        let name = format!("kafka_server_brokertopicmetrics_{name}{{topic=\"a\"}} ");
        page.lines().find_map(|line| line.strip_prefix(&name)?.parse::<u64>().ok()).expect(&page)
    };
    assert!(value("remotelogsizebytes") > 0, "{page}");
    assert_eq!(value("remotecopybytes_total"), value("remotelogsizebytes"), "{page}");
    assert_eq!(value("remotefetchbytes_total"), value("remotelogsizebytes"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn storage_outage_neither_blocks_local_partitions_nor_fails_fetches() {
    let bucket = Bucket::default();
    let (mut fixture, _) = tiered(&bucket).await;
    fixture.create("b", 1, &[]);
    fixture.partition("b", 0).append(batch(&["x"]), append(1)).expect("a leader");
    bucket.store.start_outage(Duration::from_secs(60));
    let started_at = Instant::now();
    let both = fetched(&fixture, fetch_request(&[("a", 0), ("b", 0)])).await;
    assert_eq!((both, started_at.elapsed()), (vec![(0, vec![]), (0, vec![0])], Duration::ZERO));
    let long_poll = || FetchRequest { max_wait_ms: 30_000, ..fetch_request(&[("a", 0)]) };
    assert_eq!(fetched(&fixture, long_poll()).await, [(0, vec![])]);
    assert_eq!(started_at.elapsed(), Duration::from_millis(500));
    assert_eq!(listed(&fixture, START_MS).await.0, ErrorCode::KafkaStorageError);
    while fetched(&fixture, long_poll()).await == [(0, vec![])] {
        assert!(started_at.elapsed() < Duration::from_secs(62));
    }
    assert_eq!(fetched(&fixture, long_poll()).await[0].1[0], 0);
}

#[tokio::test(start_paused = true)]
async fn offsets_are_listed_over_both_tiers() {
    let (fixture, local_start) = tiered(&Bucket::default()).await;
    for (timestamp, offset) in [
        (timestamp::LATEST, 20),
        (timestamp::EARLIEST, 0),
        (timestamp::MAX, 5),
        (timestamp::EARLIEST_LOCAL, local_start),
        (timestamp::LATEST_TIERED, local_start - 1),
        (timestamp::EARLIEST_PENDING_UPLOAD, local_start),
        (START_MS + 3, 3),
        (START_MS + 19, 5),
        (START_MS + 101, -1),
    ] {
        assert_eq!(listed(&fixture, timestamp).await, (ErrorCode::None, offset), "{timestamp}");
    }
}

#[tokio::test(start_paused = true)]
async fn lookup_times_out_while_the_segments_are_unknown() {
    let bucket = Bucket::default();
    let (fixture, _) = tiered(&bucket).await;
    fixture.partitions().stop_remote_storage().await;
    Bucket { catalog: Default::default(), ..bucket }.attach(fixture.partitions(), &[]);
    let started_at = Instant::now();
    assert_eq!(listed(&fixture, START_MS).await, (ErrorCode::RequestTimedOut, -1));
    assert_eq!(started_at.elapsed(), Duration::from_secs(2));
    assert_eq!(fetched(&fixture, fetch_request(&[("a", 0)])).await, [(0, vec![])]);
}
