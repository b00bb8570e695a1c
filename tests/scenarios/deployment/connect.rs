//! A Connect pipeline: a sink that writes events to a file, and a source that reads another file.

use std::path::Path;

use harness::service::Service;
use harness::test_cluster::TestCluster;
use harness::wait::until_true;
use serde_json::{Value, json};

use super::{SINK_FILE, SOURCE_FILE};
use crate::scenario::{Deployment, Output};
use crate::topics::EVENTS;

pub fn settings(deployment: &Deployment, cluster: &TestCluster) -> String {
    let exactly_once = if deployment.is_exactly_once { "enabled" } else { "disabled" };
    format!(
        "bootstrap.servers={}
         group.id=workers
         key.converter=org.apache.kafka.connect.storage.StringConverter
         value.converter=org.apache.kafka.connect.storage.StringConverter
         config.storage.topic=connect-configs
         config.storage.replication.factor=-1
         offset.storage.topic=connect-offsets
         offset.storage.replication.factor=-1
         offset.storage.partitions=1
         status.storage.topic=connect-statuses
         status.storage.replication.factor=-1
         status.storage.partitions=1
         offset.flush.interval.ms=200
         exactly.once.source.support={exactly_once}
         scheduled.rebalance.max.delay.ms=0
         session.timeout.ms=4000
         heartbeat.interval.ms=300
         consumer.session.timeout.ms=4000
         consumer.heartbeat.interval.ms=300
         consumer.isolation.level=read_committed
         consumer.metadata.max.age.ms=1000",
        cluster.bootstrap_servers(),
    )
}

pub fn deploy(worker: &Service, deployment: &Deployment, directory: &Path) {
    for output in &deployment.outputs {
        let config = if *output == Output::Copied {
            json!({
                "connector.class": "FileStreamSink",
                "topics": EVENTS,
                "file": directory.join(SINK_FILE),
            })
        } else {
            json!({
                "connector.class": "FileStreamSource",
                "topic": output.name(),
                "file": directory.join(SOURCE_FILE),
            })
        };
        put(worker, &format!("/connectors/{}/config", output.name()), &config.to_string());
    }
}

pub fn set_paused(worker: &Service, deployment: &Deployment, is_paused: bool) {
    let action = if is_paused { "pause" } else { "resume" };
    for output in &deployment.outputs {
        put(worker, &format!("/connectors/{}/{action}", output.name()), "");
    }
}

pub fn pause_difference(worker: &Service, deployment: &Deployment) -> Option<String> {
    deployment.outputs.iter().find_map(|output| {
        let response = worker.request("GET", &format!("/connectors/{}/status", output.name()), "");
        let (_, body) = response.unwrap_or_default();
        let status: Value = serde_json::from_str(&body).unwrap_or_default();
        (status["tasks"][0]["state"] != "PAUSED").then(|| format!("the status is {body}"))
    })
}

/// Repeats an idempotent request until it succeeds, because a worker rejects it during a rebalance.
#[track_caller]
fn put(worker: &Service, path: &str, body: &str) {
    until_true(path, || worker.request("PUT", path, body).is_some_and(|(status, _)| status < 300));
}
