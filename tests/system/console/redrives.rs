//! Redrives that are rejected, denied or concurrent, or that involve transactions or compaction.

use std::thread;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::browser::{Browser, address, tools_for, with_logins};
use super::queues::{
    DEAD_LETTERS_PAGE, admin_settings, confirm, create_queue, fail_jobs, small_node,
};
use crate::harness::client::Client;
use crate::harness::records::{self, Settings};
use crate::harness::tools::Tools;
use crate::harness::wait::until;

const PAGE: &str = "/groups?id=workers&show=dead-letters&topic=dlq.jobs";

fn redrive(tools: &Tools<'_>, mode: &str) -> Result<String, String> {
    tools.run("share-groups", &["--redrive", "--group", "workers", "--topic", "dlq.jobs", mode])
}

fn configure_jobs(tools: &Tools<'_>, setting: &str) {
    let arguments = ["--alter", "--topic", "jobs", "--add-config", setting];
    tools.run("configs", &arguments).expect("the change succeeds");
}

fn with_setting(client: &Settings, key: &str, value: &str) -> Settings {
    client.iter().cloned().chain([(key.to_owned(), value.to_owned())]).collect()
}

/// Returns the first characters of each committed job.
fn jobs(client: &Settings) -> Vec<String> {
    let read = Runtime::new().expect("the runtime starts").block_on(records::read(client, "jobs"));
    read.iter().map(|job| records::text(job.value.as_ref()).chars().take(3).collect()).collect()
}

#[test]
fn a_rejected_record_causes_no_duplicates_and_a_compressed_record_is_accepted() {
    let setup = small_node();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, 2);
    let gzip = with_setting(&client, "compression.type", "gzip");
    let gzip = with_setting(&gzip, "max.request.size", "2000000");
    let later = ["big".repeat(500_000), "3".to_owned()].map(|job| ProducerRecord::new("jobs", job));
    Runtime::new().expect("the runtime starts").block_on(records::write(&gzip, later.into()));
    fail_jobs(&client, 0..4);
    configure_jobs(&tools, "max.message.bytes=500");

    let mut browser = Browser::new(address(&setup));
    let preview = browser.await_text(PAGE, "Send 4 records");
    confirm(&mut browser, &preview)
        .assert_contains("stopped at offset 2 of dlq.jobs-0 after sending 2 of")
        .assert_contains("Send 2 records");
    let error = redrive(&tools, "--execute").expect_err("the record is still too large");
    assert!(error.contains("after sending 0 of"), "{error}");
    assert_eq!(jobs(&client)[4..], ["0", "1"]);

    configure_jobs(&tools, "max.message.bytes=1000000");
    until("the topic accepts the record", || redrive(&tools, "--execute").ok());
    assert_eq!(jobs(&client)[4..], ["0", "1", "big", "3"]);
}

#[test]
fn records_of_a_hidden_topic_stay_pending_and_outcomes_need_read() {
    let setup = with_logins(small_node());
    let _node = setup.start();
    let tools = tools_for(&setup, "admin");
    let client = admin_settings(&setup);
    create_queue(&tools, &client, 3);
    fail_jobs(&client, 0..3);
    let allow = |user: &str, operation: &str| {
        let acl = ["--add", "--allow-principal", user, "--operation", operation];
        let resources = ["--group", "workers", "--group", "workers.redrive", "--topic", "dlq.jobs"];
        tools.run("acls", &[&acl[..], &resources].concat()).expect("the change succeeds");
    };
    allow("User:alice", "Describe");
    allow("User:bob", "Read");
    let mut admin = Browser::logged_in(address(&setup), "admin");
    let preview = admin.await_text(PAGE, "Send 3 records");
    let mut bob = Browser::logged_in(address(&setup), "bob");
    let denial = "Not authorized to redrive the records of topic 'jobs'";
    bob.await_text(PAGE, denial);
    confirm(&mut bob, &preview).assert_contains(denial);

    confirm(&mut admin, &preview).assert_contains("The redrive sent 3 records");
    admin.get(PAGE).assert_contains("The last redrive");
    admin.get(&format!("{DEAD_LETTERS_PAGE}&topic=jobs")).assert_not_contains("The last redrive");
    Browser::logged_in(address(&setup), "alice")
        .get(PAGE)
        .assert_contains("needs Read on dlq.jobs")
        .assert_not_contains("The last redrive");
}

#[test]
fn a_redrive_waits_for_an_open_transaction_and_skips_its_aborted_record() {
    let setup = small_node();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, 1);
    let uncommitted = "share.isolation.level=read_uncommitted";
    let arguments = ["--alter", "--group", "workers", "--add-config", uncommitted];
    tools.run("configs", &arguments).expect("the change succeeds");
    let config = ProducerConfig::from_pairs(with_setting(&client, "transactional.id", "payments"));
    let runtime = Runtime::new().expect("the runtime starts");
    let producer = runtime.block_on(async {
        let producer = Producer::new(config.expect("the config is valid")).expect("a producer");
        producer.init_transactions().await.expect("a producer ID");
        producer.begin_transaction().expect("the transaction begins");
        let delivery = producer.send(ProducerRecord::new("jobs", "aborted")).await;
        delivery.expect("the record is queued").await.expect("the write succeeds");
        producer
    });
    fail_jobs(&client, 1..2);
    let error = redrive(&tools, "--execute").expect_err("the transaction is open");
    assert!(error.contains("offset 1 of jobs-0 is not committed yet"), "{error}");

    runtime.block_on(producer.abort_transaction()).expect("the abort succeeds");
    let mut browser = Browser::new(address(&setup));
    let preview = browser.await_text(PAGE, "Skip 1 record");
    preview.assert_contains("later redrives do not offer them again").assert_not_contains("Send");
    confirm(&mut browser, &preview).assert_contains("sent 0 records and skipped 1");
    assert_eq!(jobs(&client), ["0"]);
}

#[test]
fn concurrent_redrives_do_not_send_everything_twice() {
    const JOBS: usize = 10_000;
    let setup = small_node();
    let node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, JOBS);
    fail_jobs(&client, 0..JOBS);
    let mut browser = Browser::new(address(&setup));
    let preview = browser.await_text(PAGE, "Send ");
    let redriven = || Client::connect(node.address).end_offset("jobs") as usize - JOBS;
    thread::scope(|scope| {
        scope.spawn(|| confirm(&mut browser, &preview).status);
        // Either run can be the one that stops.
        if let Err(error) = redrive(&tools, "--execute") {
            assert!(error.contains("another redrive of this group is running"), "{error}");
        }
    });
    browser.await_text(PAGE, "no new dead-letter records");
    let sent = redriven();
    assert!((JOBS..JOBS * 3 / 2).contains(&sent), "{sent} records were sent");
}

#[test]
fn pages_explain_compacted_topics_other_topics_and_the_progress_group() {
    let setup = small_node();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, 1);
    fail_jobs(&client, 0..1);
    let mut browser = Browser::new(address(&setup));
    browser.await_text(PAGE, "Send 1 record").assert_not_contains("compacted");
    configure_jobs(&tools, "cleanup.policy=compact");
    let preview = browser.await_text(PAGE, "Topic 'jobs' is compacted");
    // A compacted topic rejects a record without a key.
    confirm(&mut browser, &preview).assert_contains("stopped at offset 0 of dlq.jobs-0");

    browser
        .get(&format!("{DEAD_LETTERS_PAGE}&topic=dlq.typo"))
        .assert_contains("UNKNOWN_TOPIC_OR_PARTITION")
        .assert_not_contains("will drop")
        .assert_not_contains("are written to");
    browser
        .get("/groups?id=workers.redrive")
        .assert_contains("which dead-letter records of workers have been redriven")
        .assert_not_contains("undeliverable records are dropped");
}
