//! Measures the planner on 100,000 partitions with three replicas each on 100 brokers.
//!
//! For each layout, it balances a random placement, checks the balanced cluster, adds a broker, and
//! replaces a dead broker. Run it with `cargo run --release -p ottla-balancer --example plan-speed`.
//! It reports CPU time, and runs only on Linux.

use std::fs;
use std::time::Duration;

use ottla_balancer::{
    Broker, BrokerState, Cluster, Departure, Directory, Evening, Goals, NodeId, Partition, Plan,
    Topic,
};
use ottla_sim_support::SimRng;
use ottla_wire::TopicPartition;

const BROKERS: i32 = 100;
const PARTITIONS: i32 = 100_000;
const REPLICATION_FACTOR: usize = 3;

const GOALS: Goals = Goals {
    repairs_racks: true,
    relieves_disks: true,
    disk_max_load: 0.8,
    evening: Evening::Everything,
};

fn main() {
    println!("topics  racks  random ms  balanced ms  heal ms  add ms  copies  fewest  reorders");
    for topic_count in [1, 10, 1000, 10_000, 33_334, 100_000] {
        for rack_count in [0, 3, 5] {
            let mut cluster = random_cluster(topic_count, rack_count);
            let (plan, random_ms) = timed_plan(&mut cluster);
            cluster.apply(&plan.moves);
            let (plan, balanced_ms) = timed_plan(&mut cluster);
            assert!(plan.is_empty(), "a balanced cluster moves nothing");

            cluster.brokers[0].departure = Some(Departure::Dead);
            let (_, heal_ms) = timed_plan(&mut cluster);
            cluster.brokers[0].departure = None;

            cluster.brokers.push(broker(BROKERS, rack_count));
            let (plan, add_ms) = timed_plan(&mut cluster);
            let copies: usize = plan.moves.iter().map(|item| item.added().count()).sum();
            let reorders = plan.moves.iter().filter(|item| !item.copies_data()).count();
            // With three racks, the new broker shares one replica of each partition with its rack.
            let fewest = match rack_count {
                3 => PARTITIONS / (BROKERS / 3 + 1),
                _ => PARTITIONS * REPLICATION_FACTOR as i32 / (BROKERS + 1),
            };
            println!(
                "{topic_count:>6} {rack_count:>6} {random_ms:>10} {balanced_ms:>12} {heal_ms:>8} \
                 {add_ms:>7} {copies:>7} {fewest:>7} {reorders:>9}"
            );
        }
    }
}

fn broker(id: i32, rack_count: i32) -> Broker {
    let rack = id.checked_rem(rack_count).map(|rack| rack.to_string());
    // The added broker joins a rack of the smaller size.
    let rack = rack.map(|rack| if id == BROKERS { "1".to_owned() } else { rack });
    Broker { rack, ..Broker::new(NodeId(id), BrokerState::Live) }
}

fn random_cluster(topic_count: i32, rack_count: i32) -> Cluster {
    let rng = SimRng::new(1);
    let mut topics: Vec<Topic> = (0..topic_count)
        .map(|index| Topic::new(format!("topic-{index}").into(), Vec::new()))
        .collect();
    for number in 0..PARTITIONS {
        let mut replicas = Vec::new();
        while replicas.len() < REPLICATION_FACTOR {
            let id = NodeId(rng.below(BROKERS as u64) as i32);
            if !replicas.contains(&id) {
                replicas.push(id);
            }
        }
        let topic = &mut topics[(number % topic_count) as usize];
        let key = TopicPartition::new(topic.name.clone(), number / topic_count);
        topic.partitions.push(Partition::new(key, replicas));
    }
    Cluster::new((0..BROKERS).map(|id| broker(id, rack_count)).collect(), topics)
}

/// Gives each broker a directory with its logs, and returns a plan with the milliseconds it took.
fn timed_plan(cluster: &mut Cluster) -> (Plan, u128) {
    let empty = Directory {
        total_bytes: Some(1 << 44),
        usable_bytes: Some(1 << 43),
        ..Directory::default()
    };
    let mut directories = vec![empty; cluster.brokers.len()];
    for partition in cluster.partitions() {
        for id in &partition.replicas {
            directories[id.0 as usize].logs.insert(partition.key.clone(), 1 << 28);
        }
    }
    for (broker, directory) in cluster.brokers.iter_mut().zip(directories) {
        broker.directories = vec![directory];
    }
    let started_at = cpu_time();
    let plan = Plan::new(cluster, GOALS);
    (plan, cpu_time().saturating_sub(started_at).as_millis())
}

/// Returns the CPU time that this thread has used.
fn cpu_time() -> Duration {
    let statistics = fs::read_to_string("/proc/thread-self/schedstat").expect("this is Linux");
    let nanos = statistics.split(' ').next().and_then(|field| field.parse().ok());
    Duration::from_nanos(nanos.expect("the first field is the CPU time"))
}
