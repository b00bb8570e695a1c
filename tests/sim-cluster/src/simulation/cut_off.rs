//! A leader that has heard from no other node for a whole session acknowledges no writes, unless it
//! is the only member of the ISR.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_replicas::ReplicaRole;
use ottla_wire::Uuid;

use super::Simulation;
use crate::cluster::Machine;
use crate::invariants::RunningNode;
use crate::world::HostId;
use crate::{Violation, coverage, trace};

/// The default of `broker.session.timeout.ms`.
const SESSION_TIMEOUT_MS: u64 = 9000;

/// The time that a node may take to process its last packet, which includes a waiting fetch.
const PROCESSING_DELAY_MAX: Duration = Duration::from_secs(2);

/// For each node, the last time at which it had an excuse for not noticing its isolation, or was
/// probed.
#[derive(Default)]
pub(super) struct Contacts(BTreeMap<i32, Duration>);

impl Simulation {
    /// Sends a write to each leader that has to reject it.
    pub(super) fn probe_cut_off_leaders(&mut self) {
        let session = self.scenario.cluster.setting("broker.session.timeout.ms");
        let session = session.map_or(SESSION_TIMEOUT_MS, |ms| ms.parse().expect("a valid timeout"));
        let silence_max = Duration::from_millis(session) + PROCESSING_DELAY_MAX;
        let mut probes = Vec::new();
        for machine in &self.cluster.machines {
            let contact = self.contacts.0.entry(machine.spec.id).or_default();
            *contact = self.cluster.network.last_heard(machine.host()).max(*contact);
            match observant_node(machine) {
                Some(_) if trace::now() < *contact + silence_max => continue,
                Some(node) => probes.extend(shared_partitions(&node).map(|found| (node.id, found))),
                None => {}
            }
            *contact = trace::now();
        }
        for (node, (topic_id, partition)) in probes {
            self.probe(node, topic_id, partition);
        }
    }

    fn probe(&mut self, node: i32, topic_id: Uuid, partition: TopicPartition) {
        coverage::hit("cut-off leader probed");
        let network = self.cluster.network.clone();
        let heard_at = network.last_heard(HostId::Node(node));
        self.clients.check(|workloads| async move {
            let is_acknowledged = workloads.is_write_acknowledged(node, topic_id, &partition).await;
            if is_acknowledged && network.last_heard(HostId::Node(node)) == heard_at {
                let detail = format!(
                    "node {node} acknowledges a write to {partition}, but has heard from no other \
                     node since {heard_at:?}"
                );
                return Err(Violation::new("cut-off leader stands down", detail));
            }
            Ok(())
        });
    }
}

/// Returns the node if it is running and depends on the network to reach the active controller.
fn observant_node(machine: &Machine) -> Option<RunningNode<'_>> {
    machine.running().filter(|node| !machine.is_frozen() && !node.inspector.is_active_controller())
}

/// Returns the partitions that the node leads, and that another replica could take over. The bucket
/// fences the leader of a diskless partition instead.
fn shared_partitions(node: &RunningNode) -> impl Iterator<Item = (Uuid, TopicPartition)> {
    node.online_replicas().filter_map(|(key, replica, status)| {
        let is_shared = status.role == ReplicaRole::Leader && replica.isr().len() > 1;
        (is_shared && !status.is_diskless && !replica.topic().starts_with("__"))
            .then(|| (key.topic_id, TopicPartition::new(&**replica.topic(), key.partition)))
    })
}
