//! One simulation run: injects faults, heals them, and requires recovery within a bounded time.

use ottla_ids::NodeId;
use ottla_raft::{ReplicaKey, VersionRange, Voter, VoterSet};
use ottla_sim_support::SimRng;
use ottla_wire::Uuid;

use crate::cluster::{Cluster, Links};
use crate::faults::{administer, heal, inject_fault};
use crate::history::Applied;
use crate::node::{LISTENER, Node, address_of, config, snapshot};

/// Duration of fault injection.
const FAULTS_MS: i64 = 15_000;
/// Deadline for a leader to commit again after the faults stop. It allows for a pending shutdown, a
/// restart and several elections.
const RECOVERY_MS: i64 = 20_000;

/// A deliberate violation of the driver contract, to verify that the checks detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContractViolation {
    /// `quorum-state` is not written.
    KeepsNoVote,
    /// Records are not synced.
    NeverSyncs,
}

impl ContractViolation {
    pub const ALL: [Self; 2] = [Self::KeepsNoVote, Self::NeverSyncs];
}

/// Result of a run that found nothing wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    pub trace: u64,
    pub epochs: usize,
    pub committed: i64,
}

/// Runs a seed.
pub fn simulate(seed: u64, violation: Option<ContractViolation>) -> Result<Summary, String> {
    let rng = SimRng::new(seed);
    let nodes = nodes(&rng, violation);
    let is_set = |name| std::env::var_os(name).is_some();
    let is_verbose = is_set("OTTLA_TEST_SEED") && !is_set("OTTLA_TEST_ROUNDS");
    let mut cluster = Cluster::new(rng, nodes, is_verbose);
    cluster.links = Links { delay_max_ms: 5, ..Links::default() };
    for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
        let delay_ms = cluster.rng.between(0, 500);
        cluster.start_later(id, delay_ms);
    }
    let pause_ms = cluster.rng.pick(&[100, 300, 1000]);
    let mut value = 0;
    while cluster.now < FAULTS_MS {
        let pause = cluster.rng.between(1, pause_ms);
        cluster.run_until(cluster.now + pause)?;
        match cluster.rng.below(4) {
            0 => inject_fault(&mut cluster)?,
            1 => administer(&mut cluster)?,
            _ => append(&mut cluster, &mut value)?,
        }
    }
    heal(&mut cluster)?;
    recover(&mut cluster, value)?;
    let epochs = cluster.history.epochs();
    let committed = cluster.history.end();
    Ok(Summary { trace: cluster.trace, epochs, committed })
}

/// Creates the voters and, at random, extra controllers and a broker.
fn nodes(rng: &SimRng, violation: Option<ContractViolation>) -> Vec<Node> {
    let voters = rng.pick(&[1, 2, 3, 3, 3, 4, 5]);
    let controllers = voters + rng.pick(&[0, 0, 1, 2]);
    let brokers = rng.pick(&[0, 1]);
    let key = |id: i32| ReplicaKey {
        id: NodeId(id),
        directory_id: Uuid::from_random([100 + id as u8; 16]),
    };
    let is_static = rng.one_in(3);
    let static_voters = if is_static {
        VoterSet::from_addresses(LISTENER, (1..=voters).map(NodeId).map(|id| (id, address_of(id))))
    } else {
        VoterSet::default()
    };
    let first_voters = VoterSet::new((1..=voters).map(|id| Voter {
        key: key(id),
        endpoints: config(key(id), true).endpoints,
        kraft_versions: VersionRange { min: 0, max: 1 },
    }));
    let auto_join = rng.one_in(3);
    let dead_leader_ms = rng.pick(&[None, Some(100)]);
    // Small fetches leave followers below the leader's high watermark and split a snapshot's first
    // batch.
    let bytes_max = rng.pick(&[100, 1024 * 1024]);
    // Leader discovery retries dominate the run time, so usually pick a longer backoff.
    let retry_backoff_ms = rng.pick(&[20, 150, 150, 150]);
    let node = |id| {
        let mut config = config(key(id), id <= controllers);
        config.auto_join = auto_join;
        config.timeouts.dead_leader_ms = dead_leader_ms;
        config.timeouts.retry_backoff_ms = retry_backoff_ms;
        config.timeouts.fetch_bytes_max = bytes_max;
        config.timeouts.fetch_snapshot_bytes_max = bytes_max;
        if !is_static {
            config.bootstrap_servers = (1..=controllers).map(NodeId).map(address_of).collect();
        }
        let mut node = Node::new(config, static_voters.clone(), violation);
        node.clock_rate = rng.pick(&[1000, 1000, 900, 1100]);
        node.is_old = rng.one_in(10);
        if !is_static && id <= voters {
            let bootstrap = snapshot(1, Some(&first_voters), Applied::default());
            node.disk.add_snapshot(ottla_raft::LogPosition::default(), bootstrap);
        }
        node
    };
    (1..=controllers + brokers).map(node).collect()
}

/// Appends a batch on every controller that believes it is active.
fn append(cluster: &mut Cluster, value: &mut u64) -> Result<(), String> {
    *value += 1;
    for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
        let node = &cluster.nodes[&id];
        if node.paused_until > cluster.now {
            continue;
        }
        if let Some(event) = node.batch(cluster.now, *value) {
            cluster.step(id, event)?;
        }
    }
    Ok(())
}

/// Waits for a leader that commits, and for all replicas to have its records.
fn recover(cluster: &mut Cluster, mut value: u64) -> Result<(), String> {
    let started_at = cluster.now;
    let end = cluster.history.end();
    let mut committed = end;
    while cluster.now < started_at + RECOVERY_MS {
        append(cluster, &mut value)?;
        cluster.run_until(cluster.now + 100)?;
        if committed == end {
            committed = cluster.history.end();
        }
        if committed > end && cluster.nodes.values().all(|node| node.applied.end >= committed) {
            return Ok(());
        }
    }
    if committed == end {
        return Err(format!("nothing is committed within {RECOVERY_MS} ms after the faults"));
    }
    let late = cluster
        .nodes
        .values()
        .find(|node| node.applied.end < committed)
        .expect("at least one replica is behind");
    Err(format!("{} has applied {} of {committed}", late.key(), late.applied.end))
}
