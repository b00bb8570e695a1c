//! Tests the rebalance reasons and offset expiry that `consumer-groups` shows through Ottla's
//! protocol extension.

use std::time::Duration;

use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};

use crate::clients::consumer::{POLL, read};
use crate::clients::node::{Node, ottla};

fn config(node: &Node, client_id: &str) -> ConsumerConfig {
    let mut config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        heartbeat_interval: Duration::from_millis(100),
        ..ConsumerConfig::new(&node.address, Some("g"))
    };
    config.client.client_id = client_id.to_owned();
    config
}

fn describe(node: &Node, options: &[&str]) -> String {
    let mut command = ottla();
    command.args(["consumer-groups", "--describe", "--group", "g", "--bootstrap-server"]);
    let output = command.arg(&node.address).args(options).output().expect("the binary starts");
    String::from_utf8(output.stdout).expect("valid text")
}

/// Returns the lines of a table that contain `text`, split into words.
fn rows<'a>(table: &'a str, text: &str) -> Vec<Vec<&'a str>> {
    let lines = table.lines().filter(|line| line.contains(text));
    lines.map(|line| line.split_whitespace().collect()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_show_rebalance_reasons_and_offset_expiry() {
    let node = Node::start();
    node.create("t", 1).await;
    node.write("t", 0, 0..10).await;
    let mut stays = Consumer::new(config(&node, "stays")).expect("the config is valid");
    stays.subscribe(["t"]).await.expect("subscribe succeeds");
    assert_eq!(read(&mut stays, 10).await.len(), 10);
    stays.commit().await.expect("the commit succeeds");
    node.write("t", 0, 10..13).await;
    let mut leaves = Consumer::new(config(&node, "leaves")).expect("the config is valid");
    leaves.subscribe(["t"]).await.expect("subscribe succeeds");
    // With two members and one partition, one member has no assignment once the group is stable.
    let timeout = tokio::time::Instant::now() + POLL;
    while rows(&describe(&node, &["--rebalances"]), "completed").len() < 2 {
        assert!(tokio::time::Instant::now() < timeout, "the group never settles");
        for consumer in [&mut stays, &mut leaves] {
            consumer.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        }
    }
    leaves.close(POLL).await.expect("close succeeds");
    let timeout = tokio::time::Instant::now() + POLL;
    let table = loop {
        let table = describe(&node, &["--rebalances"]);
        if rows(&table, "completed").iter().any(|row| row.contains(&"member-left")) {
            break table;
        }
        assert!(tokio::time::Instant::now() < timeout, "the group never settles:\n{table}");
        stays.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
    };
    let joined = rows(&table, "member-joined");
    assert!(joined.len() >= 2 && table.contains("stays/127.0.0.1"), "{table}");
    let left = rows(&table, "member-left").pop().expect("seen above");
    assert!(left.contains(&"leaves/127.0.0.1") && left.contains(&"1"), "{table}");

    // The coordinator completes the rebalance before the member learns about it.
    while let Err(error) = stays.commit().await {
        assert!(tokio::time::Instant::now() < timeout, "{error}");
        stays.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
    }
    let table = describe(&node, &["--expiry", "--rates"]);
    let row = rows(&table, " t ").pop().expect("a row");
    assert!(table.contains("RECORDS/S") && row[7..9] == ["in", "use"], "{table}");
    stays.close(POLL).await.expect("close succeeds");
    let table = describe(&node, &["--offsets", "--expiry"]);
    let row = rows(&table, " t ").pop().expect("a row");
    assert!(row[6].ends_with('Z') && !table.contains("RECORDS/S"), "{table}");
    let table = describe(&node, &["--state", "--rates"]);
    assert!(table.contains("LAG") && table.contains("RECORDS/S"), "{table}");
    let plain = describe(&node, &["--offsets"]);
    assert!(!plain.contains("EXPIRES") && !plain.contains("RECORDS/S"), "{plain}");
}
