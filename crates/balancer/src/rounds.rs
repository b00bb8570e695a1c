//! The state machine that decides, once per round, which moves to start and which to cancel.
//!
//! A round depends on a snapshot of the cluster, on the [`Ledger`], and on timers that are kept only
//! in memory. A new active controller restarts the timers, which can only delay a move.
//!
//! # Layout
//! - `failures`: since when brokers and directories have been down
//! - `history`: recent traffic and moves, for the goals that depend on bytes
//! - `running`: the balancer's moves in progress, and when to cancel them
//! - `pause`: conditions under which nothing is evened out
//! - `filling`: which brokers are new
//! - `schedule`: the limit on concurrent moves

mod failures;
mod filling;
mod history;
mod pause;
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
use self::running::Running;
use crate::blocker::{Blocker, Cause};
use crate::cluster::Cluster;
use crate::ledger::{Ledger, Reason};
use crate::plan::{DirectoryMove, Evening, Goals, Move, Plan};
use crate::settings::Settings;
use crate::status::{BalancerStatus, Mode, OBSTACLES_MAX, Obstacle, State};

/// How long a pause may postpone moves before it counts as an obstacle. A restart takes less.
const PAUSE_GRACE: Duration = Duration::from_mins(5);

/// The balancer's memory between rounds.
#[derive(Debug, Default)]
pub struct Rounds {
    failures: Failures,
    history: History,
    /// Since when a pause has been postponing moves.
    postponed_since: Option<MonotonicTime>,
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

/// What to do now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actions {
    /// The balancer's own moves to cancel.
    pub cancels: Vec<TopicPartition>,
    pub starts: Vec<(Move, Reason)>,
    pub directory_moves: Vec<DirectoryMove>,
    /// The new value of [`Ledger::copying_brokers`].
    pub copying_brokers: BTreeSet<NodeId>,
    /// The new value of [`Ledger::filled_brokers`].
    pub filled_brokers: Option<BTreeSet<NodeId>>,
}

impl Round<'_> {
    /// Returns whether the balancer pursues more than decommissions.
    fn is_active(&self) -> bool {
        self.is_requested || self.settings.mode != Mode::Off
    }

    fn pursues_all_goals(&self) -> bool {
        self.is_requested || self.settings.mode == Mode::Continuous
    }
}

impl Rounds {
    /// Records which brokers are fenced, for a round that is skipped because there is no work.
    pub fn skip(&mut self, fenced: impl Iterator<Item = NodeId>, now: MonotonicTime) {
        self.failures.observe_fenced(fenced, now);
        self.postponed_since = None;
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

        let running = Running::new(&cluster, round);
        let mut actions = schedule::actions(&cluster, &plan, &running, round);
        let mut status = running.status(&cluster, &plan, &actions, round);
        let mut blockers = running.blockers(&plan);
        let is_idle = plan.is_empty() && running.is_idle();
        actions.filled_brokers = filling.finish(is_idle && evens_out);
        self.history.record(&actions, is_idle && pause.is_none(), round.now);
        status.notices = failures.notices;
        status.notices.extend(plan.shared_directories.iter().map(|(broker, path)| {
            format!(
                "the disk of directory {path} on broker {broker} is above \
                 ottla.balancer.disk.max.load because of data other than its logs"
            )
        }));
        if wants_evening {
            status.notices.extend(plan.full_brokers.iter().map(|broker| {
                format!("broker {broker} receives no more replicas because its disks are too full")
            }));
        }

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
        let deadline = failures.deadline.into_iter().chain(grace_end).min();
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
        let grace_end = self.postponed_since.get_or_insert(round.now).saturating_add(PAUSE_GRACE);
        // Someone who is waiting for the command should hear of a fenced broker at once.
        if round.now >= grace_end || (round.is_requested && pause.cause == Cause::Fenced) {
            blockers.push(pause);
            return None;
        }
        status.notices.push(Obstacle::from(&pause).to_string());
        Some(grace_end)
    }
}

impl BalancerStatus {
    /// Returns the status of a balancer that has no work.
    #[must_use]
    pub fn idle(settings: &Settings) -> Self {
        Self {
            mode: settings.mode,
            excluded_topics: settings.exclusions.patterns().to_vec(),
            disk_max_load: settings.disk_max_load,
            ..Self::default()
        }
    }
}
