//! Runs the balancer's rounds while this node is the active controller.
//!
//! A round asks the brokers for their sizes, plans on a blocking thread, and hands the result to the
//! controller. It runs at every interval, and sooner when a broker or a setting changes. While there
//! is work, a change to any partition starts a round too, so the next moves start as soon as earlier
//! moves finish. Without work in the mode `off`, the task has no timer. It only checks after
//! each change whether automatic replication has work.

mod brokers;
mod channel;
mod link;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use ottla_balancer::status::{Mode, State};
use ottla_balancer::{Actions, Ledger, Outcome, Reason, Round, Rounds, Settings};
use ottla_controller::Request;
use ottla_controller::balancer::{BalancerCommand, ledger, snapshot};
use ottla_controller::replication::Policy;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::Values;
use ottla_metadata::decommission::{Decommission, Stage};
use ottla_replicas::BrokerListener;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::MonotonicTime;
use ottla_world::{Clock, worker};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::brokers::{BrokerAccess, Brokers, Measurements};
pub(crate) use self::channel::BalancerChannel;
pub(crate) use self::link::BalancerLink;
use self::link::{PendingRequests, Report};
use crate::node::NodeContext;
use crate::quorum::{QuorumHandle, QuorumState};

/// Minimum time between rounds. After slow planning, the task waits for as long as that took.
const ROUND_GAP_MIN: Duration = Duration::from_millis(50);

/// After a check that finds no work, the task waits this many times as long as the check took.
const IDLE_GAP_FACTOR: u32 = 10;

/// Backoff after a round has failed.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// How soon an unreachable broker is tried again while there is work.
const RECONNECT_BACKOFF: Duration = Duration::from_secs(2);

/// Brokers sample their traffic this often. More frequent measurements would repeat one sample, and
/// make a short burst look like a lasting imbalance.
const TRAFFIC_INTERVAL_MIN: Duration = Duration::from_secs(30);

/// The longest sleep, which keeps a huge interval from overflowing a timer.
const SLEEP_MAX: Duration = Duration::from_hours(24);

const BALANCER: JobKind = JobKind {
    name: "balancer",
    summary: "The balancer cannot start or cancel its moves",
    hint: "Replicas stay where they are until the cause is removed. Moves between directories need \
           Alter on the cluster for the brokers' principal.",
    grace: JobKind::GRACE,
};

/// The balancer's task.
pub(crate) struct Balancer {
    node_id: NodeId,
    file: Values,
    quorum: Arc<QuorumHandle>,
    link: Arc<BalancerLink>,
    access: BrokerAccess,
    clock: Arc<dyn Clock>,
    jobs: JobMonitor,
}

/// The balancer's state during one term as the active controller.
struct Term<'a> {
    balancer: &'a Balancer,
    rounds: Rounds,
    settings: Settings,
    brokers: Brokers<'a>,
    /// When the traffic was last measured.
    traffic_at: Option<MonotonicTime>,
    /// The throttle of the last request to balance, and the configured throttle at that time.
    requested_throttle: Option<(i64, i64)>,
    job: Job,
}

/// When the next round runs, unless a broker or a setting changes first.
#[derive(Clone, Copy, Default)]
struct NextRound {
    gap: Duration,
    deadline: Option<MonotonicTime>,
    watches_partitions: bool,
}

impl Balancer {
    /// Starts the task, which is aborted when the result is dropped. `listener` is this node's
    /// inter-broker listener, whose name is empty on a controller-only node.
    pub(crate) fn start(
        node: NodeContext<'_>,
        quorum: &Arc<QuorumHandle>,
        link: &Arc<BalancerLink>,
        listener: BrokerListener,
    ) -> JoinSet<()> {
        let mut task = JoinSet::new();
        if node.membership.is_controller {
            let balancer = Self {
                node_id: node.node_id,
                file: node.config.values().clone(),
                quorum: Arc::clone(quorum),
                link: Arc::clone(link),
                access: BrokerAccess::new(node, listener),
                clock: Arc::clone(&node.environment.clock),
                jobs: node.environment.jobs.clone(),
            };
            task.spawn(balancer.run());
        }
        task
    }

    async fn run(self) {
        let own_epoch = |state: &QuorumState| {
            let active = state.controller.as_ref().filter(|_| state.first_image.is_some());
            active.filter(|active| active.id == self.node_id).map(|active| active.epoch)
        };
        let mut state = self.quorum.state();
        while state.wait_for(|state| own_epoch(state).is_some()).await.is_ok() {
            let Some(epoch) = own_epoch(&state.borrow()) else { continue };
            let term_end =
                async { state.wait_for(|state| own_epoch(state) != Some(epoch)).await.is_err() };
            let has_stopped = tokio::select! {
                biased;
                has_stopped = term_end => has_stopped,
                () = Term::new(&self).run() => false,
            };
            self.link.resign();
            if has_stopped {
                return;
            }
        }
    }

    /// Returns the newest committed metadata. The link learns of a change before the quorum does.
    fn image(&self) -> Arc<MetadataImage> {
        let shared = self.quorum.image();
        let published = self.link.image();
        if published.provenance.offset > shared.provenance.offset { published } else { shared }
    }
}

impl<'a> Term<'a> {
    fn new(balancer: &'a Balancer) -> Self {
        Self {
            balancer,
            rounds: Rounds::default(),
            settings: Settings::default(),
            brokers: Brokers::new(&balancer.access),
            traffic_at: None,
            requested_throttle: None,
            job: balancer.jobs.job(&BALANCER),
        }
    }

    async fn run(mut self) {
        let Balancer { link, clock, .. } = self.balancer;
        loop {
            let next = self.next_round().await;
            if !next.gap.is_zero() {
                sleep(next.gap).await;
            }
            let left = next.deadline.map(|due| due.duration_since(clock.monotonic_time()));
            tokio::select! {
                biased;
                () = link.urgent_change() => {}
                () = link.partition_change(), if next.watches_partitions => {}
                () = sleep(left.unwrap_or_default().min(SLEEP_MAX)), if left.is_some() => {}
            }
        }
    }

    /// Runs a round if there may be work.
    async fn next_round(&mut self) -> NextRound {
        let Balancer { link, clock, file, .. } = self.balancer;
        let now = clock.monotonic_time();
        let requests = link.pending_requests(now);
        let image = self.balancer.image();
        settings::update(&mut self.settings, file, &image);
        let policy = Policy::new(&image, file);
        let has_work = self.settings.mode != Mode::Off
            || !requests.ids.is_empty()
            || Decommission::all(&image).values().any(|found| found.stage != Stage::Done)
            || ledger(&image) != Ledger::default()
            || policy.has_work();
        if has_work {
            // Boxed, so that an idle task stays small.
            return Box::pin(self.round(&image, &requests, now)).await;
        }
        let fenced = image.brokers.values().filter(|broker| !broker.is_active());
        let status = self.rounds.skip(fenced.map(|broker| broker.id), &self.settings, now);
        self.brokers = Brokers::new(&self.balancer.access);
        self.job.retain(|_| false);
        link.report(Report { status, offset: image.provenance.offset, at: now }, &requests);
        if !policy.is_in_use() {
            return NextRound::default();
        }
        let check_time = clock.monotonic_time().duration_since(now);
        let gap = ROUND_GAP_MIN.max(check_time * IDLE_GAP_FACTOR);
        NextRound { gap, deadline: None, watches_partitions: true }
    }

    async fn round(
        &mut self,
        image: &MetadataImage,
        requests: &PendingRequests,
        started_at: MonotonicTime,
    ) -> NextRound {
        let Balancer { link, clock, file, .. } = self.balancer;
        let traffic_interval = self.settings.interval.max(TRAFFIC_INTERVAL_MIN);
        let has_traffic = self.settings.mode == Mode::Continuous
            && self.traffic_at.is_none_or(|at| started_at.duration_since(at) >= traffic_interval);
        if has_traffic {
            self.traffic_at = Some(started_at);
        }
        let measurements = self.brokers.measure(image, has_traffic, started_at).await;

        // The metadata may have changed while the brokers were responding.
        let basis = self.balancer.image();
        settings::update(&mut self.settings, file, &basis);
        let now = clock.monotonic_time();
        let is_requested = !requests.ids.is_empty();
        let throttle = self.throttle(&basis, requests);
        let Outcome { actions, mut status, deadline, .. } =
            self.plan(&basis, measurements, is_requested, throttle, now).await;
        let planning_time = clock.monotonic_time().duration_since(now);
        status.notices.extend(self.brokers.notices());

        let errors = self.carry_out(&basis, actions, throttle).await;
        let gap = if errors.is_empty() { ROUND_GAP_MIN } else { RETRY_BACKOFF };
        let retry_at = (!errors.is_empty()).then_some(now);
        self.job.finish_round(errors);

        let watches_partitions = status.state != State::Balanced;
        link.report(Report { status, offset: basis.provenance.offset, at: now }, requests);
        let tick = started_at.saturating_add(self.settings.interval);
        let traffic_at = self.traffic_at.filter(|_| self.settings.mode == Mode::Continuous);
        let traffic_due = traffic_at.map(|at| at.saturating_add(traffic_interval));
        let reconnect_at = (watches_partitions && self.brokers.has_unreachable())
            .then(|| now.saturating_add(RECONNECT_BACKOFF));
        let deadline =
            [Some(tick), traffic_due, deadline, retry_at, reconnect_at].into_iter().flatten().min();
        NextRound { gap: gap.max(planning_time), deadline, watches_partitions }
    }

    /// Returns the throttle. A request's throttle outlasts the request until its moves have finished
    /// or the setting changes.
    fn throttle(&mut self, image: &MetadataImage, requests: &PendingRequests) -> i64 {
        let configured = self.settings.throttle;
        self.requested_throttle = if requests.ids.is_empty() {
            self.requested_throttle.filter(|(_, configured_then)| {
                *configured_then == configured
                    && ledger(image).moves.values().any(|own| own.reason == Reason::Requested)
            })
        } else {
            requests.throttle.map(|requested| (requested, configured))
        };
        self.requested_throttle.map_or(configured, |(requested, _)| requested)
    }

    async fn plan(
        &mut self,
        basis: &Arc<MetadataImage>,
        measurements: Measurements,
        is_requested: bool,
        throttle: i64,
        now: MonotonicTime,
    ) -> Outcome {
        let mut rounds = std::mem::take(&mut self.rounds);
        let settings = Settings { throttle, ..self.settings.clone() };
        let image = Arc::clone(basis);
        let file = self.balancer.file.clone();
        let planning = worker::spawn_blocking(move || {
            let mut cluster = snapshot(&image, &file);
            let has_traffic = measurements.add_to(&mut cluster);
            let ledger = ledger(&image);
            let round =
                Round { settings: &settings, ledger: &ledger, is_requested, has_traffic, now };
            let outcome = rounds.run(cluster, round);
            (rounds, outcome)
        });
        // A panic terminates the process, so the work can only be canceled, by a shutdown.
        let Ok((rounds, outcome)) = planning.await else { return std::future::pending().await };
        self.rounds = rounds;
        outcome
    }

    /// Hands the actions to the controller and the brokers. Returns the failures by subject.
    async fn carry_out(
        &mut self,
        basis: &Arc<MetadataImage>,
        actions: Actions,
        throttle: i64,
    ) -> Vec<(String, String)> {
        for item in &actions.new_logs {
            if let Err(error) = self.brokers.place_log(basis, item).await {
                tracing::warn!(
                    partition = %item.partition,
                    broker = item.broker.0, error = error.to_string(),
                    "the balancer cannot choose a new replica's directory, so the broker may use a \
                     fuller one"
                );
            }
        }
        let command =
            BalancerCommand { basis: Arc::clone(basis), actions: actions.clone(), throttle };
        if let Err(code) = self.balancer.quorum.submit(Request::balance(command)).await {
            return vec![(String::new(), format!("the controller returned {}", code.name()))];
        }
        // The controller has set a broker's throttle only if the plan was still current.
        let image = self.balancer.image();
        let Ledger { moves, copying_brokers: throttled, .. } = ledger(&image);
        log_moves(&actions, &image);
        let mut errors = Vec::new();
        for partition in &actions.cancels {
            if moves.contains_key(partition) {
                let error = "the controller has not canceled the move".to_owned();
                errors.push((partition.to_string(), error.to_string()));
            } else {
                tracing::info!(%partition, "the balancer has canceled one of its moves");
            }
        }
        for item in actions.directory_moves.iter().filter(|item| throttled.contains(&item.broker)) {
            let topic = &item.partition.topic;
            if image.topics.id_of(topic) == basis.topics.id_of(topic)
                && let Err(error) = self.brokers.move_log(&image, item).await
            {
                errors.push((item.partition.to_string(), error.to_string()));
            }
        }
        errors
    }
}

/// Logs the new moves, except for those that the controller has skipped according to `image`.
fn log_moves(actions: &Actions, image: &MetadataImage) {
    for (item, _) in &actions.starts {
        let topic = image.topics.by_name(&item.partition.topic);
        let partition = topic.and_then(|topic| topic.partition(item.partition.partition));
        if partition.is_none_or(|partition| partition.replicas == item.from) && item.copies_data() {
            continue;
        }
        tracing::info!(
            partition = %item.partition,
            from = ?item.from,
            to = ?item.to,
            bytes = item.bytes,
            "the balancer is moving a partition to {}",
            item.goal.description()
        );
    }
    for item in &actions.directory_moves {
        tracing::info!(
            partition = %item.partition,
            broker = item.broker.0,
            directory = item.directory,
            bytes = item.bytes,
            "the balancer is moving a log to another directory to relieve a full disk"
        );
    }
}
