//! Balancing from a client: a preview of the moves, and a stand-in for the balancer on clusters whose
//! active controller has none, such as Apache Kafka.
//!
//! This file plans the preview and carries out the stand-in's decisions.
//! - `tracker`: decides what to do after each poll

mod tracker;

use std::time::Duration;

use ottla_balancer::{
    Actions, BrokerState, Departure, Exclusions, Ledger, NodeId, Outcome, Round, Rounds, Settings,
};
pub use ottla_balancer::{DirectoryMove, Move};
use ottla_client::admin::{ElectionKind, ReplicaMove};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_time::MonotonicTime;

use self::tracker::Tracker;
use super::status::BalancerStatus;
use super::throttle::OwnThrottles;
use super::{Placement, cancel, reassign};

/// The moves that would balance a cluster, in the order in which they would start.
#[derive(Debug, Default)]
pub struct Preview {
    pub moves: Vec<Move>,
    pub directory_moves: Vec<DirectoryMove>,
    /// The obstacles and notices of the last plan.
    pub status: BalancerStatus,
}

/// Balances a cluster with ordinary reassignments and elections. It knows only in memory which moves
/// and throttles are its own, so the caller must end with [`ClientBalancer::stop`].
#[derive(Debug)]
pub struct ClientBalancer {
    tracker: Tracker,
    throttles: OwnThrottles,
}

impl Preview {
    /// Plans with the settings and the leaving brokers in `status`, if the controller has reported
    /// one.
    #[must_use]
    pub fn new(placement: &Placement, status: Option<&BalancerStatus>) -> Self {
        let mut settings = Settings::default();
        let mut cluster = placement.snapshot(|_| true);
        // A controller that has only just become active reports no settings.
        if let Some(status) = status.filter(|status| status.disk_max_load > 0.0) {
            settings.disk_max_load = status.disk_max_load;
            settings.exclusions = Exclusions::new(status.excluded_topics.clone());
            for broker in &mut cluster.brokers {
                let is_live = broker.state == BrokerState::Live;
                let departure = if is_live { Departure::Decommissioned } else { Departure::Dead };
                broker.departure =
                    status.leaving_brokers.contains(&broker.id.0).then_some(departure);
            }
        }
        let round = Round {
            settings: &settings,
            ledger: &Ledger::default(),
            is_requested: true,
            has_traffic: false,
            now: MonotonicTime::ZERO,
        };
        let mut moves = Vec::new();
        let mut outcome = Rounds::default().run(cluster.clone(), round);
        if outcome.plan.replaces_replicas() {
            moves = outcome.plan.moves;
            cluster.apply(&moves);
            outcome = Rounds::default().run(cluster, round);
        }
        let Outcome { plan, status, .. } = outcome;
        moves.extend(plan.moves);
        Self { moves, directory_moves: plan.directory_moves, status }
    }
}

impl ClientBalancer {
    /// Uses the balancer's default settings. `throttle` is in bytes per second.
    #[must_use]
    pub fn new(throttle: Option<i64>) -> Self {
        let mut settings = Settings::default();
        settings.throttle = throttle.unwrap_or(settings.throttle);
        let throttles = OwnThrottles::new(settings.throttle);
        Self { tracker: Tracker::new(settings), throttles }
    }

    /// Reads the cluster and starts the next moves. `elapsed` is the time since the first call.
    /// Returns `None` if the brokers' metadata is still changing.
    ///
    /// # Errors
    /// Fails if the cluster does not respond or rejects a request. The call can be repeated.
    pub async fn poll(
        &mut self,
        admin: &Admin,
        elapsed: Duration,
    ) -> Result<Option<BalancerStatus>, Error> {
        let placement = Placement::read(admin).await?;
        let Some(outcome) = self.tracker.next_round(&placement, MonotonicTime(elapsed)) else {
            return Ok(None);
        };
        self.throttles.update(admin, &placement, self.tracker.ledger()).await?;
        carry_out(admin, &outcome.actions).await?;
        Ok(Some(outcome.status))
    }

    /// Cancels the unfinished moves that it has started, unless that would lose a copy, and removes its throttles.
    ///
    /// # Errors
    /// Fails if the cluster does not respond or rejects a request.
    pub async fn stop(mut self, admin: &Admin) -> Result<(), Error> {
        let ledger = self.tracker.ledger();
        if !ledger.moves.is_empty() {
            let placement = Placement::read(admin).await?;
            let cluster = placement.snapshot(|key| ledger.moves.contains_key(key));
            let running = cluster.partitions().filter(|partition| ledger.is_running(partition));
            let mut keys: Vec<_> = running.map(|partition| partition.key.clone()).collect();
            keys.retain(|key| !placement.partitions[key].cancel_loses_copy());
            cancel(admin, &keys).await?;
        }
        self.throttles.remove(admin).await
    }
}

async fn carry_out(admin: &Admin, actions: &Actions) -> Result<(), Error> {
    cancel(admin, &actions.cancels).await?;
    // A broker responds that it has no such replica, and remembers the directory (KIP-113).
    admin.alter_replica_log_dirs(&replica_moves(&actions.new_logs)).await?;
    let moves = || actions.starts.iter().map(|(item, _)| item);
    let changed = moves().filter(|item| item.to != item.from);
    let targets = changed.map(|item| (item.partition.clone(), Some(NodeId::to_wire(&item.to))));
    reassign(admin, &targets.collect::<Vec<_>>(), false).await?;
    let reordered = moves().filter(|item| !item.copies_data());
    elect(admin, &reordered.map(|item| item.partition.clone()).collect::<Vec<_>>()).await?;

    for (_, outcome) in
        admin.alter_replica_log_dirs(&replica_moves(&actions.directory_moves)).await?
    {
        outcome?;
    }
    Ok(())
}

fn replica_moves(moves: &[DirectoryMove]) -> Vec<ReplicaMove> {
    let replica_move = |item: &DirectoryMove| ReplicaMove {
        partition: item.partition.clone(),
        broker: item.broker.0,
        directory: item.directory.clone(),
    };
    moves.iter().map(replica_move).collect()
}

async fn elect(admin: &Admin, partitions: &[TopicPartition]) -> Result<(), Error> {
    // The cluster has changed since it was read, and the next plan takes that into account.
    const IGNORED_ERRORS: [ErrorCode; 3] = [
        ErrorCode::ElectionNotNeeded,
        ErrorCode::PreferredLeaderNotAvailable,
        ErrorCode::UnknownTopicOrPartition,
    ];
    if partitions.is_empty() {
        return Ok(());
    }
    let outcomes = admin.elect_leaders(ElectionKind::Preferred, Some(partitions)).await?;
    let mut errors = outcomes.into_iter().filter_map(|(_, outcome)| outcome.err());
    errors
        .find(|error| !IGNORED_ERRORS.contains(&error.code))
        .map_or(Ok(()), |error| Err(error.into()))
}
