//! Tests of the rules, and a model in which nodes crash, lose their disks and are partitioned.

use ottla_ids::NodeId;
use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;

fn address(index: usize) -> Address {
    Address { host: format!("host-{index}"), port: 9093 }
}

fn key(id: i32, directory: u64) -> ReplicaKey {
    ReplicaKey { id: NodeId(id), directory_id: Uuid::from_halves(1, directory) }
}

fn node(key: ReplicaKey, seed_count: usize) -> Forming {
    Forming::new(key, (0..seed_count).map(address).collect(), std::iter::empty())
}

fn member(id: i32, cluster_id: &str, has_elected: bool) -> SeedResponse {
    Ok(SeedReport::Member(Member {
        node_id: Some(NodeId(id)),
        cluster_id: cluster_id.to_owned(),
        has_elected,
        first_voters: Vec::new(),
    }))
}

#[test]
fn conflicts_between_seeds_are_named_and_nothing_is_proposed() {
    let own = node(key(0, 0), 2);
    let with_user = Forming::new(key(1, 1), own.seeds.clone(), [(1, "admin")].into_iter());
    for (other, expected) in [
        (Err(SeedError::NoClusterId), "host-1:9093 does not respond (it reports no cluster ID)"),
        (Ok(node(key(1, 1), 3).report()), "host-1:9093 has different seeds"),
        (Ok(node(key(0, 1), 2).report()), "both have node.id=0"),
        (Ok(own.report()), "are the same node"),
        (Ok(with_user.report()), "different users"),
        (member(1, "a", false), "to elect its first controller"),
    ] {
        let mut forming = own.clone();
        let decision = forming.finish_round(&[Ok(own.report()), other]);
        assert!(matches!(&decision, Decision::Wait(why) if why.contains(expected)), "{decision:?}");
        assert_eq!(forming.report(), own.report());
    }
}

#[test]
fn node_with_the_id_of_a_running_seed_exits() {
    let mut forming = node(key(0, 0), 2);
    let decision = forming.finish_round(&[Ok(forming.report()), member(0, "a", true)]);
    assert_eq!(decision, Decision::DuplicateId("host-1:9093".to_owned()));
}

#[test]
fn one_seed_with_a_cluster_is_enough_to_join_unless_another_contradicts_it() {
    let mut forming = node(key(5, 5), 2);
    let joined = Decision::Format { cluster_id: "a".to_owned(), voters: Vec::new() };
    assert_eq!(forming.finish_round(&[Err(SeedError::NoClusterId), member(1, "a", true)]), joined);
    let decision = forming.finish_round(&[member(0, "b", true), member(1, "a", true)]);
    assert!(matches!(decision, Decision::Wait(why) if why.contains("one cluster")));
}

#[test]
fn order_case_and_repetitions_in_the_seed_list_do_not_matter() {
    let upper = Address { host: "HOST-0".to_owned(), port: 9093 };
    let shuffled = Forming::new(key(0, 0), vec![address(1), upper, address(1)], std::iter::empty());
    assert_eq!(shuffled.report(), node(key(0, 0), 2).report());
}

/// The contents of a node's disk besides its directory ID.
#[derive(Clone, Debug)]
struct Formatted {
    cluster_id: String,
    voters: Vec<Voter>,
    has_records: bool,
}

/// A process that has not formatted yet.
struct Process {
    forming: Forming,
    /// The responses of the current round so far.
    responses: Vec<Option<SeedResponse>>,
    /// A decision that is not on the disk yet.
    decided: Option<Formatted>,
}

struct Machine {
    key: ReplicaKey,
    formatted: Option<Formatted>,
    process: Process,
    /// Machines can reach each other if they are on the same side.
    side: bool,
}

/// The first `seed_count` machines are the seeds.
struct Model {
    random: SimRng,
    seed_count: usize,
    machines: Vec<Machine>,
    next_directory: u64,
}

impl Process {
    fn start(key: ReplicaKey, seed_count: usize) -> Self {
        Self { forming: node(key, seed_count), responses: vec![None; seed_count], decided: None }
    }
}

impl Model {
    fn new(seed: u64) -> Self {
        let random = SimRng::new(seed);
        let seed_count = random.pick(&[1, 2, 3, 3, 3, 5]);
        let machines = (0..seed_count + 2).map(|index| {
            let key = key(index as i32, index as u64);
            Machine { key, formatted: None, process: Process::start(key, seed_count), side: true }
        });
        Self { random, seed_count, machines: machines.collect(), next_directory: 100 }
    }

    fn below(&self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn poll(&self, from: usize, seed: usize) -> SeedResponse {
        let machine = &self.machines[seed];
        if machine.side != self.machines[from].side {
            return Err(SeedError::NoClusterId);
        }
        let Some(formatted) = &machine.formatted else {
            return Ok(machine.process.forming.report());
        };
        Ok(SeedReport::Member(Member {
            node_id: Some(machine.key.id),
            cluster_id: formatted.cluster_id.clone(),
            has_elected: formatted.has_records,
            first_voters: formatted.voters.clone(),
        }))
    }

    /// Performs one step of a node: a poll, a decision, a write to the disk or an election.
    fn step(&mut self, index: usize) {
        if self.machines[index].formatted.is_some() {
            return self.elect(index);
        }
        if let Some(decided) = self.machines[index].process.decided.take() {
            self.machines[index].formatted = Some(decided);
            return;
        }
        let responses = &self.machines[index].process.responses;
        let open: Vec<usize> = (0..self.seed_count).filter(|at| responses[*at].is_none()).collect();
        if !open.is_empty() {
            let seed = self.random.pick(&open);
            self.machines[index].process.responses[seed] = Some(self.poll(index, seed));
            return;
        }
        let process = &mut self.machines[index].process;
        let responses: Vec<_> = process.responses.iter_mut().filter_map(Option::take).collect();
        if let Decision::Format { cluster_id, voters } = process.forming.finish_round(&responses) {
            process.decided = Some(Formatted { cluster_id, voters, has_records: false });
        }
    }

    /// Gives records to a node that can reach a majority of its formatted first voters.
    fn elect(&mut self, index: usize) {
        let own = &self.machines[index];
        let Some(formatted) = &own.formatted else { return };
        let present = self.machines.iter().filter(|other| {
            let is_voter =
                formatted.voters.iter().any(|voter| voter.directory == other.key.directory_id);
            is_voter && other.side == own.side && other.formatted.is_some()
        });
        let has_majority = present.count() > formatted.voters.len() / 2;
        if let Some(formatted) = &mut self.machines[index].formatted {
            formatted.has_records |= has_majority;
        }
    }

    fn crash(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        machine.process = Process::start(machine.key, self.seed_count);
    }

    fn lose_disk(&mut self, index: usize) {
        self.next_directory += 1;
        self.machines[index].key = key(index as i32, self.next_directory);
        self.machines[index].formatted = None;
        self.crash(index);
    }

    fn cluster_ids(&self) -> BTreeSet<&str> {
        let formatted = self.machines.iter().filter_map(|machine| machine.formatted.as_ref());
        formatted.map(|formatted| formatted.cluster_id.as_str()).collect()
    }

    /// Returns true if a seed keeps its disk although the machine at `index` loses its own, or if
    /// no cluster has held an election. Nothing can protect a cluster that loses all of its seeds.
    fn may_lose_disk(&self, index: usize) -> bool {
        let mut formatted = self.machines.iter().filter_map(|machine| machine.formatted.as_ref());
        let mut others = (0..self.seed_count).filter(|seed| *seed != index);
        !formatted.any(|formatted| formatted.has_records)
            || others.any(|seed| self.machines[seed].formatted.is_some())
    }

    fn check(&self) {
        assert!(self.cluster_ids().len() <= 1, "two clusters: {:?}", self.cluster_ids());
        for machine in &self.machines {
            let Some(Formatted { voters, .. }) = &machine.formatted else { continue };
            let is_own = |voter: &Voter| voter.directory == machine.key.directory_id;
            assert!(voters.is_empty() || voters.iter().any(is_own), "{voters:?}");
            assert!(voters.is_empty() || voters.len() == self.seed_count, "{voters:?}");
        }
    }
}

#[test]
fn crashes_lost_disks_and_partitions_never_produce_a_second_cluster() {
    for seed in seeds(2_000) {
        let _guard = SeedGuard(seed);
        let mut model = Model::new(seed);
        let count = model.machines.len();
        let mut losses_left = model.below(4);
        let mut seed_losses = 0;
        for _ in 0..60 {
            let index = model.below(count);
            match model.below(12) {
                0 => model.crash(index),
                1 => model.machines[index].side = !model.random.one_in(3),
                2 | 3 if losses_left > 0 && model.may_lose_disk(index) => {
                    losses_left -= 1;
                    seed_losses += usize::from(index < model.seed_count);
                    model.lose_disk(index);
                }
                // The other nodes are paused meanwhile, possibly in the middle of a round.
                _ => {
                    for _ in 0..=model.below(2 * model.seed_count + 2) {
                        model.step(index);
                        model.check();
                    }
                }
            }
        }
        for machine in &mut model.machines {
            machine.side = true;
        }
        for index in (0..count).cycle().take(count * 50) {
            model.step(index);
            model.check();
        }
        if 2 * seed_losses < model.seed_count {
            assert!(model.machines.iter().all(|machine| machine.formatted.is_some()));
        }
    }
}
