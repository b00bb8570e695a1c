//! Tests task warnings and preflight checks.

use std::fs;

use ottla_connect::Plugins;
use ottla_connect::api::config::Properties;
use ottla_connect::api::{BoxFuture, ConnectError, SourceConnector, SourceOffsets, SourceTask};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::in_process::{in_process_worker, own_connector};
use super::worker::{Worker, request};
use crate::clients::node::{Node, ottla};
use crate::clients::stores::{output, until};

fn configure(worker: &Worker, name: &str, config: &Value) {
    let path = format!("/connectors/{name}/config");
    until(
        || worker.send("PUT", &path, Some(&config.to_string())).1,
        |response| response.contains("\"tasks\""),
    );
}

fn wait_for_status(worker: &Worker, name: &str, holds: impl Fn(&str) -> bool) -> String {
    until(|| worker.send("GET", &format!("/connectors/{name}/status"), None).1, holds)
}

#[test]
fn warnings_reach_all_workers_the_metrics_and_ottla_status() {
    let node = Node::start();
    let directory = TempDir::new().unwrap();
    let input = directory.path().join("xyzzy.txt");
    // `ottla status` finds the status topic by MirrorMaker's naming.
    let settings = [
        "group.id=a-mm2",
        "status.storage.topic=mm2-status.a.internal",
        "config.providers=env",
        "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
    ];
    let environment = [("INPUT", input.to_str().unwrap())];
    let workers = ["first", "second"]
        .map(|name| Worker::join_with(&node, directory.path(), name, &settings, &environment));
    let worker = &workers[0];
    let source = json!({
        "connector.class": "FileStreamSource", "file": "${env:INPUT}", "topic": "lines",
        "value.converter": "StringConverter",
    });
    let sink = json!({
        "connector.class": "FileStreamSink", "topics": "lines", "errors.tolerance": "all",
        "flush.size": "3",
    });
    configure(worker, "in", &source);
    for worker in &workers {
        wait_for_status(worker, "in", |status| status.contains("[hidden]: no such file"));
    }
    fs::write(&input, "xyzzy 1\nxyzzy 2\n").unwrap();
    wait_for_status(worker, "in", |status| !status.contains("warnings"));

    configure(worker, "out", &sink);
    for worker in &workers {
        let status = wait_for_status(worker, "out", |status| status.contains("\"count\":2"));
        assert!(status.contains("VALUE_CONVERTER") && !status.contains("xyzzy"), "{status}");
    }
    let metrics = workers.each_ref().map(|worker| worker.send("GET", "/metrics", None).1).concat();
    for sample in [
        r#"ottla_connect_task_skipped_total{connector="out",task="0"} 2"#,
        r#"ottla_connect_task_warnings{connector="out",task="0",kind="condition"} 1"#,
    ] {
        assert_eq!(metrics.matches(sample).count(), 1, "{metrics}");
    }
    let screen = output(ottla().args(["status", "--bootstrap-server", &node.address]));
    for finding in
        ["group a-mm2 runs connector out, which has skipped data 2 times", "no effect: flush.size"]
    {
        assert!(screen.contains(finding), "{screen}");
    }
    let (code, response) = worker.send("POST", "/connectors/out/restart?onlyFailed=true", None);
    assert!(code == 202 && !response.contains("warnings"), "{response}");

    let mut checked = source;
    checked["name"] = "in".into();
    checked["offsets.storage.topic"] = "own-offsets".into();
    let path = "/connector-plugins/FileStreamSource/config/validate";
    let (_, response) = worker.send("PUT", path, Some(&checked.to_string()));
    assert!(response.contains("\"error_count\":0"), "{response}");
    let topics = output(ottla().args(["topics", "--list", "--bootstrap-server", &node.address]));
    assert!(topics.contains("lines") && !topics.contains("own-offsets"), "{topics}");
}

#[test]
fn file_connectors_report_what_they_cannot_copy() {
    let node = Node::start();
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name);
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    fs::write(path("in.txt"), b"a long line \xff\n").unwrap();
    std::os::unix::fs::symlink(path("in.txt"), path("link.log")).unwrap();
    for (name, file) in [("single", "in.txt"), ("pattern", "*.log")] {
        let config =
            json!({"connector.class": "FileStreamSource", "file": path(file), "topic": name});
        configure(&worker, name, &config);
    }
    wait_for_status(&worker, "pattern", |status| status.contains("symbolic link"));
    fs::remove_file(path("link.log")).unwrap();
    wait_for_status(&worker, "pattern", |status| !status.contains("symbolic link"));
    wait_for_status(&worker, "single", |status| status.contains("not UTF-8"));
    fs::write(path("in.txt"), "short\n").unwrap();
    let offsets = || worker.send("GET", "/connectors/single/offsets", None).1;
    until(offsets, |offsets| offsets.contains("\"position\":6"));
    fs::rename(path("in.txt"), path("in.old")).unwrap();
    fs::write(path("in.txt"), "new\n").unwrap();
    until(offsets, |offsets| offsets.contains("\"position\":4"));
    let sink = json!({
        "connector.class": "FileStreamSink", "topics": "single", "file": path("out.txt"),
        "value.converter": "ByteArrayConverter",
    });
    configure(&worker, "sink", &sink);
    let written = || fs::read_to_string(path("out.txt")).unwrap_or_default();
    until(written, |written| written.contains("short") && written.contains("new"));
}

/// A source whose preflight check reports the number of offsets that it was given.
struct Checked;

own_connector!(Checked, "com.acme.CheckedConnector");

impl SourceConnector for Checked {
    fn start<'a>(
        &'a self,
        _: &'a Properties,
        _: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        unreachable!("the connector is stopped")
    }

    fn preflight<'a>(
        &'a self,
        _: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        let problem = ("undefined".to_owned(), format!("found {} offsets", offsets.all().len()));
        Box::pin(async { Ok(vec![problem]) })
    }
}

#[test]
fn preflight_checks_see_stored_offsets_and_run_only_for_valid_configurations() {
    let node = Node::start();
    let directory = TempDir::new().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let plugins = Plugins::default().with_source(Checked);
    let worker = runtime.block_on(in_process_worker(&node, directory.path(), plugins));
    let send = |method: &str, path: &str, body: Value| {
        let response =
            request(worker.address(), method, path, Some(&body.to_string()), &[]).unwrap();
        assert!(response.status < 300, "{}", response.body);
        response.body
    };
    let config = json!({"connector.class": "Checked"});
    send(
        "POST",
        "/connectors",
        json!({"name": "old", "initial_state": "STOPPED", "config": config}),
    );
    let offset = json!({"partition": {"table": "t"}, "offset": {"row": 1}});
    send("PATCH", "/connectors/old/offsets", json!({"offsets": [offset]}));
    for (name, tasks, expected) in [
        ("old", "1", "found 1 offsets"),
        ("new", "1", "found 0 offsets"),
        ("old", "0", "at least 1"),
    ] {
        let config = json!({"name": name, "connector.class": "Checked", "tasks.max": tasks});
        let response = send("PUT", "/connector-plugins/Checked/config/validate", config);
        assert!(
            response.contains("\"error_count\":1") && response.contains(expected),
            "{response}"
        );
    }
    runtime.block_on(worker.stop());
}

#[test]
fn validation_can_stay_offline_and_every_connector_can_be_deleted() {
    let node = Node::start();
    let directory = TempDir::new().unwrap();
    let worker =
        Worker::start(&node, directory.path(), &["ottla.validation.connect.enable=false"], &[]);
    let config = json!({
        "name": "..", "connector.class": "Postgres", "topic.prefix": "p", "database.user": "u",
        "database.dbname": "d", "database.hostname": directory.path(),
    });
    let path = "/connector-plugins/Postgres/config/validate";
    let (_, response) = worker.send("PUT", path, Some(&config.to_string()));
    assert!(response.contains(r#""error_count":0"#), "{response}");

    let creation = json!({"name": "..", "config": config}).to_string();
    for name in ["%2E%2E", ".."] {
        assert_eq!(worker.send("POST", "/connectors", Some(&creation)).0, 201);
        assert_eq!(worker.send("DELETE", &format!("/connectors/{name}"), None).0, 204);
    }
}
