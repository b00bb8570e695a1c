//! The first join of a classic group by the Rust consumer.

use std::time::{Duration, Instant};

use ::harness::test_cluster::TestCluster;
use ::harness::wait::WAIT_TIMEOUT;
use ottla_client::{Consumer, ConsumerConfig};
use tokio::runtime::Runtime;

/// Waits until a consumer whose session outlasts the wait has its assignment.
async fn join(cluster: &TestCluster) {
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", cluster.bootstrap_servers()),
        ("group.id", "g"),
        ("group.protocol", "classic"),
        ("session.timeout.ms", "300000"),
    ]);
    let mut consumer = Consumer::new(config.expect("valid settings")).expect("a consumer");
    consumer.subscribe(["t"]).await.expect("a group");
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while consumer.assignment().is_empty() {
        assert!(Instant::now() < deadline, "the consumer has no assignment");
        consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds");
    }
}

#[test]
fn unused_member_id_does_not_block_the_group_for_a_session() {
    let cluster = TestCluster::start(&["--topic=t"]);
    cluster.control("POST", "/faults", r#"{"api":"JoinGroup","action":"lose-response"}"#);
    Runtime::new().expect("a runtime").block_on(join(&cluster));
    assert!(cluster.control("GET", "/faults/1", "").contains(r#""hits":1"#));
}

#[test]
fn consumer_joins_if_the_broker_requires_a_long_session() {
    let cluster =
        TestCluster::start(&["--topic=t", "--override=group.min.session.timeout.ms=200000"]);
    Runtime::new().expect("a runtime").block_on(join(&cluster));
}
