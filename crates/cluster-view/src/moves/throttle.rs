//! Replication throttles for reassignments (KIP-73): a rate on each broker, and a list of throttled
//! replicas on each topic.

mod own;
mod removal;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures_util::future::join_all;
use ottla_client::admin::ConfigResourceKind::{self, Broker, Topic};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource,
    DescribeConfigsOptions, PartitionReassignment,
};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};

pub(super) use self::own::OwnThrottles;
use self::removal::{Removal, ThrottledReplicas};
use super::{Placement, Plan};
use crate::timeouts::with_timeout;

/// Broker settings for the leader and follower throttle rates, in bytes per second.
pub const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
/// Topic settings that list the throttled leader and follower replicas.
pub const REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// The source and destination brokers for each partition being reassigned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfers(BTreeMap<TopicPartition, [BTreeSet<i32>; 2]>);

impl Transfers {
    /// Combines the reassignments in progress with new reassignments from the `current` to the
    /// `proposed` replicas.
    #[must_use]
    pub fn new(
        in_progress: &[(TopicPartition, PartitionReassignment)],
        proposed: &[(TopicPartition, Vec<i32>)],
        current: &[(TopicPartition, Vec<i32>)],
    ) -> Self {
        let mut transfers = Self::default();
        for (key, PartitionReassignment { replicas, adding, .. }) in in_progress {
            transfers.add(key, replicas.iter().copied().filter(|id| !adding.contains(id)), adding);
        }
        let current: HashMap<_, _> = current.iter().map(|(key, ids)| (key, ids)).collect();
        for (key, replicas) in proposed {
            transfers.add(key, current.get(key).copied().into_iter().flatten().copied(), replicas);
        }
        transfers
    }

    /// Returns the topic config changes that list the throttled replicas.
    #[must_use]
    pub fn topic_alterations(&self) -> Vec<ConfigAlteration> {
        // Sorted as strings, to match Kafka's tool.
        let mut by_topic: BTreeMap<&str, [BTreeSet<String>; 2]> = BTreeMap::new();
        for (key, sides) in &self.0 {
            for (list, side) in by_topic.entry(&key.topic).or_default().iter_mut().zip(sides) {
                list.extend(side.iter().map(|broker| format!("{}:{broker}", key.partition)));
            }
        }
        let set = |list: BTreeSet<String>| AlterConfigOp::Set(Vec::from_iter(list).join(","));
        let topic_alteration = |(topic, lists): (&str, [BTreeSet<String>; 2])| ConfigAlteration {
            resource: ConfigResource { kind: Topic, name: topic.to_owned() },
            changes: REPLICAS.map(str::to_owned).into_iter().zip(lists.map(set)).collect(),
        };
        by_topic.into_iter().map(topic_alteration).collect()
    }

    /// Returns all source and destination brokers.
    #[must_use]
    pub fn brokers(&self) -> BTreeSet<i32> {
        self.0.values().flatten().flatten().copied().collect()
    }

    /// Adds a move to `target`. A partition that is already listed keeps its sources.
    fn add(&mut self, key: &TopicPartition, sources: impl Iterator<Item = i32>, target: &[i32]) {
        let new = || [sources.collect(), BTreeSet::new()];
        let [sources, destinations] = self.0.entry(key.clone()).or_insert_with(new);
        *destinations = target.iter().copied().filter(|id| !sources.contains(id)).collect();
    }
}

/// Parses a rate such as `50MB`, `1.5 GB/s` or `1000000` into bytes per second. Returns `None` if
/// it is invalid or less than 1.
#[must_use]
pub fn rate(text: &str) -> Option<i64> {
    let text = text.trim().to_ascii_uppercase();
    let text = text.strip_suffix("/S").unwrap_or(&text);
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[number.len()..] {
        "" | "B" => 1.0,
        "K" | "KB" => 1e3,
        "M" | "MB" => 1e6,
        "G" | "GB" => 1e9,
        _ => return None,
    };
    let rate = number.trim().parse::<f64>().ok()? * unit;
    (1.0..1e18).contains(&rate).then_some(rate.round() as i64)
}

/// Builds an alteration that applies the same change to several settings on a topic or broker.
#[must_use]
pub fn alteration(
    kind: ConfigResourceKind,
    name: impl ToString,
    keys: &[&str],
    change: &AlterConfigOp,
) -> ConfigAlteration {
    ConfigAlteration {
        resource: ConfigResource { kind, name: name.to_string() },
        changes: keys.iter().map(|key| ((*key).to_owned(), change.clone())).collect(),
    }
}

/// Alters configurations.
///
/// # Errors
/// Fails with the first rejection, or if a broker does not respond.
pub async fn alter(admin: &Admin, alterations: &[ConfigAlteration]) -> Result<(), Error> {
    for (_, outcome) in admin.alter_configs(alterations, false).await? {
        outcome?;
    }
    Ok(())
}

/// Throttles a plan's reassignments and those already in progress. Skips brokers that are down,
/// because they cannot be configured and copy nothing.
pub(super) async fn set(
    admin: &Admin,
    placement: &Placement,
    plan: &Plan,
    rate: i64,
) -> Result<(), Error> {
    let mut transfers = Transfers::default();
    for (key, partition) in placement.moving() {
        transfers.add(key, partition.original_replicas().into_iter(), &partition.adding);
    }
    for item in &plan.moves {
        transfers.add(&item.partition, item.from.iter().copied(), &item.to);
    }
    alter_topics(admin, &transfers.topic_alterations()).await?;
    let is_responsive =
        |id: &i32| placement.brokers.get(id).is_some_and(super::Broker::is_responsive);
    let limit = AlterConfigOp::Set(rate.to_string());
    let brokers = transfers.brokers().into_iter().filter(is_responsive);
    alter(admin, &brokers.map(|id| alteration(Broker, id, &RATES, &limit)).collect::<Vec<_>>())
        .await
}

/// Returns the per-broker throttle rate for each broker in `brokers` that has one set and responds
/// in time.
pub async fn rates(admin: &Admin, brokers: &[i32]) -> BTreeMap<i32, i64> {
    let broker_rate = |id: i32| async move {
        let resource = ConfigResource { kind: Broker, name: id.to_string() };
        let described = with_timeout("DescribeConfigs", overrides(admin, &[resource], RATES)).await;
        let (_, entries) = described.ok()?.pop()?;
        let rates = entries.into_iter().filter_map(|entry| entry.value?.parse::<i64>().ok());
        Some((id, rates.min()?))
    };
    join_all(brokers.iter().copied().map(broker_rate)).await.into_iter().flatten().collect()
}

/// Removes all reassignment throttles. Does nothing and returns false if a reassignment is in
/// progress.
///
/// # Errors
/// Fails if the cluster does not respond or rejects a request.
pub async fn remove_if_idle(admin: &Admin) -> Result<bool, Error> {
    if !admin.list_partition_reassignments(None).await?.is_empty() {
        return Ok(false);
    }
    remove_completed(admin, &BTreeSet::new()).await
}

/// Removes the throttle from the `own` partitions that have finished moving, or from all partitions
/// if no reassignment is in progress. Ongoing reassignments stay throttled. Returns false if a
/// partition that is not moving is still throttled.
///
/// A reassignment throttle lists individual replicas. If no topic has such a list, the broker rates
/// were set by an operator and are kept.
///
/// # Errors
/// Fails if the cluster does not respond or rejects a request.
pub async fn remove_completed(
    admin: &Admin,
    own: &BTreeSet<TopicPartition>,
) -> Result<bool, Error> {
    // Read the lists first. Otherwise, a reassignment that starts while the lists are being read
    // would lose its throttle.
    let lists = lists(admin).await?;
    let moving: HashMap<_, _> =
        admin.list_partition_reassignments(None).await?.into_iter().collect();
    let has_ended = |key: &TopicPartition| !moving.contains_key(key);
    let is_removed =
        |key: &TopicPartition| moving.is_empty() || (own.contains(key) && has_ended(key));
    let removal = Removal::new(&lists, is_removed);
    if !removal.topics.is_empty() {
        // The user might not be authorized to see the throttled replica list for every topic being
        // moved.
        let is_busy = |id: i32| moving.values().any(|item| item.replicas.contains(&id));
        apply_removal(admin, &removal, |id| removal.needs_rate(id) || is_busy(id)).await?;
    }
    Ok(Removal::new(&lists, |key| has_ended(key) && !is_removed(key)).topics.is_empty())
}

/// Removes all broker rates and all lists of individual replicas, even while reassignments are in
/// progress.
///
/// # Errors
/// Fails if the cluster does not respond or rejects a request.
pub async fn remove(admin: &Admin) -> Result<(), Error> {
    let removal = Removal::new(&lists(admin).await?, |_| true);
    apply_removal(admin, &removal, |_| false).await
}

async fn apply_removal(
    admin: &Admin,
    removal: &Removal,
    keeps_rate: impl Fn(i32) -> bool,
) -> Result<(), Error> {
    // Remove the lists last, because a retry uses them to detect that cleanup is still needed.
    let broker_rate = |id: i32| async move {
        let removal = [alteration(Broker, id, &RATES, &AlterConfigOp::Delete)];
        with_timeout("IncrementalAlterConfigs", alter(admin, &removal)).await
    };
    let mut brokers: Vec<i32> = admin.cluster().metadata().nodes.keys().copied().collect();
    brokers.retain(|id| !keeps_rate(*id));
    for outcome in join_all(brokers.into_iter().map(broker_rate)).await {
        // A rate left on an unresponsive broker has no effect once the lists are gone.
        if let Err(error @ Error::Api(_)) = outcome {
            return Err(error);
        }
    }
    alter_topics(admin, &removal.topics).await
}

/// Fetches the throttled replica lists of all topics that the user may describe.
async fn lists(admin: &Admin) -> Result<Vec<ThrottledReplicas>, Error> {
    let image = admin.cluster().refresh(Topics::All).await?;
    let names = image.topics.keys();
    let topics: Vec<_> =
        names.map(|name| ConfigResource { kind: Topic, name: name.to_string() }).collect();
    let mut lists = Vec::new();
    for (topic, entries) in overrides(admin, &topics, REPLICAS).await? {
        let list = |entry: ConfigEntry| {
            Some(ThrottledReplicas { topic: topic.clone(), key: entry.name, value: entry.value? })
        };
        lists.extend(entries.into_iter().filter_map(list));
    }
    Ok(lists)
}

/// Fetches the dynamic per-resource overrides of two settings, for the resources that the user may
/// describe.
async fn overrides(
    admin: &Admin,
    resources: &[ConfigResource],
    keys: [&str; 2],
) -> Result<Vec<(String, Vec<ConfigEntry>)>, Error> {
    let keys = Some(keys.map(str::to_owned).into());
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let is_override = |entry: &ConfigEntry| {
        matches!(entry.source, ConfigSource::DynamicTopic | ConfigSource::DynamicBroker)
    };
    let described = admin.describe_configs(resources, &options).await?.into_iter();
    let own = described.map(|(resource, entries)| {
        (resource.name, entries.into_iter().flatten().filter(is_override).collect())
    });
    Ok(own.collect())
}

/// Alters topic configs, ignoring topics that were deleted in the meantime.
async fn alter_topics(admin: &Admin, alterations: &[ConfigAlteration]) -> Result<(), Error> {
    for alterations in alterations.chunks(super::PARTITIONS_PER_REQUEST_MAX) {
        for (_, outcome) in admin.alter_configs(alterations, false).await? {
            match outcome {
                Err(error) if error.code == ErrorCode::UnknownTopicOrPartition => {}
                outcome => outcome?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moves::fixture::key;

    #[test]
    fn ongoing_move_keeps_its_sources() {
        let in_progress = [(
            key(0),
            PartitionReassignment { replicas: vec![1, 2, 4], adding: vec![4], removing: vec![1] },
        )];
        let proposed = [(key(0), vec![2, 5]), (key(10), vec![3, 1])];
        let current = [(key(0), vec![1, 2, 4]), (key(10), vec![1])];
        let transfers = Transfers::new(&in_progress, &proposed, &current);
        let lists = ["0:1,0:2,10:1", "0:5,10:3"].map(|list| AlterConfigOp::Set(list.to_owned()));
        let expected: Vec<_> = REPLICAS.map(str::to_owned).into_iter().zip(lists).collect();
        assert_eq!(transfers.topic_alterations()[0].changes, expected);
        assert_eq!(transfers.brokers(), BTreeSet::from([1, 2, 3, 5]));
    }

    #[test]
    fn rates_have_units_and_are_positive() {
        let rates = ["1000", "50MB", " 1.5 gb/s", "2k"].map(rate);
        assert_eq!(rates, [1000, 50_000_000, 1_500_000_000, 2000].map(Some));
        assert_eq!(["", "0", "-1", "fast", "5 MiB", "inf", "1e30", "5é"].map(rate), [None; 8]);
    }
}
