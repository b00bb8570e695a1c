//! Cluster operations in the console: drains and reassignments, users and permissions, and
//! transactions.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_wire::messages::ProduceRequest;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use tokio::runtime::Runtime;

use super::browser::{Browser, address, tools_for, with_console, with_logins};
use crate::harness::client::{Client, now_ms, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::records;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// Small fetches let a throttle hold back a small topic.
const SETTINGS: &str = "offsets.topic.replication.factor=2\nreplica.fetch.max.bytes=16384\n";
const RECORDS: usize = 3000;

/// Starts three nodes, the first with a console, and writes records to the `orders` topic, which
/// has two replicas per partition.
fn cluster_with_orders(runtime: &Runtime) -> (Cluster, Browser) {
    let setups = vec![with_console(Setup::new()), Setup::new(), Setup::new()];
    let cluster = Cluster::start_on(setups, Voters::InLog, SETTINGS);
    let assignment = ["--create", "--topic", "orders", "--replica-assignment", "1:2,2:3,3:1"];
    cluster.retry_tool(1, "topics", &assignment);
    let record = |number: usize| {
        let partition = i32::try_from(number % 3).expect("the number is in range");
        ProducerRecord::new("orders", format!("{number:0500}")).with_partition(partition)
    };
    let settings = records::at(&cluster.bootstrap());
    runtime.block_on(records::write(&settings, (0..RECORDS).map(record).collect()));
    let browser = Browser::new(address(cluster.setup(1)));
    (cluster, browser)
}

#[track_caller]
fn assert_orders_are_whole(runtime: &Runtime, cluster: &Cluster) {
    let read = runtime.block_on(records::read(&records::at(&cluster.bootstrap()), "orders"));
    let number = |text: String| text.parse::<usize>().expect("a number");
    let mut numbers: Vec<_> =
        read.iter().map(|one| number(records::text(one.value.as_ref()))).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..RECORDS));
}

/// Waits until partitions have these replicas in any order, all in sync.
#[track_caller]
fn await_replicas(cluster: &Cluster, topic: &str, expected: &[&[i32]]) {
    for (index, replicas) in (0..).zip(expected) {
        until(&format!("{topic}-{index} is on {replicas:?}"), || {
            let found = cluster.partition(topic, index)?;
            let are_in_sync = replicas.iter().all(|id| found.isr_nodes.contains(id));
            (are_in_sync && found.replica_nodes.len() == replicas.len()).then_some(())
        });
    }
}

#[track_caller]
fn await_no_throttle(cluster: &Cluster) {
    until_true("the throttle is gone", || {
        let describe =
            |entity: [&str; 2]| cluster.tool("configs", &["--describe", entity[0], entity[1]]);
        !(describe(["--topic", "orders"]) + &describe(["--broker", "1"])).contains("throttled")
    });
}

#[test]
fn a_drain_that_is_interrupted_and_repeated_empties_the_broker_and_keeps_all_records() {
    let runtime = Runtime::new().expect("the runtime starts");
    let (mut cluster, _) = cluster_with_orders(&runtime);
    // Looking up a coordinator creates __consumer_offsets.
    let _ = cluster.try_tool("consumer-groups", &["--describe", "--group", "none"]);
    until("there is an internal topic", || cluster.partition("__consumer_offsets", 2));
    cluster.client(1).create_replicated("wide", 1, 3, &[]);
    let drain = ["drain", "--id", "3"];
    until_true("the drain is refused", || {
        let planned = cluster.try_tool("cluster", &[&drain[..], &["--dry-run"]].concat());
        planned.is_err_and(|output| {
            output.contains("the replication factor of wide (3)\n  hint: add a broker")
        })
    });
    cluster.try_tool("cluster", &drain).expect_err("should fail with too few brokers");
    cluster.tool("topics", &["--delete", "--topic", "wide"]);
    let planned = until("there is a plan", || {
        cluster.try_tool("cluster", &[&drain[..], &["--dry-run"]].concat()).ok()
    });
    assert!(
        planned.contains("orders-1: [2, 3] -> [2, 1]") && planned.contains("__consumer_offsets-"),
        "{planned}"
    );
    await_replicas(&cluster, "orders", &[&[1, 2], &[2, 3], &[3, 1]]);

    let mut command = cluster.setup(1).command();
    command.arg("cluster").args(drain).args([
        "--throttle",
        "1KB",
        "--bootstrap-server",
        &cluster.bootstrap(),
    ]);
    let mut slow = command.stdout(Stdio::piped()).spawn().expect("the tool starts");
    let mut lines =
        BufReader::new(slow.stdout.take().expect("stdio is piped")).lines().map_while(Result::ok);
    let progress = lines.find(|line| line.contains("% of "));
    slow.kill().expect("the kill succeeds");
    slow.wait().expect("the operation completes");
    assert!(progress.is_some_and(|line| line.ends_with("replicas left")));
    assert!(cluster.tool("reassign-partitions", &["--list"]).contains("orders-"));
    cluster.tool("topics", &["--create", "--topic", "late", "--replica-assignment", "1:3"]);
    // The drain may read the topics from any broker.
    cluster.wait_for_isr_size("late", 0, 2);

    let output = cluster.tool("cluster", &[&drain[..], &["--throttle", "1GB"]].concat());
    for expected in
        ["Already in progress: ", "100%: broker 3 holds no replica", "ottla cluster unregister"]
    {
        assert!(output.contains(expected), "{output}");
    }
    await_replicas(&cluster, "orders", &[&[1, 2], &[2, 1], &[2, 1]]);
    await_replicas(&cluster, "late", &[&[1, 2]]);
    await_no_throttle(&cluster);
    cluster.stop(3);
    assert_orders_are_whole(&runtime, &cluster);
}

#[test]
fn partitions_move_from_the_console_and_a_dead_broker_is_drained() {
    let runtime = Runtime::new().expect("the runtime starts");
    let (mut cluster, mut browser) = cluster_with_orders(&runtime);
    browser
        .await_text("/brokers", "3 voters")
        .assert_contains("rack-2")
        .assert_contains("active controller");
    browser.get("/brokers?id=2").assert_contains("orders 1 leader 2, 3");
    browser.post("/brokers?id=2", "cordon", &[]).assert_contains("Broker 2 is cordoned");
    let plan = "/brokers?topic=orders&partitions=2&brokers=1,2";
    browser.get(plan).assert_contains("replication factor of orders (2); broker 2 is cordoned");
    browser.post("/brokers?id=2", "uncordon", &[]).assert_contains("accepts new replicas again");
    let html = browser.get(plan).assert_contains("orders-2 3, 1 2, 1").html.clone();
    let shown =
        html.split("name=\"shown\" value=\"").nth(1).and_then(|rest| rest.split('"').next());
    let shown = ("shown", shown.expect("a field"));
    browser.post(plan, "move", &[("throttle", "slow")]).assert_contains("slow is not a valid rate");
    browser.post(plan, "move", &[("throttle", "1KB"), shown]).assert_contains("Started 1 move");
    browser.await_text("/brokers", "Throttled to 1.0 KB/s").assert_contains("1 move under way");
    let other = "/brokers?topic=orders&partitions=1&brokers=1,2";
    browser.post(other, "move", &[shown]).assert_contains("the plan has changed");
    browser.post(other, "move", &[("throttle", "1KB")]).assert_contains("Started 1 move");
    browser
        .post("/brokers", "cancel", &[("partition", "orders-1")])
        .assert_contains("Cancelled the move of orders-1");
    browser.await_text("/brokers", "Throttled to 1.0 KB/s");
    until_true("only the move that goes on is throttled", || {
        let described = cluster.tool("configs", &["--describe", "--topic", "orders"]);
        described.contains("follower.replication.throttled.replicas=2:2 ")
    });
    browser
        .post("/brokers", "cancel", &[("partition", "orders-2")])
        .assert_contains("Cancelled the move of orders-2");
    await_replicas(&cluster, "orders", &[&[1, 2], &[2, 3], &[3, 1]]);
    await_no_throttle(&cluster);
    let root = [("value.root", "DEBUG"), ("shown.root", "INFO")];
    browser.post("/brokers?id=2&show=logs", "save", &root).assert_contains("root is DEBUG");

    cluster.kill(3);
    browser.get("/brokers").assert_contains("Broker 1 live");
    let mut unregister = cluster.setup(1).command();
    unregister.args([
        "cluster",
        "unregister",
        "--id",
        "3",
        "--bootstrap-server",
        &cluster.bootstrap(),
    ]);
    let warning = String::from_utf8(unregister.output().expect("the tool starts").stderr)
        .expect("valid text");
    assert!(warning.contains("broker 3 still has 2 replicas, of orders"), "{warning}");
    browser.await_text("/brokers", "Broker 3 not registered");
    let drain = "/brokers?id=3&show=drain";
    browser.await_text(drain, "2 moves");
    browser.post(drain, "drain", &[("throttle", "1GB")]).assert_contains("ottla cluster drain");
    await_replicas(&cluster, "orders", &[&[1, 2], &[2, 1], &[2, 1]]);
    await_no_throttle(&cluster);
    assert_orders_are_whole(&runtime, &cluster);
}

#[test]
fn a_user_and_an_acl_from_the_console_work_for_a_client() {
    const SECRET: &str = "horse-battery";
    let setup = with_logins(with_console(Setup::new()));
    let node = setup.start();
    let mut admin = Browser::logged_in(address(&setup), "admin");
    let user = |name| [("user", name), ("password", SECRET), ("mechanism", "SCRAM-SHA-512")];
    admin
        .post("/security", "set-user", &user(""))
        .assert_contains("needs a name")
        .assert_not_contains(SECRET);
    admin
        .post("/security", "set-user", &user("carol"))
        .assert_contains("Added the user carol")
        .assert_not_contains(SECRET);
    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required username=\"carol\" password=\"{SECRET}\";"
    );
    let carol = Tools::at(&setup, setup.address().port(), login);
    assert!(carol.create_topic("shop.orders").expect_err("no ACL").contains("uthorization failed"));
    let question = "/security?may=carol&do=CREATE&on=TOPIC&named=shop.orders";
    admin
        .get(question)
        .assert_contains("No: User:carol may not Create")
        .assert_contains("super.users , which is set");

    let acl = [
        ("permission", "ALLOW"),
        ("principal", "carol"),
        ("operation", "CREATE"),
        ("resource", "TOPIC"),
        ("name", "shop."),
        ("pattern", "PREFIXED"),
    ];
    let sentence = "Allow User:carol to Create on each Topic that begins with shop.";
    admin
        .post("/security", "add-acl", &acl)
        .assert_contains(sentence)
        .assert_contains("--resource-pattern-type prefixed");
    admin.get(question).assert_contains("Yes: User:carol may Create").assert_contains(sentence);
    carol.create_topic("shop.orders").expect("allowed");

    let page = "/topics/shop.orders/permissions";
    admin.await_text(page, "User:carol Allow Create each Topic that begins with shop.");
    admin.post(
        page,
        "add-acl",
        &[("permission", "ALLOW"), ("principal", "bob"), ("operation", "WRITE")],
    );
    admin
        .get(&format!("{page}?may=bob&do=DESCRIBE"))
        .assert_contains("decides: Allow User:bob to Write on Topic shop.orders");
    let mut bob = Browser::logged_in(address(&setup), "bob");
    bob.get(page)
        .assert_contains("You may: Write, Describe.")
        .assert_not_contains("carol")
        .assert_not_contains("New ACL");
    bob.get("/brokers")
        .assert_contains("Broker 1 live")
        .assert_contains("need Describe on the cluster");
    bob.post("/security", "add-acl", &acl).assert_contains("CLUSTER_AUTHORIZATION_FAILED");
    let operator =
        ["--add", "--allow-principal", "User:alice", "--operation", "Alter", "--cluster"];
    tools_for(&setup, "admin").run("acls", &operator).expect("added");
    let mut alice = Browser::logged_in(address(&setup), "alice");
    alice.await_text("/brokers?id=1&show=drain", "this user may not describe shop.orders");

    let old =
        acl.map(|(name, value)| (format!("old.{name}"), value.replace("carol", "User:carol")));
    let old: Vec<_> =
        old.iter().map(|(name, value)| (&**name, &**value)).chain([("old.host", "*")]).collect();
    admin
        .post(page, "remove-acl", &old)
        .assert_contains("Removed: Allow User:carol")
        .assert_contains("User:bob Allow Write");
    carol.create_topic("shop.returns").expect_err("no ACL");

    let quota = [("for-user", "carol"), ("quota", "producer_byte_rate"), ("limit", "2MB")];
    admin
        .post("/security", "set-quota", &quota)
        .assert_contains("user carol producer_byte_rate 2.0 MB/s");
    let quota = [("old.entity", "user=carol"), ("old.quota", "producer_byte_rate")];
    admin.post("/security", "remove-quota", &quota).assert_contains("No quotas are set");
    admin.post("/security?delete=carol", "delete-user", &[]).assert_contains("Nothing was deleted");
    admin
        .post("/security?delete=carol", "delete-user", &[("confirmation", "carol")])
        .assert_contains("Deleted the user");
    assert!(
        carol
            .create_topic("shop.returns")
            .expect_err("a deleted user should be rejected")
            .contains("uthentication failed")
    );
    node.stop();
}

#[test]
fn an_aborted_transaction_lets_readers_continue_and_fences_its_producer() {
    let runtime = Runtime::new().expect("the runtime starts");
    let setup = with_console(Setup::new());
    let node = setup.start();
    let settings = records::at(&setup.address().to_string());
    let own = ("transactional.id".to_owned(), "pay/<b>".to_owned());
    let config = ProducerConfig::from_pairs(settings.iter().cloned().chain([own]))
        .expect("the config is valid");
    let producer = runtime.block_on(async {
        let producer = Producer::new(config).expect("the config is valid");
        producer.init_transactions().await.expect("an id");
        producer.begin_transaction().expect("the transaction begins");
        let delivery = producer
            .send(ProducerRecord::new("payments", "open"))
            .await
            .expect("the record is queued");
        delivery.await.expect("the write succeeds");
        records::write(&settings, vec![ProducerRecord::new("payments", "behind")]).await;
        producer
    });
    let read = || {
        let read = runtime.block_on(records::read(&settings, "payments"));
        read.iter().map(|one| records::text(one.value.as_ref())).collect::<Vec<_>>()
    };
    assert!(read().is_empty());

    let mut browser = Browser::new(address(&setup));
    browser.get("/security").assert_contains("This cluster is open");
    browser.get("/transactions").assert_contains("pay/<b>").assert_contains("Ongoing payments-0");
    let page = "/transactions?id=pay%2F%3Cb%3E";
    let html = browser
        .get(page)
        .assert_contains("discards what the transaction has written to 1 partition")
        .html
        .clone();
    let started =
        html.split("name=\"started\" value=\"").nth(1).and_then(|rest| rest.split('"').next());
    browser.post(page, "abort", &[("started", "1")]).assert_contains("Nothing was aborted");
    browser
        .post(page, "abort", &[("started", started.expect("a field"))])
        .assert_contains("Aborted the transaction");
    browser.await_text("/transactions", "No transaction is open");
    until_true("readers go on", || read() == ["behind"]);
    runtime.block_on(producer.commit_transaction()).expect_err("the producer should be fenced");
    node.stop();
}

#[test]
fn a_transaction_that_hangs_is_aborted_only_by_a_user_who_sees_all_transactional_ids() {
    let setup = with_console(Setup::new())
        .set("transaction.partition.verification.enable", false)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", true);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("payments", 1, &[]);
    let mut batch = BatchBuilder::new(BatchOptions {
        producer_id: 77,
        producer_epoch: 0,
        base_sequence: 0,
        is_transactional: true,
        ..BatchOptions::default()
    });
    batch.append(now_ms() - 3_600_000, None, Some(b"lost"), &[]).expect("a valid record");
    let request = produce_request("payments", batch.build().expect("a batch").freeze());
    // In later versions, the broker adds the partition to the transaction itself.
    let request = ProduceRequest { transactional_id: Some("gone".to_owned()), ..request };
    let response = client.call(&request, 11).expect("the server responds");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    client
        .produce("payments", &[b"behind"])
        .expect("the server responds")
        .expect("the write succeeds");

    let tools = Tools::at(&setup, setup.address().port(), "");
    let acl = |change| {
        let others = ["--allow-principal", "User:other", "--operation", "Describe", "--force"];
        let arguments = [&[change, "--transactional-id", "*"][..], &others].concat();
        tools.run("acls", &arguments).expect("the change succeeds");
    };
    let mut browser = Browser::new(address(&setup));
    let page = "/transactions?topic=payments&partition=0&offset=0";
    acl("--add");
    browser
        .await_text("/transactions", "Describe on all transactional ids")
        .assert_not_contains("payments-0");
    browser
        .get("/")
        .assert_contains("Could not check open transactions")
        .assert_not_contains("blocks consumers");
    browser
        .post(page, "abort-hanging", &[])
        .assert_contains("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");

    acl("--remove");
    browser.await_text("/transactions", "payments-0 0 2");
    let found = tools
        .run("transactions", &["find-hanging", "--topic", "payments"])
        .expect("the tool succeeds");
    assert!(found.split_whitespace().any(|word| word == "77"), "{found}");
    browser.get("/").assert_contains("of producer 77 blocks consumers of payments-0");
    browser.get(page).assert_contains("discards what the transaction has written to payments-0");
    browser.post(page, "abort-hanging", &[("offset", "1")]).assert_contains("Nothing was aborted");
    browser.post(page, "abort-hanging", &[]).assert_contains("--partition 0 --start-offset 0");
    browser.await_text("/transactions", "No hanging transactions");
    let settings = records::at(&setup.address().to_string());
    let read =
        Runtime::new().expect("the runtime starts").block_on(records::read(&settings, "payments"));
    let values: Vec<_> = read.iter().map(|one| records::text(one.value.as_ref())).collect();
    assert_eq!(values, ["behind"]);
}
