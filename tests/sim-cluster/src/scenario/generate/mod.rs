//! Derives a scenario from a seed.
//!
//! Each seed enables only a few features, operations and faults (swarm testing). If every run had
//! all of them, they would mask each other, and no combination would be explored in depth.

mod cluster;
mod focus;
mod limits;
mod machine_faults;
mod mirrors;
mod scale;
mod schedule;
mod self_managed;
mod sequences;
mod topics;
mod untiering;

use std::time::Duration;

use ottla_sim_support::SimRng;

use self::focus::Focus;
use super::{DELIVERY_TIMEOUT_MAX_MS, SELF_MANAGED_SEED_STRIDE, Scenario};

/// Settings, each with the values that a seed chooses from.
type Choices = &'static [(&'static str, &'static [&'static str])];

/// The last digit of the seeds that have a [`ScalePlan`](super::ScalePlan).
const SCALE_DIGIT: u64 = 8;

/// The last digit of the seeds that end with a failover just after tiering is disabled.
const UNTIERING_DIGIT: u64 = 9;

impl Scenario {
    pub fn generate(seed: u64) -> Self {
        if seed.is_multiple_of(SELF_MANAGED_SEED_STRIDE) {
            return self_managed::generate(seed);
        }
        if seed.is_multiple_of(sequences::SEED_STRIDE) {
            return sequences::generate(seed);
        }
        let rng = SimRng::new(seed);
        let focus = Focus::of(seed);
        let mut cluster =
            draw_until(|| cluster::generate(&rng), |drawn| focus.suits_cluster(drawn));
        let throttle_rate = rng.one_in(4).then(|| rng.pick(&[500, 4000]));
        let topics = draw_until(
            || topics::generate(&rng, &cluster, throttle_rate.is_some()),
            |drawn| focus.suits_topics(drawn),
        );
        let permits_loss = focus.permits_loss(&rng, &topics);
        // Otherwise, a controller would have to keep the log directory that holds its metadata.
        for node in &mut cluster.nodes {
            node.has_metadata_directory |= permits_loss && node.is_controller;
        }
        let mut scenario = Self {
            seed,
            workloads: topics::workloads(&rng, &topics, permits_loss, focus),
            topics,
            steps: Vec::new(),
            duration: Duration::from_secs(rng.pick(&[8, 10, 12, 20])),
            restores: cluster.has_bucket && !permits_loss && rng.one_in(4),
            permits_loss,
            throttle_rate,
            write_pause_max_ms: focus.write_pause_max_ms(),
            delivery_timeout_max_ms: DELIVERY_TIMEOUT_MAX_MS,
            volume_free_bytes: None,
            damages_files: rng.one_in(5),
            scale: None,
            cluster,
            self_management: None,
        };
        if focus == Focus::Machines {
            machine_faults::use_default_replication(&mut scenario);
            (scenario.steps, scenario.duration) = machine_faults::generate(&rng, &scenario);
        } else {
            scenario.steps = schedule::generate(&rng, &scenario, focus);
        }
        if focus == Focus::Limits {
            limits::add_bulk_topic(&rng, &mut scenario);
        }
        if seed % 10 == SCALE_DIGIT {
            scale::add(&rng, &mut scenario);
        }
        let can_fail_over = scenario.cluster.has_bucket && scenario.cluster.brokers().count() > 1;
        if seed % 10 == UNTIERING_DIGIT && can_fail_over {
            untiering::add(&rng, &mut scenario);
        }
        scenario
    }
}

fn draw_until<T>(draw: impl FnMut() -> T, accepts: impl FnMut(&T) -> bool) -> T {
    std::iter::repeat_with(draw).find(accepts).expect("the iterator is endless")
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
