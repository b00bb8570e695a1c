//! Share groups: their settings, their dead-letter topic, and its redrive.

use std::ops::Range;
use std::thread;

use ottla_client::{Admin, ClientConfig, Cluster, ProducerRecord, TopicPartition};
use tokio::runtime::Runtime;

use super::browser::{Browser, PASSWORD, Page, address, tools_for, with_console, with_logins};
use crate::harness::client::{Client, now_ms};
use crate::harness::node::Setup;
use crate::harness::records::{self, Settings};
use crate::harness::tools::Tools;

const GROUP_PAGE: &str = "/groups?id=workers";
const SETTINGS_PAGE: &str = "/groups?id=workers&show=config";
pub(super) const DEAD_LETTERS_PAGE: &str = "/groups?id=workers&show=dead-letters";
const TOPIC_SETTING: &str = "errors.deadletterqueue.topic.name";

pub(super) fn small_node() -> Setup {
    with_console(Setup::new())
        .set("offsets.topic.num.partitions", 1)
        .set("share.coordinator.state.topic.num.partitions", 1)
}

/// Returns the client settings of the super user from [`with_logins`].
pub(super) fn admin_settings(setup: &Setup) -> Settings {
    let login = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password={PASSWORD};"
    );
    let mut client = records::at(&setup.address().to_string());
    let sasl = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", &login),
    ];
    client.extend(sasl.map(|(key, value)| (key.to_owned(), value.to_owned())));
    client
}

/// Creates the topics `jobs` and `dlq.jobs`, and the share group `workers`.
pub(super) fn create_queue(tools: &Tools<'_>, client: &Settings, jobs: usize) {
    tools.create_topic("jobs").expect("creation succeeds");
    let enabled = "errors.deadletterqueue.group.enable=true";
    tools
        .run("topics", &["--create", "--topic", "dlq.jobs", "--config", enabled])
        .expect("creation succeeds");
    Runtime::new().expect("the runtime starts").block_on(async {
        let jobs = (0..jobs).map(|job| ProducerRecord::new("jobs", job.to_string()));
        records::write(client, jobs.collect()).await;
        let config = ClientConfig::from_properties(&client.iter().cloned().collect());
        let admin = Admin::new(
            Cluster::new(config.expect("the config is valid").config).expect("a client"),
        );
        let offsets = [(TopicPartition::new("jobs", 0), 0)];
        let altered = admin.alter_share_group_offsets("workers", &offsets).await;
        altered.expect("the server responds").expect("the change succeeds");
    });
}

/// Writes the dead-letter records that a broker would write for these offsets of `jobs`.
pub(super) fn fail_jobs(client: &Settings, offsets: Range<usize>) {
    let dead_letter = |offset: usize| {
        ProducerRecord { topic: "dlq.jobs".to_owned(), ..ProducerRecord::default() }
            .with_header("__dlq.errors.group", "workers")
            .with_header("__dlq.errors.topic", "jobs")
            .with_header("__dlq.errors.partition", "0")
            .with_header("__dlq.errors.offset", offset.to_string())
    };
    let runtime = Runtime::new().expect("the runtime starts");
    runtime.block_on(records::write(client, offsets.map(dead_letter).collect()));
}

/// Submits the redrive form of a preview.
pub(super) fn confirm(browser: &mut Browser, preview: &Page) -> Page {
    let fields = ["topic", "topic-id", "ends"].map(|name| (name, preview.field(name)));
    let fields = fields.each_ref().map(|(name, value)| (*name, value.as_str()));
    browser.post(DEAD_LETTERS_PAGE, "redrive", &fields)
}

#[test]
fn time_lag_is_the_age_of_the_first_unfinished_job() {
    const HOUR_MS: i64 = 3_600_000;
    let setup = small_node();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, 0);
    let add_job = |hours: i64| {
        let job = ProducerRecord::new("jobs", "job").with_timestamp(now_ms() - hours * HOUR_MS);
        Runtime::new().expect("the runtime starts").block_on(records::write(&client, vec![job]));
    };
    add_job(72);
    let worker = ["--topic", "jobs", "--group", "workers", "--max-messages", "1"];
    tools.run("console-share-consumer", &worker).expect("the worker finishes the job");
    add_job(2);
    // The columns are the partition, the start offset, the end offset, the lag and the time lag.
    Browser::new(address(&setup)).await_text(GROUP_PAGE, "jobs 0 1 2 1 2 h");
}

#[test]
fn share_group_settings_are_shown_and_changed() {
    let setup = small_node();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    create_queue(&tools, &records::at(&setup.address().to_string()), 3);
    let mut browser = Browser::new(address(&setup));
    browser
        .await_text(GROUP_PAGE, "share group (queue)")
        .assert_contains("Lock duration 30 s Delivery attempts 5 Retry backoff none Ordering none")
        .assert_contains("Start offset");
    browser.get("/groups?queues=").assert_contains("workers queue");
    browser.get(DEAD_LETTERS_PAGE).assert_contains("The group has no dead-letter topic");
    let form = browser.get(SETTINGS_PAGE);
    form.assert_contains("share.ordering If set to key")
        .assert_not_contains("consumer.session.timeout.ms");

    let topic_field = format!("value.{TOPIC_SETTING}");
    let changes = [("value.share.ordering", "key"), (&topic_field, "unprefixed")];
    browser
        .post(SETTINGS_PAGE, "save", &changes)
        .assert_contains("--alter --group workers --add-config");
    browser.await_text(SETTINGS_PAGE, "as its dead-letter topic: its name does not begin with");
    browser.get(GROUP_PAGE).assert_contains("Ordering by key Dead-letter topic unprefixed");
    browser
        .post(SETTINGS_PAGE, "save", &[("value.share.delivery.count.limit", "99")])
        .assert_contains("INVALID_CONFIG");
    browser.post(SETTINGS_PAGE, "save", &[(&topic_field, "dlq.jobs")]);
    browser
        .await_text(DEAD_LETTERS_PAGE, "no new dead-letter records")
        .assert_not_contains("cannot use");
}

#[test]
fn redrive_sends_the_previewed_records_once_however_often_it_is_submitted() {
    // A redrive of this many records has several batches.
    const JOBS: usize = 1500;
    let setup = small_node();
    let node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let client = records::at(&setup.address().to_string());
    create_queue(&tools, &client, JOBS);
    fail_jobs(&client, 0..JOBS);
    let mut browser = Browser::new(address(&setup));
    let page = format!("{DEAD_LETTERS_PAGE}&topic=dlq.jobs");
    let preview = browser.await_text(&page, "Send 1,500 records");
    let redriven = || Client::connect(node.address).end_offset("jobs") as usize - JOBS;
    assert_eq!(redriven(), 0, "a preview sends nothing");

    // These records arrive after the preview, so the user has not confirmed them.
    fail_jobs(&client, 0..2);
    fail_jobs(&client, 9000..9001);
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                confirm(&mut Browser::new(address(&setup)), &preview)
                    .assert_contains("--redrive")
                    .status
            });
        }
    });
    let next = browser.await_text(&page, "jobs 0 2 1");
    confirm(&mut browser, &preview).assert_contains("these records have already been redriven");
    assert_eq!(redriven(), JOBS);

    // The tool and the console share their progress.
    let dry_run = ["--redrive", "--group", "workers", "--topic", "dlq.jobs", "--dry-run"];
    let table = tools.run("share-groups", &dry_run).expect("the dry run succeeds");
    assert!(
        table.split_whitespace().collect::<Vec<_>>().ends_with(&["jobs", "0", "2", "1"]),
        "{table}"
    );
    confirm(&mut browser, &next).assert_contains("The redrive sent 2 records and skipped 1");
    assert_eq!(redriven(), JOBS + 2);
    browser.get("/groups").assert_contains("workers").assert_not_contains("workers.redrive");
    browser
        .get("/groups?internal=")
        .assert_contains("workers.redrive")
        .assert_not_contains("workers queue");

    // The form does not apply to a new topic with the same name.
    tools.run("topics", &["--delete", "--topic", r"dlq\.jobs"]).expect("deleted");
    tools.create_topic("dlq.jobs").expect("creation succeeds");
    fail_jobs(&client, 0..JOBS);
    confirm(&mut browser, &preview)
        .assert_contains("the form does not match the dead-letter topic");
    assert_eq!(redriven(), JOBS + 2);
}

#[test]
fn redrive_sends_nothing_until_the_user_has_every_permission() {
    let setup = with_logins(small_node());
    let _node = setup.start();
    let tools = tools_for(&setup, "admin");
    let client = admin_settings(&setup);
    create_queue(&tools, &client, 3);
    fail_jobs(&client, 0..3);
    let allow = |operation: &str, resources: &[&str]| {
        let acl = ["--add", "--allow-principal", "User:bob", "--operation", operation];
        tools.run("acls", &[&acl, resources].concat()).expect("added");
    };
    let page = format!("{DEAD_LETTERS_PAGE}&topic=dlq.jobs");
    let mut admin = Browser::logged_in(address(&setup), "admin");
    let preview = admin.await_text(&page, "Send 3 records");
    let mut bob = Browser::logged_in(address(&setup), "bob");
    assert_eq!(bob.get(&page).status, 404);

    allow("Describe", &["--group", "workers", "--group", "workers.redrive", "--topic", "dlq.jobs"]);
    bob.await_text(&page, "needs Read on dlq.jobs").assert_not_contains("Send");
    bob.get(SETTINGS_PAGE).assert_contains("GROUP_AUTHORIZATION_FAILED");
    allow("DescribeConfigs", &["--group", "workers"]);
    bob.await_text(SETTINGS_PAGE, "share.ordering").assert_not_contains("Save");
    bob.post(SETTINGS_PAGE, "save", &[("value.share.ordering", "key")])
        .assert_contains("GROUP_AUTHORIZATION_FAILED");
    confirm(&mut bob, &preview).assert_contains("a redrive needs Read on the group");

    allow("Read", &["--group", "workers", "--topic", "dlq.jobs", "--topic", "jobs"]);
    bob.await_text(&page, "A redrive needs Write on jobs").assert_not_contains("Send");
    allow("Write", &["--topic", "jobs"]);
    bob.await_text(&page, "Send 3 records");
    confirm(&mut bob, &preview)
        .assert_contains("Cannot store the progress in share group 'workers.redrive'");
    admin.get("/topics/jobs").assert_contains("3 records 1 partition");

    allow("Read", &["--group", "workers.redrive"]);
    confirm(&mut bob, &preview).assert_contains("The redrive sent 3 records");
    admin.get("/topics/jobs").assert_contains("6 records 1 partition");
}
