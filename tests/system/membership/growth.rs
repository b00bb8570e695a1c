//! A cluster grows from three nodes to five, loses one permanently and decommissions another, while
//! a producer writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::fixture::{assert_departs, wait_for_voters};
use crate::harness::cluster::Cluster;
use crate::harness::records;
use crate::harness::wait::{WAIT_TIMEOUT, until_true};

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 10;
const REPLICAS: usize = 30;

const SEND_INTERVAL: Duration = Duration::from_millis(5);
const VALUE_BYTES: usize = 1000;

/// The records that are written while the client connects, and those that measure the latency
/// before any move.
const WARM_UP_RECORDS: usize = 100;
const BASELINE_RECORDS: usize = 500;

const SETTINGS: &str = "ottla.balancer.mode=membership\nottla.balancer.interval.ms=500\n\
                        ottla.balancer.heal.after.ms=4000\n";

#[derive(Default)]
struct Progress {
    sent: AtomicUsize,
    should_stop: AtomicBool,
}

/// Writes numbered records at a steady rate, and returns the latency of each acknowledgment.
async fn write(servers: String, progress: Arc<Progress>) -> Vec<Duration> {
    let settings = [("bootstrap.servers", &*servers), ("acks", "all"), ("linger.ms", "0")];
    let config = ProducerConfig::from_pairs(settings).expect("the config is valid");
    let producer = Producer::new(config).expect("the config is valid");
    let mut ticker = tokio::time::interval(SEND_INTERVAL);
    let mut pending = Vec::new();
    while !progress.should_stop.load(Ordering::Relaxed) {
        ticker.tick().await;
        let number = progress.sent.fetch_add(1, Ordering::Relaxed);
        let record = ProducerRecord::new(TOPIC, vec![0; VALUE_BYTES]).with_key(number.to_string());
        let sent_at = Instant::now();
        let delivery = producer.send(record).await.expect("the record is queued");
        pending.push(tokio::spawn(async move {
            delivery.await.expect("the write succeeds");
            sent_at.elapsed()
        }));
    }
    let mut latencies = Vec::new();
    for acknowledgment in pending {
        latencies.push(acknowledgment.await.expect("the record is acknowledged"));
    }
    producer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    latencies
}

/// Waits until these brokers have equal shares of the replicas, and all replicas are in sync.
#[track_caller]
fn wait_for_even_replicas(cluster: &Cluster, brokers: &[i32]) {
    until_true(&format!("brokers {brokers:?} share the replicas"), || {
        let partitions = (0..PARTITIONS).filter_map(|index| cluster.partition(TOPIC, index));
        let settled = partitions.filter(|partition| partition.replica_nodes.len() == 3);
        let in_sync: Vec<i32> = settled.flat_map(|partition| partition.isr_nodes).collect();
        let count = |id| in_sync.iter().filter(|replica| *replica == id).count();
        let shares = REPLICAS / brokers.len()..=REPLICAS.div_ceil(brokers.len());
        brokers.iter().map(count).sum::<usize>() == REPLICAS
            && brokers.iter().all(|id| shares.contains(&count(id)))
    });
}

fn print_percentile(phase: &str, latencies: &[Duration]) {
    let mut sorted = latencies.to_vec();
    sorted.sort_unstable();
    let percentile = sorted.get(sorted.len() * 99 / 100).copied().unwrap_or_default();
    println!("99th percentile latency {phase}: {percentile:.1?} ({} records)", sorted.len());
}

#[test]
fn cluster_grows_heals_and_shrinks_without_losing_a_record() {
    let mut cluster = Cluster::unformatted(5, 3, SETTINGS, |_, setup| setup);
    cluster.start_together(&[1, 2, 3]);
    cluster.client(1).create_replicated(TOPIC, PARTITIONS, 3, &[("min.insync.replicas", "2")]);
    let runtime = Runtime::new().expect("a runtime");
    let progress = Arc::<Progress>::default();
    let writing = runtime.spawn(write(cluster.bootstrap(), Arc::clone(&progress)));
    let sent = || progress.sent.load(Ordering::Relaxed);
    until_true("the baseline is written", || sent() >= WARM_UP_RECORDS + BASELINE_RECORDS);

    let mut phases = vec![("before the moves", sent())];
    cluster.start_together(&[4, 5]);
    wait_for_even_replicas(&cluster, &[1, 2, 3, 4, 5]);
    wait_for_voters(&cluster, &[1, 2, 3]);
    phases.push(("while two new nodes are filled", sent()));

    let dead = cluster.active_controller();
    cluster.kill(dead);
    let mut alive: Vec<i32> = (1..=5).filter(|id| *id != dead).collect();
    wait_for_even_replicas(&cluster, &alive);
    wait_for_voters(&cluster, &alive[..3]);
    phases.push(("while a node is killed and replaced", sent()));

    let leaving = alive.remove(0);
    cluster.tool("cluster", &["decommission", "--id", &leaving.to_string()]);
    assert_departs(&mut cluster, leaving);
    wait_for_even_replicas(&cluster, &alive);
    wait_for_voters(&cluster, &alive);
    phases.push(("while a node is decommissioned", sent()));

    progress.should_stop.store(true, Ordering::Relaxed);
    let latencies = runtime.block_on(writing).expect("every record is acknowledged");
    let stored = runtime.block_on(records::read(&records::at(&cluster.bootstrap()), TOPIC));
    let keys = stored.iter().map(|record| records::text(record.key.as_ref()));
    let numbers: BTreeSet<usize> = keys.map(|key| key.parse().expect("a number")).collect();
    assert!(numbers.into_iter().eq(0..latencies.len()), "an acknowledged record is missing");
    assert_eq!(stored.len(), latencies.len(), "a record is duplicated");
    let mut start = WARM_UP_RECORDS;
    for (phase, end) in phases {
        print_percentile(phase, &latencies[start..end]);
        start = end;
    }
}
