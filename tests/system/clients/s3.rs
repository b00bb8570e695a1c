//! Tests the S3 sink against MinIO.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_object_store::{StoreError, list_all};
use tokio::runtime::Runtime;

use crate::clients::registry::{Registry, run};
use crate::clients::stores::{DEAD_LETTERS, Platform, headers, json, until};
use crate::harness::bucket::{self, Bucket};

/// Confluent's `quickstart-s3.properties`.
const QUICK_START: &str = "connector.class=io.confluent.connect.s3.S3SinkConnector
    tasks.max=1
    topics=s3_topic
    s3.region=us-west-2
    s3.bucket.name=confluent-kafka-connect-s3-testing
    s3.part.size=5242880
    flush.size=3
    storage.class=io.confluent.connect.s3.storage.S3Storage
    format.class=io.confluent.connect.s3.format.avro.AvroFormat
    partitioner.class=io.confluent.connect.storage.partitioner.DefaultPartitioner
    schema.compatibility=NONE";

/// Returns the quick start configuration with the bucket's address and credentials, plus additional
/// lines.
fn sink(bucket: &Bucket, extra: &str) -> String {
    format!(
        "{QUICK_START}\nstore.url={}\ns3.bucket.name={}\naws.access.key.id={}\naws.secret.access.key={}
        key.converter=org.apache.kafka.connect.storage.StringConverter\n{extra}",
        bucket.endpoint(),
        bucket::NAME,
        bucket::KEY_ID,
        bucket::SECRET
    )
}

/// Waits until the summary of the objects under a prefix matches `expected`, and returns the
/// objects by key.
fn expect(
    bucket: &Bucket,
    prefix: &str,
    summary: impl Fn(&BTreeMap<String, Vec<u8>>) -> String,
    expected: &str,
) -> BTreeMap<String, Vec<u8>> {
    let runtime = Runtime::new().expect("the runtime starts");
    let store = bucket.store(prefix);
    let read = async || {
        let mut objects = BTreeMap::new();
        for object in list_all(&*store, "").await? {
            objects.insert(object.key.clone(), store.get(&object.key).await?.to_vec());
        }
        Ok::<_, StoreError>(objects)
    };
    let mut objects = BTreeMap::new();
    let look = || match runtime.block_on(read()) {
        Ok(found) => {
            objects = found;
            summary(&objects)
        }
        Err(error) => error.to_string(),
    };
    until(look, |text| text == expected);
    objects
}

fn keys(objects: &BTreeMap<String, Vec<u8>>) -> String {
    objects.keys().cloned().collect::<Vec<_>>().join(" ")
}

#[test]
fn quick_start_works_as_pasted_and_no_status_shows_a_secret() {
    let Some(bucket) = Bucket::start() else { return };
    let platform = Platform::start(&["s3_topic"]);
    let registry = Registry::start(&platform.node, &[]).expect("startup succeeds");
    let url = format!("schema.registry.url=http://{}", registry.address);
    let schema = r#"value.schema={"type":"record","name":"myrecord","fields":[{"name":"f1","type":"string"}]}"#;
    let producer = [
        "avro-console-producer",
        "--bootstrap-server",
        &platform.node.address,
        "--topic",
        "s3_topic",
    ];
    let lines: String = (1..=9).map(|number| format!("{{\"f1\": \"value{number}\"}}\n")).collect();
    let produced =
        run(&[&producer[..], &["--property", &url, "--property", schema]].concat(), &lines);
    assert!(produced.status.success(), "{produced:?}");

    let converter =
        format!("value.converter=io.confluent.connect.avro.AvroConverter\nvalue.converter.{url}");
    let quick_start = sink(&bucket, &converter);
    platform.configure("s3-sink", &quick_start);
    let names = [0, 3, 6].map(|offset| format!("partition=0/s3_topic+0+000000000{offset}.avro"));
    let objects = expect(&bucket, "topics/s3_topic", keys, &names.join(" "));
    let second = String::from_utf8_lossy(&objects[&names[1]]);
    assert!(second.starts_with("Obj\x01") && second.contains(r#""name":"myrecord""#), "{second}");
    assert!(second.contains("\x0cvalue4\x0cvalue5\x0cvalue6"), "{second}");

    // The key has the required 32 bytes, but MinIO accepts customer keys only over TLS.
    let customer_key =
        "s3.ssea.name=AES256\ns3.sse.customer.key=xyzzyxyzzyxyzzyxyzzyxyzzyxyzzyxyzzyxyzzyxyw=";
    for (name, extra, reason) in [
        ("absent", "s3.bucket.name=absent", "NoSuchBucket"),
        ("wrong", "aws.secret.access.key=xyzzy", "SignatureDoesNotMatch"),
        ("encrypted", customer_key, "secure connection"),
        ("disk", "store.url=file:///tmp", "http://HOST"),
    ] {
        let lines = format!("{quick_start}\ntopics.dir={name}\n{extra}");
        platform.configure(name, &lines);
        let path = "/connector-plugins/S3Sink/config/validate";
        let (code, validated) = platform.worker().send("PUT", path, Some(&json(name, &lines)));
        let status_path = format!("/connectors/{name}/status");
        let status = until(
            || platform.worker().send("GET", &status_path, None).1,
            |status| status.contains("FAILED"),
        );
        assert!(code == 200 && status.contains(reason), "{code} {status}");
        assert!(name == "encrypted" || validated.contains(reason), "{validated}");
        for response in [status, validated] {
            assert!(
                !response.contains("xyzzy") && !response.contains(bucket::SECRET),
                "{response}"
            );
        }
    }
}

/// Returns records whose schema has an additional field in every third block of ten IDs.
fn rows(ids: Range<u32>) -> impl Iterator<Item = (String, String)> {
    ids.map(|id| {
        let field = |name| format!(r#"{{"field":"{name}","type":"int32"}}"#);
        let (fields, values) = match id / 10 % 3 {
            2 => (format!(",{}", field("new")), r#","new":1"#),
            _ => (String::new(), ""),
        };
        let schema =
            format!(r#"{{"type":"struct","fields":[{},{}{fields}]}}"#, field("id"), field("shop"));
        (
            id.to_string(),
            format!(r#"{{"schema":{schema},"payload":{{"id":{id},"shop":{}{values}}}}}"#, id % 2),
        )
    })
}

fn expect_rows(bucket: &Bucket, count: u32) {
    let ids = |objects: &BTreeMap<String, Vec<u8>>| {
        let rows = objects
            .values()
            .flat_map(|bytes| serde_json::Deserializer::from_slice(bytes).into_iter());
        let id = |row: serde_json::Result<serde_json::Value>| {
            row.expect("valid JSON")["id"].as_u64().expect("an id")
        };
        let mut ids: Vec<u64> = rows.map(id).collect();
        ids.sort_unstable();
        format!("{ids:?}")
    };
    expect(bucket, "topics/rows", ids, &format!("{:?}", Vec::from_iter(0..count)));
}

#[test]
fn each_record_is_stored_once_over_crashes_a_bad_record_and_changing_schemas() {
    let Some(mut bucket) = Bucket::start() else { return };
    let mut platform = Platform::start(&["rows", "large", "dead"]);
    let by_shop = format!(
        "topics=rows\nformat.class=io.confluent.connect.s3.format.json.JsonFormat\nflush.size=37
        partitioner.class=io.confluent.connect.storage.partitioner.FieldPartitioner\npartition.field.name=shop
        rotate.schedule.interval.ms=500\ntimezone=UTC\n{DEAD_LETTERS}"
    );
    let by_shop = sink(&bucket, &by_shop);
    let in_parts = "topics=large\nformat.class=io.confluent.connect.s3.format.bytearray.ByteArrayFormat\nflush.size=14
        value.converter=org.apache.kafka.connect.converters.ByteArrayConverter";
    let large = |letters: Range<char>| {
        letters.map(|letter| (String::new(), letter.to_string().repeat(500_000)))
    };
    platform.write("large", large('a'..'m'));
    platform.configure("large", &sink(&bucket, in_parts));
    platform.write("rows", rows(0..50));
    platform.write("rows", [("bad", r#"{"schema":{"type":"int32"},"payload":7}"#)]);
    platform.write("rows", rows(50..100));
    platform.configure("rows", &by_shop);
    let dead = platform.read("dead", |records| !records.is_empty());
    assert!(headers(&dead[0]).contains("no field shop"), "{dead:?}");
    expect_rows(&bucket, 100);

    platform.write("rows", rows(100..200));
    bucket.server.kill();
    platform.write("rows", rows(200..250));
    bucket.server.restart();
    expect_rows(&bucket, 250);

    platform.write("rows", rows(250..300));
    platform.kill_worker();
    bucket.server.kill();
    platform.start_worker();
    platform.write("large", large('m'..'o'));
    bucket.server.restart();
    expect_rows(&bucket, 300);
    let objects = expect(&bucket, "topics/large", keys, "partition=0/large+0+0000000000.bin");
    let whole: String = large('a'..'o').map(|(_, value)| value + "\n").collect();
    assert!(objects.values().eq([whole.as_bytes()]));
    platform.worker().wait_for_states("rows", "RUNNING,RUNNING");

    // A connector without offsets and with different file boundaries replaces the objects one by
    // one.
    assert_eq!(platform.worker().send("DELETE", "/connectors/rows", None).0, 204);
    platform.configure("again", &format!("{by_shop}\nflush.size=61"));
    platform.write("rows", rows(300..310));
    expect_rows(&bucket, 310);
}

#[test]
fn validation_accepts_the_directories_of_confluent_and_reports_invalid_ones() {
    let Some(bucket) = Bucket::start() else { return };
    let platform = Platform::start(&[]);
    // Validation lists the bucket, so the server must be ready.
    expect(&bucket, "raw", keys, "");
    let base = "topics=t\nflush.size=1\npartition.duration.ms=1000
        format.class=io.confluent.connect.s3.format.json.JsonFormat
        partitioner.class=io.confluent.connect.storage.partitioner.TimeBasedPartitioner";
    for (settings, error_count) in [
        ("topics.dir=raw/\npath.format=/YYYY/ss.SSSZ", 0),
        ("topics.dir=raw/..\npath.format=YYYY", 1),
        ("path.format=year=YYYY", 1),
    ] {
        let body = json("s3", &sink(&bucket, &format!("{base}\n{settings}")));
        let path = "/connector-plugins/S3Sink/config/validate";
        let (_, response) = platform.worker().send("PUT", path, Some(&body));
        assert!(response.contains(&format!(r#""error_count":{error_count},"#)), "{settings}");
    }
}

#[test]
fn a_recreated_topic_does_not_overwrite_the_archive() {
    let Some(bucket) = Bucket::start() else { return };
    let platform = Platform::start(&["rows"]);
    let runtime = Runtime::new().expect("the runtime starts");
    let recreate = |ids| {
        runtime.block_on(platform.node.delete("rows"));
        runtime.block_on(platform.node.create("rows", 1));
        platform.write("rows", rows(ids));
    };
    let settings = "topics=rows\nformat.class=io.confluent.connect.s3.format.json.JsonFormat
        consumer.override.allow.auto.create.topics=false";
    platform.write("rows", rows(0..3));
    platform.configure("rows", &sink(&bucket, settings));
    expect_rows(&bucket, 3);
    recreate(3..9);
    expect_rows(&bucket, 9);

    platform.worker().send("PUT", "/connectors/rows/stop", None);
    platform.worker().wait_for_states("rows", "STOPPED");
    recreate(9..18);
    platform.worker().send("PUT", "/connectors/rows/resume", None);
    expect_rows(&bucket, 18);
}
