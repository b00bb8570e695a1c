//! Computes an assignment: distributes tasks to processes, then to their threads, and builds each
//! member's user data.
//!
//! A task moves between members in two rebalances. While another member still owns its partitions,
//! the task is withheld from its new owner, which triggers a follow-up rebalance. Two members are
//! therefore never assigned the same partition.

use std::collections::{BTreeMap, BTreeSet};

use super::client::{Client, ClientState, ReplicaRole};
use super::racks::Racks;
use super::threads::{self, ThreadTasks};
use super::version::LATEST_VERSION;
use super::{
    AssignmentInfo, GroupedTasks, HostInfo, Partition, ProcessId, RackAwareness, TaskAssignor,
    custom, error_code, high_availability, previous_owners, single_thread,
};
use crate::error::Result;
use crate::task::TaskId;

/// Assignor configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentConfig {
    /// `num.standby.replicas`.
    pub num_standby_replicas: usize,
    /// `max.warmup.replicas`: the maximum number of extra replicas that restore the state of tasks
    /// about to move.
    pub max_warmup_replicas: usize,
    /// `acceptable.recovery.lag`: the maximum lag, in records, at which a client is considered
    /// caught up.
    pub acceptable_recovery_lag: i64,
    /// `probing.rebalance.interval.ms`: the delay before a rebalance checks on the warm-up
    /// replicas.
    pub probing_rebalance_interval_ms: i64,
    /// `rack.aware.assignment.tags`: the client tags across which a task's replicas are spread.
    pub rack_aware_assignment_tags: Vec<String>,
    /// True if tasks stay with their previous owners regardless of lag, as with Kafka's
    /// `StickyTaskAssignor`.
    pub is_sticky: bool,
    /// `ottla.assignment.single.thread`: whether one thread runs all active tasks. This takes
    /// precedence over a custom assignor.
    pub is_single_thread: bool,
    /// With `ottla.assignment.single.thread.spread`, the text that determines the thread's process.
    pub spread_key: Option<String>,
    /// Client and partition racks.
    pub racks: RackAwareness,
    /// The group leader's process ID. The leader triggers the probing rebalance.
    pub leader: ProcessId,
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

impl Default for AssignmentConfig {
    fn default() -> Self {
        Self {
            num_standby_replicas: 0,
            max_warmup_replicas: 2,
            acceptable_recovery_lag: 10_000,
            probing_rebalance_interval_ms: 600_000,
            rack_aware_assignment_tags: Vec::new(),
            is_sticky: false,
            is_single_thread: false,
            spread_key: None,
            racks: RackAwareness::default(),
            leader: ProcessId::default(),
            now_ms: 0,
        }
    }
}

/// The assignment for the whole group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// Each member's assignment, by member ID.
    pub members: BTreeMap<String, MemberAssignment>,
    /// Whether a follow-up rebalance is needed: immediately for tasks that change owner, or later
    /// for tasks that are warming up. The scheduled time is sent in each member's
    /// [`AssignmentInfo`].
    pub needs_rebalance: bool,
}

/// A member's assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAssignment {
    /// The input partitions of the member's active tasks, sorted.
    pub partitions: Vec<Partition>,
    /// User data for the member.
    pub info: AssignmentInfo,
}

/// Assigns all tasks to the clients' threads.
pub fn assign(
    tasks: &GroupedTasks,
    clients: &[ClientState],
    config: &AssignmentConfig,
) -> Assignment {
    assign_with(tasks, clients, config, None).expect("the built-in assignors are infallible")
}

/// Like `assign`, with an optional custom assignor. Fails if that assignor fails or returns an
/// invalid assignment.
pub fn assign_with(
    tasks: &GroupedTasks,
    clients: &[ClientState],
    config: &AssignmentConfig,
    assignor: Option<&dyn TaskAssignor>,
) -> Result<Assignment> {
    let mut states: Vec<&ClientState> = clients.iter().collect();
    states.retain(|state| !state.members.is_empty());
    states.sort_by_key(|state| state.process_id);
    if states.is_empty() {
        return Ok(Assignment::default());
    }
    let (stateful, stateless): (BTreeSet<TaskId>, BTreeSet<TaskId>) =
        tasks.tasks.keys().partition(|task| tasks.tasks[task].is_stateful());
    let mut assigned: Vec<Client> = states.iter().map(|state| Client::new(state, tasks)).collect();
    let has_lags = stateful.iter().all(|task| tasks.tasks[task].end_offset_sum.is_some());
    let standbys = config.num_standby_replicas;
    let is_probing = if config.is_single_thread {
        single_thread::assign(&states, &mut assigned, tasks, &stateful, config)
    } else if let Some(assignor) = assignor {
        custom::assign(assignor, tasks, &states, &mut assigned)?;
        false
    } else if has_lags && !config.is_sticky {
        let processes: Vec<ProcessId> = states.iter().map(|state| state.process_id).collect();
        let racks = Racks::new(config, tasks, &processes);
        high_availability::assign(&mut assigned, &stateful, &stateless, config, racks.as_ref())
    } else {
        previous_owners::assign(&mut assigned, &stateful, &stateless, standbys);
        !config.is_sticky
    };
    let context = AssignmentContext {
        tasks,
        stateful: &stateful,
        owned: states
            .iter()
            .flat_map(|state| owned_partitions(state))
            .map(|(key, _)| key)
            .collect(),
        common: AssignmentInfo {
            partitions_by_host: partitions_by_host(&states, &assigned, ReplicaRole::Active, tasks),
            standby_partitions_by_host: partitions_by_host(
                &states,
                &assigned,
                ReplicaRole::Standby,
                tasks,
            ),
            ..negotiate_versions(clients)
        },
    };
    let mut assignment = Assignment { needs_rebalance: is_probing, ..Assignment::default() };
    for (state, client) in states.into_iter().zip(&assigned) {
        let probing_ms = config.now_ms.saturating_add(config.probing_rebalance_interval_ms);
        let probing = (is_probing && state.process_id == config.leader).then_some(probing_ms);
        let threads = if config.is_single_thread {
            single_thread::assign_threads(state, client)
        } else {
            threads::assign(state, client, &stateful)
        };
        context.add_client(state, threads, probing, &mut assignment);
    }
    Ok(assignment)
}

/// Returns an assignment that gives every member `error_code` and no tasks.
pub fn refuse(clients: &[ClientState], error_code: i32) -> Assignment {
    let info = AssignmentInfo { error_code, ..negotiate_versions(clients) };
    let members = clients.iter().flat_map(|client| &client.members);
    let assignment = MemberAssignment { info, ..MemberAssignment::default() };
    Assignment {
        members: members.map(|member| (member.id.clone(), assignment.clone())).collect(),
        needs_rebalance: false,
    }
}

/// Data shared by all member assignments.
struct AssignmentContext<'a> {
    tasks: &'a GroupedTasks,
    stateful: &'a BTreeSet<TaskId>,
    /// Partitions currently owned by a member.
    owned: BTreeSet<&'a Partition>,
    common: AssignmentInfo,
}

impl AssignmentContext<'_> {
    /// Adds the assignments for a client's members. One member is scheduled to trigger a rebalance
    /// at `probing`, unless an immediate rebalance is already scheduled.
    fn add_client(
        &self,
        state: &ClientState,
        threads: Vec<ThreadTasks>,
        mut probing: Option<i64>,
        assignment: &mut Assignment,
    ) {
        let owners: BTreeMap<&Partition, &str> = owned_partitions(state).collect();
        for (member, thread) in state.members.iter().zip(threads) {
            let (mut assigned, withheld) = self.member(&member.id, &thread, &owners);
            if withheld {
                // The task can move once its owner has revoked it.
                assigned.info.next_rebalance_ms = Some(0);
                assignment.needs_rebalance = true;
                probing = None;
            } else {
                assigned.info.next_rebalance_ms = probing.take();
            }
            assignment.members.insert(member.id.clone(), assigned);
        }
    }

    /// Returns a member's assignment, and whether any task was withheld because another member
    /// still owns its partitions.
    fn member(
        &self,
        id: &str,
        thread: &ThreadTasks,
        owners: &BTreeMap<&Partition, &str>,
    ) -> (MemberAssignment, bool) {
        let is_free = |key: &Partition| owners.get(key) == Some(&id) || !self.owned.contains(key);
        let partitions = |task: &TaskId| &self.tasks.tasks[task].partitions;
        let (active, withheld): (BTreeSet<TaskId>, BTreeSet<TaskId>) =
            thread.active.iter().partition(|task| partitions(task).iter().all(is_free));
        let mut keys: Vec<(Partition, TaskId)> = Vec::new();
        for task in &active {
            keys.extend(partitions(task).iter().map(|key| (key.clone(), *task)));
        }
        keys.sort();
        let (partitions_read, active_tasks) = keys.into_iter().unzip();
        // A withheld task runs as a standby in the meantime.
        let standby = thread.standby.iter().chain(withheld.intersection(self.stateful));
        let standby_tasks = standby.map(|task| (*task, partitions(task).clone())).collect();
        let info = AssignmentInfo { active_tasks, standby_tasks, ..self.common.clone() };
        (MemberAssignment { partitions: partitions_read, info }, !withheld.is_empty())
    }
}

/// Returns the partitions that a client's members own, with the owner's member ID.
fn owned_partitions(state: &ClientState) -> impl Iterator<Item = (&Partition, &str)> {
    let members = state.members.iter();
    members.flat_map(|member| member.owned.iter().map(|key| (key, member.id.as_str())))
}

/// Returns an empty assignment with the highest versions that all members support.
fn negotiate_versions(clients: &[ClientState]) -> AssignmentInfo {
    let members = || clients.iter().flat_map(|client| &client.members);
    let used = members().map(|member| member.subscription.version).min();
    let supported = members().map(|member| member.subscription.latest_supported_version).min();
    AssignmentInfo {
        version: used.unwrap_or(LATEST_VERSION).min(LATEST_VERSION),
        common_version: supported.unwrap_or(LATEST_VERSION).min(LATEST_VERSION),
        error_code: error_code::NONE,
        ..AssignmentInfo::default()
    }
}

fn partitions_by_host(
    states: &[&ClientState],
    clients: &[Client],
    role: ReplicaRole,
    tasks: &GroupedTasks,
) -> BTreeMap<HostInfo, Vec<Partition>> {
    let mut hosts = BTreeMap::new();
    for (state, client) in states.iter().zip(clients) {
        let mut endpoints =
            state.members.iter().filter_map(|member| member.subscription.user_endpoint.as_deref());
        let Some(host) = endpoints.next().and_then(HostInfo::parse) else { continue };
        let assigned = client.tasks(role).iter();
        let partitions: BTreeSet<Partition> =
            assigned.flat_map(|task| tasks.tasks[task].partitions.iter().cloned()).collect();
        hosts.insert(host, partitions.into_iter().collect());
    }
    hosts
}
