//! Activates a newly elected controller.
//!
//! Activation aborts any metadata transaction that a previous leader left open, writes the
//! bootstrap records to an empty log in a single transaction, and gives every unfenced broker a
//! fresh session.

use ottla_metadata::config::broker;
use ottla_metadata::version::{ELR_VERSION, METADATA_VERSION};
use ottla_metadata::{MetadataVersion, ResourceType};
use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord,
    FeatureLevelRecord, MetadataRecord, NoOpRecord,
};

use crate::brokers::sessions::SessionUpdate;
use crate::controller::{Controller, SoftStateUpdate};
use crate::partitions::leaders::ScanDue;
use crate::request::Response;

impl Controller {
    pub(crate) fn activate(&self, token: Token, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::answer(token, Response::Activated);
        if self.is_in_transaction() {
            decision.records.push(MetadataRecord::AbortTransaction(AbortTransactionRecord {
                reason: Some("Controller failover".to_owned()),
                ..Default::default()
            }));
        }
        if self.image.metadata_version().is_none() || !self.has_bootstrapped() {
            decision.records.extend(self.bootstrap_records());
        }
        for broker in self.image.brokers.values().filter(|broker| !broker.fenced) {
            let assumed =
                SessionUpdate::Assumed { broker: broker.id, epoch: broker.epoch, at: now };
            decision.touches.push(SoftStateUpdate::Session(assumed));
        }
        if self.settings.server.flag(broker::AUTO_LEADER_REBALANCE_ENABLE) {
            decision.touches.push(SoftStateUpdate::BalanceDue(ScanDue::first(
                now + self.balance_interval_ms(),
            )));
        }
        let unclean = ScanDue::first(now + self.unclean_election_interval_ms());
        decision.touches.push(SoftStateUpdate::UncleanElectionDue(unclean));
        if self.index.leaderless(None).next().is_some() {
            // The previous controller may have stopped partway through these elections.
            decision.touches.push(SoftStateUpdate::MissingLeadersDue(Some(ScanDue::first(now))));
        }
        let idle =
            self.no_op_interval_ms().map(|interval| SoftStateUpdate::NoOpDue(now + interval));
        let tokens = SoftStateUpdate::TokensDue(now + self.token_check_interval_ms());
        decision.touches.extend(idle.into_iter().chain([tokens]));
        decision
    }

    /// Writes a no-op record every `metadata.max.idle.interval.ms` to show followers that the
    /// controller is alive. Zero disables this.
    pub(crate) fn write_no_op(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        if let Some(interval) = self.no_op_interval_ms()
            && self.no_op_due.is_some_and(|at| at <= now)
        {
            decision.records.push(MetadataRecord::NoOp(NoOpRecord::default()));
            decision.touches.push(SoftStateUpdate::NoOpDue(now + interval));
        }
        decision
    }

    /// Suspends no-op records for a session timeout. They would use up the space that a node with a
    /// full volume has set aside.
    pub(crate) fn postpone_no_op(&self, now: MonotonicMillis) -> Option<SoftStateUpdate> {
        let pause_ms = self.settings.server.long(broker::BROKER_SESSION_TIMEOUT_MS);
        self.no_op_due.map(|due| SoftStateUpdate::NoOpDue(due.max(now + pause_ms)))
    }

    fn no_op_interval_ms(&self) -> Option<Millis> {
        let interval = self.settings.server.long(broker::METADATA_MAX_IDLE_INTERVAL_MS);
        (interval > 0).then_some(interval)
    }

    /// Returns true if the log has a `metadata.version`, ignoring any open transaction, which will
    /// be aborted.
    fn has_bootstrapped(&self) -> bool {
        match self.image_before_transaction() {
            Some(before) => before.metadata_version().is_some(),
            None => self.image.metadata_version().is_some(),
        }
    }

    /// Returns the bootstrap records, matching what `kafka-storage format` and Kafka's first
    /// controller produce.
    fn bootstrap_records(&self) -> Vec<MetadataRecord> {
        let features = &self.settings.bootstrap_features;
        let level = |requested: &str| {
            features.iter().find(|(name, _)| name == requested).map_or(0, |(_, level)| *level)
        };
        let in_transaction = MetadataVersion(level(METADATA_VERSION)).has_transactions();
        let mut records = Vec::new();
        if in_transaction {
            records.push(MetadataRecord::BeginTransaction(BeginTransactionRecord {
                name: Some("Bootstrap records".to_owned()),
                ..Default::default()
            }));
        }
        records.extend(features.iter().map(|(name, feature_level)| {
            MetadataRecord::FeatureLevel(FeatureLevelRecord {
                name: name.clone(),
                feature_level: *feature_level,
                ..Default::default()
            })
        }));
        records.extend(self.settings.bootstrap_records.iter().cloned());
        if level(ELR_VERSION) > 0 {
            // Eligible leader replicas require a cluster-wide `min.insync.replicas`.
            records.push(MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                resource_name: String::new(),
                name: "min.insync.replicas".to_owned(),
                value: self.settings.server.text(broker::MIN_INSYNC_REPLICAS).map(str::to_owned),
                ..Default::default()
            }));
        }
        if in_transaction {
            records.push(MetadataRecord::EndTransaction(EndTransactionRecord::default()));
        }
        records
    }
}
