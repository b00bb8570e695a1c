//! Tests with a broker that stops responding without closing its connections.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_client::producer::{Acks, Producer, ProducerConfig, ProducerRecord};
use ottla_client::{ClientConfig, Error, Target, TopicPartition};
use ottla_wire::messages::{FetchRequest, HeartbeatRequest};
use tokio::time::Instant;

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time};
use crate::network::connect;

const BOOTSTRAP: &str = "n1:9092,n2:9092,n3:9092";
/// The leader and coordinator.
const HUNG: i32 = 1;
/// Kafka's default for `broker.session.timeout.ms`.
const FENCED_AFTER: Duration = Duration::from_secs(9);
/// Well below the default of `request.timeout.ms`.
const RECOVERED_AFTER: Duration = Duration::from_secs(18);

/// Runs a scenario on three brokers with several seeds, which choose different brokers for requests
/// that any broker can answer.
fn with_three_brokers(scenario: impl AsyncFn(&Arc<SimulatedCluster>)) {
    for seed in 0..20 {
        println!("seed {seed}");
        let simulated = SimulatedCluster::new(SimRng::new(seed), 3, 1, FaultRates::default());
        {
            let mut state = simulated.state.lock();
            state.partitions[0].leader = Some(HUNG);
            state.coordinator = HUNG;
        }
        in_virtual_time(scenario(&Arc::new(simulated)));
    }
}

fn set_hung(simulated: &SimulatedCluster, is_hung: bool) {
    simulated.state.lock().nodes.get_mut(&HUNG).expect("a simulated node").is_hung = is_hung;
}

fn fence(simulated: &SimulatedCluster) {
    simulated.state.lock().nodes.get_mut(&HUNG).expect("a simulated node").is_up = false;
    simulated.elect();
}

/// Runs `operation` while the broker hangs, and asserts that it completes soon after the fencing.
async fn during_failover<T>(simulated: &SimulatedCluster, operation: impl Future<Output = T>) -> T {
    let started_at = Instant::now();
    set_hung(simulated, true);
    let failover = async {
        advance_time(FENCED_AFTER).await;
        fence(simulated);
    };
    let (result, ()) = tokio::join!(operation, failover);
    assert!(started_at.elapsed() < RECOVERED_AFTER, "took {:?}", started_at.elapsed());
    result
}

async fn deliver(producer: &Producer) -> Result<i64, Error> {
    Ok(producer.send(ProducerRecord::new(TOPIC, "x")).await?.await?.offset)
}

fn transactional_producer(simulated: &Arc<SimulatedCluster>) -> Producer {
    let transactional_id = Some("id".to_owned());
    let config = ProducerConfig { transactional_id, ..ProducerConfig::new(BOOTSTRAP) };
    Producer::with_cluster(connect(simulated, &config.client), config)
}

#[test]
fn producer_moves_to_the_new_leader() {
    with_three_brokers(async |simulated| {
        let config = ProducerConfig::new(BOOTSTRAP);
        let producer = Producer::with_cluster(connect(simulated, &config.client), config);
        deliver(&producer).await.expect("the write succeeds");
        let offset = during_failover(simulated, deliver(&producer)).await;
        assert_eq!(offset.expect("the write succeeds"), 1);
    });
}

/// Fills the connection to the leader with requests that get no response, and returns the result of
/// the last one.
async fn fill_connection(simulated: &Arc<SimulatedCluster>, retries: u32) -> Result<(), Error> {
    let mut config =
        ProducerConfig { acks: Acks::None, idempotence: false, ..ProducerConfig::new("n2:9092") };
    config.client.retries = retries;
    let producer = Producer::with_cluster(connect(simulated, &config.client), config);
    simulated.state.lock().batch_bytes_max = usize::MAX;
    set_hung(simulated, false);
    deliver(&producer).await?;
    set_hung(simulated, true);
    for _ in 0..4 {
        producer.send(ProducerRecord::new(TOPIC, vec![0; 500_000])).await?.await?;
    }
    Ok(())
}

#[test]
fn producer_without_acknowledgements_moves_to_the_new_leader() {
    with_three_brokers(async |simulated| {
        let sending = fill_connection(simulated, u32::MAX);
        during_failover(simulated, sending).await.expect("the records are sent");
    });
}

#[test]
fn writes_without_acknowledgements_wait_for_a_broker_that_throttles_them() {
    with_three_brokers(async |simulated| {
        let resume = async {
            advance_time(Duration::from_secs(100)).await;
            set_hung(simulated, false);
        };
        let (sent, ()) = tokio::join!(fill_connection(simulated, 0), resume);
        sent.expect("the records are sent on one connection");
    });
}

#[test]
fn broker_that_responds_is_kept_although_another_does_not_list_it() {
    with_three_brokers(async |simulated| {
        let cluster = connect(simulated, &ClientConfig::new(BOOTSTRAP));
        cluster.refresh(Topics::None).await.expect("metadata");
        simulated.state.lock().unlisted_node = Some(2);
        let request = FetchRequest { max_wait_ms: 20_000, ..FetchRequest::default() };
        let result = cluster.attempt(&Target::Node(2), &(4..=9), &|_| request.clone(), None).await;
        result.expect("the long poll completes");
        assert!(cluster.metadata().nodes.contains_key(&2));
    });
}

#[test]
fn consumer_moves_to_the_new_leader() {
    with_three_brokers(async |simulated| {
        let mut config = ConsumerConfig::new(BOOTSTRAP, None);
        config.offset_reset = OffsetReset::Earliest;
        let mut consumer = Consumer::with_cluster(connect(simulated, &config.client), config);
        consumer.assign(&[TopicPartition::new(TOPIC, 0)]).await.expect("not subscribed");
        simulated.state.lock().partitions[0].append_records(1);
        assert_eq!(consumer.recv().await.expect("a record").offset, 0);
        let receive = async {
            // The broker still answers the fetch that it has begun.
            advance_time(Duration::from_secs(1)).await;
            simulated.state.lock().partitions[0].append_records(1);
            consumer.recv().await
        };
        assert_eq!(during_failover(simulated, receive).await.expect("a record").offset, 1);
    });
}

#[test]
fn open_transaction_moves_to_the_new_coordinator() {
    with_three_brokers(async |simulated| {
        let producer = transactional_producer(simulated);
        producer.init_transactions().await.expect("a producer ID");
        producer.begin_transaction().expect("no transaction is open");
        deliver(&producer).await.expect("the write succeeds");
        let finish = async {
            deliver(&producer).await?;
            producer.commit_transaction().await
        };
        during_failover(simulated, finish).await.expect("the commit succeeds");
    });
}

#[test]
fn new_producer_moves_to_the_new_coordinator() {
    with_three_brokers(async |simulated| {
        let producer = transactional_producer(simulated);
        during_failover(simulated, producer.init_transactions()).await.expect("a producer ID");
    });
}

#[test]
fn metadata_request_moves_to_another_broker() {
    with_three_brokers(async |simulated| {
        let cluster = connect(simulated, &ClientConfig::new("n1:9092"));
        cluster.refresh(Topics::None).await.expect("metadata");
        let image = during_failover(simulated, cluster.refresh(Topics::All)).await;
        assert!(!image.expect("metadata").nodes.contains_key(&HUNG));
    });
}

#[test]
fn coordinator_that_joined_after_the_last_refresh_is_left() {
    with_three_brokers(async |simulated| {
        let cluster = connect(simulated, &ClientConfig::new("n2:9092"));
        set_hung(simulated, true);
        fence(simulated);
        cluster.refresh(Topics::None).await.expect("metadata");
        simulated.recover();
        simulated.state.lock().coordinator = HUNG;
        let group = Target::Group("g".to_owned());
        let request = HeartbeatRequest::default();
        cluster.send(&group, &request).await.expect("a response");
        during_failover(simulated, cluster.send(&group, &request)).await.expect("a response");
    });
}

#[test]
fn bootstrap_servers_are_asked_if_no_other_broker_is_known() {
    with_three_brokers(async |simulated| {
        let cluster = connect(simulated, &ClientConfig::new(BOOTSTRAP));
        for (id, node) in &mut simulated.state.lock().nodes {
            node.is_up = *id == HUNG;
            node.is_hung = *id != HUNG;
        }
        let image = cluster.refresh(Topics::None).await.expect("metadata");
        assert_eq!(image.nodes.len(), 1);
        simulated.recover();
        during_failover(simulated, cluster.refresh(Topics::None)).await.expect("metadata");
    });
}

#[test]
fn long_polls_neither_delay_the_check_nor_suffer_from_it() {
    with_three_brokers(async |simulated| {
        let cluster = connect(simulated, &ClientConfig::new(BOOTSTRAP));
        cluster.refresh(Topics::None).await.expect("metadata");
        let request = FetchRequest { max_wait_ms: 60_000, ..FetchRequest::default() };
        let poll = async |node_id| {
            let target = Target::Node(node_id);
            let timeout = Some(Duration::from_secs(90));
            cluster.attempt(&target, &(4..=9), &|_| request.clone(), timeout).await
        };
        let (hung, second, third) =
            tokio::join!(during_failover(simulated, poll(HUNG)), poll(2), poll(3));
        assert!(hung.is_err() && second.is_ok() && third.is_ok());
    });
}

#[test]
fn hung_bootstrap_server_hardly_delays_a_new_client() {
    with_three_brokers(async |simulated| {
        set_hung(simulated, true);
        fence(simulated);
        let started_at = Instant::now();
        let cluster = connect(simulated, &ClientConfig::new(BOOTSTRAP));
        cluster.refresh_once(Topics::All).await.expect("metadata");
        assert!(started_at.elapsed() < Duration::from_secs(3), "took {:?}", started_at.elapsed());
    });
}

#[test]
fn slow_broker_that_stays_in_the_cluster_gets_the_whole_request_timeout() {
    with_three_brokers(async |simulated| {
        let mut config = ProducerConfig { idempotence: false, ..ProducerConfig::new(BOOTSTRAP) };
        config.client.retries = 0;
        let producer = Producer::with_cluster(connect(simulated, &config.client), config);
        deliver(&producer).await.expect("the write succeeds");
        set_hung(simulated, true);
        let resume = async {
            advance_time(Duration::from_secs(29)).await;
            set_hung(simulated, false);
        };
        let (offset, ()) = tokio::join!(deliver(&producer), resume);
        assert_eq!(offset.expect("the write succeeds"), 1);
    });
}
