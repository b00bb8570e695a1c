//! The state machine that decides, once per round, which moves to start and which to cancel.
//!
//! A round depends on a snapshot of the cluster, on the [`Ledger`], and on timers that are kept only
//! in memory. A new active controller restarts the timers, which can only delay a move.

mod directories;
mod failures;
mod filling;
mod history;
mod pause;
mod progress;
mod rate;
mod running;
mod schedule;

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_time::MonotonicTime;
use ottla_wire::TopicPartition;

use self::failures::Failures;
use self::filling::Filling;
use self::history::History;
use self::progress::Progress;
use self::rate::RateMeter;
use self::running::Running;
use crate::blocker::{Blocker, Cause};
use crate::cluster::Cluster;
use crate::ledger::{Ledger, Reason};
use crate::plan::{DirectoryMove, Evening, Goals, Move, Plan};
use crate::settings::Settings;
use crate::status::{BalancerStatus, Mode, OBSTACLES_MAX, Obstacle, State};

/// How long a pause may postpone moves before it counts as an obstacle. A restart takes less.
const PAUSE_GRACE: Duration = Duration::from_mins(5);

/// The same for a faulty broker, which may only be about to open its listeners.
const FAULT_GRACE: Duration = Duration::from_secs(15);

/// The balancer's memory between rounds.
#[derive(Debug, Default)]
pub struct Rounds {
    failures: Failures,
    history: History,
    progress: Progress,
    rate: RateMeter,
    /// Since when a pause has been postponing moves, and its grace period.
    postponed_since: Option<(MonotonicTime, Duration)>,
}

/// The input of a round, other than the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Round<'a> {
    pub settings: &'a Settings,
    pub ledger: &'a Ledger,
    /// Whether `ottla cluster balance` is running.
    pub is_requested: bool,
    /// Whether the cluster includes a new measurement of each partition's traffic.
    pub has_traffic: bool,
    pub now: MonotonicTime,
}

/// The result of a round.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub actions: Actions,
    /// All planned moves, including those that do not start yet.
    pub plan: Plan,
    pub status: BalancerStatus,
    /// When a timer expires that may change the outcome.
    pub deadline: Option<MonotonicTime>,
}

/// The changes to make now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actions {
    /// The balancer's own moves to cancel. See [`crate::OwnMove::replicas_after_cancel`].
    pub cancels: Vec<TopicPartition>,
    pub starts: Vec<(Move, Reason)>,
    /// The directories to request for the replicas that `starts` add.
    pub new_logs: Vec<DirectoryMove>,
    pub directory_moves: Vec<DirectoryMove>,
    /// The new value of [`Ledger::copying_brokers`].
    pub copying_brokers: BTreeSet<NodeId>,
    /// The new value of [`Ledger::filled_brokers`].
    pub filled_brokers: Option<BTreeSet<NodeId>>,
}

impl Round<'_> {
    /// Returns whether the balancer pursues more than decommissions and growth.
    fn is_active(&self) -> bool {
        self.is_requested || self.settings.mode != Mode::Off
    }

    fn pursues_all_goals(&self) -> bool {
        self.is_requested || self.settings.mode == Mode::Continuous
    }
}

impl Rounds {
    /// Records which brokers are fenced, for a round that is skipped because there is no work.
    pub fn skip(
        &mut self,
        fenced: impl Iterator<Item = NodeId>,
        settings: &Settings,
        now: MonotonicTime,
    ) -> BalancerStatus {
        self.failures.observe_fenced(fenced, now);
        self.progress = Progress::default();
        self.rate = RateMeter::default();
        self.postponed_since = None;
        let mut status = BalancerStatus::idle(settings);
        self.add_dead_brokers(&mut status, settings, now);
        status
    }

    /// Lists the dead brokers in every mode, because `ottla cluster balance` would replace them.
    fn add_dead_brokers(
        &self,
        status: &mut BalancerStatus,
        settings: &Settings,
        now: MonotonicTime,
    ) {
        let Some(heal_after) = settings.heal_after else { return };
        status.leaving_brokers.extend(self.failures.expired(heal_after, now).map(|id| id.0));
        status.leaving_brokers.sort_unstable();
        status.leaving_brokers.dedup();
    }

    /// Runs a round. The only departures in `cluster` should be decommissions.
    pub fn run(&mut self, mut cluster: Cluster, round: Round<'_>) -> Outcome {
        let settings = round.settings;
        for topic in &mut cluster.topics {
            topic.is_excluded = settings.exclusions.contains(&topic.name);
        }
        let heal_after = settings.heal_after.filter(|_| round.is_active());
        let failures = self.failures.mark(&mut cluster, heal_after, round.now);
        self.history.mark(&mut cluster, round);
        let progress_notices = self.progress.mark(&mut cluster, round);

        let hosts = cluster.hosts();
        let filling = Filling::new(&cluster, &hosts, round);
        let wants_evening = round.pursues_all_goals() || filling.has_new_brokers();
        let pause = pause::find(&cluster, &hosts, round.is_requested).filter(|_| wants_evening);
        let evens_out = wants_evening && pause.is_none();
        let goals = Goals {
            repairs_racks: round.is_active(),
            relieves_disks: round.pursues_all_goals(),
            disk_max_load: settings.disk_max_load,
            evening: if evens_out { Evening::Everything } else { Evening::Nothing },
        };
        let plan = Plan::new(&cluster, goals);

        let running = Running::new(&cluster, &self.progress.stuck_brokers(), round);
        let mut actions = schedule::actions(&cluster, &plan, &running, round);
        let mut status = running.status(&cluster, &plan, &actions, round);
        status.rate = self.rate.measure(&status, !actions.cancels.is_empty(), round.now);
        let mut blockers = running.blockers(&plan);
        let is_idle = plan.is_empty() && running.is_idle();
        if is_idle && round.is_active() {
            blockers.extend(fenced_for_space(&cluster));
        }
        let reassignment = pause::find_reassignment(&cluster).filter(|_| wants_evening);
        let is_even = is_idle && evens_out && reassignment.is_none();
        actions.filled_brokers = filling.finish(is_even, &plan.full_brokers);
        self.history.record(&actions, is_idle && pause.is_none(), round.now);
        self.add_dead_brokers(&mut status, settings, round.now);
        status.notices =
            [failures.notices, progress_notices, disk_notices(&plan, wants_evening)].concat();

        let pause = pause.or(reassignment);
        let pause = pause.filter(|_| is_idle && pause::postpones_moves(cluster, goals));
        let grace_end = self.report_pause(pause, round, &mut status, &mut blockers);
        status.state = if !is_idle || (grace_end.is_some() && blockers.is_empty()) {
            State::Moving
        } else if !blockers.is_empty() {
            State::Stalled
        } else if round.is_active() {
            State::Balanced
        } else {
            State::Off
        };
        status.obstacle_count = blockers.len();
        status.obstacles = blockers.iter().take(OBSTACLES_MAX).map(Obstacle::from).collect();
        let deadline =
            [failures.deadline, grace_end, self.progress.deadline()].into_iter().flatten().min();
        Outcome { actions, plan, status, deadline }
    }

    /// Reports a pause that postpones moves: as a notice at first, and later as an obstacle. Returns
    /// the time of that change if it is still ahead.
    fn report_pause(
        &mut self,
        pause: Option<Blocker>,
        round: Round<'_>,
        status: &mut BalancerStatus,
        blockers: &mut Vec<Blocker>,
    ) -> Option<MonotonicTime> {
        let Some(pause) = pause else {
            self.postponed_since = None;
            return None;
        };
        let grace = match pause.cause {
            Cause::Faulty => FAULT_GRACE,
            // Someone who is waiting for the command should hear of these at once.
            Cause::Fenced | Cause::AwaitsReassignment if round.is_requested => Duration::ZERO,
            _ => PAUSE_GRACE,
        };
        self.postponed_since.take_if(|(_, earlier_grace)| *earlier_grace != grace);
        let (since, _) = self.postponed_since.get_or_insert((round.now, grace));
        let grace_end = since.saturating_add(grace);
        if round.now >= grace_end {
            blockers.push(pause);
            return None;
        }
        status.notices.push(Obstacle::from(&pause).to_string());
        Some(grace_end)
    }
}

/// Returns an obstacle for each broker that a full disk keeps fenced.
fn fenced_for_space(cluster: &Cluster) -> impl Iterator<Item = Blocker> {
    cluster.brokers.iter().filter_map(|broker| {
        let path = broker.fencing_directory()?.path.clone();
        Some(Blocker { partition: None, broker: broker.id, cause: Cause::FencedForSpace { path } })
    })
}

fn disk_notices(plan: &Plan, wants_evening: bool) -> Vec<String> {
    let shared = plan.shared_directories.iter().map(|(broker, path)| {
        format!(
            "the disk of directory {path} on broker {broker} is above \
             ottla.balancer.disk.max.load because of data other than its logs"
        )
    });
    let full = plan.full_brokers.iter().filter(|_| wants_evening).map(|broker| {
        format!("broker {broker} receives no more replicas because its disks are too full")
    });
    shared.chain(full).collect()
}

impl BalancerStatus {
    /// Returns the status of a balancer that has no work.
    fn idle(settings: &Settings) -> Self {
        Self {
            mode: settings.mode,
            excluded_topics: settings.exclusions.patterns().to_vec(),
            disk_max_load: settings.disk_max_load,
            throttle: Some(settings.throttle),
            ..Self::default()
        }
    }
}
