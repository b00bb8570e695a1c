//! Tests exactly-once sources across worker crashes.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use tempfile::TempDir;

use super::worker::{Worker, wait};
use crate::clients::node::Node;

const LINES_PER_ROUND: usize = 300;

/// Returns the sorted values of a topic's committed records.
pub async fn committed(node: &Node, topic: &str) -> Vec<String> {
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        isolation: IsolationLevel::ReadCommitted,
        ..ConsumerConfig::new(&node.address, None)
    };
    let mut consumer = Consumer::new(config).expect("the config is valid");
    let keys = consumer.partitions_of(topic).await.expect("the server responds");
    consumer.assign(&keys).await.expect("assign succeeds");
    let mut found = Vec::new();
    for (key, end) in consumer.end_offsets(&keys).await.expect("the server responds") {
        while consumer.position(&key).await.expect("the lookup succeeds") < end {
            let records =
                consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds");
            let with_value = records.iter().filter(|record| record.value.is_some());
            found.extend(
                with_value.map(|record| record.value_str().expect("valid text").to_owned()),
            );
        }
    }
    found.sort_unstable();
    found
}

#[test]
fn committed_lines_arrive_once_across_crashes() {
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let input = directory.path().join("in");
    std::fs::create_dir(&input).expect("creation succeeds");
    let mut expected = Vec::new();
    let mut append = |round: usize| {
        for file in ["a.log", "b.log", "c.log"] {
            let path = input.join(file);
            let mut file = OpenOptions::new().create(true).append(true).open(path).expect("open");
            for number in 0..LINES_PER_ROUND {
                let line = format!("{round} {number:03} {}", expected.len());
                writeln!(file, "{line}").expect("the write succeeds");
                expected.push(line);
            }
        }
        expected.sort_unstable();
        expected.clone()
    };
    let start = |number: usize| {
        let settings = [
            "exactly.once.source.support=enabled",
            "session.timeout.ms=1000",
            "value.converter=org.apache.kafka.connect.storage.StringConverter",
        ];
        Worker::join(&node, directory.path(), &format!("worker-{number}"), &settings)
    };
    let config = |topic: &str, tasks: usize, extra: &str| {
        format!(
            r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"{topic}","tasks.max":{tasks},"batch.size":50{extra}}}"#,
            input.display()
        )
    };
    let own = r#","transaction.boundary":"interval","transaction.boundary.interval.ms":50,"offsets.storage.topic":"own-offsets""#;
    append(0);
    let mut worker = start(0);
    for round in 1..4 {
        // Changing the number of tasks fences the previous tasks.
        for (topic, extra) in [("polls", ""), ("intervals", own)] {
            let path = format!("/connectors/{topic}/config");
            let config = config(topic, 1 + round % 2, extra);
            let (status, response) = worker.send("PUT", &path, Some(&config));
            assert!(status < 300, "{response}");
        }
        wait(|| {
            let known = worker.send("GET", "/connectors/polls/offsets", None).1;
            known.contains("position").then_some(())
        });
        append(round);
        drop(worker);
        worker = start(round);
    }
    let expected = append(4);
    for topic in ["polls", "intervals"] {
        let found = wait(|| {
            let found = runtime.block_on(committed(&node, topic));
            (found.len() >= expected.len()).then_some(found)
        });
        assert!(
            found == expected,
            "{topic}: got {} records for {} lines",
            found.len(),
            expected.len()
        );
    }
    let offsets = worker.send("GET", "/connectors/intervals/offsets", None).1;
    assert!(offsets.contains("a.log"), "{offsets}");
    assert!(!runtime.block_on(committed(&node, "own-offsets")).is_empty());
    worker.stop();
}

/// Returns a producer with an uncommitted record, like the producer of a killed worker.
async fn leave_open(node: &Node, id: &str, topic: &str) -> Producer {
    let config = ProducerConfig {
        transactional_id: Some(id.to_owned()),
        ..ProducerConfig::new(&node.address)
    };
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("the producer initializes");
    producer.begin_transaction().expect("the transaction begins");
    let record = ProducerRecord::new(topic, "left").with_key("behind");
    producer.send(record).await.expect("the record is queued").await.expect("the write succeeds");
    producer
}

#[test]
fn a_sink_skips_aborted_records() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    tokio::runtime::Runtime::new().expect("the runtime starts").block_on(async {
        node.create("t", 1).await;
        let producer = leave_open(&node, "writer", "t").await;
        producer.abort_transaction().await.expect("the abort succeeds");
        node.write("t", 0, 7..8).await;
    });
    let output = directory.path().join("out.txt");
    let sink = format!(
        "name=out\nconnector.class=FileStreamSink\ntopics=t\nfile={}\n\
         key.converter=StringConverter\nvalue.converter=StringConverter",
        output.display()
    );
    let _worker = Worker::start(&node, directory.path(), &[], &[&sink]);
    let written = wait(|| std::fs::read_to_string(&output).ok().filter(|text| text.contains('7')));
    assert_eq!(written, "7\n");
}

#[test]
fn workers_start_despite_open_transactions_of_a_dead_worker() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let once = ["exactly.once.source.support=enabled"];
    Worker::join(&node, directory.path(), "first", &once).stop();
    let _left = runtime.block_on(async {
        let leader = leave_open(&node, "connect-cluster-workers", "connect-configs").await;
        (leader, leave_open(&node, "workers-lines-0", "connect-offsets").await)
    });
    // The coordinator would not abort these transactions for a minute.
    let worker = Worker::join(&node, directory.path(), "second", &once);
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "one\ntwo\n").expect("the write succeeds");
    let config = format!(
        r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"lines"}}"#,
        input.display()
    );
    let (status, response) = worker.send("PUT", "/connectors/lines/config", Some(&config));
    assert_eq!(status, 201, "{response}");
    worker.wait_for_states("lines", "RUNNING,RUNNING");
    let offsets = || worker.send("GET", "/connectors/lines/offsets", None).1;
    wait(|| offsets().contains(r#""position":8"#).then_some(()));
    // Offsets were read only after a transaction was written to each partition, which a stale
    // leader could not have accepted.
    let ends = runtime.block_on(async {
        let config = ConsumerConfig::new(&node.address, None);
        let mut consumer = Consumer::new(config).expect("the config is valid");
        let keys = consumer.partitions_of("connect-offsets").await.expect("the server responds");
        consumer.end_offsets(&keys).await.expect("the server responds")
    });
    assert!(!ends.is_empty() && ends.iter().all(|(_, end)| *end > 0), "{ends:?}");
    worker.stop();
}

#[test]
fn a_restarted_worker_runs_its_task_before_the_rebalance_delay_ends() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let settings =
        ["exactly.once.source.support=enabled", "scheduled.rebalance.max.delay.ms=300000"];
    let join = |name: &str| Worker::join(&node, directory.path(), name, &settings);
    let (leader, second) = (join("leader"), join("second"));
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "one\n").expect("the write succeeds");
    let config = format!(
        r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"lines"}}"#,
        input.display()
    );
    for name in ["a", "b"] {
        leader.send("PUT", &format!("/connectors/{name}/config"), Some(&config));
    }
    let runs_on = |worker: &Worker| {
        let task = |name| leader.send("GET", &format!("/connectors/{name}/tasks/0/status"), None).1;
        let is_own = |task: &String| task.contains("RUNNING") && task.contains(&worker.address);
        ["a", "b"].map(task).iter().any(is_own).then_some(())
    };
    wait(|| runs_on(&second));
    second.stop();
    let restarted = join("second");
    wait(|| runs_on(&restarted));
}

#[test]
fn only_workers_with_support_take_sources_that_require_it() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::join(&node, directory.path(), "worker", &[]);
    let config = r#"{"connector.class":"FileStreamSource","file":"/dev/null","topic":"t","exactly.once.support":"required"}"#;
    let (status, response) = worker.send("PUT", "/connectors/x/config", Some(config));
    assert_eq!(status, 400, "{response}");
    let reason = "This worker does not have exactly-once source support enabled.";
    assert!(response.contains(reason), "{response}");
    worker.stop();
}
