//! Scenarios in which brokers, topics or host names appear late, disappear or move.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::{Cluster, Topics};
use ottla_client::connection::{Connecting, Network, Resolving};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Admin, ClientConfig, Error, ErrorCode, Target, TopicPartition};
use tokio::time::{Instant, timeout};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time};
use crate::network::{PipeNetwork, connect, connect_over};
use crate::partition::Partition;

fn simulated(nodes: i32, partitions: usize) -> Arc<SimulatedCluster> {
    let simulated = SimulatedCluster::new(SimRng::new(7), nodes, partitions, FaultRates::default());
    for (partition, index) in simulated.state.lock().partitions.iter_mut().zip(0..) {
        partition.leader = Some(index % nodes + 1);
    }
    Arc::new(simulated)
}

fn restart(simulated: &SimulatedCluster, node: i32, is_up: bool) {
    let mut state = simulated.state.lock();
    let node = state.nodes.get_mut(&node).expect("a simulated node");
    node.is_up = is_up;
    node.crashes.send_modify(|count| *count += 1);
}

/// Returns producer configurations with the fewest retries allowed. An idempotent producer needs at
/// least one.
fn configs_with_fewest_retries() -> [ProducerConfig; 2] {
    [(false, 0), (true, 1)].map(|(idempotence, retries)| {
        let mut config = ProducerConfig { idempotence, ..ProducerConfig::new("n1:9092") };
        config.client.retries = retries;
        config
    })
}

fn producer(simulated: &Arc<SimulatedCluster>, config: &ProducerConfig) -> Producer {
    Producer::with_cluster(connect(simulated, &config.client), config.clone())
}

async fn deliver(producer: &Producer, value: &'static str) -> Result<i32, Error> {
    let delivery = producer.send(ProducerRecord::new(TOPIC, value)).await?;
    Ok(delivery.await?.partition.partition)
}

#[test]
fn records_wait_for_a_broker_that_restarts_with_few_retries() {
    in_virtual_time(async {
        for config in configs_with_fewest_retries() {
            let simulated = simulated(1, 1);
            let producer = producer(&simulated, &config);
            deliver(&producer, "before").await.expect("the write succeeds");
            restart(&simulated, 1, false);
            let restart_broker = async {
                advance_time(Duration::from_secs(40)).await;
                restart(&simulated, 1, true);
            };
            let (during, ()) = tokio::join!(deliver(&producer, "during"), restart_broker);
            during.expect("only requests that were sent count as retries");
        }
    });
}

#[test]
fn records_wait_for_a_broker_that_starts_later_with_few_retries() {
    in_virtual_time(async {
        for config in configs_with_fewest_retries() {
            let simulated = simulated(1, 1);
            restart(&simulated, 1, false);
            let start = async {
                advance_time(Duration::from_secs(20)).await;
                restart(&simulated, 1, true);
            };
            let producer = producer(&simulated, &config);
            let (first, ()) = tokio::join!(deliver(&producer, "first"), start);
            first.expect("the write succeeds once the broker starts");
        }
    });
}

#[test]
fn first_record_waits_for_its_topic_without_retries() {
    in_virtual_time(async {
        for config in configs_with_fewest_retries() {
            let simulated = simulated(1, 0);
            let create = async {
                advance_time(Duration::from_secs(3)).await;
                simulated.state.lock().partitions.push(Partition::default());
                simulated.elect();
            };
            let producer = producer(&simulated, &config);
            let (first, ()) = tokio::join!(deliver(&producer, "first"), create);
            first.expect("written once the topic exists");
        }
    });
}

#[test]
fn records_without_a_key_stay_in_the_rack_of_their_producer() {
    in_virtual_time(async {
        let simulated = simulated(3, 6);
        let mut config =
            ProducerConfig { rack_aware: true, batch_size: 1, ..ProducerConfig::new("n1:9092") };
        config.client.rack = "rack-2".to_owned();
        let near = producer(&simulated, &config);
        for _ in 0..20 {
            let partition = deliver(&near, "near").await.expect("the write succeeds");
            assert_eq!(partition % 3, 1, "the leader of partition {partition} is in another rack");
        }
        config.client.rack = "elsewhere".to_owned();
        deliver(&producer(&simulated, &config), "far")
            .await
            .expect("the producer falls back to any rack");
    });
}

#[test]
fn records_without_a_key_avoid_a_broker_that_takes_no_requests() {
    in_virtual_time(async {
        let simulated = simulated(2, 2);
        let config = ProducerConfig {
            availability_timeout: Duration::from_secs(1),
            batch_size: 1,
            ..ProducerConfig::new("n1:9092")
        };
        let producer = producer(&simulated, &config);
        deliver(&producer, "before").await.expect("the write succeeds");
        restart(&simulated, 2, false);
        let mut waiting = Vec::new();
        for _ in 0..50 {
            waiting.push(
                producer.send(ProducerRecord::new(TOPIC, "x")).await.expect("there is capacity"),
            );
            advance_time(Duration::from_millis(100)).await;
        }
        for _ in 0..50 {
            let delivered = timeout(Duration::from_secs(1), deliver(&producer, "x")).await;
            assert_eq!(
                delivered
                    .expect("the record avoids the unavailable broker")
                    .expect("the write succeeds"),
                0
            );
        }
    });
}

#[test]
fn metadata_without_brokers_is_ignored() {
    in_virtual_time(async {
        let simulated = simulated(1, 1);
        let cluster = connect(&simulated, &ClientConfig::new("n1:9092"));
        cluster.refresh(Topics::All).await.expect("metadata");
        simulated.state.lock().has_no_metadata = true;
        let error = cluster.refresh_once(Topics::All).await.expect_err("no brokers");
        assert!(error.is_retriable(), "{error}");
        assert!(cluster.metadata().topic(TOPIC).is_some(), "the topic is still there");
    });
}

#[test]
fn new_topic_is_found_once_a_broker_knows_it() {
    in_virtual_time(async {
        let simulated = simulated(3, 1);
        simulated.state.lock().stale_brokers = [1, 2, 3].into();
        let cluster = connect(&simulated, &ClientConfig::new("n1:9092"));
        let timeout = Duration::from_secs(5);
        let found = cluster.metadata_once_known(&[TOPIC], timeout).await.expect("a response");
        assert!(found.topic(TOPIC).is_none());
        let propagate = async {
            advance_time(Duration::from_secs(3)).await;
            simulated.state.lock().stale_brokers.clear();
        };
        let (found, ()) = tokio::join!(cluster.metadata_once_known(&[TOPIC], timeout), propagate);
        assert_eq!(found.expect("a response").partitions_of(TOPIC).len(), 1);
    });
}

#[test]
fn a_node_at_the_address_of_another_leads_to_a_new_bootstrap() {
    in_virtual_time(async {
        for cluster_check in [true, false] {
            let simulated = simulated(2, 1);
            let config = ClientConfig { cluster_check, ..ClientConfig::new("n1:9092") };
            let cluster = connect(&simulated, &config);
            cluster.refresh(Topics::None).await.expect("metadata");
            simulated.state.lock().catch_all_node = Some(1);
            let connected = cluster.connection(&Target::Node(2)).await;
            assert_eq!(connected.is_err(), cluster_check);
            assert_eq!(cluster.metadata().nodes.is_empty(), cluster_check);
            simulated.state.lock().catch_all_node = None;
            cluster.refresh(Topics::None).await.expect("metadata from the bootstrap list");
            cluster.connection(&Target::Node(2)).await.expect("a connection to the intended node");
        }
    });
}

#[test]
fn brokers_that_never_respond_lead_to_a_new_bootstrap() {
    in_virtual_time(async {
        let simulated = simulated(1, 1);
        let rebootstrap_trigger = Duration::from_mins(2);
        let config = ClientConfig { rebootstrap_trigger, ..ClientConfig::new("n1:9092") };
        let cluster = connect(&simulated, &config);
        cluster.refresh(Topics::None).await.expect("metadata");
        simulated.state.lock().faults.hang = 1000;
        let started_at = Instant::now();
        while !cluster.metadata().nodes.is_empty() {
            cluster.refresh_once(Topics::None).await.expect_err("the brokers do not respond");
            assert!(started_at.elapsed() < Duration::from_mins(10));
        }
        assert!(started_at.elapsed() >= rebootstrap_trigger);
    });
}

/// Resolves each host name either to two addresses, the first of which never responds, or to none.
struct ResolvingNetwork {
    pipes: PipeNetwork,
    resolves: bool,
}

impl Network for ResolvingNetwork {
    fn connect<'a>(&'a self, address: &'a str, config: &'a ClientConfig) -> Connecting<'a> {
        match address {
            "silent" => Box::pin(std::future::pending()),
            _ => self.pipes.connect(address, config),
        }
    }

    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        let found = if self.resolves {
            Ok(vec!["silent".to_owned(), address.to_owned()])
        } else {
            Err(io::Error::other("no such name"))
        };
        Box::pin(std::future::ready(found))
    }
}

fn cluster_with_names(resolves: bool, config: &ClientConfig) -> Cluster {
    let simulated = simulated(1, 1);
    let names = ResolvingNetwork { pipes: PipeNetwork(Arc::clone(&simulated)), resolves };
    connect_over(Arc::new(names), &simulated, config)
}

#[test]
fn second_address_of_a_name_is_tried_when_the_first_is_silent() {
    in_virtual_time(async {
        let started_at = Instant::now();
        let cluster = cluster_with_names(true, &ClientConfig::new("n1:9092"));
        cluster.refresh(Topics::None).await.expect("the second address works");
        assert!(started_at.elapsed() < Duration::from_secs(12), "{:?}", started_at.elapsed());
    });
}

#[test]
fn unresolvable_bootstrap_names_fail_after_their_own_timeout() {
    in_virtual_time(async {
        let started_at = Instant::now();
        let bootstrap_resolve_timeout = Duration::from_secs(20);
        let config = ClientConfig { bootstrap_resolve_timeout, ..ClientConfig::new("n1:9092") };
        let cluster = cluster_with_names(false, &config);
        let error = cluster.refresh(Topics::None).await.expect_err("no address");
        assert!(matches!(error, Error::Resolve { .. }), "{error}");
        assert!((20..25).contains(&started_at.elapsed().as_secs()), "{:?}", started_at.elapsed());
    });
}

#[test]
fn partition_that_the_leader_omits_from_its_response_fails() {
    let simulated = simulated(1, 1);
    simulated.state.lock().omits_offsets = true;
    let results = in_virtual_time(async {
        let admin = Admin::new(connect(&simulated, &ClientConfig::new("n1:9092")));
        let query = (TopicPartition::new(TOPIC, 0), OffsetSpec::Latest);
        admin.list_offsets(&[query], IsolationLevel::ReadUncommitted).await
    });
    let (_, result) = results.expect("the leader responds").remove(0);
    assert_eq!(result.expect_err("no offset").code, ErrorCode::UnknownServerError);
}
