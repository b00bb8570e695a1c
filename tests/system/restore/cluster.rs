//! A three-node cluster is restored as a single node, and then another node joins.

use std::fs;

use tokio::runtime::Runtime;

use super::fixture::{
    DISKLESS, FREQUENT_SNAPSHOTS, append, assert_contains_all, commit, committed, run, store, tool,
    url, values, wait_until_uploaded,
};
use crate::harness::bucket::{Bucket, KEY_ID, NAME, SECRET};
use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters, format};
use crate::harness::node::Setup;
use crate::harness::wait::until_true;
use crate::tiered::fixture::{QUICK, TIERED, TOPIC, read, wait_until_offloaded, write};

#[test]
fn three_nodes_come_back_as_one_that_grows_again() {
    let bucket = Bucket::start();
    let directory = tempfile::tempdir().expect("temp dir is created");
    let (store, url, endpoint) = match &bucket {
        Some(bucket) => (bucket.store("east"), format!("s3://{NAME}/east"), bucket.endpoint()),
        None => (store(directory.path()), url(directory.path()), String::new()),
    };
    let environment = format!(
        "export AWS_ACCESS_KEY_ID={KEY_ID} AWS_SECRET_ACCESS_KEY={SECRET} AWS_ENDPOINT_URL_S3={endpoint}"
    );
    let machine = || Setup::new().shell(&environment);
    let shared = format!("{QUICK}{FREQUENT_SNAPSHOTS}ottla.remote.storage.url={url}\n");
    let mut lost = Cluster::start_on(vec![machine(), machine(), machine()], Voters::InLog, &shared);
    let tiered = [&TIERED[..], &[("min.insync.replicas", "2")]].concat();
    lost.client(1).create_replicated(TOPIC, 1, 3, &tiered);
    lost.client(1).create_replicated("orders", 1, 1, &[DISKLESS]);
    write(&mut lost.client(lost.leader(TOPIC, 0)), 0..105);
    // A different controller writes the next metadata images, and the segments span two leader
    // epochs.
    let active = lost.active_controller();
    lost.stop(active);
    lost.restart(active);
    lost.wait_for_isr_size(TOPIC, 0, 3);
    lost.move_leadership(TOPIC, lost.leader(TOPIC, 0) % 3 + 1);
    let mut client = lost.client(lost.leader(TOPIC, 0));
    write(&mut client, 105..205);
    wait_until_offloaded(&mut client, 205);
    commit(lost.setup(1), "readers", TOPIC, 150);
    tool(
        lost.setup(2),
        "configs --alter --entity-type brokers --entity-name 2 --add-config log.cleaner.backoff.ms=4321",
    );
    wait_until_uploaded(&store, lost.addresses()[0], |_| true);
    append(&mut lost.client(lost.leader("orders", 0)), "orders", &["the last"]);
    (1..=3).for_each(|id| lost.kill(id));

    let first = machine();
    let host = *first.address().ip();
    let error = run(&first, &["--from", &url, "--config", &lost.file(1)])
        .expect_err("a config with three voters should be rejected");
    assert_contains_all(&error, &["a restore creates a single node"]);
    let listeners = format!("listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093");
    let own = [&listeners, "node.id=7", "controller.listener.names=CONTROLLER", "log.dirs=one,two"];
    let own = own.into_iter().chain(QUICK.lines()).flat_map(|line| ["--override", line]);
    let output = run(&first, &["--from", &url].into_iter().chain(own).collect::<Vec<_>>())
        .expect("restored");
    assert_contains_all(&output, &["as node 7", "log.cleaner.backoff.ms of broker 2"]);
    let printed = output.lines().find(|line| line.contains(" start --")).expect("a command");
    let first = first.shell(&format!("{environment}\n[ $2 = start ] && exec {printed}"));
    let restored = first.start();
    let mut client = Client::connect(restored.address);
    let runtime = Runtime::new().expect("the runtime starts");
    write(&mut client, 205..305);
    wait_until_offloaded(&mut client, 305);
    read(&mut client, 0..305);
    assert_eq!(values(&runtime, restored.address, "orders"), ["the last"]);
    assert_eq!(committed(&first, "readers", TOPIC), Some(150));

    let second = machine();
    let address = second.address();
    let data = second.data.display().to_string();
    let second = second.file(&format!(
        "process.roles=broker,controller\nnode.id=8\nlisteners=PLAINTEXT://{address},CONTROLLER://{}:9093\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers={host}:9093\n\
         controller.quorum.auto.join.enable=true\nlog.dirs={data}\n{shared}",
        address.ip()
    ));
    format(&second, &["--no-initial-controllers"]);
    let _joined = second.start();
    let plan = first.directory().join("plan.json");
    let moved = format!(
        r#"{{"version":1,"partitions":[{{"topic":"{TOPIC}","partition":0,"replicas":[8]}}]}}"#
    );
    fs::write(&plan, moved).expect("the write succeeds");
    // The internal topics may still be gaining their second replicas.
    let plan = plan.display();
    tool(
        &first,
        &format!("reassign-partitions --execute --additional --reassignment-json-file {plan}"),
    );
    read(&mut Client::connect(address.into()), 0..305);
    until_true("the new controller votes", || {
        let tools = crate::harness::tools::Tools::at(&first, 9092, "");
        let rows = tools.run("metadata-quorum", &["describe", "--replication"]).unwrap_or_default();
        rows.contains("Follower")
    });
}
