//! Keeps a node's list of ineffective settings up to date as the metadata changes.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::NodeId;

use super::{IneffectiveSettings, Owner, Problem, Scope, problems};
use crate::config::{Layers, Values};
use crate::{ConfigResource, MetadataDelta, MetadataImage, ResourceType};

/// Maximum number of entries in a report.
const REPORTED_MAX: usize = 200;

/// Maximum number of owners that one warning names.
const NAMED_MAX: usize = 5;

/// The ineffective settings of a node and of its cluster. Only brokers check topics and groups,
/// whose preconditions depend on a broker's configuration.
#[derive(Debug)]
pub struct Tracker {
    node_id: NodeId,
    file: Values,
    is_broker: bool,
    found: BTreeMap<Owner, Vec<Problem>>,
}

impl Tracker {
    /// Checks a node's static configuration, and returns the warnings to log.
    #[must_use]
    pub fn new(node_id: NodeId, file: Values, is_broker: bool) -> (Self, Vec<String>) {
        let mut tracker = Self { node_id, file, is_broker, found: BTreeMap::new() };
        let warnings = tracker.check([Owner::File(node_id)].into(), &MetadataImage::empty());
        (tracker, warnings)
    }

    /// Applies a metadata change, and returns a warning for each new problem.
    pub fn apply(&mut self, delta: &MetadataDelta) -> Vec<String> {
        self.check(self.affected_owners(delta), delta.next())
    }

    /// Returns the current problems. If there are too many, the urgent problems take priority.
    #[must_use]
    pub fn report(&self) -> IneffectiveSettings {
        let all =
            self.found.iter().flat_map(|(owner, all)| all.iter().map(move |one| (one, owner)));
        let urgent = all.clone().filter(|(problem, _)| problem.is_urgent);
        let first = urgent.chain(all.filter(|(problem, _)| !problem.is_urgent)).take(REPORTED_MAX);
        IneffectiveSettings(
            first.map(|(problem, owner)| (problem.clone(), owner.clone())).collect(),
        )
    }

    fn affected_owners(&self, delta: &MetadataDelta) -> BTreeSet<Owner> {
        let changes = delta.changes();
        let before = delta.base();
        let after = delta.next();
        let has_new_features = |id: &NodeId| {
            before.brokers.get(id).map(|broker| &broker.features)
                != after.brokers.get(id).map(|broker| &broker.features)
        };
        let affects_all = changes.features
            || !changes.controllers.is_empty()
            || changes.brokers.iter().any(has_new_features)
            || changes.configs.contains(&ConfigResource::all_brokers())
            || changes.configs.contains(&ConfigResource::broker(self.node_id));
        let mut owners = BTreeSet::new();
        if affects_all {
            owners.extend([Owner::File(self.node_id), Owner::Node(self.node_id), Owner::Cluster]);
        }
        if !self.is_broker {
            return owners;
        }
        let mut resources: Vec<&ConfigResource> = changes.configs.iter().collect();
        if affects_all {
            resources.extend(after.configs.iter().map(|(resource, _)| resource));
        } else if resources.iter().any(|resource| resource.kind == ResourceType::Topic) {
            // The topic may be a group's dead-letter topic.
            resources.extend(after.configs.groups());
        }
        resources.retain(|resource| resource.kind != ResourceType::Broker);
        owners.extend(resources.into_iter().filter_map(Owner::from_resource));
        owners
    }

    fn check(&mut self, owners: BTreeSet<Owner>, image: &MetadataImage) -> Vec<String> {
        let stored = |resource: ConfigResource| image.configs.get(&resource).map(AsRef::as_ref);
        let layers = Layers {
            broker: stored(ConfigResource::broker(self.node_id)),
            cluster: stored(ConfigResource::all_brokers()),
            file: &self.file,
        };
        let mut added = BTreeMap::<Problem, Vec<Owner>>::new();
        for owner in owners {
            let values = match &owner {
                Owner::File(_) => Some(layers.file),
                Owner::Node(_) => layers.broker,
                Owner::Cluster => layers.cluster,
                Owner::Topic(name) => stored(ConfigResource::topic(name)),
                Owner::Group(name) => {
                    stored(ConfigResource { kind: ResourceType::Group, name: name.clone() })
                }
            };
            let known = self.found.remove(&owner).unwrap_or_default();
            let Some(values) = values else { continue };
            let current = problems(&Scope::new(&owner, values, layers, image));
            for problem in current.iter().filter(|problem| !known.contains(problem)) {
                added.entry(problem.clone()).or_default().push(owner.clone());
            }
            if !current.is_empty() {
                self.found.insert(owner, current);
            }
        }
        added.iter().map(|(problem, owners)| warning(problem, owners)).collect()
    }
}

fn warning(problem: &Problem, owners: &[Owner]) -> String {
    let names: Vec<String> = owners.iter().take(NAMED_MAX).map(Owner::to_string).collect();
    match owners.len() - names.len() {
        0 => format!("in {}, {problem}", names.join(", ")),
        others => format!("in {} and {others} more, {problem}", names.join(", ")),
    }
}
