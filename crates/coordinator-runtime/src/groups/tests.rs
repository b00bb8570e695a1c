//! Group shard tests: incremental loading, and session timeouts when the wall clock jumps.

use std::time::Duration;

use ottla_group_coordinator::{Body, Caller, Config, Record, Request, Response};
use ottla_log::{AppendOrigin, Verification};
use ottla_replicas::fixture::{BROKER, Fixture, START_MS};
use ottla_replicas::{AppendOptions, Predecessor};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, OffsetCommitKey, OffsetCommitValue};
use ottla_wire::records::{BatchBuilder, BatchOptions, Compression};

use super::GroupCoordinators;
use super::shard::GroupShard;
use crate::loading::{LoadProgress, Loader};
use crate::{CoordinatorLogConfig, Linger, OFFSETS_TOPIC};

/// Builds a batch with one consumer's offset commits.
fn committed(group: i32, partitions: i32) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for partition in 0..partitions {
        let key = OffsetCommitKey {
            group: format!("group-of-consumers-{group}"),
            topic: "topic-that-is-consumed".to_owned(),
            partition,
        };
        let value = OffsetCommitValue { offset: 7, ..OffsetCommitValue::default() };
        let record = Record::OffsetCommit { key, value: Some(value) };
        let (key, value) = record.encode().expect("a record");
        builder.append(START_MS, Some(&key), value.as_deref(), &[]).expect("a small record");
    }
    builder.build().expect("a batch").freeze()
}

#[tokio::test]
async fn large_partition_loads_completely_in_chunks() {
    let groups = 1_000;
    let partitions = 20;
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    fixture.create_replicated(OFFSETS_TOPIC, 1, &[], &[BROKER], &[BROKER]);
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    for group in 0..groups {
        let append = AppendOptions {
            origin: AppendOrigin::Coordinator,
            required_acks: -1,
            now_ms: START_MS,
            transaction_version: 0,
            verification: Verification::NotRequired,
            predecessor: Predecessor::Settled,
        };
        partition.append(committed(group, partitions), append).expect("appended");
    }
    let shard = GroupShard::new(Config::default());
    let mut loader = Loader::new(&shard, partition, 100_000).expect("an open log");
    let mut chunks = 1;
    let runner = loop {
        match loader.replay_chunk().expect("readable") {
            LoadProgress::Partial(more) => loader = more,
            LoadProgress::Complete(runner) => break runner,
        }
        chunks += 1;
    };
    assert!(chunks > 10, "{chunks}");
    let loaded = runner.machine().committed_offsets().count();
    assert_eq!(i32::try_from(loaded), Ok(groups * partitions));
}

/// Sends a heartbeat for the only member and returns its new epoch.
async fn heartbeat(groups: &GroupCoordinators, member_epoch: i32) -> Result<i32, ErrorCode> {
    let joins = member_epoch == 0;
    let body = ConsumerGroupHeartbeatRequest {
        group_id: "group".to_owned(),
        member_id: "member".to_owned(),
        member_epoch,
        rebalance_timeout_ms: if joins { 60_000 } else { -1 },
        subscribed_topic_names: joins.then(|| vec!["topic".to_owned()]),
        topic_partitions: joins.then(Vec::new),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let caller = Caller { api_version: 1, ..Caller::default() };
    loop {
        let body = Body::ConsumerGroupHeartbeat(body.clone());
        match groups.call("group", Request { caller: caller.clone(), body }).await {
            Err(ErrorCode::CoordinatorLoadInProgress) => tokio::task::yield_now().await,
            Ok(Response::ConsumerGroupHeartbeat(response)) if response.error_code == 0 => {
                return Ok(response.member_epoch);
            }
            Ok(Response::ConsumerGroupHeartbeat(response)) => {
                return Err(ErrorCode::try_from_code(response.error_code).expect("a known code"));
            }
            other => panic!("expected a heartbeat response, got {other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn session_timeouts_ignore_wall_clock_jumps() {
    let mut fixture = Fixture::new();
    fixture.create_replicated(OFFSETS_TOPIC, 1, &[], &[BROKER], &[BROKER]);
    let log_config = CoordinatorLogConfig {
        compression: Compression::NONE,
        load_bytes: 1_000,
        commit_timeout: None,
        linger: Linger::Adaptive,
    };
    let runtime = tokio::runtime::Handle::current();
    let groups =
        GroupCoordinators::new(runtime, fixture.clock.clone(), Config::default(), log_config);
    groups.reconcile(1, &[fixture.partition(OFFSETS_TOPIC, 0)], fixture.partitions().jobs());
    let advance = async |seconds: u64| {
        let duration = Duration::from_secs(seconds);
        fixture.clock.advance(duration);
        tokio::time::advance(duration).await;
        // The shard rechecks its deadlines after each command.
        for _ in 0..3 {
            groups.snapshots().await;
        }
    };
    let epoch = heartbeat(&groups, 0).await.expect("the member joins");
    for step_ms in [140_000, -300_000] {
        fixture.clock.step(step_ms);
        advance(1).await;
        advance(40).await;
        assert_eq!(heartbeat(&groups, epoch).await, Ok(epoch), "clock stepped by {step_ms} ms");
    }
    advance(46).await;
    assert_eq!(heartbeat(&groups, epoch).await, Err(ErrorCode::UnknownMemberId));
}
