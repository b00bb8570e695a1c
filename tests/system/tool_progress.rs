//! The tools store only the progress that they have confirmed.

use std::fs::File;
use std::process::{Command, Output, Stdio};

use ::harness::node::program;
use ::harness::test_cluster::TestCluster;
use ::harness::wait::until_true;
use ottla_client::ProducerRecord;

use crate::harness::records::{self, at, text};

const CONSUME: &str = "console-consumer --topic jobs --group g --from-beginning --timeout-ms 60000";
const WORK: &str = "console-share-consumer --topic jobs --group workers --timeout-ms 60000";

fn start() -> TestCluster {
    let cluster = TestCluster::start(&["--topic", "jobs"]);
    tool(
        &cluster,
        "topics --create --topic dlq.jobs --config errors.deadletterqueue.group.enable=true",
    );
    configure_queue(
        &cluster,
        "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs",
    );
    cluster
}

fn run(cluster: &TestCluster, words: &str, output: impl Into<Stdio>) -> Output {
    let mut command = Command::new(program());
    command.args(words.split(' ')).args(["--bootstrap-server", cluster.bootstrap_servers()]);
    command.stdout(output).output().expect("the tool starts")
}

/// Runs a tool that must succeed, and returns its standard output followed by its standard error.
#[track_caller]
fn tool(cluster: &TestCluster, words: &str) -> String {
    let output = run(cluster, words, Stdio::piped());
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{words}: {text}");
    text
}

fn configure_queue(cluster: &TestCluster, settings: &str) {
    tool(cluster, &format!("configs --alter --group workers --add-config {settings}"));
}

async fn write(cluster: &TestCluster, values: &[&str]) {
    let jobs = values.iter().map(|value| ProducerRecord::new("jobs", (*value).to_owned()));
    records::write(&at(cluster.bootstrap_servers()), jobs.collect()).await;
}

async fn read_jobs(cluster: &TestCluster) -> Vec<String> {
    let jobs = records::read(&at(cluster.bootstrap_servers()), "jobs").await;
    jobs.iter().map(|job| text(job.value.as_ref())).collect()
}

/// Writes and rejects two jobs, and waits until the dead-letter topic has `total` records.
async fn fail_jobs(cluster: &TestCluster, values: [&str; 2], total: usize) {
    write(cluster, &values).await;
    tool(cluster, &format!("{WORK} --reject --max-messages 2"));
    until_true("the dead-letter records are written", || {
        tool(cluster, "get-offsets --topic dlq.jobs").contains(&format!("dlq.jobs:0:{total}"))
    });
}

fn recreate_jobs(cluster: &TestCluster) {
    tool(cluster, "topics --delete --topic jobs");
    tool(cluster, "topics --create --topic jobs");
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn records_that_cannot_be_written_are_delivered_again() {
    let cluster = start();
    // The large record fills the output buffer in the middle of a poll.
    write(&cluster, &["first", &"x".repeat(100_000), "last"]).await;
    let frequent_commits = format!("{CONSUME} --command-property auto.commit.interval.ms=1");
    for words in [&frequent_commits, WORK] {
        let full = File::options().write(true).open("/dev/full").expect("the device exists");
        let output = run(&cluster, words, full);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && errors.contains("No space left"), "{errors}");

        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        assert!(run(&cluster, words, writer).status.success(), "a closed pipe is not an error");

        assert!(tool(&cluster, &format!("{words} --max-messages 1")).starts_with("first\n"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_were_not_reported_are_not_committed() {
    let cluster = start();
    write(&cluster, &["first", "four", "third"]).await;
    let verifiable =
        "verifiable-consumer --topic jobs --group-id g --enable-autocommit --max-messages 1";
    tool(&cluster, verifiable);
    // Only a value of four bytes is an integer.
    let integers = "--value-deserializer org.apache.kafka.common.serialization.IntegerDeserializer";
    let output = run(&cluster, &format!("{CONSUME} {integers}"), Stdio::piped());
    assert!(!output.status.success());
    assert_eq!(output.stdout, format!("{}\n", i32::from_be_bytes(*b"four")).as_bytes());
    assert!(tool(&cluster, &format!("{CONSUME} --max-messages 1")).starts_with("third\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn redrive_tells_recreated_topics_apart() {
    let cluster = start();
    fail_jobs(&cluster, ["gone", "gone"], 2).await;
    recreate_jobs(&cluster);
    configure_queue(&cluster, "errors.deadletterqueue.copy.record.enable=true");
    fail_jobs(&cluster, ["same", "old"], 4).await;
    recreate_jobs(&cluster);
    fail_jobs(&cluster, ["same", "new"], 6).await;

    let report = tool(&cluster, "share-groups --redrive --group workers --execute");

    assert_eq!(report.matches("its topic was deleted and created again").count(), 2, "{report}");
    assert_eq!(read_jobs(&cluster).await[2..], ["same", "old", "same", "new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_stay_pending_until_the_group_reads_the_new_topic() {
    const REDRIVE: &str = "share-groups --redrive --group workers --execute";
    let cluster = start();
    configure_queue(&cluster, "errors.deadletterqueue.copy.record.enable=true");
    fail_jobs(&cluster, ["a", "b"], 2).await;
    recreate_jobs(&cluster);

    let output = run(&cluster, REDRIVE, Stdio::piped());
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains("has not read the new topic"), "{errors}");

    write(&cluster, &["new"]).await;
    tool(&cluster, &format!("{WORK} --max-messages 1"));
    tool(&cluster, REDRIVE);
    assert_eq!(read_jobs(&cluster).await, ["new", "a", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn redrive_without_topic_ids_drops_only_equal_records() {
    let cluster = start();
    write(&cluster, &["current"]).await;
    tool(&cluster, &format!("{WORK} --max-messages 1"));
    let dead_letter = |copy: &'static str| {
        ProducerRecord::new("dlq.jobs", copy)
            .with_header("__dlq.errors.group", "workers")
            .with_header("__dlq.errors.topic", "jobs")
            .with_header("__dlq.errors.partition", "0")
            .with_header("__dlq.errors.offset", "0")
    };
    let dead_letters = ["earlier", "current", "current"].map(dead_letter);
    records::write(&at(cluster.bootstrap_servers()), dead_letters.into()).await;

    tool(&cluster, "share-groups --redrive --group workers --execute");

    assert_eq!(read_jobs(&cluster).await[1..], ["earlier", "current"]);
}
