//! `ottla status` and the overview, and groups with their lag and resets.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{Admin, ClientConfig, Consumer, ConsumerConfig, ProducerRecord, TopicPartition};
use ottla_cluster_view::format::format_timestamp;
use ottla_http_client::escaped;
use rustix::process::Signal;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::browser::{Browser, address, tools_for, with_console, with_logins};
use crate::harness::client::{Client, now_ms};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::records;
use crate::harness::timing::assert_fastest_below;
use crate::harness::wait::{WAIT_TIMEOUT, until, until_true};

const HOUR_MS: i64 = 3_600_000;

/// Runs `ottla status` against the node, and returns the exit code and output.
fn status(setup: &Setup, arguments: &[&str]) -> (i32, String) {
    let mut command = setup.command();
    command.args(["status", "--bootstrap-server", &setup.address().to_string()]).args(arguments);
    let output = command.output().expect("the tool starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("an exit code"), text)
}

#[track_caller]
fn await_status(setup: &Setup, code: i32, expected: &str) -> String {
    until(&format!("status ends with {code} and says {expected}"), || {
        let (ended, text) = status(setup, &[]);
        println!("{text}");
        (ended == code && text.contains(expected)).then_some(text)
    })
}

/// Commits an offset in a partition for each group.
fn commit(
    runtime: &Runtime,
    setup: &Setup,
    groups: &[String],
    partition: &TopicPartition,
    offset: i64,
) {
    runtime.block_on(async {
        let config = ClientConfig::new(&setup.address().to_string());
        let admin = Admin::new(ottla_client::Cluster::new(config).expect("a client"));
        let offsets =
            [(partition.clone(), OffsetAndMetadata { offset, ..OffsetAndMetadata::default() })];
        for group in groups {
            admin.alter_group_offsets(group, &offsets).await.expect("the server responds")[0]
                .1
                .clone()
                .expect("the commit succeeds");
        }
    });
}

#[test]
fn status_and_overview_follow_brokers_that_die_and_come_back() {
    let mut cluster = Cluster::start(3, Voters::Configured, "ottla.console.connect.url=\n");
    let console = address(cluster.setup(1));
    cluster.restart_with(1, "ottla.console.listener", console);
    cluster.tool("topics", &["--create", "--topic", "orders", "--replica-assignment", "1:2:3"]);
    cluster.tool("topics", &["--create", "--topic", "alone", "--replica-assignment", "3"]);
    let well = await_status(cluster.setup(1), 0, "3 nodes, 2 topics, 2 partitions in sync");
    assert!(well.contains("All is well") && well.contains("LOOK     topic alone"), "{well}");
    let mut browser = Browser::new(console);
    browser
        .await_text("/", "All is well")
        .assert_contains("active controller")
        .assert_contains("Records in");

    cluster.kill(3);
    let (code, at_once) = status(cluster.setup(1), &[]);
    assert!(code == 1 && at_once.contains("broker 3"), "{at_once}");
    let lost = "alone has 1 partition without a leader";
    assert!(await_status(cluster.setup(1), 1, lost).contains("next: start broker 3"));
    let page = browser.await_text("/", lost);
    page.assert_contains("Broker 3 is fenced").assert_not_contains("All is well");
    assert!(page.html.contains("href=\"/topics/alone/partitions\""));
    let json: Value =
        serde_json::from_str(&status(cluster.setup(1), &["--json"]).1).expect("valid JSON");
    assert_eq!(
        (&json["status"], &json["findings"][0]["rule"]),
        (&"needs-person".into(), &"no-leader".into())
    );

    cluster.restart(3);
    await_status(cluster.setup(1), 0, "All is well");

    // These two nodes accept connections but never respond.
    cluster.signal(2, Signal::STOP);
    cluster.signal(3, Signal::STOP);
    await_status(cluster.setup(1), 1, "has no majority");
    let (code, text) = status(cluster.setup(2), &[]);
    assert!(code == 2 && text.contains("no broker answers at"), "{text}");
}

#[test]
fn status_lists_the_checks_that_it_skipped() {
    let setup = with_logins(with_console(Setup::new()));
    let node = setup.start();
    assert!(
        tools_for(&setup, "admin")
            .run("status", &[])
            .expect("the status check passes")
            .contains("All is well")
    );
    let limited = tools_for(&setup, "alice").run("status", &[]).expect("the status check passes");
    assert!(limited.contains("NOT CHECKED disks") && !limited.contains("All is well"), "{limited}");
    Browser::logged_in(address(&setup), "alice")
        .get("/")
        .assert_contains("Could not check disks")
        .assert_not_contains("All is well");

    let worker = SocketAddrV4::new(*setup.address().ip(), 8083).to_string();
    let away = tools_for(&setup, "admin")
        .run("status", &["--connect", &worker])
        .expect_err("should fail while the worker is down");
    assert!(away.contains(&format!("NOT CHECKED connectors at http://{worker}")), "{away}");

    node.kill();
    let (code, text) = status(&setup, &["--json"]);
    assert!(code == 2 && text.contains("\"no-answer\""), "{text}");
}

#[test]
fn group_of_any_id_shows_its_lag_and_is_reset_and_deleted() {
    const ID: &str = "../<img src=x>";
    let setup = with_console(Setup::new());
    let _node = setup.start();
    let runtime = Runtime::new().expect("the runtime starts");
    Client::connect(setup.address().into()).create_topic("orders", 2, &[]);
    // Ten records, an hour apart; the last is half an hour old.
    let start_ms = now_ms() - 19 * HOUR_MS / 2;
    let record = |index: i64| ProducerRecord {
        partition: Some(0),
        timestamp: Some(start_ms + index * HOUR_MS),
        ..ProducerRecord::new("orders", "value")
    };
    runtime.block_on(records::write(
        &records::at(&setup.address().to_string()),
        (0..10).map(record).collect(),
    ));
    let mut groups: Vec<String> = (0..120).map(|number| format!("other-{number:03}")).collect();
    groups.push(ID.to_owned());
    commit(&runtime, &setup, &groups, &TopicPartition::new("orders", 0), 7);
    assert!(await_status(&setup, 0, "All is well").contains("121 groups"));

    let mut browser = Browser::new(address(&setup));
    let path = format!("/groups?id={}", escaped(ID));
    for list in ["/groups", "/topics/orders/groups"] {
        let page = browser.get(list);
        assert!(
            !page
                .assert_contains("../<img src=x> Empty 0 3")
                .assert_contains("1 to 100 of 121")
                .html
                .contains("<img")
        );
    }
    let page = browser.get(&path);
    page.assert_contains("orders 0 7 10 3 2 h 30 min")
        .assert_contains("offsets expire in")
        .assert_contains("Oldest reads 7 records again");
    assert!(!page.html.contains("<img") && !page.html.contains("disabled"));

    let mut reset = |fields: &[(&str, &str)]| browser.post(&path, "reset", fields);
    reset(&[("to", "offset"), ("offset", "2"), ("preview", "")])
        .assert_contains("5 records to read again")
        .assert_contains("lag 3");
    reset(&[("to", "oldest"), ("partitions", "5")])
        .assert_contains("there is no partition 5")
        .assert_contains("lag 3");
    reset(&[("to", "oldest")])
        .assert_contains("--reset-offsets --topic orders --to-earliest --execute")
        .assert_contains("lag 10");
    let time = format_timestamp(start_ms + 4 * HOUR_MS).expect("a time");
    reset(&[("to", "time"), ("time", &time), ("topic", "orders"), ("partitions", "0")])
        .assert_contains("orders:0")
        .assert_contains("lag 6");
    reset(&[("to", "newest"), ("topic", "orders")])
        .assert_contains("2 partitions")
        .assert_contains("6 records skipped")
        .assert_contains("lag 0");

    let fields = [("offsets-topic", "orders"), ("confirmation", ID)];
    browser
        .post(&path, "delete-offsets", &fields)
        .assert_contains("Deleted the offsets")
        .assert_contains("The group has no offsets");
    browser
        .get("/activity")
        .assert_contains("Group ../<img src=x> delete offsets in orders, partitions: 0, 1");
    let mut delete =
        |typed| browser.post("/groups?id=other-000", "delete", &[("confirmation", typed)]);
    delete("other").assert_contains("Nothing was deleted");
    delete("other-000").assert_contains("Deleted the group other-000");
    assert_eq!(browser.get("/groups?id=other-000").status, 404);
}

#[test]
fn members_are_shown_with_the_cause_of_the_rebalance_and_keep_a_reset_off() {
    let setup = with_console(Setup::new()).set("group.initial.rebalance.delay.ms", 0);
    let _node = setup.start();
    let runtime = Runtime::new().expect("the runtime starts");
    let mut client = Client::connect(setup.address().into());
    client.create_topic("orders", 1, &[]);
    client
        .produce("orders", &[b"a", b"b", b"c"])
        .expect("the server responds")
        .expect("the write succeeds");
    let mut browser = Browser::new(address(&setup));
    for protocol in ["classic", "consumer"] {
        commit(&runtime, &setup, &[protocol.to_owned()], &TopicPartition::new("orders", 0), 1);
        let own = [
            ("group.id", protocol),
            ("group.protocol", protocol),
            ("client.id", "app"),
            ("enable.auto.commit", "false"),
        ];
        let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let config = ConsumerConfig::from_pairs(
            records::at(&setup.address().to_string()).into_iter().chain(own),
        );
        let mut consumer = runtime.block_on(async {
            let mut consumer =
                Consumer::new(config.expect("the config is valid")).expect("a consumer");
            consumer.subscribe(["orders"]).await.expect("subscribed");
            consumer
        });
        until_true("the member reads", || {
            !runtime
                .block_on(consumer.poll(Duration::from_millis(100)))
                .expect("the poll succeeds")
                .is_empty()
        });
        let path = format!("/groups?id={protocol}");
        let page = browser.await_text(&path, "1 member, Stable");
        page.assert_contains("lag 2")
            .assert_contains("app joined")
            .assert_contains("Stop its consumers first")
            .assert_not_contains("Delete the group");
        assert!(page.html.contains("disabled>Reset offsets"));
        browser
            .post(&path, "reset", &[("to", "oldest")])
            .assert_contains("lag 2")
            .assert_not_contains("--to-earliest");
        runtime.block_on(consumer.close(WAIT_TIMEOUT)).expect("close succeeds");
        browser.await_text(&path, "app left");
        browser.post(&path, "reset", &[("to", "oldest")]).assert_contains("lag 3");
    }
}

#[test]
fn lag_and_resets_include_partitions_without_a_commit() {
    let setup = with_console(Setup::new());
    let _node = setup.start();
    let runtime = Runtime::new().expect("the runtime starts");
    Client::connect(setup.address().into()).create_topic("orders", 3, &[]);
    let record = |index| ProducerRecord::new("orders", "value").with_partition(index % 3);
    let client = records::at(&setup.address().to_string());
    runtime.block_on(records::write(&client, (0..300).map(record).collect()));
    commit(&runtime, &setup, &["g".to_owned()], &TopicPartition::new("orders", 1), 99);
    await_status(&setup, 0, "All is well");

    let mut browser = Browser::new(address(&setup));
    browser.get("/groups").assert_contains("g Empty 0 201");
    browser
        .get("/groups?id=g")
        .assert_contains("lag 201")
        .assert_contains("includes 200 records in partitions without a committed offset");
    browser
        .post("/groups?id=g", "reset", &[("to", "newest")])
        .assert_contains("201 records skipped")
        .assert_contains("lag 0");
}

#[test]
fn share_group_is_reset_and_loses_its_offsets_in_sight_of_activity() {
    let setup = with_console(Setup::new());
    let _node = setup.start();
    Client::connect(setup.address().into()).create_topic("jobs", 1, &[]);
    Runtime::new().expect("the runtime starts").block_on(async {
        let config = ClientConfig::new(&setup.address().to_string());
        let admin = Admin::new(ottla_client::Cluster::new(config).expect("a client"));
        let offsets = [(TopicPartition::new("jobs", 0), 0)];
        admin
            .alter_share_group_offsets("workers", &offsets)
            .await
            .expect("the server responds")
            .expect("the change succeeds");
    });
    let mut browser = Browser::new(address(&setup));
    browser.await_text("/groups?id=workers", "Delete the offsets");
    let fields = [("offsets-topic", "jobs"), ("confirmation", "workers")];
    browser
        .post("/groups?id=workers", "delete-offsets", &fields)
        .assert_contains("Deleted the offsets");
    browser
        .get("/activity?kind=changes")
        .assert_contains("Group workers reset offsets in jobs, partitions: 0")
        .assert_contains("Group workers delete offsets in jobs");
}

#[test]
fn a_broker_that_hangs_leaves_the_figures_of_the_others_on_the_pages() {
    let setups = vec![with_console(Setup::new()), Setup::new(), Setup::new()];
    // The broker is not fenced while the test runs.
    let cluster =
        Cluster::start_on(setups, Voters::Configured, "broker.session.timeout.ms=600000\n");
    cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", "orders", "--replica-assignment", "1,3"],
    );
    let mut browser = Browser::new(address(cluster.setup(1)));
    let page = "/topics/orders/partitions";
    assert!(browser.await_text(page, "1 broker 3 3 0 0").html.contains("/brokers?topic=orders"));
    cluster.signal(3, Signal::STOP);
    browser.get("/topics?sort=bytes").assert_contains("orders 2 0 at least 0 B");
}

#[test]
fn requests_for_controllers_without_a_majority_do_not_hold_up_the_next_page() {
    assert_fastest_below(Duration::from_secs(15), || {
        let setups = vec![with_console(Setup::new()), Setup::new(), Setup::new()];
        let mut cluster = Cluster::start_on(setups, Voters::Configured, "");
        let mut browser = Browser::new(address(cluster.setup(1)));
        browser.await_text("/brokers", "3 voters");
        cluster.kill(2);
        cluster.kill(3);
        browser.await_text("/brokers", "DescribeQuorum").assert_contains("Broker 1 live");
        let started_at = Instant::now();
        browser.get("/topics").assert_contains("No topics yet");
        started_at.elapsed()
    });
}
