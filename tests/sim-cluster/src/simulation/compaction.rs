//! The phases in which compaction has to make progress: while clients write, and in an idle cluster.

use std::time::Duration;

use super::Simulation;
use crate::exemptions::Exemption;
use crate::invariants::{
    PendingCompactions, check_compacted_replicas, check_fully_compacted, has_expired_tombstones,
};
use crate::scenario::{Action, BULK_TOPIC, NodeFault, Step, Target};
use crate::world::{self, TICK};
use crate::{Violation, coverage, trace};

/// Long enough for several compactions, whereas most faults end after about one.
const ABSENCE: Duration = Duration::from_secs(5);

impl Simulation {
    /// In half of the seeds, lets tombstones and markers expire during the faults, so that every
    /// absence of a replica exceeds `delete.retention.ms`.
    pub(super) fn expire_tombstones_early(&mut self) -> Result<(), Violation> {
        if self.scenario.seed.is_multiple_of(2) || self.scenario.compacted_topics().is_empty() {
            return Ok(());
        }
        let configs = &[
            ("delete.retention.ms", "0"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.ms", "300"),
        ];
        self.clients.run(|workloads| async move { workloads.expire_tombstones(configs).await });
        self.wait_for("operations complete", Self::clients_idle)?;
        self.stop_compacted_replica()
    }

    /// Stops a broker while the other replicas of a compacted topic accept writes and compact them.
    fn stop_compacted_replica(&mut self) -> Result<(), Violation> {
        let topic = self.scenario.topics.iter().position(|topic| {
            topic.is_compacted && topic.replication_factor > topic.min_insync_replicas
        });
        let Some(topic) = topic.filter(|_| self.scenario.self_management.is_none()) else {
            return Ok(());
        };
        let target = Target::Leader { topic, partition: 0 };
        let action = Action::Node { target, fault: NodeFault::Stop, duration: ABSENCE };
        let at = Duration::from_secs(1);
        self.apply_steps(&[Step { at, action }], at + ABSENCE)?;
        self.wait_for("nodes restart", Self::nodes_healthy)
    }

    /// Requires that a busy log is compacted although retention keeps deleting its segments.
    pub(super) fn await_compaction_under_load(&mut self) -> Result<(), Violation> {
        let pending = PendingCompactions::find(&self.cluster.running(), BULK_TOPIC);
        if !pending.is_empty() {
            coverage::hit("compaction under load");
        }
        self.wait_for("compaction makes progress under load", |_| pending.check_done())
    }

    /// Compacts every log twice, so that the second compaction removes tombstones.
    pub(super) fn compact_fully(&mut self) -> Result<(), Violation> {
        self.compare_compacted_replicas()?;
        if self.scenario.compacted_topics().is_empty() {
            return Ok(());
        }
        // As in Kafka, a segment does not roll by age before the timestamp of its first batch.
        self.run_until(trace::now() + self.largest_clock_lead())?;
        trace::event("compacting all logs");
        // A write to an empty active segment would close no segment, and so start no compaction.
        self.clients.run(|workloads| async move { workloads.write_to_all().await });
        self.wait_for("cluster recovers", Self::at_rest)?;
        self.clients.run(|workloads| async move { workloads.compact_eagerly().await });
        self.wait_for("operations complete", Self::at_rest)?;
        for _ in 0..2 {
            self.run_until(trace::now() + TICK)?;
            let now_ms = world::now_ms();
            if has_expired_tombstones(&self.cluster.running(), now_ms) {
                coverage::hit("tombstone expired");
            }
            self.clients.run(|workloads| async move { workloads.write_to_all().await });
            self.wait_for("cluster recovers", Self::at_rest)?;
            self.wait_for("compaction makes progress", |simulation| {
                check_fully_compacted(&simulation.cluster.running(), now_ms)
            })?;
        }
        // A coordinator writes when the session of a stopped member expires.
        self.wait_for("cluster recovers", Self::at_rest)?;
        self.compare_compacted_replicas()
    }

    /// Returns how far any node's clock has been ahead.
    fn largest_clock_lead(&self) -> Duration {
        let formation = self.scenario.self_management.iter().flat_map(|it| &it.formation);
        let leads = formation.chain(&self.scenario.steps).filter_map(|step| match step.action {
            Action::Node { fault: NodeFault::StepClock { offset_ms }, .. } => {
                u64::try_from(offset_ms).ok()
            }
            _ => None,
        });
        Duration::from_millis(leads.max().unwrap_or(0))
    }

    fn compare_compacted_replicas(&self) -> Result<(), Violation> {
        match check_compacted_replicas(&self.cluster.running(), &self.scenario.compacted_topics()) {
            Err(_) if Exemption::CompactionBeforeLoss.applies_if(self.scenario.permits_loss) => {
                Ok(())
            }
            result => result,
        }
    }

    fn at_rest(&self) -> Result<(), String> {
        self.clients_idle()?;
        self.recovered()
    }
}
