//! Startup, reset and exit.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use ottla_wire::ErrorCode;
use ottla_wire::messages::{FindCoordinatorRequest, InitProducerIdRequest};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::json;

use super::{TestCluster, command, read_line};
use crate::harness::client::Client;
use crate::harness::node::program;
use crate::harness::service::request;
use crate::harness::wait::{until, until_true};

fn is_empty(directory: &Path) -> bool {
    directory.read_dir().expect("the directory exists").next().is_none()
}

fn user_topics(cluster: &TestCluster) -> Vec<(String, usize)> {
    let topics = cluster.metadata(1).topics.into_iter();
    let topics = topics.map(|topic| (topic.name.expect("a name"), topic.partitions.len()));
    let mut topics: Vec<_> = topics.filter(|(name, _)| !name.starts_with('_')).collect();
    topics.sort();
    topics
}

fn new_producer_id(cluster: &TestCluster) -> i64 {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    until("a producer ID", || {
        let response = cluster.client(1).call(&request, 4).expect("the node responds");
        (response.error_code == 0).then_some(response.producer_id)
    })
}

#[test]
fn cluster_is_usable_when_the_line_is_printed() {
    let cluster = TestCluster::start("--nodes 3 --topic a --topic b:4 --override num.partitions=7");
    let mut keys: Vec<_> = cluster.0.addresses.as_object().expect("an object").keys().collect();
    keys.sort();
    assert_eq!(keys, ["bootstrap_servers", "cluster_id", "control"]);
    assert_eq!(user_topics(&cluster), [("a".to_owned(), 1), ("b".to_owned(), 4)]);
    for node in 1..=3 {
        let metadata = cluster.metadata(node);
        assert_eq!(metadata.brokers.len(), 3);
        assert_eq!(metadata.cluster_id.as_deref(), cluster.0.addresses["cluster_id"].as_str());
        for key_type in [0, 1] {
            let request =
                FindCoordinatorRequest { key: "k".into(), key_type, ..Default::default() };
            assert_eq!(cluster.client(node).call(&request, 3).expect("a response").error_code, 0);
        }
    }
    let partition = cluster.partition(1, "a");
    assert_eq!(partition.isr_nodes.len(), 3);
    let mut leader = cluster.client(partition.leader_id);
    assert_eq!(leader.produce("a", &[b"first"]).expect("a response"), Ok(0));
    leader.create_replicated("defaults", -1, -1, &[]);
    until_true("the topic has the overridden partition count", || {
        user_topics(&cluster).contains(&("defaults".to_owned(), 7))
    });
}

#[test]
fn closed_input_and_signals_end_the_cluster_and_remove_its_data() {
    for signal in [None, Some(Signal::TERM), Some(Signal::INT)] {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut child = command("--topic a", directory.path()).spawn().expect("the command starts");
        read_line(&mut child);
        assert!(!is_empty(directory.path()));
        match signal {
            Some(signal) => kill_process(Pid::from_child(&child), signal).expect("sent"),
            None => drop(child.stdin.take()),
        }
        let status = until("the process exits", || child.try_wait().expect("a status"));
        assert!(status.success(), "{signal:?}: {status}");
        assert!(is_empty(directory.path()), "{signal:?}");
        let mut rest = String::new();
        child.stdout.take().expect("a pipe").read_to_string(&mut rest).expect("text");
        assert_eq!(rest, "");
    }
}

#[test]
fn twenty_clusters_leave_nothing_behind_when_their_parents_are_killed() {
    // The shell holds the only write end of the cluster's standard input, as a test process would.
    const PARENT: &str = r#"coproc { exec "$0" test-cluster --nodes "$1" --topic a; }
        read -r line <&"${COPROC[0]}"
        echo "{\"pid\": $COPROC_PID, \"line\": $line}"
        read -r"#;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let start = |number: usize| {
        let mut parent = Command::new("bash");
        parent.args(["-c", PARENT]).arg(program()).arg((1 + number % 3).to_string());
        parent.env("TMPDIR", directory.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        parent.process_group(0).spawn().expect("bash starts")
    };
    let mut parents: Vec<_> = (0..20).map(start).collect();
    let clusters: Vec<_> = parents.iter_mut().map(read_line).collect();
    assert_eq!(directory.path().read_dir().expect("readable").count(), 20);
    for cluster in &clusters {
        let servers = cluster["line"]["bootstrap_servers"].as_str().expect("a string");
        let address = servers.split(',').next().expect("a node").parse().expect("an address");
        assert!(Client::connect(address).is_responsive());
    }

    for (number, parent) in parents.iter_mut().enumerate() {
        // Tools such as `timeout` kill the whole group.
        let kill = if number % 2 == 0 { kill_process } else { kill_process_group };
        kill(Pid::from_child(parent), Signal::KILL).expect("the parent is running");
        parent.wait().expect("a status");
    }

    for cluster in &clusters {
        // An orphan remains a zombie until its new parent reaps it.
        let status = format!("/proc/{}/status", cluster["pid"]);
        until_true("the cluster exits", || {
            std::fs::read_to_string(&status).ok().is_none_or(|text| text.contains("(zombie)"))
        });
    }
    assert!(is_empty(directory.path()));
}

#[test]
fn failed_start_explains_itself_and_leaves_nothing() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("an address").port();
    for (arguments, expected) in [
        (format!("--port {port}").as_str(), "omit --port"),
        ("--nodes 0", "1 to 15 nodes"),
        ("--with registry,kafka", "unknown service \"kafka\""),
        ("--topic a:0", "positive integer"),
        ("--topic a --override default.replication.factor=2", "INVALID_REPLICATION_FACTOR"),
        ("--override listeners=PLAINTEXT://:1", "use --port"),
        (
            "--override allow.everyone.if.no.acl.found=true \
             --override authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users",
        ),
        ("--override log.dirs=a,b", "set TMPDIR"),
        ("--override ottla.iceberg.listener=127.0.0.1:0", "writes no Iceberg tables"),
        ("--override num.partitions=many", "num.partitions"),
        ("--override offsets.topic.replication.factor=2", "cannot create __consumer_offsets"),
        ("--override listener.security.protocol.map=PLAINTEXT:SSL", "cannot start node 1"),
    ] {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let output = command(arguments, directory.path()).output().expect("the command starts");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{arguments}: {errors}");
        assert!(errors.contains(expected), "{arguments}: {errors}");
        assert!(output.stdout.is_empty() && is_empty(directory.path()), "{arguments}");
    }
}

#[test]
fn reset_empties_the_cluster_and_keeps_its_addresses() {
    let cluster = TestCluster::start("--nodes 2 --topic a --with registry,sql,console");
    let schema = json!({"schema": "\"string\""}).to_string();
    let statement =
        |text: &str| cluster.request("sql", "POST", "/ksql", &json!({"ksql": text}).to_string());
    let stream = "CREATE STREAM s (v STRING) WITH (kafka_topic='s', partitions=1, value_format='AVRO');\
                  CREATE STREAM t AS SELECT * FROM s;";
    assert_eq!(cluster.request("schema_registry", "POST", "/subjects/x/versions", &schema).0, 200);
    assert_eq!(statement(stream).0, 200);
    let fault = cluster.fault(json!({"action": "disconnect", "api": "Metadata", "count": -1}));
    cluster.post("/nodes/2/kill");

    cluster.post("/reset");

    assert_eq!(user_topics(&cluster), []);
    assert_eq!(
        cluster.metadata(2).cluster_id.as_deref(),
        cluster.0.addresses["cluster_id"].as_str()
    );
    assert_eq!(cluster.request("control", "GET", &fault, "").0, 404);
    assert_eq!(cluster.request("schema_registry", "GET", "/subjects", ""), (200, json!([])));
    assert_eq!(statement("SHOW QUERIES;").1[0]["queries"], json!([]));
    assert_eq!(statement(stream).0, 200);
    let console = request(cluster.http_address("console"), "GET", "/topics", "");
    assert_eq!(console.map(|(status, _)| status), Some(200));
}

#[test]
fn producer_ids_are_not_reused_after_a_reset() {
    let cluster = TestCluster::start("");
    let before = new_producer_id(&cluster);
    cluster.post("/reset");
    assert!(new_producer_id(&cluster) > before);
}

#[test]
fn resets_and_kills_release_threads_and_descriptors() {
    let cluster = TestCluster::start("--nodes 2");
    let count = |name: &str| {
        std::fs::read_dir(format!("/proc/{}/{name}", cluster.0.process.child().id()))
            .expect("a process")
            .count()
    };
    let round = || {
        cluster.client(1).create_replicated("a", 5, 2, &[]);
        cluster.post("/nodes/1/kill");
        cluster.post("/nodes/1/start");
        cluster.post("/reset");
    };
    round();
    let (threads, descriptors) = (count("task"), count("fd"));
    (0..10).for_each(|_| round());
    until_true("the killed nodes are gone", || {
        count("task") < threads + 10 && count("fd") < descriptors + 10
    });
}

#[test]
fn faults_spare_replication_and_the_services() {
    let cluster = TestCluster::start("--nodes 2 --topic a --with registry");
    let leader = cluster.partition(1, "a").leader_id;
    let fault = cluster.fault(json!({"action": "disconnect", "api": "Fetch", "count": -1}));
    assert_eq!(cluster.client(leader).produce("a", &[b"replicated"]).expect("a response"), Ok(0));
    cluster.fault(json!({"action": "error", "error": "POLICY_VIOLATION", "count": -1}));
    let schema = json!({"schema": "\"string\""}).to_string();
    assert_eq!(cluster.request("schema_registry", "POST", "/subjects/x/versions", &schema).0, 200);
    assert_eq!(cluster.hits(&fault), 0);
    let rejected = cluster.client(leader).produce("a", &[b"rejected"]).expect("a response");
    assert_eq!(rejected, Err(ErrorCode::PolicyViolation.code()));
}

#[test]
fn control_interface_rejects_bad_requests_by_name() {
    let cluster = TestCluster::start("--topic a");
    for (method, path, body, status, expected) in [
        ("POST", "/faults", r#"{"action":"disconnect","topik":"a"}"#, 400, "topik"),
        ("POST", "/faults", r#"{"action":"explode"}"#, 400, "explode"),
        ("POST", "/faults", "{", 400, "invalid body"),
        ("GET", "/faults/7", "", 404, "fault 7"),
        ("POST", "/nodes/2/kill", "", 404, "node 2"),
        ("POST", "/nodes/1/pause", "", 404, "pause"),
        ("POST", "/topics/b/partitions/0/leader", r#"{"node":1}"#, 404, "topic b"),
        ("POST", "/topics/a/partitions/1/leader", r#"{"node":1}"#, 404, "partition 1"),
        ("POST", "/groups/g/rebalance", "", 404, "group g"),
        ("POST", "/clock/advance", r#"{"ms":-1}"#, 400, "ms"),
        ("POST", "/clock/advance", r#"{"ms":9223372036854775807}"#, 400, "too large"),
        ("POST", "/reset", r#"{"topics":[]}"#, 400, "topics"),
        ("GET", "/reset", "", 405, "GET"),
        ("GET", "/other", "", 404, "/other"),
    ] {
        let (actual, response) = cluster.request("control", method, path, body);
        assert_eq!(actual, status, "{method} {path}: {response}");
        assert!(response["error"].as_str().expect("a message").contains(expected), "{response}");
    }
    for headers in ["Host: example.org", "Host: localhost\r\nOrigin: https://example.org"] {
        let mut stream = TcpStream::connect(cluster.http_address("control")).expect("connected");
        write!(stream, "POST /reset HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n")
            .expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        assert!(response.starts_with("HTTP/1.1 403"), "{response}");
    }
    assert_eq!(user_topics(&cluster).len(), 1);
}
