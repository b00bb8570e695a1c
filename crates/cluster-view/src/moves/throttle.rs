//! Limits while replicas move (KIP-73): a rate on each broker, and on each topic the replicas that it applies to.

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

use self::removal::{List, Removal};
use super::{Placement, Plan};
use crate::patience::within;

/// Keys of a broker's rates as a leader and as a follower, in bytes a second.
pub const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
/// Keys of a topic's replicas that are throttled as leaders and as followers.
pub const REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Brokers that send and receive the records of each partition that moves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfers(BTreeMap<TopicPartition, [BTreeSet<i32>; 2]>);

impl Transfers {
    /// Transfers of the moves under way, and of partitions that are to go from their `present` replicas to the `proposed`.
    #[must_use]
    pub fn new(
        under_way: &[(TopicPartition, PartitionReassignment)],
        proposed: &[(TopicPartition, Vec<i32>)],
        present: &[(TopicPartition, Vec<i32>)],
    ) -> Self {
        let mut transfers = Self::default();
        for (key, PartitionReassignment { replicas, adding, .. }) in under_way {
            transfers.add(key, replicas.iter().copied().filter(|id| !adding.contains(id)), adding);
        }
        let present: HashMap<_, _> = present.iter().map(|(key, ids)| (key, ids)).collect();
        for (key, replicas) in proposed {
            transfers.add(key, present.get(key).copied().into_iter().flatten().copied(), replicas);
        }
        transfers
    }

    /// Lists the replicas on their topics.
    #[must_use]
    pub fn of_topics(&self) -> Vec<ConfigAlteration> {
        // Sorted as text, as Kafka's tool has them.
        let mut by_topic: BTreeMap<&str, [BTreeSet<String>; 2]> = BTreeMap::new();
        for (key, sides) in &self.0 {
            for (list, side) in by_topic.entry(&key.topic).or_default().iter_mut().zip(sides) {
                list.extend(side.iter().map(|broker| format!("{}:{broker}", key.partition)));
            }
        }
        let set = |list: BTreeSet<String>| AlterConfigOp::Set(Vec::from_iter(list).join(","));
        let of_topic = |(topic, lists): (&str, [BTreeSet<String>; 2])| ConfigAlteration {
            resource: ConfigResource { kind: Topic, name: topic.to_owned() },
            changes: REPLICAS.map(str::to_owned).into_iter().zip(lists.map(set)).collect(),
        };
        by_topic.into_iter().map(of_topic).collect()
    }

    /// All brokers that send or receive.
    #[must_use]
    pub fn brokers(&self) -> BTreeSet<i32> {
        self.0.values().flatten().flatten().copied().collect()
    }

    /// Adds a move to `target`. The sources of one that is known already stay its sources.
    fn add(&mut self, key: &TopicPartition, sources: impl Iterator<Item = i32>, target: &[i32]) {
        let new = || [sources.collect(), BTreeSet::new()];
        let [sources, destinations] = self.0.entry(key.clone()).or_insert_with(new);
        *destinations = target.iter().copied().filter(|id| !sources.contains(id)).collect();
    }
}

/// Bytes a second, from a text such as `50MB`, `1.5 GB/s` or `1000000`. `None` unless it is at least one.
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

/// The same change to several keys of a topic or a broker.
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
/// The first refusal, or a broker does not answer.
pub async fn alter(admin: &Admin, alterations: &[ConfigAlteration]) -> Result<(), Error> {
    for (_, outcome) in admin.alter_configs(alterations, false).await? {
        outcome?;
    }
    Ok(())
}

/// Throttles the moves of a plan and those under way. Brokers that are down cannot be told, and copy nothing.
pub(super) async fn set(
    admin: &Admin,
    placement: &Placement,
    plan: &Plan,
    rate: i64,
) -> Result<(), Error> {
    let mut transfers = Transfers::default();
    for (key, partition) in placement.moving() {
        transfers.add(key, partition.origin().into_iter(), &partition.adding);
    }
    for one in &plan.moves {
        transfers.add(&one.partition, one.from.iter().copied(), &one.to);
    }
    alter_topics(admin, &transfers.of_topics()).await?;
    let answers = |id: &i32| placement.brokers.get(id).is_some_and(super::Broker::answers);
    let limit = AlterConfigOp::Set(rate.to_string());
    let brokers = transfers.brokers().into_iter().filter(answers);
    alter(admin, &brokers.map(|id| alteration(Broker, id, &RATES, &limit)).collect::<Vec<_>>())
        .await
}

/// The rate of each of these brokers that has one of its own and tells it in time.
pub async fn rates(admin: &Admin, brokers: &[i32]) -> BTreeMap<i32, i64> {
    let of_broker = |id: i32| async move {
        let resource = ConfigResource { kind: Broker, name: id.to_string() };
        let described = within("DescribeConfigs", own_values(admin, &[resource], RATES)).await;
        let (_, entries) = described.ok()?.pop()?;
        let rates = entries.into_iter().filter_map(|entry| entry.value?.parse::<i64>().ok());
        Some((id, rates.min()?))
    };
    join_all(brokers.iter().copied().map(of_broker)).await.into_iter().flatten().collect()
}

/// Removes the throttle of all moves, unless one is under way. Returns false in that case.
///
/// # Errors
/// The cluster does not answer, or refuses.
pub async fn remove_if_idle(admin: &Admin) -> Result<bool, Error> {
    if !admin.list_partition_reassignments(None).await?.is_empty() {
        return Ok(false);
    }
    remove_ended(admin, &BTreeSet::new()).await
}

/// Removes the throttle of these partitions if their moves have ended, and of all others if no move is under way. Moves
/// that go on keep theirs. Returns false if a partition that does not move stays throttled.
///
/// A throttle of moves lists single replicas. Where no topic does, the rates are an operator's own, and stay.
///
/// # Errors
/// The cluster does not answer, or refuses.
pub async fn remove_ended(admin: &Admin, own: &BTreeSet<TopicPartition>) -> Result<bool, Error> {
    // In the other order, a move that begins while the lists are read would lose its throttle.
    let lists = lists(admin).await?;
    let moving: HashMap<_, _> =
        admin.list_partition_reassignments(None).await?.into_iter().collect();
    let has_ended = |key: &TopicPartition| !moving.contains_key(key);
    let goes = |key: &TopicPartition| moving.is_empty() || (own.contains(key) && has_ended(key));
    let removal = Removal::of(&lists, goes);
    if !removal.topics.is_empty() {
        // The user may not see the list of each topic that moves.
        let is_busy = |id: i32| moving.values().any(|one| one.replicas.contains(&id));
        carry_out(admin, &removal, |id| removal.needs_rate(id) || is_busy(id)).await?;
    }
    Ok(Removal::of(&lists, |key| has_ended(key) && !goes(key)).topics.is_empty())
}

/// Removes the rates of all brokers and the lists of single replicas, also while moves are under way.
///
/// # Errors
/// The cluster does not answer, or refuses.
pub async fn remove(admin: &Admin) -> Result<(), Error> {
    let removal = Removal::of(&lists(admin).await?, |_| true);
    carry_out(admin, &removal, |_| false).await
}

async fn carry_out(
    admin: &Admin,
    removal: &Removal,
    keeps_rate: impl Fn(i32) -> bool,
) -> Result<(), Error> {
    // The lists go last: by them a later attempt knows that there is something to remove.
    let of_broker = |id: i32| async move {
        let removal = [alteration(Broker, id, &RATES, &AlterConfigOp::Delete)];
        within("IncrementalAlterConfigs", alter(admin, &removal)).await
    };
    let mut brokers: Vec<i32> = admin.cluster().metadata().nodes.keys().copied().collect();
    brokers.retain(|id| !keeps_rate(*id));
    for outcome in join_all(brokers.into_iter().map(of_broker)).await {
        // The rate of a broker that does not answer applies to no replica once the lists are gone.
        if let Err(refusal @ Error::Api(_)) = outcome {
            return Err(refusal);
        }
    }
    alter_topics(admin, &removal.topics).await
}

/// The lists of throttled replicas, of all topics that the user may describe.
async fn lists(admin: &Admin) -> Result<Vec<List>, Error> {
    let image = admin.cluster().refresh(Topics::All).await?;
    let names = image.topics.keys();
    let topics: Vec<_> =
        names.map(|name| ConfigResource { kind: Topic, name: name.to_string() }).collect();
    let mut lists = Vec::new();
    for (topic, entries) in own_values(admin, &topics, REPLICAS).await? {
        let list = |entry: ConfigEntry| {
            Some(List { topic: topic.clone(), key: entry.name, value: entry.value? })
        };
        lists.extend(entries.into_iter().filter_map(list));
    }
    Ok(lists)
}

/// Values of two keys that are set on the resources themselves, of those that the user may describe.
async fn own_values(
    admin: &Admin,
    resources: &[ConfigResource],
    keys: [&str; 2],
) -> Result<Vec<(String, Vec<ConfigEntry>)>, Error> {
    let keys = Some(keys.map(str::to_owned).into());
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let is_own = |entry: &ConfigEntry| {
        matches!(entry.source, ConfigSource::DynamicTopic | ConfigSource::DynamicBroker)
    };
    let described = admin.describe_configs(resources, &options).await?.into_iter();
    let own = described.map(|(resource, entries)| {
        (resource.name, entries.into_iter().flatten().filter(is_own).collect())
    });
    Ok(own.collect())
}

/// Alters topics, but for those that were deleted meanwhile.
async fn alter_topics(admin: &Admin, alterations: &[ConfigAlteration]) -> Result<(), Error> {
    for alterations in alterations.chunks(super::PARTITIONS_A_REQUEST_MAX) {
        for (_, outcome) in admin.alter_configs(alterations, false).await? {
            match outcome {
                Err(refusal) if refusal.code == ErrorCode::UnknownTopicOrPartition => {}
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
    fn sources_of_a_move_under_way_stay_sources() {
        let under_way = [(
            key(0),
            PartitionReassignment { replicas: vec![1, 2, 4], adding: vec![4], removing: vec![1] },
        )];
        let proposed = [(key(0), vec![2, 5]), (key(10), vec![3, 1])];
        let present = [(key(0), vec![1, 2, 4]), (key(10), vec![1])];
        let transfers = Transfers::new(&under_way, &proposed, &present);
        let lists = ["0:1,0:2,10:1", "0:5,10:3"].map(|list| AlterConfigOp::Set(list.to_owned()));
        let expected: Vec<_> = REPLICAS.map(str::to_owned).into_iter().zip(lists).collect();
        assert_eq!(transfers.of_topics()[0].changes, expected);
        assert_eq!(transfers.brokers(), BTreeSet::from([1, 2, 3, 5]));
    }

    #[test]
    fn rates_have_units_and_are_positive() {
        let rates = ["1000", "50MB", " 1.5 gb/s", "2k"].map(rate);
        assert_eq!(rates, [1000, 50_000_000, 1_500_000_000, 2000].map(Some));
        assert_eq!(["", "0", "-1", "fast", "5 MiB", "inf", "1e30", "5é"].map(rate), [None; 8]);
    }
}
