//! The offsets of consumer and share groups.

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{Admin, GroupMetadata, Producer, ProducerConfig, TopicPartition};
use tokio::runtime::Runtime;

use super::command::produce;
use super::fixture::{Pair, start_cluster};
use crate::harness::cluster::Cluster;
use crate::harness::records;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

const PROMOTE: &str = "--promote --mirror m --topics t";
const VERIFY: &str = "--verify --mirror m";

/// A cluster's committed offsets for partition 0 of topic `t`.
struct Offsets {
    admin: Admin,
    runtime: Runtime,
}

impl Offsets {
    fn new(cluster: &Cluster) -> Self {
        let runtime = Runtime::new().expect("the runtime starts");
        let config = ottla_client::ClientConfig::from_pairs(records::at(&cluster.bootstrap()));
        let client = runtime.block_on(async { ottla_client::Cluster::new(config?) });
        Self { admin: Admin::new(client.expect("the config is valid")), runtime }
    }

    fn commit(&self, group: &str, offset: i64, epoch: Option<i32>) {
        let offsets = commit(group, offset, epoch);
        let results = self.runtime.block_on(self.admin.alter_group_offsets(group, &offsets));
        assert_eq!(results.expect("the coordinator responds")[0].1, Ok(()));
    }

    fn set_start(&self, share_group: &str, offset: i64) {
        let starts = [(TopicPartition::new("t", 0), offset)];
        let result =
            self.runtime.block_on(self.admin.alter_share_group_offsets(share_group, &starts));
        assert_eq!(result.expect("a response").expect("an empty group")[0].1, Ok(()));
    }

    fn get(&self, group: &str) -> Option<(i64, Option<i32>)> {
        let results = self.runtime.block_on(self.admin.list_group_offsets(group, None));
        let found = results.expect("the coordinator responds").pop()?.1.expect("no error")?;
        assert_eq!(found.metadata, group);
        Some((found.offset, found.leader_epoch))
    }

    #[track_caller]
    fn wait_for(&self, group: &str, offset: i64) {
        retry(WAIT_TIMEOUT, || match self.get(group) {
            Some((found, _)) if found == offset => Ok(()),
            other => Err(format!("{group} is at {other:?} instead of {offset}")),
        });
    }
}

/// Returns a commit whose metadata is the group's name.
fn commit(
    group: &str,
    offset: i64,
    leader_epoch: Option<i32>,
) -> [(TopicPartition, OffsetAndMetadata); 1] {
    [(
        TopicPartition::new("t", 0),
        OffsetAndMetadata { offset, leader_epoch, metadata: group.to_owned() },
    )]
}

/// Creates topic `t` on broker 1 with ten records, whose values are their offsets.
fn create_topic(cluster: &Cluster) {
    tool(cluster, "topics", "--create --topic t --replica-assignment 1");
    let mut client = cluster.client(cluster.leader("t", 0));
    for digit in b'0'..=b'9' {
        retry(WAIT_TIMEOUT, || client.produce("t", &[&[digit]]).expect("the leader responds"));
    }
}

fn tool(cluster: &Cluster, name: &str, arguments: &str) -> String {
    cluster.tool(name, &arguments.split(' ').collect::<Vec<_>>())
}

/// Reads and commits a group's next record.
fn next(cluster: &Cluster, consumer: &str, group: &str) -> String {
    let arguments = format!("--topic t --max-messages 1 --timeout-ms 60000 --group {group}");
    tool(cluster, consumer, &arguments).trim().to_owned()
}

#[test]
fn groups_continue_with_their_next_record_in_both_directions() {
    let start = |nodes| start_cluster(nodes, "group.share.assignment.interval.ms=0", |setup| setup);
    let pair = Pair { source: start(1), destination: start(2) };
    create_topic(&pair.source);
    pair.source.client(1).delete_records("t", 2);
    let source = Offsets::new(&pair.source);
    let destination = Offsets::new(&pair.destination);
    for group in ["a", "b", "c", "moved", "deleted", "excluded"] {
        source.commit(group, 8, Some(0));
    }
    source.commit("below", 1, Some(0));
    source.commit("beyond", 99, Some(0));
    source.commit("epoch", 5, Some(1_000));
    source.set_start("q", 3);
    pair.create("groups.exclude=excluded");
    destination.wait_for("moved", 8);
    destination.wait_for("deleted", 8);
    destination.commit("moved", 4, None);
    tool(&pair.source, "consumer-groups", "--delete --group deleted");
    for group in ["a", "b", "c", "moved"] {
        source.commit(group, 6, Some(0));
    }
    source.set_start("q", 9);
    pair.run(PROMOTE)
        .success()
        .prints("'moved' has already moved")
        .prints("'below' skips offsets 1 to 1")
        .prints("'deleted' has a copied offset");

    assert_eq!(destination.get("c"), Some((6, Some(0))));
    assert_eq!(destination.get("moved"), Some((4, None)));
    assert_eq!(destination.get("below"), Some((2, None)));
    assert_eq!(destination.get("beyond"), Some((10, None)));
    assert_eq!(destination.get("epoch"), Some((5, None)));
    assert_eq!(destination.get("excluded"), None);
    for (group, protocol) in [("a", "classic"), ("b", "consumer")] {
        let group = format!("{group} --command-property group.protocol={protocol}");
        assert_eq!(next(&pair.destination, "console-consumer", &group), "6");
    }
    assert_eq!(next(&pair.destination, "console-share-consumer", "q"), "9");

    destination.set_start("q", 5);
    let pair = pair.reversed();
    pair.create("");
    pair.run(PROMOTE).success();
    assert_eq!(source.get("moved"), Some((4, None)));
    assert_eq!(next(&pair.destination, "console-consumer", "a"), "7");
    assert_eq!(next(&pair.destination, "console-share-consumer", "q"), "5");
}

#[test]
fn group_that_read_truncated_records_reads_their_replacements() {
    let pair = Pair::start("group.share.assignment.interval.ms=0");
    create_topic(&pair.source);
    pair.create("");
    pair.run(PROMOTE).success();
    let offsets = Offsets::new(&pair.source);
    for value in ["x", "y", "z"] {
        produce(&pair.source, "t", "stray").expect("the source is not fenced");
        produce(&pair.destination, "t", value).expect("the topic is writable");
    }
    offsets.commit("before", 9, Some(0));
    offsets.commit("ahead", 13, Some(0));
    offsets.commit("running", 9, Some(0));
    offsets.set_start("queue", 13);

    let pair = pair.reversed();
    pair.create("");
    pair.wait_until_copied("t");
    offsets.commit("running", 12, Some(0));
    assert_eq!(offsets.get("running"), Some((10, None)));
    pair.run("--recover --mirror m --topics t").success();
    pair.run("--stop --mirror m --topics t").success();
    pair.run("--delete --mirror m").success();
    assert_eq!(offsets.get("before"), Some((9, Some(0))));
    assert_eq!(offsets.get("ahead"), Some((10, None)));
    // A consumer that was left running repeats its commit.
    offsets.commit("ahead", 13, Some(0));
    assert_eq!(offsets.get("ahead"), Some((10, None)));
    offsets.set_start("later", 12);
    assert_eq!(next(&pair.destination, "console-share-consumer", "queue"), "x");
    assert_eq!(next(&pair.destination, "console-share-consumer", "later"), "z");
    for value in ["x", "y"] {
        assert_eq!(next(&pair.destination, "console-consumer", "ahead"), value);
    }
}

#[test]
fn group_is_not_set_back_below_the_sources_start() {
    let pair = Pair::start("");
    create_topic(&pair.source);
    pair.create("");
    pair.run(PROMOTE).success();
    Offsets::new(&pair.source).commit("left", 10, Some(0));
    for value in ["x", "y"] {
        produce(&pair.destination, "t", value).expect("the topic is writable");
    }
    pair.destination.client(1).delete_records("t", 12);

    let pair = pair.reversed();
    pair.create("");
    Offsets::new(&pair.destination).wait_for("left", 12);
}

#[test]
fn pending_offsets_and_missing_coordinators_are_unsafe() {
    let start = |nodes| start_cluster(nodes, "", |setup| setup);
    let mut pair = Pair { source: start(2), destination: start(1) };
    create_topic(&pair.source);
    let source = Offsets::new(&pair.source);
    let destination = Offsets::new(&pair.destination);
    source.commit("old", 2, None);
    let mut settings = records::at(&pair.source.bootstrap());
    settings.push(("transactional.id".to_owned(), "id".to_owned()));
    settings.push(("transaction.timeout.ms".to_owned(), "600000".to_owned()));
    let producer = source.runtime.block_on(async {
        let producer = Producer::new(ProducerConfig::from_pairs(settings)?)?;
        producer.init_transactions().await?;
        producer.begin_transaction()?;
        for group in ["old", "new"] {
            producer
                .send_offsets_to_transaction(&commit(group, 5, None), &GroupMetadata::new(group))
                .await?;
        }
        Ok::<_, ottla_client::Error>(producer)
    });
    let producer = producer.expect("the offsets are pending");
    pair.create("");
    pair.wait_until_copied("t");
    destination.wait_for("old", 2);
    pair.run(VERIFY)
        .failure()
        .prints("'old' has an offset for t-0 in an open transaction")
        .prints("'new' has an offset for t-0 in an open transaction");
    assert_eq!(destination.get("new"), None);

    source.runtime.block_on(producer.commit_transaction()).expect("the commit succeeds");
    destination.wait_for("old", 5);
    destination.wait_for("new", 5);
    pair.run(VERIFY).success();

    pair.source.stop(2);
    retry(WAIT_TIMEOUT, || {
        let output = format!("{:?}", pair.run(VERIFY).failure());
        if output.contains("groups have no coordinator") { Ok(()) } else { Err(output) }
    });
}

#[test]
fn trial_commit_is_unsafe_once_the_source_is_ahead() {
    let pair = Pair::start("");
    create_topic(&pair.source);
    let source = Offsets::new(&pair.source);
    let destination = Offsets::new(&pair.destination);
    source.commit("g", 2, None);
    pair.create("");
    destination.wait_for("g", 2);
    destination.commit("g", 4, None);
    pair.wait_until_copied("t");
    pair.run(VERIFY).success().prints("NOTE: Group 'g' has already moved");
    source.commit("g", 8, None);
    pair.run(VERIFY)
        .failure()
        .prints("UNSAFE: Group 'g' has already moved to the destination with offset 4");
    retry(WAIT_TIMEOUT, || match pair.destination.try_tool("status", &[]) {
        Err(status) if status.contains("no longer copies the offsets") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    tool(&pair.destination, "consumer-groups", "--delete --group g");
    destination.wait_for("g", 8);
    pair.run(VERIFY).success();
}
