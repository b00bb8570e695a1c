//! Tests for topics that are deleted and created again.

use std::time::Duration;

use super::*;

#[tokio::test]
async fn only_a_recreated_topic_has_its_id_in_object_names() {
    let store = MemoryStore::new(0, 0);
    for topic_id in ["A", "A", "B", "B", "C"] {
        Sink::on(&store, "", 0).with_topic_id(topic_id).put(plain(0..3)).await;
    }
    let keys = [
        "topics/_native-types/t",
        "topics/_topic-ids/t/0/A",
        "topics/_topic-ids/t/0/B.0",
        "topics/_topic-ids/t/0/C.0",
        "topics/t/partition=0/t+0+0000000000.json",
        "topics/t/partition=0/t+B+0+0000000000.json",
        "topics/t/partition=0/t+C+0+0000000000.json",
    ];
    assert_eq!(store.keys(), keys);
}

#[tokio::test(start_paused = true)]
async fn an_object_without_a_marker_is_replaced_only_by_the_same_records() {
    let gzip = format!("{JSON} s3.compression.type=gzip");
    for format in [JSON, &gzip, AVRO, PARQUET] {
        for (ids, time_ms, object_count) in [(0..3, 0, 1), (5..8, 0, 2), (0..3, 3_600_000, 2)] {
            let store = MemoryStore::new(0, 0);
            let settings = format!("format.class={format}");
            Sink::on(&store, &settings, 0).put(plain(0..3)).await;
            tokio::time::advance(Duration::from_secs(1)).await;
            let records =
                plain(ids).map(|record| ConnectRecord { timestamp: Some(time_ms), ..record });
            Sink::on(&store, &settings, 0).with_topic_id("A").put(records).await;
            let objects = store.list("topics/t/", None).await.unwrap();
            assert_eq!(objects.len(), object_count, "{objects:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_object_is_replaced_only_by_records_from_its_time() {
    const WEEK_MS: i64 = 7 * 24 * 3_600_000;
    const MEMORY_BYTES: usize = 8 << 20;
    for (offset, age_ms, object_count) in
        [(0, 5000, 1), (3, WEEK_MS, 1), (0, -5000, 2), (0, WEEK_MS, 2)]
    {
        let store = MemoryStore::new(0, 0);
        let key = format!("topics/t/partition=0/t+0+{offset:010}.json");
        store.put(&key, vec![0; MEMORY_BYTES + 1].into()).await.unwrap();
        tokio::time::advance(Duration::from_secs(1)).await;
        let records =
            plain(0..3).map(|record| ConnectRecord { timestamp: Some(-age_ms), ..record });
        let sink = Sink::on(&store, &format!("s3.buffer.memory={MEMORY_BYTES}"), offset);
        sink.with_topic_id("A").put(records).await;
        let objects = store.list("topics/t/", None).await.unwrap();
        assert_eq!(objects.len(), object_count, "{offset} {age_ms}: {objects:?}");
    }
}

#[tokio::test]
async fn clusters_that_write_to_different_directories_keep_their_names() {
    let by_path =
        format!("{PARTITIONER}.TimeBasedPartitioner partition.duration.ms=1 path.format='REGION'");
    let by_router = "transforms=r transforms.r.type=org.apache.kafka.connect.transforms.RegexRouter
        transforms.r.regex=t transforms.r.replacement=REGION";
    for (settings, topic) in [(by_path.as_str(), "t"), (by_router, "REGION")] {
        let store = MemoryStore::new(0, 0);
        for (region, topic_id) in [("eu", "A"), ("us", "B"), ("us", "C")] {
            let records = plain(0..3)
                .map(|record| ConnectRecord { topic: topic.replace("REGION", region), ..record });
            let sink = Sink::on(&store, &settings.replace("REGION", region), 0);
            sink.with_topic_id(topic_id).put(records).await;
        }
        let keys = store.keys();
        let names =
            keys.iter().filter_map(|key| key.rsplit('/').next()?.strip_suffix("+0000000000.json"));
        assert_eq!(Vec::from_iter(names), ["t+0", "t+0", "t+C+0"], "{keys:?}");
    }
}
