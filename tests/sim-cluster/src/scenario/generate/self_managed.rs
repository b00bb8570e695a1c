//! Derives a scenario with a self-managed cluster from a seed.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::{Choices, Focus, choose_settings, cluster, schedule, topics};
use crate::scenario::{
    Action, AdminOperation, BalancerMode, ClusterSpec, DELIVERY_TIMEOUT_MAX_MS, Growth, NodeSpec,
    Scenario, SelfManagement, TopicSpec,
};

const SETTINGS: Choices = &[
    ("ottla.auto.format", &["true"]),
    // The fault budget relies on this minimum.
    ("ottla.balancer.heal.after.ms", &["6000", "6000", "9000"]),
    ("ottla.balancer.moves.per.broker", &["1", "5"]),
    ("ottla.balancer.throttle.bytes.per.second", &["1000", "8000", "50000000"]),
];

/// An operator's lists of throttled replicas, to which the balancer has to add its own entries.
const THROTTLED_REPLICAS: Choices = &[
    ("follower.replication.throttled.replicas", &["0:2", "0:1,0:3,1:4"]),
    ("leader.replication.throttled.replicas", &["0:1", "0:2,0:3,1:2"]),
];

pub(super) fn generate(seed: u64) -> Scenario {
    use BalancerMode::{Continuous, Membership, Off};
    let rng = SimRng::new(seed);
    let racks: &[_] = rng.pick(&[&[][..], &[], &[], &["a", "b"], &["a", "b", "c"]]);
    let interval = Duration::from_millis(rng.pick(&[200, 500, 1000]));
    let growth = rng.one_in(4).then(|| Growth { shrinks_again: rng.one_in(2) });
    let mode = match growth {
        Some(_) => rng.pick(&[Off, Off, Membership, Continuous]),
        None => rng.pick(&[Off, Membership, Membership, Continuous, Continuous, Continuous]),
    };
    let first_nodes = match growth {
        Some(_) => vec![NodeSpec { is_initial_voter: true, ..node(&rng, 1, racks) }],
        None => first_nodes(&rng, racks),
    };
    let mut cluster = cluster::with_nodes(&rng, first_nodes, true);
    // Without redundant records, no broker could die or lose its disk.
    if !rng.one_in(4) {
        cluster.internal_min_insync_replicas = cluster.internal_replication_factor.min(2);
    }
    cluster.settings.extend(choose_settings(&rng, SETTINGS));
    cluster.settings.push(("ottla.balancer.mode", mode.name().to_owned()));
    cluster.settings.push(("ottla.balancer.interval.ms", interval.as_millis().to_string()));

    let throttle_rate = rng.one_in(6).then(|| rng.pick(&[500, 4000]));
    let mut topics = topics(&rng, &cluster, throttle_rate.is_some());
    for topic in topics.iter_mut().filter(|_| growth.is_some()) {
        topic.configs.retain(|(key, _)| *key != "min.insync.replicas");
    }
    let mut scenario = Scenario {
        seed,
        workloads: topics::workloads(&rng, &topics, false, Focus::None),
        topics,
        steps: Vec::new(),
        duration: Duration::from_secs(rng.pick(&[10, 15, 20])),
        restores: false,
        permits_loss: false,
        throttle_rate,
        write_pause_max_ms: Focus::None.write_pause_max_ms(),
        delivery_timeout_max_ms: DELIVERY_TIMEOUT_MAX_MS,
        volume_free_bytes: None,
        damages_files: false,
        scale: None,
        cluster,
        self_management: None,
    };
    let (formation, formation_duration) = schedule::formation(&rng, &scenario);
    let reuses_node_id = rng.one_in(3);
    scenario.self_management = Some(SelfManagement {
        mode,
        interval,
        formation,
        formation_duration,
        reuses_node_id,
        growth,
    });

    let nodes = &mut scenario.cluster.nodes;
    let first_count = nodes.len();
    let later_counts: &[_] = if growth.is_some() { &[1, 2, 2, 3, 4] } else { &[0, 1, 1, 2] };
    for _ in 0..rng.pick(later_counts) {
        let is_broker = !rng.one_in(6);
        let is_controller = !is_broker || rng.one_in(2);
        let id = nodes.len() as i32 + 1;
        nodes.push(NodeSpec { is_broker, is_controller, ..node(&rng, id, racks) });
    }
    scenario.steps = schedule::generate(&rng, &scenario, Focus::None);
    if growth.is_some() {
        // These operations would stop a topic from following the cluster's size.
        use AdminOperation::{Reassign, SetDiskless};
        scenario.steps.retain(|step| {
            !matches!(step.action, Action::Admin(Reassign { .. } | SetDiskless { .. }))
        });
    }
    schedule::add_joins(&rng, &mut scenario, first_count);
    scenario
}

/// Returns the seeds, followed by the other nodes that start with them.
fn first_nodes(rng: &SimRng, racks: &[&'static str]) -> Vec<NodeSpec> {
    let seeds = rng.pick(&[1, 3, 3, 3, 3, 5]);
    let has_separate_roles = rng.one_in(4);
    let others = match (has_separate_roles, seeds) {
        (true, _) => rng.pick(&[2, 3, 4]),
        (false, 1) => rng.pick(&[0, 2, 3]),
        (false, 3) => rng.pick(&[0, 1, 1, 2]),
        (false, _) => rng.pick(&[0, 1]),
    };
    let node = |id| {
        let is_seed = id <= seeds;
        NodeSpec {
            is_broker: !(is_seed && has_separate_roles),
            is_controller: is_seed || (!has_separate_roles && !rng.one_in(3)),
            is_initial_voter: is_seed,
            ..node(rng, id, racks)
        }
    };
    (1..=seeds + others).map(node).collect()
}

fn node(rng: &SimRng, id: i32, racks: &[&'static str]) -> NodeSpec {
    NodeSpec {
        id,
        is_broker: true,
        is_controller: true,
        is_initial_voter: false,
        directories: rng.pick(&[1, 1, 1, 2]),
        has_metadata_directory: rng.one_in(3),
        rack: (!racks.is_empty()).then(|| rng.pick(racks)),
    }
}

fn topics(rng: &SimRng, cluster: &ClusterSpec, is_throttled: bool) -> Vec<TopicSpec> {
    let mut topics = topics::generate(rng, cluster, is_throttled);
    for topic in &mut topics {
        // Fewer partitions would almost always be balanced.
        topic.partitions = rng.pick(&[1, 2, 3, 4, 6]);
        if !is_throttled && rng.one_in(4) {
            topic.configs.extend(choose_settings(rng, THROTTLED_REPLICAS));
        }
    }
    topics
}
