//! Offsets that were written for another server, and servers that are behind the offset.

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, config, put, request};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

const GTIDS: [&str; 2] = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"];

fn stop(worker: &Worker) {
    request(worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
}

/// Resumes after `gtids`, in the middle of a transaction from the former primary.
fn resume_inside(worker: &Worker, gtids: &str, more_members: &str) {
    let offset = format!(
        r#"{{"offsets":[{{"partition":{{"server":"srv"}},"offset":{{"ts_sec":1,"file":"mysql-bin.000001","pos":99999,
            "gtids":"{gtids}","server_id":1,"event":2,"row":1{more_members}}}}}]}}"#
    );
    let offset = Json::parse(offset.as_bytes()).expect("valid JSON");
    request(worker, "PATCH", "/connectors/srv/offsets", Some(&offset));
    request(worker, "PUT", "/connectors/srv/resume", None);
}

async fn resume_on_another_server(database: &Database, node: &Node, worker: &Worker) -> Events {
    let variable = if database.is_mariadb { "gtid_binlog_pos" } else { "gtid_executed" };
    let executed = || database.sql(&format!("SELECT @@global.{variable}"));
    let mut events = Events::new(node, "srv.inventory.t");
    database.sql("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    put(worker, "srv", &config(database, node, "srv", &[]));
    events.ids_until(worker, 1).await;

    // Like offsets from Debezium and from earlier releases, this offset does not identify its
    // transaction.
    stop(worker);
    let gtids = executed();
    database.sql("INSERT INTO t VALUES (2), (3); INSERT INTO t VALUES (4)");
    resume_inside(worker, &gtids, "");
    assert_eq!(events.ids_until(worker, 4).await, [1, 2, 3, 4]);
    events
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offset_inside_a_transaction_skips_no_other_rows_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let mut events = resume_on_another_server(&database, &node, &worker).await;

    // The new primary has the transaction, but at a different position.
    stop(&worker);
    let gtids = database.sql("SELECT @@gtid_binlog_pos");
    let gtid = database.sql("INSERT INTO t VALUES (5), (6); SELECT @@last_gtid");
    resume_inside(&worker, &gtids, &format!(r#","gtid":"{gtid}""#));
    assert_eq!(events.ids_until(&worker, 6).await, [1, 2, 3, 4, 5, 6]);

    // The new primary has a different transaction in its place.
    stop(&worker);
    let lost = gtid.replace("-223344-", "-1-");
    resume_inside(&worker, &gtids, &format!(r#","gtid":"{lost}""#));
    let status = worker.wait_for_states("srv", "RUNNING,FAILED");
    assert!(status.contains(&format!("it lacks transaction {lost}")), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offset_inside_a_transaction_skips_no_other_rows_on_mysql() {
    let Some(database) = Database::mysql(&GTIDS) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    resume_on_another_server(&database, &node, &worker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconnecting_during_a_semi_synchronous_commit_waits_for_the_commit() {
    let Some(database) = Database::mysql(&GTIDS) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let mut events = Events::new(&node, "srv.inventory.t");
    database.sql("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    put(&worker, "srv", &config(&database, &node, "srv", &[]));
    events.ids_until(&worker, 1).await;
    let dump = || wait(|| database.session("command LIKE 'Binlog%'"));
    dump();
    database.sql(
        "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';
         SET GLOBAL rpl_semi_sync_source_timeout = 600000, GLOBAL rpl_semi_sync_source_enabled = 1",
    );
    let mut insert = database.start_sql("INSERT INTO t VALUES (2)");
    events.ids_until(&worker, 2).await;

    // The connector reads the server's variables once per connection attempt.
    let attempts = || {
        let status = database.sql("SHOW GLOBAL STATUS LIKE 'Com_show_variables'");
        status.rsplit('\t').next().and_then(|count| count.parse::<u32>().ok()).expect("a number")
    };
    let before = attempts();
    database.sql(&format!("KILL {}", dump()));
    wait(|| (attempts() >= before + 2).then_some(()));
    database.sql("SET GLOBAL rpl_semi_sync_source_enabled = 0");
    assert!(insert.wait().expect("the client exits").success());
    database.sql("INSERT INTO t VALUES (3)");
    assert_eq!(events.ids_until(&worker, 3).await, [1, 2, 3]);
}
