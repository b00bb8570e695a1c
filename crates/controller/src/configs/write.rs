//! Turns requested configuration changes into records, for AlterConfigs and
//! IncrementalAlterConfigs.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::config::{Layers, Values, preconditions};
use ottla_metadata::{ConfigResource, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ClearElrRecord, ConfigRecord, MetadataRecord};

use super::rules;
use crate::api_error::ApiError;
use crate::controller::Controller;
use crate::replication::MIN_ISR;

/// Maximum length of a value, in UTF-16 code units.
pub(crate) const VALUE_LENGTH_MAX: usize = i16::MAX as usize;

pub(super) const CORDONED: &str = "cordoned.log.dirs";

impl Controller {
    /// Returns the configuration layers beneath a topic's overrides, as seen by this node.
    pub(crate) fn layers(&self) -> Layers<'_> {
        let values = |resource: &ConfigResource| self.image.configs.get(resource).map(Arc::as_ref);
        Layers {
            broker: values(&ConfigResource::broker(self.settings.node_id)),
            cluster: values(&ConfigResource::all_brokers()),
            file: self.settings.server.values(),
        }
    }

    /// Returns a resource's current overrides.
    pub(crate) fn current_overrides(&self, resource: &ConfigResource) -> Values {
        self.image.configs.get(resource).map(|values| values.as_ref().clone()).unwrap_or_default()
    }

    /// Like [`Self::config_records`], but for a client's changes, which must also have an effect.
    pub(super) fn client_config_records(
        &self,
        resource: &ConfigResource,
        changes: Vec<(String, Option<String>)>,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let values = self.changed_overrides(resource, &changes);
        let records = self.config_records(resource, changes)?;
        // Mirrors skip this check, because they copy whatever their source has stored.
        preconditions::check_change(resource, &values, self.layers(), &self.image)
            .map_err(|problem| rules::invalid_config(problem.to_string()))?;
        Ok(records)
    }

    /// Checks changes (`None` deletes) and turns them into records.
    pub(crate) fn config_records(
        &self,
        resource: &ConfigResource,
        mut changes: Vec<(String, Option<String>)>,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let is_decommissioning = self.check_decommission(resource, &mut changes)?;
        for (name, value) in &changes {
            self.check_change(resource, name, value.as_deref())?;
        }
        let values = self.changed_overrides(resource, &changes);
        rules::validate(&self.settings.server, self.layers(), resource, &values)?;
        self.check_min_isr_change(resource, &changes)?;
        let mut new_epochs = Vec::new();
        if resource.kind == ResourceType::Topic {
            let before = self.current_overrides(resource);
            self.check_mirror_storage(&resource.name, &values)?;
            self.check_object_storage(&before, &values)?;
            self.check_diskless(&resource.name, &before, &values)?;
            new_epochs = self.end_claims(&resource.name, &before, &values);
        }
        // Other brokers validate their own cordons, since this node does not know their
        // directories.
        let is_elsewhere =
            !resource.name.is_empty() && resource.name != self.settings.node_id.to_string();
        if resource.kind == ResourceType::Broker && !is_elsewhere {
            rules::check_cordoned(&self.settings.server, &values)?;
        }
        if !is_decommissioning {
            self.check_exists(resource)?;
        }
        let disowned = self.disown_rates(resource, &changes);
        let min_isr = values.get(MIN_ISR);
        let current = self.image.configs.get(resource).and_then(|own| own.get(MIN_ISR));
        let fixed = (min_isr.is_some() && min_isr != current).then(|| self.fix_min_isr(resource));
        let records =
            changes.into_iter().map(|(name, value)| config_record(resource, &name, value));
        Ok(records.chain(new_epochs).chain(disowned).chain(fixed.flatten()).collect())
    }

    fn changed_overrides(
        &self,
        resource: &ConfigResource,
        changes: &[(String, Option<String>)],
    ) -> Values {
        let mut values = self.current_overrides(resource);
        for (name, value) in changes {
            match value {
                Some(value) => values.insert(name.clone(), value.clone()),
                None => values.remove(name),
            };
        }
        values
    }

    fn check_change(
        &self,
        resource: &ConfigResource,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), ApiError> {
        let invalid = |message: &str| Err(rules::invalid_config(message.to_owned()));
        if value.is_some_and(|value| value.encode_utf16().count() > VALUE_LENGTH_MAX) {
            return invalid(
                "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.",
            );
        }
        if resource.kind != ResourceType::Broker {
            return Ok(());
        }
        if name == CORDONED && !self.metadata_version().cordons_directories() {
            return invalid(
                "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0",
            );
        }
        Ok(())
    }

    /// Applies the restrictions of eligible leader replicas. In Kafka, the broker validates the
    /// values before the controller checks these.
    fn check_min_isr_change(
        &self,
        resource: &ConfigResource,
        changes: &[(String, Option<String>)],
    ) -> Result<(), ApiError> {
        if resource.kind != ResourceType::Broker || !self.elr_enabled() {
            return Ok(());
        }
        let message = match changes.iter().find(|(name, _)| name == MIN_ISR) {
            Some(_) if !resource.name.is_empty() => {
                "Broker-level min.insync.replicas cannot be altered while ELR is enabled."
            }
            Some((_, None)) => {
                "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."
            }
            _ => return Ok(()),
        };
        Err(rules::invalid_config(message.to_owned()))
    }

    fn check_exists(&self, resource: &ConfigResource) -> Result<(), ApiError> {
        let name = &resource.name;
        match resource.kind {
            ResourceType::Topic if self.image.topics.id_of(name).is_none() => Err(ApiError::new(
                ErrorCode::UnknownTopicOrPartition,
                format!("The topic '{name}' does not exist."),
            )),
            ResourceType::Broker if !name.is_empty() => {
                let id: NodeId = name.parse().map_err(|_| {
                    ApiError::invalid_request(format!("Invalid broker name {name}"))
                })?;
                let is_controller =
                    id == self.settings.node_id || self.image.controllers.contains_key(&id);
                if self.image.broker(id).is_some() || is_controller {
                    return Ok(());
                }
                let message = format!("No node with id {id} found.");
                Err(ApiError::new(ErrorCode::BrokerIdNotRegistered, message))
            }
            _ => Ok(()),
        }
    }

    /// Returns records that clear the eligible leader replicas wherever `min.insync.replicas`
    /// changes.
    pub(crate) fn clear_elr_records(&self, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
        if !self.elr_enabled() {
            return Vec::new();
        }
        let cleared = records.iter().filter_map(|record| match record {
            MetadataRecord::Config(record) if record.name == MIN_ISR => {
                let is_topic = record.resource_type == ResourceType::Topic.code();
                let topic_name =
                    if is_topic { record.resource_name.clone() } else { String::new() };
                let record = ClearElrRecord { topic_name, ..Default::default() };
                Some(MetadataRecord::ClearElr(record))
            }
            _ => None,
        });
        cleared.collect()
    }
}

/// Returns a record that sets a value, or deletes it if `value` is `None`.
pub(crate) fn config_record(
    resource: &ConfigResource,
    name: &str,
    value: Option<String>,
) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: resource.kind.code(),
        resource_name: resource.name.clone(),
        name: name.to_owned(),
        value,
        ..ConfigRecord::default()
    })
}
