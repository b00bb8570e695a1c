//! A node with every kind of topic is lost and restored, and then the restored node is lost too.

use std::fs;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{GroupMetadata, ProducerRecord, TopicPartition};
use tokio::runtime::Runtime;

use super::fixture::{
    DISKLESS, SNAPSHOTS, append, assert_contains_all, begin, commit, committed, node, restore,
    store, store_directory, tool, topic_id, values, wait_until_uploaded,
};
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::records::{self, at};
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;
use crate::tiered::fixture::{
    EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, TIERED, TOPIC, offset_at, read, wait_until_offloaded,
    write,
};

/// The port of the SASL listener.
const LOGIN: u16 = 9094;

const CHANGES: [&str; 6] = [
    "configs --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-256=[iterations=4096,password=secret]",
    "configs --alter --entity-type users --entity-name ann --add-config producer_byte_rate=7654321",
    "configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=987654321",
    "configs --alter --entity-type brokers --entity-name 1 --add-config log.cleaner.backoff.ms=4321",
    "configs --alter --entity-type topics --entity-name plain --add-config max.message.bytes=55555",
    "acls --add --allow-principal User:ann --operation Read --topic quiet",
];

const QUERIES: [&str; 5] = [
    "configs --describe --entity-type users",
    "configs --describe --entity-type brokers",
    "configs --describe --entity-type topics --entity-name plain",
    "acls --list",
    "features describe",
];

fn secured() -> Setup {
    let setup = node(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT\n\
         inter.broker.listener.name=PLAINTEXT\nlistener.name.login.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.login.scram-sha-256.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS",
    );
    let address = setup.address();
    let host = *setup.address().ip();
    setup.set("listeners", format!("PLAINTEXT://{address},LOGIN://{host}:{LOGIN}"))
}

/// Returns the output of [`QUERIES`], without metadata offsets.
fn query_results(setup: &Setup) -> Vec<String> {
    let output = QUERIES.map(|question| tool(setup, question)).concat();
    output.lines().map(|line| line.split("Epoch:").next().unwrap_or(line).to_owned()).collect()
}

#[test]
fn killed_node_comes_back_with_all_that_it_had_and_continues() {
    let setup = secured();
    let runtime = Runtime::new().expect("the runtime starts");
    let lost = setup.start();
    let address = lost.address;
    let mut client = Client::connect(lost.address);
    client.create_topic(TOPIC, 1, &TIERED);
    client.create_topic("quiet", 1, &[("remote.storage.enable", "true")]);
    client.create_topic("table", 2, &[("cleanup.policy", "compact")]);
    client.create_topic("plain", 1, &[]);
    client.create_topic("ledger", 1, &[SNAPSHOTS]);
    client.create_topic("orders", 1, &[DISKLESS]);
    write(&mut client, 0..200);
    wait_until_offloaded(&mut client, 200);
    // A snapshot that includes these records has none of the records that were removed from local
    // disk.
    write(&mut client, 200..205);
    append(&mut client, "quiet", &["calm"]);
    append(&mut client, "plain", &["a", "b", "c"]);
    let rows = ["x", "y", "z"].map(|key| ProducerRecord::new("table", key).with_key(key));
    runtime.block_on(records::write(&at(&address.to_string()), rows.into()));
    CHANGES.iter().for_each(|change| drop(tool(&setup, change)));
    commit(&setup, "readers", TOPIC, 17);
    commit(&setup, "readers", "plain", 3);
    let done = runtime.block_on(begin(address, "done", "ledger", "committed"));
    runtime.block_on(done.commit_transaction()).expect("the commit succeeds");
    until_true("its marker is written", || values(&runtime, address, "ledger") == ["committed"]);
    let open = runtime.block_on(async {
        let open = begin(address, "open", "ledger", "never committed").await;
        let offset = OffsetAndMetadata { offset: 99, ..OffsetAndMetadata::default() };
        let offsets = [(TopicPartition::new(TOPIC, 0), offset)];
        let group = GroupMetadata::new("readers");
        open.send_offsets_to_transaction(&offsets, &group).await.expect("the write is accepted");
        (open, begin(address, "diskless", "orders", "never committed").await)
    });
    append(&mut client, "ledger", &["behind it"]);
    until_true("all closed segments are remote", || offset_at(&mut client, LATEST_TIERED) == 199);
    let before =
        (query_results(&setup), topic_id(address, TOPIC), values(&runtime, address, "table"));
    wait_until_uploaded(&store(&store_directory(&setup)), address, |topic| topic != "plain");
    append(&mut client, "orders", &["the last"]);
    let cluster =
        lost.output().split("node 1, cluster ").nth(1).expect("a startup message")[..22].to_owned();
    lost.kill();
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");

    let output = restore(&setup, &["--dry-run"]).expect("a report");
    assert_contains_all(
        &output,
        &["Would restore", &cluster, "as of 20", "plain", "1 SCRAM credentials, 1 ACLs"],
    );
    assert!(!setup.data.exists());
    let output = restore(&setup, &[]).expect("restored");
    assert_contains_all(&output, &["Restored", "0 committed, 3 aborted", "10 segments"]);
    let restored = setup.start();
    restored.wait_for_output(&format!("node 1, cluster {cluster}"));
    let mut client = Client::connect(address);
    assert_eq!(
        before,
        (query_results(&setup), topic_id(address, TOPIC), values(&runtime, address, "table"))
    );
    let ann = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
               org.apache.kafka.common.security.scram.ScramLoginModule required username=\"ann\" password=\"secret\";";
    assert_eq!(Tools::at(&setup, LOGIN, ann).run("topics", &["--list"]).as_deref(), Ok("quiet\n"));
    assert!(offset_at(&mut client, EARLIEST_LOCAL) >= 140, "remote segments were downloaded");
    read(&mut client, 0..205);
    assert_eq!(values(&runtime, address, "quiet"), ["calm"]);
    assert_eq!(values(&runtime, address, "orders"), ["the last"]);
    assert_eq!(committed(&setup, "readers", TOPIC), Some(17));
    assert_eq!(committed(&setup, "readers", "plain"), Some(3));
    assert_eq!(append(&mut client, "plain", &["d"]), 3);
    runtime.block_on(async {
        assert!(open.0.commit_transaction().await.is_err(), "an aborted transaction was committed");
        begin(address, "open", "ledger", "anew")
            .await
            .commit_transaction()
            .await
            .expect("the commit succeeds");
    });
    append(&mut client, "orders", &["one more"]);
    write(&mut client, 205..305);
    wait_until_offloaded(&mut client, 305);

    // A clean shutdown uploads everything, regardless of the snapshot interval.
    tool(
        &setup,
        "configs --alter --entity-type brokers --entity-default --add-config ottla.remote.snapshot.interval.ms=3600000",
    );
    client.create_topic("latest", 1, &[SNAPSHOTS]);
    append(&mut client, "latest", &["just in time"]);
    restored.stop();
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    restore(&setup, &[]).expect("restored again");
    let _again = setup.start();
    let mut client = Client::connect(address);
    write(&mut client, 305..405);
    wait_until_offloaded(&mut client, 405);
    assert_eq!(offset_at(&mut client, EARLIEST), 0);
    read(&mut client, 0..405);
    assert_eq!(values(&runtime, address, "ledger"), ["committed", "behind it", "anew"]);
    assert_eq!(values(&runtime, address, "orders"), ["the last", "one more"]);
    assert_eq!(values(&runtime, address, "latest"), ["just in time"]);
}
