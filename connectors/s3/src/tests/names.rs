//! Tests for directory names and file rotation.

use super::*;

#[tokio::test]
async fn offsets_are_committed_up_to_the_end_of_uploaded_objects() {
    let mut sink = Sink::new("");
    sink.put(plain(0..7)).await;
    assert_eq!(sink.keys()[0], "topics/t/partition=0/t+0+0000000000.json");
    assert_eq!(sink.objects().await, ["partition=0/0: 0 1 2", "partition=0/3: 3 4 5"]);
    assert_eq!(sink.committable().await, Some(6));
}

#[tokio::test]
async fn extra_slashes_do_not_create_empty_directories() {
    let mut sink = Sink::new(&format!(
        "{PARTITIONER}.TimeBasedPartitioner partition.duration.ms=3600000 timestamp.extractor=Record \
         topics.dir=/raw//zone/ path.format=/YYYY//HH.SSSZ/ timezone=Asia/Kolkata"
    ));
    sink.put((0..3).map(|id| ConnectRecord { timestamp: Some(0), ..record(id, 1, "a") })).await;
    assert_eq!(sink.keys(), ["raw/zone/t/1970/05.000+0530/t+0+0000000000.json"]);
}

#[tokio::test]
async fn partition_files_rotate_together_and_invalid_directories_are_rejected() {
    let mut sink = Sink::new(&format!("{PARTITIONER}.FieldPartitioner partition.field.name=kind"));
    let kinds = ["a", "b", "x/../..", "a", "b", "c"];
    assert_eq!(sink.put((0..).zip(kinds).map(|(id, kind)| record(id, 1, kind))).await, [2]);
    assert_eq!(sink.objects().await, ["kind=a/0: 0 3", "kind=b/1: 1"]);
    assert_eq!(sink.committable().await, Some(4));
}

#[tokio::test]
async fn files_rotate_by_record_time_and_when_idle() {
    let hourly =
        format!("{PARTITIONER}.HourlyPartitioner timezone=Asia/Kolkata locale=en flush.size=100");
    let mut sink =
        Sink::new(&format!("{hourly} timestamp.extractor=Record rotate.interval.ms=600000"));
    let at = |(id, minute): (i64, i64)| ConnectRecord {
        timestamp: Some(minute * 60_000),
        ..record(id, 1, "a")
    };
    sink.put((0..).zip([15, 24, 25, 29, 30]).map(at)).await;
    sink.tick(599_999).await;
    let day = "year=1970/month=01/day=01";
    let ended = [format!("{day}/hour=05/0: 0 1"), format!("{day}/hour=05/2: 2 3")];
    assert_eq!(sink.objects().await, ended);
    sink.tick(600_000).await;
    assert_eq!(sink.objects().await[2..], [format!("{day}/hour=06/4: 4")]);
    assert_eq!(sink.committable().await, Some(5));
}

#[tokio::test]
async fn schedule_rotates_files_by_wall_clock() {
    let mut sink = Sink::new("rotate.schedule.interval.ms=1000 timezone=UTC");
    sink.tick(1_700).await;
    sink.put(plain(0..2)).await;
    sink.tick(1_999).await;
    assert_eq!(sink.committable().await, Some(0));
    sink.tick(2_000).await;
    assert_eq!(sink.objects().await, ["partition=0/0: 0 1"]);
}

#[tokio::test]
async fn alternating_schemas_share_a_round() {
    let mut sink = Sink::new("flush.size=6");
    sink.put((0..).zip([1, 1, 2, 1, 2, 1, 2, 1]).map(|(id, version)| record(id, version, "a")))
        .await;
    assert_eq!(
        sink.objects().await,
        ["partition=0/0: 0 1", "partition=0/2: 2 4 6", "partition=0/3: 3 5 7"]
    );
}

#[tokio::test]
async fn older_versions_are_written_under_the_schema_of_the_open_file() {
    let mut sink = Sink::new("flush.size=2 schema.compatibility=BACKWARD");
    sink.put((0..).zip([1, 2, 1]).map(|(id, version)| record(id, version, "a"))).await;
    let lines =
        "{\"id\":1,\"kind\":\"a\",\"note\":null}\n{\"id\":2,\"kind\":\"a\",\"note\":\"none\"}\n";
    assert_eq!(sink.text("topics/t/partition=0/t+0+0000000001.json").await, lines);
}

#[tokio::test]
async fn files_rotate_at_the_memory_and_open_file_limits() {
    for bound in ["s3.buffer.memory=100000", "partitioner.max.open.files=12"] {
        let mut sink = Sink::new(&format!(
            "{PARTITIONER}.FieldPartitioner partition.field.name=id flush.size=1000 {bound}"
        ));
        sink.put(plain(0..100)).await;
        let stored = sink.keys().len() as i64;
        assert!((87..100).contains(&stored), "{bound}: {stored}");
        assert_eq!(sink.committable().await, Some(stored));
    }
}

#[tokio::test]
async fn routed_records_keep_the_topic_that_was_read_in_their_names() {
    let mut sink = Sink::new(
        "flush.size=1 topics.dir= file.delim=# filename.offset.zero.pad.width=2 s3.schema.partition.affix.type=PREFIX",
    );
    sink.put([ConnectRecord { topic: "all".to_owned(), ..record(0, 1, "a") }]).await;
    assert_eq!(sink.keys(), ["all/schema_name=Row/partition=0/t#0#00.json"]);
}
