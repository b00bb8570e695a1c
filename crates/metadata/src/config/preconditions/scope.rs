//! The inputs of a precondition.

use ottla_settings::{Key, list_items};

use super::Owner;
use crate::config::{BrokerSetting, Layers, Values, broker, group, listener, topic};
use crate::version::{MIRRORS_FEATURE, TABLES_FEATURE};
use crate::{BrokerImage, MetadataImage};

/// The values of one owner, as one node sees them.
pub(super) struct Scope<'a> {
    pub owner: &'a Owner,
    pub values: &'a Values,
    /// The node's configuration, which includes `values` if they are node settings.
    pub layers: Layers<'a>,
    /// Empty while the node is starting.
    pub image: &'a MetadataImage,
}

/// A value that is set.
#[derive(Clone, Copy)]
pub(super) struct Entry<'a> {
    pub name: &'a str,
    /// The value without surrounding whitespace.
    pub value: &'a str,
    /// `None` for an unknown setting.
    pub key: Option<&'static Key>,
}

impl<'a> Entry<'a> {
    /// Returns the name without a listener prefix.
    pub(super) fn base_name(self) -> &'a str {
        self.key.map_or(self.name, |key| key.name)
    }

    pub(super) fn is_default(self) -> bool {
        self.key.is_some_and(|key| !key.asks(self.value))
    }
}

impl<'a> Scope<'a> {
    pub(super) fn new(
        owner: &'a Owner,
        values: &'a Values,
        layers: Layers<'a>,
        image: &'a MetadataImage,
    ) -> Self {
        let layers = match owner {
            Owner::Cluster => Layers { cluster: Some(values), ..layers },
            Owner::Node(_) => Layers { broker: Some(values), ..layers },
            Owner::File(_) | Owner::Topic(_) | Owner::Group(_) => layers,
        };
        Self { owner, values, layers, image }
    }

    /// Returns the owner's values, except for values in a file that a dynamic value overrides.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry<'a>> {
        let applies = move |(name, value): &(&String, &String)| {
            !self.is_file() || self.layers.first_value(name) == Some(*value)
        };
        self.values.iter().filter(applies).map(|(name, value)| {
            let key = match self.owner {
                Owner::Topic(_) => topic::find(name).map(|entry| &entry.key),
                Owner::Group(_) => group::find(name).map(|entry| &entry.key),
                _ => listener::key_of(name).map(|entry| &entry.key),
            };
            Entry { name, value: value.trim(), key }
        })
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self.owner, Owner::File(_))
    }

    /// Returns the owner's value for a setting, or an empty string.
    pub(super) fn own(&self, name: &str) -> &'a str {
        self.values.get(name).map_or("", |value| value.trim())
    }

    /// Returns the node's value for a setting, its default, or an empty string.
    pub(super) fn node<T>(&self, setting: BrokerSetting<T>) -> &'a str {
        self.layers.text(setting)
    }

    pub(super) fn node_has<T>(&self, setting: BrokerSetting<T>) -> bool {
        !self.node(setting).is_empty()
    }

    /// Returns true if the node has a role. A node without `process.roles` has both roles.
    pub(super) fn has_role(&self, role: &str) -> bool {
        let roles = self.node(broker::PROCESS_ROLES);
        roles.is_empty() || list_items(roles).any(|own| own == role)
    }

    /// Returns false until the node has read the metadata of a cluster with brokers.
    pub(super) fn has_metadata(&self) -> bool {
        !self.image.brokers.is_empty()
    }

    /// Returns true if this node or any broker keeps logs in object storage.
    pub(super) fn stores_logs(&self) -> bool {
        self.layers.flag(broker::REMOTE_LOG_STORAGE_SYSTEM_ENABLE)
            || self.image.brokers.values().any(|broker| broker.supports_diskless())
    }

    /// Returns false if it is certain that no node is configured to write Iceberg tables.
    pub(super) fn may_write_tables(&self) -> bool {
        // The releases before cluster mirrors write tables without advertising it.
        let may_write = |broker: &BrokerImage| {
            broker.features.contains_key(TABLES_FEATURE.0)
                || (broker.supports_ottla_group_configs()
                    && !broker.features.contains_key(MIRRORS_FEATURE.0))
        };
        let mut controller_features = self.image.controllers.values().flat_map(|one| &one.features);
        !self.has_metadata()
            || broker::writes_tables(self.layers.file)
            || self.image.brokers.values().any(|broker| may_write(broker))
            || controller_features.any(|feature| feature.name == TABLES_FEATURE.0)
    }
}
