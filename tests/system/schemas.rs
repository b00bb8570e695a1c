//! The schema registry while registries and brokers crash, hang and recover. IDs, versions,
//! deletions and settings must survive, and no ID may be assigned twice.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_serializers::{RegistryClient, RegistryClientConfig, Schema, SchemaType};
use rustix::process::Signal;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::harness::node::{Node, Setup, unique_host};
use crate::harness::service::Service;
use crate::harness::timing::assert_fastest_below;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// Longer than any registry timeout.
const OUTAGE: Duration = Duration::from_secs(32);
/// Number of successful registrations needed to confirm recovery from a fault.
const PROGRESS: usize = 5;

/// Changes that write every kind of record to the topic.
const CHANGES: [(&str, &str, &str); 15] = [
    ("POST", "/subjects/kept-a/versions", r#"{"schema":"\"int\""}"#),
    ("POST", "/subjects/kept-a/versions", r#"{"schema":"\"long\""}"#),
    (
        "POST",
        "/subjects/kept-b/versions",
        r#"{"schemaType":"PROTOBUF","schema":"message A {} message B {}"}"#,
    ),
    (
        "POST",
        "/subjects/kept-b/versions",
        r#"{"schemaType":"PROTOBUF","schema":"message A {} message B {} message C {}"}"#,
    ),
    ("DELETE", "/subjects/kept-b/versions/1", ""),
    ("POST", "/subjects/kept-deleted/versions", r#"{"schemaType":"JSON","schema":"{}"}"#),
    ("DELETE", "/subjects/kept-deleted", ""),
    ("POST", "/contexts/.eu/subjects/kept-a/versions", r#"{"schema":"\"bytes\""}"#),
    ("PUT", "/config", r#"{"compatibility":"FORWARD"}"#),
    ("PUT", "/config", r#"{"compatibility":"FULL"}"#),
    ("PUT", "/config/kept-a", r#"{"compatibility":"NONE","normalize":true}"#),
    ("PUT", "/mode/kept-b", r#"{"mode":"READONLY"}"#),
    ("POST", "/subjects/gone/versions", r#"{"schema":"\"double\""}"#),
    ("DELETE", "/subjects/gone", ""),
    ("DELETE", "/subjects/gone?permanent=true", ""),
];

/// Queries that cover all state that must survive.
const QUERIES: [&str; 8] = [
    "/schemas?deleted=true&subjectPrefix=kept",
    "/schemas?deleted=true&subjectPrefix=:.eu:",
    "/subjects?deletedOnly=true&subjectPrefix=kept",
    "/subjects?deleted=true&subjectPrefix=gone",
    "/config",
    "/config/kept-a",
    "/mode",
    "/mode/kept-b",
];

/// Two registries that share a topic.
struct Registries {
    parts: [Service; 2],
    setup: Setup,
    node: Option<Node>,
    runtime: Runtime,
}

impl Registries {
    fn start() -> Registries {
        let settings = [
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.min.session.timeout.ms", "1000"),
            ("transaction.state.log.num.partitions", "3"),
            ("log.cleaner.backoff.ms", "100"),
            ("log.initial.task.delay.ms", "100"),
        ];
        let setup = settings.iter().fold(Setup::new(), |setup, (key, value)| setup.set(key, value));
        let node = Some(setup.start());
        let topic = ["--create", "--topic", "_schemas", "--partitions", "1"];
        let configs = [
            "cleanup.policy=compact",
            "segment.ms=100",
            "min.cleanable.dirty.ratio=0.01",
            "delete.retention.ms=0",
        ];
        let configs = configs.iter().flat_map(|config| ["--config", config]);
        let arguments: Vec<&str> = topic.into_iter().chain(configs).collect();
        Tools::at(&setup, setup.address().port(), "")
            .run("topics", &arguments)
            .expect("creation succeeds");
        let parts = ["first", "second"].map(|name| {
            let address = SocketAddrV4::new(unique_host(), 8081);
            let settings = format!(
                "kafkastore.bootstrap.servers=PLAINTEXT://{}\nkafkastore.request.timeout.ms=2000\n\
                 kafkagroup.session.timeout.ms=1000\nkafkagroup.heartbeat.interval.ms=200\n",
                setup.address()
            );
            let mut part = Service::registry(&setup.directory().join(name), address, &settings);
            part.start();
            part
        });
        Registries { parts, setup, node, runtime: Runtime::new().expect("the runtime starts") }
    }

    /// Waits until both registries agree on all queries, and returns the responses.
    #[track_caller]
    fn inventory(&self) -> Vec<String> {
        until("both registries say the same", || {
            let [first, second] = self.parts.each_ref().map(|part| {
                QUERIES.map(|path| format!("{path}: {}", part.request_ok("GET", path, ""))).to_vec()
            });
            (first == second).then_some(first)
        })
    }

    fn config<T>(&self, client: impl FnOnce(&str) -> T) -> T {
        client(&self.setup.address().to_string())
    }

    /// Writes a record directly to the topic, as another program might.
    fn write(&self, key: &str, value: &str) {
        let key = key.to_owned();
        let value = value.to_owned();
        let config = self.config(ProducerConfig::new);
        self.runtime.block_on(async {
            let producer = Producer::new(config).expect("valid settings");
            let record =
                ProducerRecord { key: Some(key.into()), ..ProducerRecord::new("_schemas", value) };
            producer
                .send(record)
                .await
                .expect("the record is queued")
                .await
                .expect("the write succeeds");
        });
    }

    /// Returns the topic's keys in order, up to the key that contains `last`.
    fn keys_to(&self, last: &str) -> Vec<String> {
        let config = self.config(|servers| ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            ..ConsumerConfig::new(servers, None)
        });
        self.runtime.block_on(async {
            let mut consumer = Consumer::new(config).expect("valid settings");
            consumer
                .assign(&[ottla_client::TopicPartition::new("_schemas", 0)])
                .await
                .expect("the entry exists");
            let mut keys: Vec<String> = Vec::new();
            while !keys.last().is_some_and(|key| key.contains(last)) {
                let record = consumer.recv().await.expect("a record");
                let key = record.key.as_deref().unwrap_or_default();
                keys.push(String::from_utf8_lossy(key).into_owned());
            }
            keys
        })
    }

    /// Waits until compaction has removed the older of two configuration records. Further writes
    /// make the segments roll.
    #[track_caller]
    fn compacted(&self) {
        let mut number = 0;
        until_true("the topic is compacted", || {
            number += 1;
            let last = format!("other-{number}");
            self.parts[0].request_ok(
                "PUT",
                &format!("/config/{last}"),
                r#"{"compatibility":"NONE"}"#,
            );
            let keys = self.keys_to(&format!("\"{last}\""));
            let is_global = |key: &&String| key.contains("CONFIG") && key.contains("null");
            keys.iter().filter(is_global).count() == 1
        });
    }
}

/// A client that registers schemas one after another, retrying each until it is acknowledged.
struct Registrations {
    client: JoinHandle<BTreeMap<String, i32>>,
    count: Arc<AtomicUsize>,
    should_stop: Arc<AtomicBool>,
}

impl Registrations {
    fn start(registries: &Registries) -> Registrations {
        let urls = registries.parts.each_ref().map(|part| format!("http://{}", part.address));
        let config = RegistryClientConfig {
            timeout: Duration::from_secs(4),
            ..RegistryClientConfig::new(&urls.join(","))
        };
        let count = Arc::<AtomicUsize>::default();
        let should_stop = Arc::<AtomicBool>::default();
        let counted = Arc::clone(&count);
        let ends = Arc::clone(&should_stop);
        let client = thread::spawn(move || {
            let runtime = Runtime::new().expect("the runtime starts");
            let client = RegistryClient::new(config).expect("valid addresses");
            let mut ids = BTreeMap::new();
            while !ends.load(Ordering::Relaxed) {
                let name = format!("live-{}", ids.len());
                let text = format!(r#"{{"type":"fixed","name":"F{}","size":1}}"#, ids.len());
                let schema = Schema::new(SchemaType::Avro, text);
                match runtime.block_on(client.register(&name, &schema, false)) {
                    Ok(id) => {
                        ids.insert(name, id);
                        counted.fetch_add(1, Ordering::Relaxed);
                    }
                    Err(error) => assert!(error.is_outage(), "{name}: {error}"),
                }
                // Leave CPU time for the servers.
                thread::sleep(Duration::from_millis(20));
            }
            ids
        });
        Registrations { client, count, should_stop }
    }

    /// Waits until some more schemas are registered.
    #[track_caller]
    fn wait_for_progress(&self) {
        let expected = self.count.load(Ordering::Relaxed) + PROGRESS;
        until_true("schemas are registered", || {
            assert!(!self.client.is_finished(), "the client has failed");
            self.count.load(Ordering::Relaxed) >= expected
        });
    }

    /// Stops the client and returns the IDs by subject.
    fn end(self) -> BTreeMap<String, i32> {
        self.should_stop.store(true, Ordering::Relaxed);
        self.client.join().expect("the client should not fail")
    }
}

/// Performs a rolling restart of both registries.
fn restart(registries: &mut Registries, end: fn(&mut Service)) {
    for part in &mut registries.parts {
        end(part);
        part.start();
    }
}

#[test]
fn schemas_stay_whatever_happens_to_registries_and_brokers() {
    let mut registries = Registries::start();
    let mut assigned_ids = BTreeSet::new();
    for (method, path, body) in CHANGES {
        let response = registries.parts[0].request_ok(method, path, body);
        let response: Value = serde_json::from_str(&response).expect("valid JSON");
        if let Some(id) = response["id"].as_i64().filter(|_| !path.starts_with("/contexts")) {
            assert!(assigned_ids.insert(id), "{id} was assigned twice");
        }
    }
    let expected = registries.inventory();
    let registrations = Registrations::start(&registries);
    registrations.wait_for_progress();
    let check = |registries: &Registries, event: &str| {
        registrations.wait_for_progress();
        assert_eq!(registries.inventory(), expected, "after {event}");
    };

    restart(&mut registries, |part| part.process.stop());
    check(&registries, "restarts");
    restart(&mut registries, |part| part.process.kill());
    check(&registries, "crashes");
    for hanging in 0..2 {
        registries.parts[hanging].process.signal(Signal::STOP);
        // Only one registry is the writer, and the other must not wait for it while it hangs.
        let body = r#"{"compatibility":"NONE"}"#;
        registries.parts[1 - hanging].request_ok("PUT", "/config/hanging", body);
        registrations.wait_for_progress();
        registries.parts[hanging].process.signal(Signal::CONT);
        check(&registries, "a take-over");
    }

    registries.compacted();
    restart(&mut registries, |part| part.process.kill());
    check(&registries, "compaction");

    let key = r#"{"keytype":"SCHEMA","subject":"kept-a","version":3,"magic":1}"#;
    registries.write(key, "no schema");
    registries.write("no key", "no schema");
    assert_fastest_below(OUTAGE / 2, || {
        // The rolling restart also gives every attempt the same writer.
        restart(&mut registries, |part| part.process.stop());
        check(&registries, "unreadable records");

        registries.node.take().expect("the process is running").kill();
        let started_at = Instant::now();
        for part in &registries.parts {
            assert_eq!(part.request_ok("GET", "/schemas/ids/1/schema", ""), "\"int\"");
            let status = |path| part.request("GET", path, "").map(|(status, _)| status);
            assert_eq!(status("/subjects/unknown/versions"), Some(404));
            // Without the brokers, an instance cannot know whether an ID has just been registered.
            assert_eq!(status("/schemas/ids/99999"), Some(500));
        }
        // A client's pending write is waiting for the brokers, which must not delay the shutdown.
        registries.parts[0].process.stop();
        let elapsed = started_at.elapsed();
        thread::sleep(OUTAGE.saturating_sub(elapsed));
        registries.node = Some(registries.setup.start());
        registries.parts[0].start();
        check(&registries, "an outage of the cluster");
        elapsed
    });

    let ids = registrations.end();
    for id in ids.values() {
        assert!(assigned_ids.insert(i64::from(*id)), "{id} was assigned twice");
    }
    let version = registries.parts[1].request_ok(
        "POST",
        "/subjects/kept-a/versions",
        r#"{"schema":"\"float\""}"#,
    );
    assert!(
        version.contains("\"version\":4"),
        "the unreadable version keeps its number: {version}"
    );
    for part in &registries.parts {
        let all = part.request_ok("GET", "/schemas?subjectPrefix=live", "");
        let all: Vec<Value> = serde_json::from_str(&all).expect("a list");
        let found = |schema: &Value| {
            assert_eq!(schema["version"], 1, "{schema}");
            (schema["subject"].as_str().unwrap_or_default().to_owned(), schema["id"].as_i64())
        };
        let found: BTreeMap<String, Option<i64>> = all.iter().map(found).collect();
        for (subject, id) in &ids {
            assert_eq!(found.get(subject), Some(&Some(i64::from(*id))), "{subject}");
        }
    }
}
