//! Every control route, with every feature that a test cluster can enable.

use std::fs;
use std::process::Command;

use ottla_wire::ErrorCode;
use serde_json::json;
use tempfile::TempDir;

use super::TestCluster;
use super::groups::join_classic;
use crate::harness::client::Client;
use crate::harness::node::program;
use crate::harness::wait::until_true;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// The options for object storage. `STORE` stands for a temporary directory.
const OBJECT_STORAGE: &str = "--override remote.log.storage.system.enable=true \
                              --override ottla.remote.storage.url=file://STORE";

/// Objects of another application, also below the prefix that the first reset selects.
const FOREIGN_OBJECTS: [&str; 2] = ["foreign", "reset-1/foreign"];

const DISKLESS: (&str, &str) = ("ottla.diskless.enable", "true");

/// A feature, which applies to the topic `a` in a cluster of two nodes.
struct Feature {
    name: &'static str,
    options: &'static str,
    replicas: i16,
    topic_settings: &'static [(&'static str, &'static str)],
    /// Puts the feature to use in an empty cluster. Returns the other cluster that it needs, if any.
    prepare: fn(&TestCluster) -> Option<TestCluster>,
}

const BASE: Feature = Feature {
    name: "",
    options: OBJECT_STORAGE,
    replicas: 2,
    topic_settings: &[],
    prepare: |_| None,
};

const FEATURES: [Feature; 9] = [
    Feature {
        name: "tiered",
        topic_settings: &[("remote.storage.enable", "true"), ("local.retention.ms", "3600000")],
        ..BASE
    },
    Feature { name: "diskless", replicas: 1, topic_settings: &[DISKLESS], ..BASE },
    Feature { name: "diskless with replicas", topic_settings: &[DISKLESS], ..BASE },
    Feature {
        name: "snapshots",
        topic_settings: &[("ottla.remote.snapshot.enable", "true")],
        ..BASE
    },
    Feature { name: "Iceberg topic", topic_settings: &[("ottla.iceberg.mode", "raw")], ..BASE },
    Feature { name: "fsync", options: "--override ottla.durability=fsync", ..BASE },
    Feature { name: "audit log", options: "--override ottla.audit.enable=true", ..BASE },
    Feature {
        name: "services",
        options: "--with registry,sql,console",
        prepare: start_query,
        ..BASE
    },
    Feature { name: "mirror", options: "", prepare: start_mirror, ..BASE },
];

type Step = fn(&mut Run);

/// The routes, in an order in which each leaves the cluster ready for the next.
const ROUTES: [(&str, Step); 8] = [
    ("faults", Run::inject_faults),
    ("groups", Run::disrupt_group),
    ("clock, within retention", |run| run.advance(DAY_MS)),
    ("leader", Run::move_leader),
    ("kill and start", |run| run.restart_leader("kill")),
    ("stop and start", |run| run.restart_leader("stop")),
    ("clock, beyond retention", Run::expire_records),
    ("reset", Run::reset),
];

#[test]
fn every_route_works_with_every_feature() {
    for feature in &FEATURES {
        let mut run = Run::start(feature);
        for (name, route) in ROUTES {
            println!("{}: {name}", feature.name);
            route(&mut run);
            run.append(1);
            run.check_records();
        }
    }
}

struct Run {
    feature: &'static Feature,
    cluster: TestCluster,
    source: Option<TestCluster>,
    store: TempDir,
    /// The offsets that the topic must have. Each record's value is its offset.
    offsets: std::ops::Range<i64>,
}

impl Run {
    fn start(feature: &'static Feature) -> Self {
        let store = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(store.path().join("reset-1")).expect("the store is writable");
        for key in FOREIGN_OBJECTS {
            fs::write(store.path().join(key), key).expect("the store is writable");
        }
        let options = feature.options.replace("STORE", &store.path().display().to_string());
        let cluster = TestCluster::start(&format!("--nodes 2 {options}"));
        let mut run = Self { feature, cluster, source: None, store, offsets: 0..0 };
        run.prepare();
        run
    }

    fn prepare(&mut self) {
        let Feature { replicas, topic_settings, prepare, .. } = *self.feature;
        self.cluster.client(1).create_replicated("a", 1, replicas, topic_settings);
        self.source = prepare(&self.cluster);
        self.offsets = 0..0;
        assert_eq!(self.leader(1).end_offset("a"), 0);
    }

    fn leader_id(&self, asked_node: i32) -> i32 {
        let id = self.cluster.partition(asked_node, "a").leader_id;
        assert!(id > 0, "the partition has no leader");
        id
    }

    fn leader(&self, asked_node: i32) -> Client {
        self.cluster.client(self.leader_id(asked_node))
    }

    fn append(&mut self, asked_node: i32) {
        let value = self.offsets.end.to_string();
        let appended = self.leader(asked_node).produce("a", &[value.as_bytes()]);
        assert_eq!(appended.expect("a response"), Ok(self.offsets.end));
        self.offsets.end += 1;
    }

    fn check_records(&self) {
        let mut leader = self.leader(1);
        for offset in self.offsets.clone() {
            // A slow read from object storage completes in a later fetch.
            until_true("the record is fetched", || {
                let values = leader.fetch("a", offset).expect("a response").expect("no error");
                values.first().is_some_and(|value| *value == offset.to_string())
            });
        }
    }

    fn inject_faults(&mut self) {
        let fault = self.cluster.fault(json!({"action": "lose-response", "api": "Produce"}));
        assert!(self.leader(1).produce("a", &[b"0"]).is_err());
        self.offsets.end += 1;
        assert_eq!(self.cluster.hits(&fault), 1);
        self.cluster.control("DELETE", &fault, json!({}));
        self.cluster.fault(json!({"action": "disconnect", "count": -1}));
        self.cluster.control("DELETE", "/faults", json!({}));
    }

    fn disrupt_group(&mut self) {
        let coordinator = self.cluster.partition(1, "__consumer_offsets").leader_id;
        let mut client = self.cluster.client(coordinator);
        let heartbeat = join_classic(&mut client, "");
        for (action, error) in
            [("rebalance", ErrorCode::RebalanceInProgress), ("expire", ErrorCode::UnknownMemberId)]
        {
            self.cluster.post(&format!("/groups/a%2Fb/{action}"));
            assert_eq!(client.call(&heartbeat, 2).expect("a response").error_code, error.code());
        }
    }

    fn advance(&self, ms: i64) {
        self.cluster.control("POST", "/clock/advance", json!({ "ms": ms }));
    }

    fn move_leader(&mut self) {
        let node = other_node(self.leader_id(1));
        self.cluster.control("POST", "/topics/a/partitions/0/leader", json!({ "node": node }));
        assert_eq!(self.leader_id(1), node);
    }

    fn restart_leader(&mut self, action: &str) {
        let node = self.leader_id(1);
        self.cluster.post(&format!("/nodes/{node}/{action}"));
        self.append(other_node(node));
        let nodes = self.cluster.control("GET", "/nodes", json!({}));
        assert_eq!(nodes["nodes"][node as usize - 1]["running"], false);
        self.cluster.post(&format!("/nodes/{node}/start"));
    }

    fn expire_records(&mut self) {
        self.advance(30 * DAY_MS);
        let last = self.leader(1).fetch("a", self.offsets.end - 1).expect("a response");
        assert_eq!(last, Err(ErrorCode::OffsetOutOfRange.code()));
        self.offsets.start = self.offsets.end;
    }

    /// Resets the cluster while the features cannot reach any broker.
    fn reset(&mut self) {
        for path in ["/nodes/1/kill", "/nodes/2/kill", "/reset"] {
            self.cluster.post(path);
        }
        self.prepare();
        for key in FOREIGN_OBJECTS {
            assert!(self.store.path().join(key).exists(), "{key} was deleted");
        }
        let log = self.cluster.0.process.output();
        assert!(!log.contains("bad request"), "{log}");
    }
}

fn other_node(node: i32) -> i32 {
    3 - node
}

fn start_query(cluster: &TestCluster) -> Option<TestCluster> {
    let statements = "CREATE STREAM s (v STRING) WITH (kafka_topic='a', value_format='KAFKA');\
                      CREATE STREAM t WITH (value_format='AVRO') AS SELECT * FROM s;";
    let body = json!({ "ksql": statements }).to_string();
    let (status, response) = cluster.request("sql", "POST", "/ksql", &body);
    assert_eq!(status, 200, "{response}");
    None
}

fn start_mirror(cluster: &TestCluster) -> Option<TestCluster> {
    let source = TestCluster::start("--topic mirrored");
    assert_eq!(source.client(1).produce("mirrored", &[b"copied"]).expect("a response"), Ok(0));
    let file = source.0.directory().join("mirror.properties");
    fs::write(&file, format!("bootstrap.servers={}", source.address(1))).expect("written");
    let mut command = Command::new(program());
    command.args(["cluster-mirrors", "--bootstrap-server", cluster.0.bootstrap_servers()]);
    command.args(["--create", "--mirror", "source", "--mirror-config"]).arg(file);
    let output = command.output().expect("the tool starts");
    assert!(output.status.success(), "{output:?}");
    until_true("the record is mirrored", || {
        let fetch = |node| cluster.client(node).fetch("mirrored", 0).expect("a response");
        (1..=2).any(|node| fetch(node).is_ok_and(|values| values == ["copied"]))
    });
    Some(source)
}
