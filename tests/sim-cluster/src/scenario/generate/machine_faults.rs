//! Schedules the failures that default settings must survive: one machine or disk at a time.

use std::time::Duration;

use ottla_sim_support::SimRng;

use super::index_below;
use crate::scenario::{Action, MachineFault, Scenario, Step};

/// Gives the scenario's cluster the replication of a default cluster, except for the topics that
/// have one replica.
pub(super) fn use_default_replication(scenario: &mut Scenario) {
    let replicas = scenario.cluster.brokers().count().min(3) as i16;
    let min_insync_replicas = if replicas == 3 { 2 } else { 1 };
    scenario.cluster.internal_replication_factor = replicas;
    scenario.cluster.internal_min_insync_replicas = min_insync_replicas;
    for topic in &mut scenario.topics {
        if topic.replication_factor > 1 {
            topic.replication_factor = replicas;
        }
        topic.min_insync_replicas = min_insync_replicas;
        topic.configs.retain(|(key, _)| *key != "min.insync.replicas");
    }
}

/// Returns the steps and their duration. A machine is often still down at the next step, so that
/// the remaining ones have to start syncing.
pub(super) fn generate(rng: &SimRng, scenario: &Scenario) -> (Vec<Step>, Duration) {
    let millis = |from, to| Duration::from_millis(rng.between(from, to) as u64);
    let nodes = &scenario.cluster.nodes;
    let mut steps = Vec::new();
    let mut at = millis(500, 2000);
    for _ in 0..rng.between(3, 6) {
        if rng.one_in(4) {
            steps.push(Step { at, action: Action::PauseWrites { duration: millis(3000, 9000) } });
        }
        let node = nodes[index_below(rng, nodes.len())].id;
        let directory = rng.pick(&[None, Some(0), Some(1)]);
        let fault = rng.pick(&[
            MachineFault::PowerLoss,
            MachineFault::PowerLoss,
            MachineFault::PowerLoss,
            MachineFault::PowerLossAndRestart,
            MachineFault::Stop,
            MachineFault::ReplaceDisk { directory },
        ]);
        let duration = if rng.one_in(2) { millis(100, 1500) } else { millis(3000, 9000) };
        steps.push(Step { at, action: Action::Machine { node, fault, duration } });
        at += millis(3000, 6000);
    }
    (steps, at)
}
