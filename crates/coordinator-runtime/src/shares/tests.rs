//! Tests for share coordinator shards.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_replicas::fixture::{Fixture, append, batch};
use ottla_share_coordinator::Config;
use ottla_wire::messages::{InitializeShareGroupStateRequest, InitializeShareGroupStateResponse};
use ottla_wire::messages::{
    ReadShareGroupStateRequest, WriteShareGroupStateRequest, initialize_share_group_state_request,
    initialize_share_group_state_request::InitializeStateData, read_share_group_state_request,
    read_share_group_state_request::ReadStateData,
    read_share_group_state_response::PartitionResult, write_share_group_state_request,
    write_share_group_state_request::WriteStateData,
};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::{Disk as _, OpenMode};

use super::ShareCoordinators;
use super::shard::ShareShard;
use crate::loading::Loader;
use crate::metrics::{ShareMetrics, render_page};
use crate::{CoordinatorLogConfig, Linger, SHARE_STATE_TOPIC};

fn coordinators(fixture: &Fixture) -> ShareCoordinators {
    let log_config = CoordinatorLogConfig {
        compression: ottla_wire::records::Compression::NONE,
        load_bytes: 1_000,
        commit_timeout: None,
        linger: Linger::Adaptive,
    };
    // Make every write a snapshot, so that all earlier records become redundant.
    let config = Config { updates_per_snapshot: 0, ..Config::default() };
    let runtime = tokio::runtime::Handle::current();
    let coordinators = ShareCoordinators::new(runtime, fixture.clock.clone(), config, log_config);
    coordinators.metadata_changed(&fixture.image, false);
    coordinators
}

async fn initialize(coordinators: &ShareCoordinators, topic_id: Uuid) -> ErrorCode {
    let partitions = vec![initialize_share_group_state_request::PartitionData::default()];
    let topic = InitializeStateData { topic_id, partitions, ..Default::default() };
    let request = InitializeShareGroupStateRequest {
        group_id: "group".to_owned(),
        topics: vec![topic],
        ..Default::default()
    };
    let InitializeShareGroupStateResponse { results, .. } = coordinators.handle(request).await;
    ErrorCode::from_code(results[0].partitions[0].error_code)
}

async fn write(coordinators: &ShareCoordinators, topic_id: Uuid, start_offset: i64) {
    let part =
        write_share_group_state_request::PartitionData { start_offset, ..Default::default() };
    let topic = WriteStateData { topic_id, partitions: vec![part], ..Default::default() };
    let request = WriteShareGroupStateRequest {
        group_id: "group".to_owned(),
        topics: vec![topic],
        ..Default::default()
    };
    let response = coordinators.handle(request).await;
    assert_eq!(response.results[0].partitions[0].error_code, ErrorCode::None.code());
}

async fn read(coordinators: &ShareCoordinators, topic_id: Uuid) -> PartitionResult {
    let partitions = vec![read_share_group_state_request::PartitionData::default()];
    let topic = ReadStateData { topic_id, partitions, ..Default::default() };
    let request = ReadShareGroupStateRequest {
        group_id: "group".to_owned(),
        topics: vec![topic],
        ..Default::default()
    };
    coordinators.handle(request).await.results.remove(0).partitions.remove(0)
}

#[tokio::test]
async fn state_is_read_from_a_log_without_its_redundant_records() {
    let mut fixture = Fixture::new();
    let topic_id = fixture.create("queue", 1, &[]);
    fixture.create(SHARE_STATE_TOPIC, 1, &[]);
    let partition = fixture.partition(SHARE_STATE_TOPIC, 0);
    let first = Arc::new(coordinators(&fixture));
    assert_eq!(initialize(&first, topic_id).await, ErrorCode::NotCoordinator);
    first.reconcile(1, &[Arc::clone(&partition)], fixture.partitions().jobs());
    assert_eq!(initialize(&first, topic_id).await, ErrorCode::None);
    for start in [3, 5, 8] {
        write(&first, topic_id, start).await;
    }
    first.prune();
    let log_start = || partition.log_offsets().expect("a leader").log_start;
    let pruned = async {
        while log_start() == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), pruned).await.expect("records are deleted");
    assert_eq!(log_start(), 3, "the last snapshot should be kept");
    tokio::task::yield_now().await;
    let metrics = Arc::clone(&first);
    let page = render_page(move |families| metrics.write_share_metrics(families));
    for line in [
        "kafka_server_share_coordinator_metrics_write_total 3",
        "kafka_server_share_coordinator_metrics_last_pruned_offset{partition=\"0\"} 3",
    ] {
        assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
    }
    first.shutdown();

    let second = coordinators(&fixture);
    second.reconcile(1, &[partition], fixture.partitions().jobs());
    let state = read(&second, topic_id).await;
    assert_eq!((state.error_code, state.start_offset), (ErrorCode::None.code(), 8));
}

#[tokio::test]
async fn damaged_batch_fails_the_load_and_names_its_file() {
    let path = Path::new("/data/t-0/00000000000000000000.log");
    let records = batch(&["a", "b", "c"]);
    // The base offset decreases, the base offset increases, or a record changes.
    for (byte, value) in [(7, 1), (2, 1), (67, b'?')] {
        let mut fixture = Fixture::new();
        fixture.create("t", 1, &[]);
        let partition = fixture.partition("t", 0);
        for _ in 0..3 {
            partition.append(records.clone(), append(1)).expect("appended");
        }
        let file = fixture.disk.open(path, OpenMode::Write).expect("a segment");
        file.write_at(&[IoSlice::new(&[value])], records.len() as u64 + byte).expect("written");

        let shard = ShareShard {
            config: Config::default(),
            metadata: Arc::clone(&fixture.image).into(),
            metrics: ShareMetrics::default(),
        };
        let loader = Loader::new(&shard, partition, 1 << 20).expect("an open log");
        assert!(loader.replay_chunk().is_err(), "byte {byte}");
        let failing = fixture.partitions().jobs().failing();
        assert_eq!(failing[0].subjects, [path.display().to_string()]);
    }
}
