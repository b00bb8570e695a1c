//! The phase in which an operator frees the volumes that the bulk topic has filled.

use std::time::Duration;

use ottla_world::Random as _;

use super::{RECOVERY_TIMEOUT, Simulation};
use crate::exemptions::Exemption;
use crate::scenario::AdminOperation;
use crate::{Violation, coverage, trace};

/// With less space than this, a log may refuse records, or may be about to.
const LOW_SPACE_BYTES: u64 = 200_000;

/// Longer than the delivery timeout of any producer.
const DELIVERY_TIME: Duration = Duration::from_secs(16);

impl Simulation {
    pub(super) fn limit_volumes(&self, free_bytes: Option<u64>) {
        self.cluster.machines.iter().for_each(|machine| machine.limit_volumes(free_bytes));
    }

    /// Requires that the other directories are in service, and that a change to the metadata frees
    /// the full ones. The volumes are enlarged only afterward.
    pub(super) fn free_volumes(&mut self) -> Result<(), Violation> {
        if self.has_no_full_log().is_err() {
            coverage::hit("full volume");
        }
        self.wait_for("full directory affects only its replicas", Self::unaffected_replicas_serve)?;

        trace::event("the operator frees the volumes");
        self.clients.workloads().pause_writes(DELIVERY_TIME + RECOVERY_TIMEOUT);
        let topic = self.scenario.bulk_topic().expect("the bulk topic fills the volumes");
        let operation = if self.seeds.below(2) == 0 {
            AdminOperation::LowerRetention { topic }
        } else {
            // The records in the producer's buffer could fill a volume with the new topic.
            self.run_until(trace::now() + DELIVERY_TIME)?;
            AdminOperation::RecreateTopic { topic }
        };
        self.clients.execute(operation);
        self.wait_for("full volume can be freed", Self::has_no_full_log)?;
        self.limit_volumes(None);
        for machine in &mut self.cluster.machines {
            if Exemption::RestartAfterFullVolume.applies_if(machine.lacks_space_for_replay) {
                machine.stop(Duration::ZERO);
            }
        }
        self.clients.workloads().pause_writes(Duration::ZERO);
        Ok(())
    }

    fn unaffected_replicas_serve(&self) -> Result<(), String> {
        let is_full = |node, directory: usize| {
            let mut machines = self.cluster.machines.iter();
            machines.any(|it| it.spec.id == node && it.free_bytes()[directory] < LOW_SPACE_BYTES)
        };
        self.invariants.unaffected_replicas_serve(&self.cluster.running(), is_full)
    }

    fn has_no_full_log(&self) -> Result<(), String> {
        self.nodes_healthy()?;
        for node in self.cluster.running() {
            if let Some((_, replica, _)) = node.online_replicas().find(|(.., it)| it.is_disk_full) {
                let topic = replica.topic();
                return Err(format!(
                    "{topic}-{} on node {} has no space",
                    replica.index(),
                    node.id
                ));
            }
        }
        Ok(())
    }
}
