//! Tests that events match Kafka's format and objects match the format of Aiven's plugin.
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut, Bytes};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{EpochStart, Isolation};
use ottla_object_store::ObjectStore;
use ottla_tiered::{PartitionId, RemoteSegment, SegmentChange, SegmentEvent, SegmentState, Writer};
use ottla_wire::Uuid;

use crate::node::{Node, World, config, partition};
use crate::scenarios::{leader_with, nothing_local, offsets_from, round};

fn topic() -> PartitionId {
    PartitionId {
        topic_id: "lZ6vvmajTWKDBUTV6SQAtQ".parse().unwrap(),
        partition: 42,
        topic: "t".to_owned(),
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The expected bytes come from Kafka 4.4's `RemoteLogMetadataSerde`.
#[test]
fn events_have_kafkas_bytes() {
    let segment = RemoteSegment {
        id: Uuid::from_halves(1, 2),
        start_offset: 100,
        end_offset: 299,
        max_timestamp_ms: 5,
        leader_epochs: [(0, 100), (2, 200)]
            .map(|(leader_epoch, start_offset)| EpochStart {
                leader_epoch: LeaderEpoch(leader_epoch),
                start_offset,
            })
            .to_vec(),
        bytes: 4096,
        is_transaction_index_empty: true,
    };
    let finished =
        SegmentChange::Updated { segment_id: segment.id, state: SegmentState::CopyFinished };
    for (change, expected) in [
        (
            SegmentChange::Added(segment),
            "0100000274959eafbe66a34d62830544d5e92400b50000002a0000000000000000010000000000000002000000\
             000000000064000000000000012b00000003000000000000000500000000000000090300000000000000000000\
             0064000000000200000000000000c80000001000000001000101",
        ),
        (
            finished,
            "0101000274959eafbe66a34d62830544d5e92400b50000002a0000000000000000010000000000000002000000\
             00030000000000000009000100",
        ),
    ] {
        let mut event = SegmentEvent {
            partition: topic(),
            broker_id: NodeId(3),
            timestamp_ms: 9,
            change,
            writer: None,
        };
        assert_eq!(hexadecimal(&event.encode().unwrap()), expected);
        for writer in [None, Some(Writer { leader_epoch: LeaderEpoch(7), skip_if_finished: true })]
        {
            event.writer = writer;
            let bytes = event.encode().unwrap();
            assert_eq!(SegmentEvent::decode(&bytes), Ok(Some(event.clone())));
            assert!((0..bytes.len()).all(|end| SegmentEvent::decode(&bytes.slice(..end)).is_err()));
        }
    }
}

/// The expected partitions come from Kafka 4.4's `RemoteLogMetadataTopicPartitioner`.
#[test]
fn events_go_to_kafkas_partition() {
    let found =
        [0, 1, 2, 42].map(|partition| PartitionId { partition, ..topic() }.metadata_partition(50));
    assert_eq!(found, [9, 49, 25, 33]);
}

/// Returns a node with three remote segments, and the first segment's key without its suffix.
async fn copied(world: &World) -> (Node, String) {
    let (node, mut leader) = leader_with(world, config(400), nothing_local());
    round(&node, &mut leader).await;
    let id = node.feed.catalog.segments(&partition())[0].0.id;
    (node, format!("topic-AAAAAAAAAAcAAAAAAAAACA/0/00000000000000000000-{id}"))
}

async fn text(world: &World, key: &str) -> String {
    String::from_utf8(world.store.get(key).await.unwrap().into()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn objects_have_the_names_and_the_manifest_of_the_plugin() {
    let world = World::new(1);
    let (_, stem) = copied(&world).await;
    assert_eq!(
        world.store.keys()[..3],
        [".indexes", ".log", ".rsm-manifest"].map(|suffix| format!("{stem}{suffix}"))
    );
    let id = &stem[stem.len() - 22..];
    let expected = [
        r#"{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":4194304,"originalFileSize":400,"#,
        r#""transformedChunkSize":4194304,"finalTransformedChunkSize":400},"segmentIndexes":{"#,
        r#""offset":{"position":0,"size":8},"timestamp":{"position":8,"size":12},"#,
        r#""producerSnapshot":{"position":20,"size":10},"leaderEpoch":{"position":30,"size":8},"transaction":null},"#,
        r#""compression":false,"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"#,
        r#""topicId":"AAAAAAAAAAcAAAAAAAAACA","topicPartition":{"topic":"topic","partition":0}},"id":""#,
        id,
        r#""},"startOffset":0,"endOffset":3,"maxTimestampMs":1700000000000,"brokerId":1,"#,
        r#""eventTimestampMs":1700000000000,"segmentLeaderEpochs":{"0":0}}}"#,
    ];
    assert_eq!(text(&world, &format!("{stem}.rsm-manifest")).await, expected.concat());
    assert_eq!(world.store.get(&format!("{stem}.indexes")).await.unwrap()[30..], *b"0\n1\n0 0\n");
}

/// Encodes chunk sizes in the plugin's format, with two bytes per size.
fn chunk_list(chunks: &[Vec<u8>]) -> String {
    let (last, others) = chunks.split_last().unwrap();
    let mut list = Vec::new();
    list.put_u32(chunks.len() as u32);
    if let Some(base) = others.iter().map(Vec::len).min() {
        list.put_u32(base as u32);
        list.put_u8(2);
        others.iter().for_each(|chunk| list.put_u16((chunk.len() - base) as u16));
    }
    list.put_u32(last.len() as u32);
    STANDARD.encode(zstd::bulk::compress(&list, 3).unwrap())
}

#[tokio::test(start_paused = true)]
async fn compressed_chunks_are_read() {
    for chunk_bytes in [7, 130, 200, 4096] {
        let world = World::new(1);
        let (node, stem) = copied(&world).await;
        let records = format!("{stem}.log");
        let manifest = format!("{stem}.rsm-manifest");
        let plain = world.store.get(&records).await.unwrap();
        let chunks: Vec<Vec<u8>> = plain
            .chunks(chunk_bytes)
            .map(|chunk| zstd::bulk::compress(chunk, 3).unwrap())
            .collect();
        let own = text(&world, &manifest)
            .await
            .replace(r#""compression":false"#, r#""compression":true"#);
        let theirs = format!(
            r#"{{"version":"1","chunkIndex":{{"type":"variable","originalChunkSize":{chunk_bytes},"originalFileSize":400,"transformedChunks":"{}"}},{}"#,
            chunk_list(&chunks),
            &own[own.find(r#""segmentIndexes""#).unwrap()..]
        );
        world.store.put(&records, chunks.concat().into()).await.unwrap();
        world.store.put(&manifest, theirs.into()).await.unwrap();
        assert_eq!(offsets_from(&node, 0).await, Vec::from_iter(0..14), "{chunk_bytes}");
        assert_eq!(node.read(3, 1, Isolation::HighWatermark).await.unwrap().records, plain[300..]);
    }
}

#[tokio::test(start_paused = true)]
async fn encrypted_segment_is_rejected_with_its_reason() {
    let world = World::new(1);
    let (node, stem) = copied(&world).await;
    let key = format!("{stem}.rsm-manifest");
    let encrypted = r#""compression":false,"encryption":{"dataKey":"k:AA==","aad":"CgsMDQ=="}"#;
    let manifest = text(&world, &key).await.replace(r#""compression":false"#, encrypted);
    world.store.put(&key, Bytes::from(manifest)).await.unwrap();
    let error = node.read(0, 1, Isolation::HighWatermark).await.unwrap_err().to_string();
    assert!(error.contains(&key) && error.contains("is encrypted"), "{error}");
}
