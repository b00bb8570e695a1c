//! Validates the configuration changes that start, advance and cancel a decommission. The
//! controller decides one request at a time, so concurrent decommissions cannot remove too many
//! nodes, and a cancellation either succeeds before the node is told to exit or fails.

use std::collections::BTreeSet;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::{OTTLA_DECOMMISSION, OTTLA_RETIRED_DIRECTORIES};
use ottla_metadata::decommission::{self, Decommission, Stage};
use ottla_metadata::{ConfigResource, ResourceType};

use super::rules::invalid_config;
use super::write::CORDONED;
use crate::api_error::ApiError;
use crate::controller::Controller;

/// Holds a broker's own `cordoned.log.dirs` during a decommission, which a cancellation restores.
const EARLIER_CORDON: &str = "ottla.decommission.earlier.cordon";

/// Settings and their new values. `None` deletes a setting.
type Changes = Vec<(String, Option<String>)>;

impl Controller {
    /// Checks the changes that concern a decommission, and adds or removes the cordon. Returns true
    /// if the node's configuration may be changed even though the node is not registered.
    pub(super) fn check_decommission(
        &self,
        resource: &ConfigResource,
        changes: &mut Changes,
    ) -> Result<bool, ApiError> {
        let (ResourceType::Broker, Ok(id)) = (resource.kind, resource.name.parse::<NodeId>())
        else {
            return Ok(false);
        };
        let stage = Decommission::find(&self.image, id).map(|found| found.stage);
        let change = |key: &str| {
            changes.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_deref())
        };
        let requested = change(OTTLA_DECOMMISSION.name()).map(decommission::is_requested);
        let is_running = matches!(stage, Some(Stage::Draining | Stage::Leaving));
        if change(OTTLA_RETIRED_DIRECTORIES.name()).flatten().is_some()
            && (!is_running || requested == Some(false))
        {
            return Err(invalid_config(format!("Node {id} is not being decommissioned.")));
        }
        match (stage, requested) {
            (None | Some(Stage::Done), Some(true)) => {
                self.check_remaining_brokers(id)?;
                self.check_remaining_controllers(id)?;
                if stage.is_some() {
                    set(changes, OTTLA_RETIRED_DIRECTORIES.name(), None);
                }
                if self.image.broker(id).is_some() && self.metadata_version().cordons_directories()
                {
                    if let Some(earlier) = self.current_overrides(resource).get(CORDONED) {
                        set(changes, EARLIER_CORDON, Some(earlier));
                    }
                    set(changes, CORDONED, Some("*"));
                }
                return Ok(decommission::replica_count(&self.image, id) > 0);
            }
            (Some(Stage::Draining), Some(false)) => {
                let values = self.current_overrides(resource);
                let earlier = values.get(EARLIER_CORDON).map(String::as_str);
                // Any other value is an operator's later choice.
                if values.get(CORDONED).is_some_and(|value| value == "*") {
                    set(changes, CORDONED, earlier);
                }
                if earlier.is_some() {
                    set(changes, EARLIER_CORDON, None);
                }
            }
            (Some(Stage::Leaving), Some(false)) if !self.removes_last_traces(id, changes) => {
                return Err(invalid_config(format!(
                    "Node {id} has already been told to exit. To add it again, wait until it is \
                     unregistered, and start it with empty directories."
                )));
            }
            _ => {}
        }
        Ok(is_running)
    }

    /// Returns true if only the node's retired directories remain after the changes. Nothing would
    /// remove its other settings later, so a new node with the same ID would inherit them.
    fn removes_last_traces(&self, id: NodeId, changes: &Changes) -> bool {
        let is_deleted =
            |key: &String| changes.iter().any(|(name, value)| name == key && value.is_none());
        let settings = self.current_overrides(&ConfigResource::broker(id));
        !decommission::is_registered(&self.image, id)
            && settings.keys().all(|key| key == OTTLA_RETIRED_DIRECTORIES.name() || is_deleted(key))
    }

    /// Returns `id` and the other nodes that are being decommissioned.
    fn leaving_with(&self, id: NodeId) -> BTreeSet<NodeId> {
        let running = Decommission::all(&self.image).into_iter();
        let running = running.filter(|(_, found)| found.stage != Stage::Done);
        running.map(|(other, _)| other).chain([id]).collect()
    }

    /// Requires enough running brokers for every partition that has to move. A topic with an
    /// automatic replication factor needs only the replicas that it keeps.
    fn check_remaining_brokers(&self, id: NodeId) -> Result<(), ApiError> {
        if self.image.broker(id).is_none() && decommission::replica_count(&self.image, id) == 0 {
            return Ok(());
        }
        let leaving = self.leaving_with(id);
        let brokers = self.image.brokers.values();
        let remaining: Vec<_> =
            brokers.filter(|broker| !broker.fenced && !leaving.contains(&broker.id)).collect();
        if remaining.is_empty() {
            return Err(invalid_config(format!(
                "Too few brokers would remain: node {id} is the last running broker."
            )));
        }
        let cordoned: Vec<NodeId> = remaining
            .iter()
            .filter(|broker| broker.is_cordoned())
            .map(|broker| broker.id)
            .collect();
        let policy = self.replication_policy().without(id);
        for topic in self.image.topics.iter() {
            let automatic = policy.replicas(topic, &self.topic_rules).unwrap_or(usize::MAX);
            for partition in topic.partitions.values() {
                if !partition.replicas.iter().any(|replica| leaving.contains(replica)) {
                    continue;
                }
                let factor = partition.replicas.len().saturating_sub(partition.removing.len());
                let needed = factor.min(automatic);
                let closed = cordoned.iter().filter(|broker| !partition.replicas.contains(broker));
                let available = remaining.len() - closed.count();
                if available < needed {
                    return Err(invalid_config(format!(
                        "Too few brokers would remain: topic {} has a replication factor of \
                         {needed}, but only {available} other brokers are running and neither \
                         cordoned nor being decommissioned.",
                        topic.name
                    )));
                }
            }
        }
        Ok(())
    }

    fn check_remaining_controllers(&self, id: NodeId) -> Result<(), ApiError> {
        let leaving = self.leaving_with(id);
        let mut controllers = self.image.controllers.keys().chain([&self.settings.node_id]);
        if controllers.all(|controller| leaving.contains(controller)) {
            return Err(invalid_config(format!(
                "Too few controllers would remain: node {id} is the last controller."
            )));
        }
        Ok(())
    }
}

fn set(changes: &mut Changes, key: &str, value: Option<&str>) {
    changes.retain(|(name, _)| name != key);
    changes.push((key.to_owned(), value.map(str::to_owned)));
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::incremental_alter_configs_request::{
        AlterConfigsResource, AlterableConfig,
    };
    use ottla_wire::messages::{
        IncrementalAlterConfigsRequest, ResponseBody, UnregisterBrokerRequest,
    };

    use super::*;
    use crate::fixture::TestController;
    use crate::topics::validate_manual;

    /// Changes one setting of a node, and returns the error message.
    fn alter(fixture: &mut TestController, id: i32, name: &str, value: Option<&str>) -> String {
        let config = AlterableConfig {
            name: name.to_owned(),
            value: value.map(str::to_owned),
            config_operation: i8::from(value.is_none()),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            resource_type: ResourceType::Broker.code(),
            resource_name: id.to_string(),
            configs: vec![config],
            ..Default::default()
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let ResponseBody::IncrementalAlterConfigs(mut response) = fixture.call(request, 1).1 else {
            panic!("unexpected response type");
        };
        response.responses.remove(0).error_message.unwrap_or_default()
    }

    fn settings(fixture: &TestController, id: i32) -> Vec<String> {
        let values = fixture.controller.current_overrides(&ConfigResource::broker(NodeId(id)));
        values.into_keys().collect()
    }

    #[test]
    fn concurrent_decommissions_and_fenced_brokers_do_not_count_as_remaining() {
        let mut fixture = TestController::with_brokers(&[1, 2, 3, 4]);
        fixture.register(5, 1, -1);
        fixture.topic("orders", &[&[1, 2, 4]]);
        assert_eq!(alter(&mut fixture, 4, OTTLA_DECOMMISSION.name(), Some("true")), "");
        assert_eq!(settings(&fixture, 4), [CORDONED, OTTLA_DECOMMISSION.name()]);
        let error = alter(&mut fixture, 3, OTTLA_DECOMMISSION.name(), Some("true"));
        assert!(error.contains("replication factor of 3, but only 2"), "{error}");
        assert!(settings(&fixture, 3).is_empty());
        assert_eq!(
            alter(&mut fixture, 5, OTTLA_DECOMMISSION.name(), Some("true")),
            "",
            "it is already down"
        );
        assert_eq!(alter(&mut fixture, 4, OTTLA_DECOMMISSION.name(), None), "");
        assert!(settings(&fixture, 4).is_empty());
        assert_eq!(alter(&mut fixture, 3, OTTLA_DECOMMISSION.name(), Some("true")), "");
    }

    #[test]
    fn cancellation_restores_an_earlier_cordon() {
        let mut fixture = TestController::with_brokers(&[1, 2]);
        assert_eq!(alter(&mut fixture, 2, CORDONED, Some("/failing")), "");
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), Some("true")), "");
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), None), "");
        let values = fixture.controller.current_overrides(&ConfigResource::broker(NodeId(2)));
        assert_eq!(Vec::from_iter(values), [(CORDONED.to_owned(), "/failing".to_owned())]);
    }

    #[test]
    fn last_controller_and_unknown_nodes_are_rejected() {
        let mut fixture = TestController::with_brokers(&[1, 2]);
        assert!(
            alter(&mut fixture, 1, OTTLA_DECOMMISSION.name(), Some("true"))
                .contains("last controller")
        );
        assert!(
            alter(&mut fixture, 9, OTTLA_DECOMMISSION.name(), Some("true"))
                .contains("No node with id 9")
        );
    }

    #[test]
    fn retired_node_receives_no_replicas() {
        let mut fixture = TestController::with_brokers(&[1, 2]);
        let assign = |fixture: &TestController| {
            validate_manual(&fixture.controller.image, &[NodeId(2)], None).is_ok()
        };
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), Some("true")), "");
        assert!(assign(&fixture), "the balancer can still move the replica away");
        assert_eq!(alter(&mut fixture, 2, OTTLA_RETIRED_DIRECTORIES.name(), Some("")), "");
        assert!(!assign(&fixture));
    }

    #[test]
    fn node_is_either_retired_or_canceled() {
        let mut fixture = TestController::with_brokers(&[1, 2]);
        assert!(
            alter(&mut fixture, 2, OTTLA_RETIRED_DIRECTORIES.name(), Some(""))
                .contains("not being decommissioned")
        );
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), Some("true")), "");
        assert_eq!(alter(&mut fixture, 2, OTTLA_RETIRED_DIRECTORIES.name(), Some("")), "");
        assert!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), None).contains("told to exit"));
        let rate = "follower.replication.throttled.rate";
        assert_eq!(alter(&mut fixture, 2, rate, Some("1")), "");
        fixture.call(UnregisterBrokerRequest { broker_id: 2, ..Default::default() }, 0);
        assert!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), None).contains("told to exit"));
        assert_eq!(alter(&mut fixture, 2, rate, None), "");
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), None), "");
        assert_eq!(settings(&fixture, 2), [OTTLA_RETIRED_DIRECTORIES.name()]);
        // A new node with the same ID starts at the first stage.
        fixture.add_brokers(&[2]);
        assert_eq!(alter(&mut fixture, 2, OTTLA_DECOMMISSION.name(), Some("true")), "");
        assert_eq!(settings(&fixture, 2), [CORDONED, OTTLA_DECOMMISSION.name()]);
    }
}
