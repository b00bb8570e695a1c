//! Derives a scenario from a seed.
//!
//! Each seed enables only a few features, operations and faults (swarm testing). If every run had
//! all of them, they would mask each other, and no combination would be explored in depth.

mod cluster;
mod schedule;
mod self_managed;
mod topics;

use std::time::Duration;

use ottla_sim::SimRng;

use super::{SELF_MANAGED_SEED_STRIDE, Scenario};

/// Settings, each with the values that a seed chooses from.
type Choices = &'static [(&'static str, &'static [&'static str])];

impl Scenario {
    pub fn generate(seed: u64) -> Self {
        if seed.is_multiple_of(SELF_MANAGED_SEED_STRIDE) {
            return self_managed::generate(seed);
        }
        let rng = SimRng::new(seed);
        let mut cluster = cluster::generate(&rng);
        let throttle_rate = rng.one_in(4).then(|| rng.pick(&[500, 4000]));
        let topics = topics::generate(&rng, &cluster, throttle_rate.is_some());
        // Diskless topics are still checked for loss in such runs.
        let has_diskless = topics.iter().any(|topic| topic.enables("ottla.diskless.enable"));
        let permits_loss = rng.one_in(if has_diskless { 3 } else { 16 });
        // Otherwise, a controller would have to keep the log directory that holds its metadata.
        for node in &mut cluster.nodes {
            node.has_metadata_directory |= permits_loss && node.is_controller;
        }
        let mut scenario = Self {
            seed,
            workloads: topics::workloads(&rng, &topics, permits_loss),
            topics,
            steps: Vec::new(),
            duration: Duration::from_secs(rng.pick(&[8, 10, 12, 20])),
            restores: cluster.has_bucket && !permits_loss && rng.one_in(4),
            permits_loss,
            throttle_rate,
            cluster,
            self_management: None,
        };
        scenario.steps = schedule::generate(&rng, &scenario);
        scenario
    }
}

fn choose_settings(rng: &SimRng, choices: Choices) -> Vec<(&'static str, String)> {
    choices.iter().map(|(key, values)| (*key, rng.pick(values).to_owned())).collect()
}

fn index_below(rng: &SimRng, len: usize) -> usize {
    rng.below(len as u64) as usize
}

/// Returns up to `count` of the items in random order.
fn sample<T>(rng: &SimRng, mut items: Vec<T>, count: usize) -> Vec<T> {
    items.sort_by_cached_key(|_| rng.below(u64::MAX));
    items.truncate(count);
    items
}
