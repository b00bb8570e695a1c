//! Throttles that a client adds to an operator's throttles, and later removes without touching those.
//!
//! Each change is recorded before it is requested, so that it is undone even if its response is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_balancer::{Ledger, Rate};
use ottla_client::admin::ConfigResourceKind::{self, Broker, Topic};
use ottla_client::admin::{
    AlterConfigOp, ConfigEntry, ConfigResource, ConfigSource, DescribeConfigsOptions,
};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_settings::list_items;

use super::{REPLICAS, alter, alter_topics, alteration};
use crate::moves::Placement;
use crate::timeouts::with_timeout;

/// A topic, and the setting that holds one of its throttled replica lists.
type ListKey = (Arc<str>, &'static str);

/// The throttles of one client.
#[derive(Debug)]
pub(in crate::moves) struct OwnThrottles {
    bytes_per_second: i64,
    lists: BTreeMap<ListKey, OwnEntries>,
    /// The rates that the client may have set.
    own_rates: BTreeSet<(i32, Rate)>,
    /// The rates that are known to be set, by the client or by an operator.
    active_rates: BTreeSet<(i32, Rate)>,
}

/// The client's `partition:broker` entries in a list.
#[derive(Debug, Default)]
struct OwnEntries {
    current: BTreeSet<String>,
    /// Includes the removed entries, which a broker with lagging metadata still reports.
    ever: BTreeSet<String>,
}

impl OwnThrottles {
    pub fn new(bytes_per_second: i64) -> Self {
        Self {
            bytes_per_second,
            lists: BTreeMap::new(),
            own_rates: BTreeSet::new(),
            active_rates: BTreeSet::new(),
        }
    }

    /// Throttles the moves in `ledger`, and removes the list entries of all earlier moves.
    pub async fn update(
        &mut self,
        admin: &Admin,
        placement: &Placement,
        ledger: &Ledger,
    ) -> Result<(), Error> {
        let mut lists: BTreeMap<ListKey, BTreeSet<String>> =
            self.lists.keys().map(|key| (key.clone(), BTreeSet::new())).collect();
        let mut rates: BTreeSet<(i32, Rate)> =
            ledger.copying_brokers.iter().map(|id| (id.0, Rate::Directory)).collect();
        for (key, own) in &ledger.moves {
            let sides = REPLICAS.into_iter().zip([Rate::Leader, Rate::Follower]);
            for ((setting, rate), brokers) in sides.zip(&own.throttled) {
                let list = lists.entry((Arc::clone(&key.topic), setting)).or_default();
                list.extend(brokers.iter().map(|id| format!("{}:{id}", key.partition)));
                rates.extend(brokers.iter().map(|id| (id.0, rate)));
            }
        }
        for (id, rate) in rates {
            // A broker that is down cannot be configured, and copies nothing.
            if placement.brokers.get(&id).is_some_and(crate::moves::Broker::is_responsive) {
                self.set_rate(admin, id, rate).await?;
            }
        }
        for (key, wanted) in lists {
            self.update_list(admin, &key, wanted).await?;
        }
        Ok(())
    }

    /// Removes all of the client's throttles. After a failure, it still removes the other rates.
    pub async fn remove(&mut self, admin: &Admin) -> Result<(), Error> {
        for key in self.lists.keys().cloned().collect::<Vec<_>>() {
            self.update_list(admin, &key, BTreeSet::new()).await?;
        }
        let mut outcome = Ok(());
        for &(id, rate) in &self.own_rates {
            let removal = self.remove_rate(admin, id, rate);
            outcome = outcome.and(with_timeout("IncrementalAlterConfigs", removal).await);
        }
        outcome
    }

    async fn set_rate(&mut self, admin: &Admin, id: i32, rate: Rate) -> Result<(), Error> {
        let key = (id, rate);
        if self.active_rates.contains(&key) {
            return Ok(());
        }
        if self.own_rates.contains(&key)
            || dynamic_entry(admin, Broker, id.to_string(), rate.setting()).await?.is_none()
        {
            self.own_rates.insert(key);
            let value = AlterConfigOp::Set(self.bytes_per_second.to_string());
            alter(admin, &[alteration(Broker, id, &[rate.setting()], &value)]).await?;
        }
        self.active_rates.insert(key);
        Ok(())
    }

    /// Removes a rate, unless an operator has changed it.
    async fn remove_rate(&self, admin: &Admin, id: i32, rate: Rate) -> Result<(), Error> {
        let entry = dynamic_entry(admin, Broker, id.to_string(), rate.setting()).await?;
        let value = entry.and_then(|entry| entry.value);
        if value.is_some_and(|value| value != self.bytes_per_second.to_string()) {
            return Ok(());
        }
        alter(admin, &[alteration(Broker, id, &[rate.setting()], &AlterConfigOp::Delete)]).await
    }

    async fn update_list(
        &mut self,
        admin: &Admin,
        key: &ListKey,
        mut wanted: BTreeSet<String>,
    ) -> Result<(), Error> {
        let own = self.lists.entry(key.clone()).or_default();
        if own.current == wanted {
            return Ok(());
        }
        let (topic, setting) = key;
        let entry = dynamic_entry(admin, Topic, topic.to_string(), setting).await?;
        let value = entry.and_then(|entry| entry.value).unwrap_or_default();
        let others: BTreeSet<&str> =
            list_items(&value).filter(|entry| !own.ever.contains(*entry)).collect();
        wanted.retain(|entry| !others.contains("*") && !others.contains(entry.as_str()));

        let join = |entries: Vec<&String>| {
            entries.into_iter().map(String::as_str).collect::<Vec<_>>().join(",")
        };
        let removed = join(own.current.difference(&wanted).collect());
        let mut changes = Vec::new();
        if wanted.is_empty() && others.is_empty() {
            changes.push(AlterConfigOp::Delete);
        } else if !removed.is_empty() {
            changes.push(AlterConfigOp::Subtract(removed));
        }
        if !wanted.is_empty() {
            changes.push(AlterConfigOp::Append(join(wanted.iter().collect())));
        }
        own.ever.extend(wanted.iter().cloned());
        own.current.extend(wanted.iter().cloned());
        // One request can change a setting only once.
        for change in changes {
            alter_topics(admin, &[alteration(Topic, topic, &[*setting], &change)]).await?;
        }
        own.current = wanted;
        Ok(())
    }
}

/// Returns a setting if it has a dynamic value, whether for the resource or for all brokers.
async fn dynamic_entry(
    admin: &Admin,
    kind: ConfigResourceKind,
    name: String,
    setting: &str,
) -> Result<Option<ConfigEntry>, Error> {
    let keys = Some(vec![setting.to_owned()]);
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let described = admin.describe_configs(&[ConfigResource { kind, name }], &options).await?;
    let entries = match described.into_iter().next().map(|(_, entries)| entries) {
        Some(Ok(entries)) => entries,
        Some(Err(error)) if error.code != ErrorCode::UnknownTopicOrPartition => {
            return Err(error.into());
        }
        _ => Vec::new(),
    };
    Ok(entries.into_iter().find(|entry| {
        matches!(
            entry.source,
            ConfigSource::DynamicTopic
                | ConfigSource::DynamicBroker
                | ConfigSource::DynamicDefaultBroker
        )
    }))
}
