//! Topics whose replication follows the size of the cluster, and `topics --alter --replication-factor`.

use std::fs;
use std::net::SocketAddrV4;

use super::fixture::assert_departs;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until};

const COMMANDS: &str = "_confluent-ksql-default__command_topic";

/// Runs a tool with arguments that are separated by spaces.
fn run(cluster: &Cluster, subcommand: &str, arguments: &str) -> Result<String, String> {
    cluster.try_tool(subcommand, &arguments.split(' ').collect::<Vec<_>>())
}

/// Waits until all partitions of a topic have this many replicas, all in sync, and this minimum.
#[track_caller]
fn wait_for_replicas(cluster: &Cluster, topic: &str, count: usize, min_isr: usize) {
    retry(WAIT_TIMEOUT, || {
        let pattern = topic.replace('.', "[.]");
        let text = run(cluster, "topics", &format!("--describe --topic {pattern}"))?;
        let has_count = |label| {
            let mut lists = text.split(label).skip(1).map(|rest| rest.split('\t').next());
            lists.all(|list| list.is_some_and(|list| list.split(',').count() == count))
        };
        let is_done = has_count("\tReplicas: ")
            && has_count("\tIsr: ")
            && text.contains(&format!("min.insync.replicas={min_isr}"))
            && !text.contains("throttled");
        if is_done { Ok(()) } else { Err(text) }
    });
}

#[test]
fn default_and_internal_topics_follow_the_cluster_from_one_node_to_three_and_back() {
    let settings = "ottla.audit.enable=true\ngroup.initial.rebalance.delay.ms=0\n";
    let mut cluster = Cluster::unformatted(3, 1, settings, |_, setup| setup);
    cluster.start_together(&[1]);
    let setup = cluster.setup(1);
    let address = |port| SocketAddrV4::new(*setup.address().ip(), port);
    let servers = format!("bootstrap.servers={}\n", setup.address());
    let mut sql = Service::sql(&setup.directory().join("sql"), address(8088), &servers);
    let servers = format!("kafkastore.{servers}");
    let mut registry =
        Service::registry(&setup.directory().join("registry"), address(8081), &servers);
    sql.start();
    registry.start();
    registry.request_ok("POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#);
    run(&cluster, "topics", "--create --topic plain --partitions 2").expect("created");
    run(&cluster, "topics", "--create --topic single --replication-factor 1").expect("created");
    let statements = "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='plain', VALUE_FORMAT='JSON'); \
                      CREATE STREAM b WITH (KAFKA_TOPIC='derived') AS SELECT x FROM a;";
    sql.run(statements).expect("the streams are created");
    let mut client = cluster.client(1);
    until("a record is written", || client.produce("plain", &[b"{}"]).expect("a response").ok());
    let reset = "--reset-offsets --group g --topic plain --to-earliest --execute";
    retry(WAIT_TIMEOUT, || run(&cluster, "consumer-groups", reset));
    sql.process.stop();
    registry.process.stop();

    let internal = ["__consumer_offsets", "__transaction_state", "_ottla-audit-log"];
    let topics = [&internal[..], &["_schemas", COMMANDS, "plain", "derived"]].concat();
    for (id, count, min_isr) in [(2, 2, 1), (3, 3, 2)] {
        cluster.start_together(&[id]);
        topics.iter().for_each(|topic| wait_for_replicas(&cluster, topic, count, min_isr));
    }
    wait_for_replicas(&cluster, "single", 1, 1);
    let status = cluster.try_tool("status", &["--json"]).unwrap_or_else(|output| output);
    assert!(status.contains("topics --alter --topic single --replication-factor 3"), "{status}");
    assert_eq!(status.matches("has one replica").count(), 1, "{status}");

    cluster.stop(3);
    run(&cluster, "topics", "--create --topic during").expect("a stopped broker counts");
    cluster.restart(3);
    wait_for_replicas(&cluster, "during", 3, 2);

    run(&cluster, "cluster", "decommission --id 3").expect("the automatic replicas are removed");
    assert_departs(&mut cluster, 3);
    topics.iter().for_each(|topic| wait_for_replicas(&cluster, topic, 2, 1));
    assert_eq!(cluster.client(cluster.leader("plain", 0)).read_all("plain"), ["{}"]);
}

#[test]
fn operator_changes_the_replication_factor_and_moves_replicas_beside_a_stopped_broker() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    for topic in ["a.b", "a-b"] {
        run(&cluster, "topics", &format!("--create --topic {topic} --partitions 2")).expect("new");
        wait_for_replicas(&cluster, topic, 3, 2);
    }
    let mut client = cluster.client(cluster.leader("a.b", 0));
    until("a record is written", || client.produce("a.b", &[b"one"]).expect("a response").ok());
    let alter = |factor: usize| {
        run(&cluster, "topics", &format!("--alter --topic a.b --replication-factor {factor}"))
    };
    assert!(alter(4).expect_err("there are three brokers").contains("too few brokers"));
    assert!(alter(0).expect_err("it is invalid").contains("must be between 1 and"));
    for (factor, min_isr) in [(1, 1), (3, 2), (2, 1)] {
        retry(WAIT_TIMEOUT, || alter(factor));
        wait_for_replicas(&cluster, "a.b", factor, min_isr);
    }
    assert_eq!(cluster.client(cluster.leader("a.b", 0)).read_all("a.b"), ["one"]);
    wait_for_replicas(&cluster, "a-b", 3, 2);

    cluster.stop(3);
    let plan = cluster.setup(1).directory().join("plan.json");
    let text = r#"{"version":1,"partitions":[{"topic":"a-b","partition":0,"replicas":[2,1,3]}]}"#;
    fs::write(&plan, text).expect("the write succeeds");
    for action in ["--execute --throttle 1000000", "--verify"] {
        let arguments = format!("--reassignment-json-file {} {action}", plan.display());
        run(&cluster, "reassign-partitions", &arguments).expect("broker 3 is only stopped");
    }
}
