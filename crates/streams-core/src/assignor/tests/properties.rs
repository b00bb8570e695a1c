//! Property tests in which processes randomly join and leave over many rebalances. Members apply
//! their assignments and restore state between rebalances.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::super::*;
use crate::task::TaskId;
use crate::topology::{Changelog, SubtopologyTopics, TaskPlan};

const SEEDS: u64 = 300;
/// Maximum number of rebalances for an unchanged group to converge: one per warm-up replica, plus
/// two per move.
const REBALANCES_MAX: usize = 200;
const END_OFFSET: i64 = 1_000;

struct Group {
    dice: SimRng,
    tasks: GroupedTasks,
    config: AssignmentConfig,
    members: Vec<Member>,
    processes: u8,
}

impl Group {
    fn random(seed: u64) -> Group {
        let dice = SimRng::new(seed);
        let mut parts = Vec::new();
        let mut counts = BTreeMap::new();
        for id in 0..dice.between(1, 4) as i32 {
            let sources: BTreeSet<Arc<str>> =
                (0..dice.between(1, 3)).map(|number| format!("t{id}{number}").into()).collect();
            counts
                .extend(sources.iter().map(|topic| (Arc::clone(topic), dice.between(1, 9) as i32)));
            let name: Arc<str> = format!("store{id}").into();
            let changelog = Changelog { store: Arc::clone(&name), topic: name, configs: None };
            let changelogs = if dice.one_in(4) { Vec::new() } else { vec![changelog] };
            parts.push(SubtopologyTopics {
                id,
                sources,
                changelogs,
                ..SubtopologyTopics::default()
            });
        }
        let plan = TaskPlan::new(&parts, &counts).expect("all topics exist");
        let mut tasks = GroupedTasks::of_plan(&plan);
        for task in tasks.tasks.values_mut() {
            task.end_offset_sum = Some(END_OFFSET);
        }
        let config = AssignmentConfig {
            num_standby_replicas: dice.below(3) as usize,
            max_warmup_replicas: dice.between(1, 4) as usize,
            acceptable_recovery_lag: dice.pick(&[0, 100]),
            ..AssignmentConfig::default()
        };
        let mut group = Group { dice, tasks, config, members: Vec::new(), processes: 0 };
        (0..group.dice.between(1, 5)).for_each(|_| group.add_process());
        group
    }

    fn add_process(&mut self) {
        self.processes += 1;
        let process = ProcessId(
            [self.dice.below(256) as u8, self.processes].repeat(8).try_into().expect("16 bytes"),
        );
        for thread in 0..self.dice.between(1, 4) {
            let id = format!("m{}-{thread}", self.processes);
            let subscription = SubscriptionInfo::new(process);
            self.members.push(Member { id, owned: Vec::new(), subscription });
        }
    }

    fn remove_process(&mut self) {
        let gone = self.members[self.dice.below(self.members.len() as u64) as usize].clone();
        let gone = gone.subscription.process_id;
        if self.members.iter().any(|member| member.subscription.process_id != gone) {
            self.members.retain(|member| member.subscription.process_id != gone);
        }
    }

    /// Runs one rebalance: computes, checks and applies an assignment.
    fn rebalance(&mut self) -> Assignment {
        let clients = ClientState::of_members(self.members.clone());
        let assignment = assign(&self.tasks, &clients, &self.config);
        self.check(&assignment);
        let mut used = BTreeSet::new();
        for member in &mut self.members {
            let assigned = &assignment.members[&member.id];
            apply_assignment(member, assigned);
            let tasks = assigned.info.active_tasks.iter().chain(assigned.info.standby_tasks.keys());
            used.extend(
                tasks.map(|task| (member.subscription.process_id, *task, member.id.clone())),
            );
        }
        // Only one thread per process reports a task's state: the thread that owns the task, if
        // any.
        for member in &mut self.members {
            let process = member.subscription.process_id;
            member.subscription.task_offset_sums.retain(|task, _| {
                let mut users = used
                    .iter()
                    .filter(|(one, other_task, _)| (one, other_task) == (&process, task));
                users.next().is_none_or(|(_, _, id)| *id == member.id)
            });
        }
        assignment
    }

    /// Checks the invariants that every assignment must satisfy.
    fn check(&self, assignment: &Assignment) {
        let mut read = BTreeMap::new();
        let mut copies = BTreeSet::new();
        for member in &self.members {
            let assigned = &assignment.members[&member.id];
            let active =
                assigned.info.tasks(&assigned.partitions).expect("as many tasks as partitions");
            for (task, partitions) in &active {
                assert_eq!(
                    *partitions, self.tasks.tasks[task].partitions,
                    "{task} should get all of its partitions"
                );
            }
            for key in &assigned.partitions {
                assert!(read.insert(key, &member.id).is_none(), "{key:?} is assigned twice");
                let owner = self.members.iter().find(|owner| owner.owned.contains(key));
                let is_free = owner.is_none_or(|owner| owner.id == member.id);
                assert!(is_free, "{key:?} has not been revoked yet");
            }
            for task in active.keys().chain(assigned.info.standby_tasks.keys()) {
                let is_new = copies.insert((member.subscription.process_id, *task));
                // A task may change threads. The new thread waits until the old thread has revoked
                // it.
                assert!(
                    is_new || assignment.needs_rebalance,
                    "{task} runs twice in the same process"
                );
            }
        }
    }

    /// Rebalances until no follow-up rebalance is needed.
    fn converge(&mut self) -> Assignment {
        for _ in 0..REBALANCES_MAX {
            let assignment = self.rebalance();
            if !assignment.needs_rebalance {
                return assignment;
            }
        }
        panic!("the group did not converge");
    }

    /// Checks the invariants of a converged group.
    fn check_converged(&self, assignment: &Assignment) {
        let clients = ClientState::of_members(self.members.clone());
        let standbys = self.config.num_standby_replicas.min(clients.len() - 1);
        for (id, task) in &self.tasks.tasks {
            let infos = || assignment.members.values().map(|member| &member.info);
            let active = infos().filter(|info| info.active_tasks.contains(id)).count();
            assert_eq!(active, 1, "{id} should be active exactly once");
            let standby = infos().filter(|info| info.standby_tasks.contains_key(id)).count();
            assert_eq!(standby, if task.is_stateful() { standbys } else { 0 }, "replicas of {id}");
        }
        for client in &clients {
            let loads: Vec<usize> = client
                .members
                .iter()
                .map(|member| {
                    let info = &assignment.members[&member.id].info;
                    info.active_tasks.iter().collect::<BTreeSet<_>>().len()
                        + info.standby_tasks.len()
                })
                .collect();
            let least = loads.iter().min();
            let most = loads.iter().max();
            assert!(most.expect("a thread") - least.expect("a thread") <= 1, "threads: {loads:?}");
        }
    }
}

/// Applies an assignment: revokes tasks, runs the active tasks and restores the standby tasks.
fn apply_assignment(member: &mut Member, assigned: &MemberAssignment) {
    member.owned.clone_from(&assigned.partitions);
    let sums = &mut member.subscription.task_offset_sums;
    for sum in sums.values_mut().filter(|sum| **sum == RUNNING) {
        *sum = END_OFFSET;
    }
    sums.extend(assigned.info.standby_tasks.keys().map(|task| (*task, END_OFFSET)));
    sums.extend(assigned.info.active_tasks.iter().map(|task| (*task, RUNNING)));
}

#[test]
fn every_task_runs_once_and_the_group_converges() {
    for seed in seeds(SEEDS) {
        let _seed = SeedGuard(seed);
        let mut group = Group::random(seed);
        for _ in 0..6 {
            if group.dice.one_in(2) {
                group.add_process();
            } else {
                group.remove_process();
            }
            // The next change may happen before the group has converged.
            if group.dice.one_in(3) {
                group.rebalance();
                continue;
            }
            let rest = group.converge();
            group.check_converged(&rest);
            assert_eq!(group.rebalance(), rest, "a converged assignment should not change");
        }
    }
}

#[test]
fn stateful_tasks_run_only_where_their_state_is() {
    for seed in seeds(SEEDS) {
        let _seed = SeedGuard(seed);
        let mut group = Group::random(seed);
        group.converge();
        group.add_process();
        let new = group.members.last().expect("a member").subscription.process_id;
        let assignment = group.rebalance();
        for member in group.members.iter().filter(|one| one.subscription.process_id == new) {
            for task in &assignment.members[&member.id].info.active_tasks {
                assert!(!group.tasks.tasks[task].is_stateful(), "{task} has no state there yet");
            }
        }
    }
}

#[test]
fn members_without_known_lags_keep_their_tasks() {
    let mut group = Group::random(7);
    let rest = group.converge();
    for task in group.tasks.tasks.values_mut() {
        task.end_offset_sum = None;
    }
    let assignment = group.rebalance();
    assert!(assignment.needs_rebalance, "a follow-up rebalance should be scheduled");
    for (id, member) in &assignment.members {
        let stateful = |member: &MemberAssignment| -> BTreeSet<TaskId> {
            let tasks = member.info.active_tasks.iter().copied();
            tasks.filter(|task| group.tasks.tasks[task].is_stateful()).collect()
        };
        assert_eq!(stateful(member), stateful(&rest.members[id]), "{id}");
    }
}

#[test]
fn newer_members_make_the_group_agree_on_a_version() {
    let member = |id: &str, version: i32| {
        let subscription = SubscriptionInfo {
            version,
            latest_supported_version: version.max(LATEST_VERSION),
            ..SubscriptionInfo::new(ProcessId::default())
        };
        let subscription = SubscriptionInfo::decode(&subscription.encode()).expect("readable");
        Member { id: id.to_owned(), owned: Vec::new(), subscription }
    };
    let clients = ClientState::of_members(vec![
        member("new", LATEST_VERSION + 1),
        member("old", LATEST_VERSION),
    ]);
    let assignment = assign(&GroupedTasks::default(), &clients, &AssignmentConfig::default());
    let info = &assignment.members["new"].info;
    assert_eq!((info.version, info.common_version), (LATEST_VERSION, LATEST_VERSION));
    let next = |used| subscription_version(used, info).expect("a valid response");
    assert_eq!(next(LATEST_VERSION + 1), LATEST_VERSION, "the newer member should downgrade");
    assert_eq!(next(LATEST_VERSION), LATEST_VERSION);
    assert!(
        subscription_version(LATEST_VERSION - 1, info).is_err(),
        "a response to a different subscription should be rejected"
    );
}
