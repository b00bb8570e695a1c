//! Two clusters, and `ottla cluster-mirrors` against either of them.

use std::fs;

use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

const SETTINGS: &str = "mirror.metadata.refresh.interval.ms=500\ngroup.initial.rebalance.delay.ms=0\n\
    offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\nshare.coordinator.state.topic.replication.factor=1\n\
    share.coordinator.state.topic.min.isr=1\nshare.coordinator.state.topic.num.partitions=1\n";

/// Two running clusters with different IDs. The mirror between them is named `m`.
pub struct Pair {
    pub source: Cluster,
    pub destination: Cluster,
}

/// The result of a tool.
#[derive(Debug)]
pub struct Run {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Starts a cluster whose controller is node 1. `adjust` can change each node's setup.
#[track_caller]
pub fn start_cluster(nodes: usize, settings: &str, adjust: impl Fn(Setup) -> Setup) -> Cluster {
    let settings = format!("{SETTINGS}{settings}");
    let mut cluster = Cluster::unformatted(nodes, 1, &settings, |_, setup| adjust(setup));
    cluster.start_together(&(1..).take(nodes).collect::<Vec<_>>());
    cluster
}

impl Pair {
    /// Starts two single nodes with these additional configuration lines, without a mirror.
    #[track_caller]
    pub fn start(settings: &str) -> Pair {
        let start = || start_cluster(1, settings, |setup| setup);
        Pair { source: start(), destination: start() }
    }

    /// Swaps the roles, for the way back.
    pub fn reversed(self) -> Pair {
        Pair { source: self.destination, destination: self.source }
    }

    /// Creates the mirror, with these lines after `bootstrap.servers` in its file.
    #[track_caller]
    pub fn create(&self, settings: &str) -> Run {
        self.configure("--create", settings).success()
    }

    /// Runs `--create` or `--alter`.
    pub fn configure(&self, action: &str, settings: &str) -> Run {
        let path = self.destination.setup(1).directory().join("mirror.properties");
        let text = format!("bootstrap.servers={}\n{settings}", self.source.bootstrap());
        fs::write(&path, text).expect("the directory is writable");
        self.run(&format!("{action} --mirror m --mirror-config {}", path.display()))
    }

    /// Runs the tool against the destination. Spaces separate the arguments.
    pub fn run(&self, arguments: &str) -> Run {
        let mut command = self.destination.setup(1).command();
        command.args(["cluster-mirrors", "--bootstrap-server", &self.destination.bootstrap()]);
        let output = command.args(arguments.split(' ')).output().expect("the tool starts");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Run {
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Returns a topic's rows in `--describe --json`.
    #[track_caller]
    pub fn describe(&self, topic: &str) -> Vec<Value> {
        let json = self.run("--describe --json").success().stdout;
        let rows: Vec<Value> = serde_json::from_str(&json).expect("a JSON array");
        rows.into_iter().filter(|row| row["topic"] == topic).collect()
    }

    /// Waits until a topic has rows and all of them match.
    #[track_caller]
    pub fn wait_for(&self, topic: &str, matches: impl Fn(&Value) -> bool) -> Vec<Value> {
        retry(WAIT_TIMEOUT, || {
            let rows = self.describe(topic);
            let is_done = !rows.is_empty() && rows.iter().all(&matches);
            if is_done { Ok(rows) } else { Err(format!("{topic}: {}", Value::from(rows))) }
        })
    }

    /// Waits until the destination has all of a topic's records.
    #[track_caller]
    pub fn wait_until_copied(&self, topic: &str) -> Vec<Value> {
        self.wait_for(topic, |row| row["state"] == "MIRRORING" && row["lag"] == 0)
    }
}

impl Run {
    /// Asserts that the exit code is 0.
    #[track_caller]
    pub fn success(self) -> Run {
        assert_eq!(self.code, Some(0), "{self:?}");
        self
    }

    /// Asserts that the exit code is 1.
    #[track_caller]
    pub fn failure(self) -> Run {
        assert_eq!(self.code, Some(1), "{self:?}");
        self
    }

    /// Asserts that one of the outputs contains `text`.
    #[track_caller]
    pub fn prints(self, text: &str) -> Run {
        assert!(
            self.stdout.contains(text) || self.stderr.contains(text),
            "no {text:?} in {self:?}"
        );
        self
    }
}
