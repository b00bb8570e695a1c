//! Changes to a group's settings and offsets while a broker has its share partitions loaded.

use ottla_client::AcknowledgeType;
use ottla_wire::messages::ShareFetchRequest;

use super::single::{EARLIEST, Queue, accept, commit, take};
use super::{DEAD_LETTERS, GROUP, TOPIC};
use crate::harness::client::Client;
use crate::harness::wait::{WAIT_TIMEOUT, until_true};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Makes a change while a worker holds a job, which the worker then rejects.
async fn job_rejected_after_a_change_has_a_dead_letter(queue: &Queue, change: impl FnOnce()) {
    queue.configure(EARLIEST);
    queue.send(0, "bad").await;
    let mut member = queue.member().await;
    let records = take(&mut member, &["bad"]).await;
    change();
    commit(&mut member, &records, AcknowledgeType::Reject).await;
    let mut client = Client::connect(queue.setup.address().into());
    until_true("a dead-letter record", || client.end_offset(DEAD_LETTERS) == 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_dead_letter_topic_applies_to_records_in_flight() {
    let queue = Queue::start(1);
    job_rejected_after_a_change_has_a_dead_letter(&queue, || {
        assert_eq!(queue.configure(&format!("{DEAD_LETTER_TOPIC}={DEAD_LETTERS}")), "");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_to_share_version_2_applies_to_records_in_flight() {
    let queue = Queue::start(1);
    queue.tool("features", "downgrade --feature share.version=1");
    queue.configure(&format!("{DEAD_LETTER_TOPIC}={DEAD_LETTERS}"));
    job_rejected_after_a_change_has_a_dead_letter(&queue, || {
        queue.tool("features", "upgrade --feature share.version=2");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_dead_letter_topic_is_created() {
    let queue = Queue::start(1);
    queue.configure(EARLIEST);
    assert_eq!(queue.configure(&format!("{DEAD_LETTER_TOPIC}=dlq.new")), "");
    queue.send(0, "bad").await;
    let mut member = queue.member().await;
    let records = take(&mut member, &["bad"]).await;
    commit(&mut member, &records, AcknowledgeType::Reject).await;
    let read = ["console-consumer", "--bootstrap-server", &queue.servers()].map(str::to_owned);
    let options = "--topic dlq.new --from-beginning --max-messages 1 --timeout-ms 60000 \
                   --command-property allow.auto.create.topics=false";
    let output = queue.setup.command().args(read).args(options.split(' ')).output();
    assert_eq!(output.expect("the tool starts").stdout, b"null\n");
}

#[test]
fn tool_and_log_warn_of_a_dead_letter_topic_that_cannot_work() {
    let queue = Queue::start(1);
    let warns = |topic: &str, problem: &str| {
        let warning =
            format!("share group {GROUP} cannot use {topic} as its dead-letter topic: {problem}");
        let printed = queue.configure(&format!("{DEAD_LETTER_TOPIC}={topic}"));
        assert!(printed.contains(&warning), "{printed}");
        queue.node.wait_for_output(&warning);
    };
    warns("jobs-dlq", "its name does not begin with");
    let no_creation = "--add-config errors.deadletterqueue.auto.create.topics.enable=false";
    queue.tool("configs", &format!("--alter --broker-defaults {no_creation}"));
    warns("dlq.missing", "it does not exist");
    queue.tool("topics", "--create --topic dlq.plain");
    warns("dlq.plain", "it does not have errors.deadletterqueue.group.enable=true");
    queue.tool("features", "downgrade --feature share.version=1");
    warns(DEAD_LETTERS, "dead-letter topics need share.version=2");
}

/// Changes an empty group's offsets while a hung worker's session keeps the share partition loaded.
async fn job_is_delivered_again_after(arguments: &str) {
    let queue = Queue::start(1);
    queue.configure(EARLIEST);
    queue.send(0, "job").await;
    let mut hanging = Client::connect(queue.setup.address().into());
    let session = ShareFetchRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some("hanging".to_owned()),
        ..ShareFetchRequest::default()
    };
    assert_eq!(hanging.call(&session, 1).expect("the server responds").error_code, 0);
    let mut member = queue.member().await;
    accept(&mut member, &["job"]).await;
    member.close(WAIT_TIMEOUT).await.expect("close succeeds");
    queue.tool("share-groups", &format!("--group {GROUP} {arguments}"));
    accept(&mut queue.member().await, &["job"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_of_offsets_reaches_a_loaded_share_partition() {
    let reset = format!("--reset-offsets --topic {TOPIC} --to-earliest --execute");
    job_is_delivered_again_after(&reset).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_that_reuses_a_name_has_none_of_the_state_of_the_deleted_one() {
    job_is_delivered_again_after("--delete").await;
}
