//! `ottla status` reports what should run and does not, and lag includes unread partitions.

use std::net::SocketAddrV4;

use harness::child::ChildProcess;

use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::service::{Service, request};
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until, until_true};
use crate::workers::worker;

const RULES: [&str; 4] =
    ["connectors-not-running", "queries-not-running", "coordinator-creation", "advertised-address"];
const SOURCE: &str = r#"{"connector.class":"Datagen","kafka.topic":"events","tasks.max":1}"#;
const STREAM: &str = "CREATE STREAM events (body STRING) \
                      WITH (KAFKA_TOPIC='events', VALUE_FORMAT='KAFKA', PARTITIONS=1);";

fn address(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

fn tools(setup: &Setup) -> Tools<'_> {
    Tools::at(setup, setup.address().port(), "")
}

fn sql_server(setup: &Setup, settings: &str) -> Service {
    let settings =
        format!("bootstrap.servers={}\nksql.streams.state.dir=state\n{settings}", setup.address());
    Service::sql(&setup.directory().join("sql"), address(setup, 8088), &settings)
}

fn create_view(server: &Service, name: &str) {
    server.run_until_ok(&format!(
        "CREATE MATERIALIZED VIEW IF NOT EXISTS {name} AS SELECT COUNT(*) AS n FROM events;"
    ));
}

/// Waits until the status fails with a line that contains `text`, and returns all lines.
#[track_caller]
fn await_finding(setup: &Setup, text: &str) -> String {
    retry(WAIT_TIMEOUT, || match tools(setup).run("status", &[]) {
        Err(output) if output.contains(text) => Ok(output),
        Ok(output) | Err(output) => Err(output),
    })
}

#[track_caller]
fn await_well(setup: &Setup) {
    retry(WAIT_TIMEOUT, || {
        let output = tools(setup).run("status", &[])?;
        if output.contains("All is well") { Ok(()) } else { Err(output) }
    });
}

#[test]
fn stored_connectors_and_views_need_a_server_unless_a_user_has_stopped_them() {
    let setup = Setup::new()
        .set("group.initial.rebalance.delay.ms", 0)
        .set("group.min.session.timeout.ms", 100);
    let _node = setup.start();
    let session = "ksql.streams.session.timeout.ms=2000\nksql.streams.heartbeat.interval.ms=200\n";
    let mut server = sql_server(&setup, session);
    server.start();
    server.run_until_ok(STREAM);
    create_view(&server, "running");
    let (Ok(output) | Err(output)) = tools(&setup).run("status", &[]);
    assert!(!output.contains("without a server"), "the query is still starting: {output}");
    for name in ["paused", "dropped"] {
        create_view(&server, name);
    }
    server.run_until_ok("PAUSE paused; DROP MATERIALIZED VIEW dropped;");
    let mut worker = worker(&setup, "group.id=connect-cluster\n");
    worker.start();
    for name in ["running", "stopped"] {
        worker.request_ok("PUT", &format!("/connectors/{name}/config"), SOURCE);
    }
    worker.request_ok("PUT", "/connectors/stopped/stop", "");
    await_well(&setup);

    worker.process.stop();
    server.process.kill();
    await_finding(
        &setup,
        "1 connector without a worker: no Kafka Connect worker is running running",
    );
    await_finding(&setup, "1 query without a server: no SQL server is updating RUNNING");

    worker.start();
    server.start();
    worker.request_ok("PUT", "/connectors/running/stop", "");
    server.run_until_ok("PAUSE ALL;");
    worker.process.stop();
    server.process.kill();
    until_true("all groups are empty", || {
        let groups = tools(&setup).run("consumer-groups", &["--list", "--state"]);
        groups.is_ok_and(|groups| groups.lines().skip(1).all(|line| line.contains("Empty")))
    });
    await_well(&setup);
}

#[test]
fn coordinators_that_cannot_be_created_are_reported() {
    let setup = Setup::new()
        .set("offsets.topic.replication.factor", 3)
        .set("transaction.state.log.replication.factor", 2);
    let node = setup.start();
    let output = await_finding(&setup, "offsets.topic.replication.factor is 3");
    assert!(!output.contains("__transaction_state"), "no client has asked for it: {output}");

    let request = ottla_wire::messages::FindCoordinatorRequest {
        key: "checkout".to_owned(),
        key_type: 1,
        ..Default::default()
    };
    Client::connect(node.address).call(&request, 3).expect("the broker responds");
    await_finding(&setup, "(__consumer_offsets, __transaction_state)");
    node.wait_for_output("cannot create a coordinator's topic");
}

#[test]
fn running_broker_with_a_wrong_advertised_address_is_not_taken_for_a_stopped_one() {
    let setup = Setup::new();
    let wrong = address(&setup, 9099);
    let setup = setup.set("advertised.listeners", format!("PLAINTEXT://{wrong}"));
    let _node = setup.start();
    let mut command = setup.command();
    command.args(["console-consumer", "--topic", "t", "--bootstrap-server"]);
    command.arg(setup.address().to_string());
    let consumer = ChildProcess::spawn(&mut command).expect("the tool starts");

    let output =
        await_finding(&setup, &format!("does not answer at its advertised address {wrong}"));
    assert!(output.contains("advertised.listeners"), "{output}");
    assert!(!output.contains("unregister") && !output.contains("majority"), "{output}");
    until_true("the consumer warns", || consumer.output().contains("advertised.listeners"));
}

#[test]
fn lag_includes_partitions_without_a_commit_except_in_kafkas_script() {
    let setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    let http = address(&setup, 9464);
    let setup = setup.set("ottla.http.listener", http);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("t", 2, &[]);
    client.produce("t", &[b"a", b"b", b"c"]).expect("a response").expect("the write succeeds");
    client.delete_records("t", 1);
    let reset = "--group g --topic t:1 --reset-offsets --to-offset 0 --execute";
    retry(WAIT_TIMEOUT, || tools(&setup).run("consumer-groups", &Vec::from_iter(reset.split(' '))));

    let describe = |mode: &str, options: &[&str]| {
        let mut command = setup.command();
        command.env("OTTLA_TOOLS", mode).args(["consumer-groups", "--describe", "--group", "g"]);
        command.args(["--bootstrap-server", &setup.address().to_string()]).args(options);
        let table = command.output().expect("the tool starts").stdout;
        Vec::from_iter(String::from_utf8_lossy(&table).split_whitespace()).join(" ")
    };
    assert!(describe("ottla", &[]).ends_with("CLIENT-ID g t 0 - 3 2 - - - g t 1 0 0 0 - - -"));
    assert!(describe("apache", &[]).ends_with("CLIENT-ID g t 1 0 0 0 - - -"));
    let state = describe("ottla", &["--state", "--rates"]);
    assert!(state.ends_with("Empty 2 0.0 0"), "{state}");

    let mut command = setup.command();
    command.args(["console-consumer", "--topic", "t", "--group", "silent"]);
    command.args(["--command-property", "enable.auto.commit=false"]);
    command.args(["--bootstrap-server", &setup.address().to_string()]);
    let _consumer = ChildProcess::spawn(&mut command).expect("the tool starts");
    let page = until("both groups have lag", || {
        let (_, page) = request(http, "GET", "/metrics", "")?;
        let has_lag =
            |group| page.contains(&format!("lag_sum{{group=\"{group}\",topic=\"t\"}} 2\n"));
        (has_lag("g") && has_lag("silent")).then_some(page)
    });
    assert!(page.contains("kafka_consumergroup_lag{group=\"g\",topic=\"t\",partition=\"0\"} 2\n"));
    assert!(!page.contains("consumption_rate{group=\"silent\""), "its rate is unknown");
}

#[test]
fn lag_metrics_include_partitions_of_which_the_coordinator_has_no_replica() {
    let setups = [Setup::new(), Setup::new()];
    let listeners = setups.each_ref().map(|setup| address(setup, 9464));
    let setups = setups.into_iter().zip(listeners);
    let setups = setups.map(|(setup, http)| setup.set("ottla.http.listener", http)).collect();
    let cluster = Cluster::start_on(setups, Voters::Configured, "");
    // Each broker lacks one partition with a commit, and one without.
    for topic in ["on1", "on2"] {
        let replicas = format!("{0},{0}", &topic[2..]);
        cluster.tool("topics", &["--create", "--topic", topic, "--replica-assignment", &replicas]);
    }
    for (id, topic) in [(1, "on1"), (2, "on2")] {
        let mut client = cluster.client(id);
        until_true("the leader accepts records", || {
            client.produce(topic, &[b"a", b"b", b"c"]).is_ok_and(|result| result.is_ok())
        });
        client.delete_records(topic, 1);
        let reset = format!("--group g --topic {topic}:1 --reset-offsets --to-offset 0 --execute");
        cluster.retry_tool(id, "consumer-groups", &Vec::from_iter(reset.split(' ')));
    }
    until_true("the coordinator reports the lag in all partitions", || {
        let pages = listeners.iter().filter_map(|http| request(*http, "GET", "/metrics", ""));
        let pages: String = pages.map(|(_, page)| page).collect();
        ["on1", "on2"].into_iter().all(|topic| {
            pages.contains(&format!("lag_sum{{group=\"g\",topic=\"{topic}\"}} 2\n"))
                && pages
                    .contains(&format!("lag{{group=\"g\",topic=\"{topic}\",partition=\"1\"}} 0\n"))
        })
    });
}

/// Waits until the status has none of [`RULES`], and has checked all stored work.
#[track_caller]
fn await_no_missing_work(cluster: &Cluster) {
    retry(WAIT_TIMEOUT, || {
        let json = cluster.try_tool("status", &["--json"]).unwrap_or_else(|output| output);
        let is_clean = json.contains("\"findings\"")
            && !json.contains(" stored in ")
            && !RULES.iter().any(|rule| json.contains(rule));
        if is_clean { Ok(()) } else { Err(json) }
    });
}

#[test]
fn busy_cluster_with_every_service_has_no_lasting_finding_in_a_rolling_restart() {
    let with_services = |setup: Setup| {
        let [registry, console] = [8081, 8090].map(|port| address(&setup, port));
        setup.set("ottla.registry.listener", registry).set("ottla.console.listener", console)
    };
    let settings = "group.initial.rebalance.delay.ms=0\ndefault.replication.factor=3\n\
                    offsets.topic.replication.factor=3\noffsets.topic.num.partitions=3\n\
                    transaction.state.log.num.partitions=3\nottla.console.connect.url=\n";
    let setups = vec![with_services(Setup::new()), Setup::new(), Setup::new()];
    let mut cluster = Cluster::start_on(setups, Voters::Configured, settings);
    let servers = format!("bootstrap.servers={}\n", cluster.bootstrap());
    let mut server = sql_server(cluster.setup(1), &servers);
    server.start();
    server.run_until_ok(STREAM);
    create_view(&server, "total");
    let replicas = ["config", "offset", "status"]
        .map(|topic| format!("{topic}.storage.replication.factor=3\n"))
        .concat();
    let mut worker = worker(cluster.setup(1), &(servers + &replicas));
    worker.start();
    worker.request_ok("PUT", "/connectors/source/config", SOURCE);
    until_true("the registry accepts a schema", || {
        let registry = address(cluster.setup(1), 8081);
        let response = request(registry, "POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#);
        response.is_some_and(|(status, _)| status == 200)
    });
    let services = [
        "--connect".to_owned(),
        format!("http://{}", worker.address),
        "--sql".to_owned(),
        format!("http://{}", server.address),
    ];
    let services = services.each_ref().map(String::as_str);
    let await_well = |cluster: &Cluster| {
        retry(WAIT_TIMEOUT, || cluster.try_tool("status", &[]));
        retry(WAIT_TIMEOUT, || {
            let output = cluster.try_tool("status", &services)?;
            if output.contains("All is well") { Ok(()) } else { Err(output) }
        });
    };
    await_well(&cluster);

    for id in 1..=3 {
        cluster.retry_tool(id, "cluster", &["safe-to-stop", "--id", &id.to_string()]);
        cluster.stop(id);
        await_no_missing_work(&cluster);
        cluster.restart(id);
        await_no_missing_work(&cluster);
    }
    await_well(&cluster);
}
