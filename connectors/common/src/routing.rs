//! Predicts the names that a sink's transforms give to its topics. Performs no I/O.
//!
//! A task sees only its own partitions, so its records do not reveal that another task writes a
//! different topic to the same target. The configuration does, and every task reads it alike.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_api::config::Properties;
use ottla_connect_api::data::SchemaAndValue;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::transform::{Predicate, Transform};
use ottla_connect_api::{ConnectError, RecordPosition};

use crate::transforms::{Step, Transforms};

/// A sink's topics, and the transforms that rename them.
pub struct TopicRouting {
    topics: BTreeSet<String>,
    routers: Vec<Router>,
}

/// Whether other topics get the same name as a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sharing {
    Never,
    /// The answer depends on the other topics' records.
    Possible,
    Always,
}

struct Router {
    /// `None` if the new name comes from the record's value.
    transform: Option<Box<dyn Transform>>,
    predicate: Option<Predicate>,
    is_negated: bool,
}

impl TopicRouting {
    /// Reads `topics` and `transforms`.
    ///
    /// # Errors
    /// Fails if the settings of a transform or predicate are invalid.
    pub fn new(config: &Properties) -> Result<TopicRouting, ConnectError> {
        let topics = config.get("topics").into_iter().flat_map(|list| list.split(','));
        let steps = Transforms::new(config)?.steps;
        let routers = steps.into_iter().filter_map(|step| Router::new(step).transpose());
        Ok(TopicRouting {
            topics: topics
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            routers: routers.collect::<Result<_, _>>()?,
        })
    }

    /// Adds topics that `topics.regex` has matched.
    pub fn add_topics(&mut self, topics: &[String]) {
        self.topics.extend(topics.iter().cloned());
    }

    /// Returns each topic with its name after transforms, unless that name depends on the record.
    pub fn fixed_names(&self) -> Vec<(&str, String)> {
        let names = self.topics.iter().filter_map(|topic| {
            let mut names = self.names(topic, None).filter(|names| names.len() == 1)?;
            Some((topic.as_str(), names.pop_first()?))
        });
        names.collect()
    }

    /// Returns whether a record with this timestamp, from a topic other than `topic`, can get a name
    /// that satisfies `collides`.
    pub fn sharing(
        &self,
        topic: &str,
        timestamp: Option<i64>,
        collides: impl Fn(&str) -> bool,
    ) -> Sharing {
        let others = self.topics.iter().filter(|other| *other != topic);
        let sharings = others.map(|other| match self.names(other, timestamp) {
            Some(names) if !names.iter().any(|name| collides(name)) => Sharing::Never,
            Some(names) if names.len() == 1 => Sharing::Always,
            _ => Sharing::Possible,
        });
        sharings.max().unwrap_or(Sharing::Never)
    }

    /// Warns about topics whose keys share a target. `keyed_target` describes the target for a name
    /// after transforms, or returns `None` if its records do not replace each other by key.
    pub fn warn_about_shared_keys(&self, keyed_target: impl Fn(&str) -> Option<String>) {
        let mut by_target: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (topic, name) in self.fixed_names() {
            let Some(target) = keyed_target(&name) else { continue };
            by_target.entry(target).or_default().push(topic);
        }
        for (target, topics) in by_target.into_iter().filter(|(_, topics)| topics.len() > 1) {
            let topics = topics.join(", ");
            ottla_connect_warnings::warn(
                &format!("keys in {target}"),
                format_args!(
                    "the topics {topics} share {target}, so their records replace each other if \
                     they have the same key; hint: keys must be unique across these topics"
                ),
            );
        }
    }

    /// Returns the names that a topic's records can get, or `None` if they cannot be predicted.
    fn names(&self, topic: &str, timestamp: Option<i64>) -> Option<BTreeSet<String>> {
        let mut names = BTreeSet::from([topic.to_owned()]);
        for router in &self.routers {
            for name in std::mem::take(&mut names) {
                let record =
                    ConnectRecord { timestamp, ..ConnectRecord::new(name, SchemaAndValue::NULL) };
                let applies = router.applies_to(&record);
                if applies != Some(true) {
                    names.insert(record.topic.clone());
                }
                if applies != Some(false) {
                    let routed = router.transform.as_ref()?.apply(record).ok()?;
                    names.extend(routed.map(|record| record.topic));
                }
            }
        }
        Some(names)
    }
}

impl Router {
    /// Returns `None` for a transform that does not affect where records go.
    fn new(step: Step) -> Result<Option<Router>, ConnectError> {
        let Step { plugin, settings, predicate, is_negated } = step;
        let routes_by_field = settings.get("route.by.field").is_some_and(|name| !name.is_empty());
        let transform = match plugin.class().rsplit('.').next().unwrap_or_default() {
            "EventRouter" => None,
            "ExtractNewRecordState" if routes_by_field => None,
            name if name.ends_with("Router") || name == "Filter" => Some(plugin.create(&settings)?),
            _ => return Ok(None),
        };
        Ok(Some(Router { transform, predicate, is_negated }))
    }

    /// Returns `None` if the answer depends on more than the record's topic.
    fn applies_to(&self, record: &ConnectRecord) -> Option<bool> {
        match &self.predicate {
            None => Some(true),
            Some(predicate @ Predicate::TopicNameMatches(_)) => {
                Some(predicate.test(record) != self.is_negated)
            }
            Some(_) => None,
        }
    }
}

/// Returns the positions of records that no transform has renamed, with which `SinkTask::put` can
/// call `SinkTask::put_from`.
///
/// # Errors
/// Fails if a record was not read from Kafka.
pub fn own_positions(records: &[ConnectRecord]) -> Result<Vec<RecordPosition>, ConnectError> {
    let position = |record: &ConnectRecord| {
        let topic = record.topic.as_str().into();
        Some(RecordPosition { topic, partition: record.partition?, offset: record.offset? })
    };
    let positions: Option<_> = records.iter().map(position).collect();
    positions.ok_or_else(|| ConnectError::connect("a record has no offset"))
}

#[cfg(test)]
mod tests {
    use ottla_connect_warnings::Warnings;

    use super::*;

    const MERGE: &str = "~type=RegexRouter ~regex=app.* ~replacement=logs";

    fn routing(settings: &str) -> TopicRouting {
        let settings = format!("topics=app1,app2 transforms=r {MERGE} {settings}");
        let settings = settings.replace('~', "transforms.r.");
        let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
        let config = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        TopicRouting::new(&config).expect("valid")
    }

    #[test]
    fn a_name_is_shared_only_if_another_topic_can_get_it() {
        use Sharing::{Always, Never, Possible};

        let by_name = "~predicate=p predicates.p.type=TopicNameMatches predicates.p.pattern=app1";
        for (settings, routed, expected) in [
            ("", "logs", Always),
            ("topics=app1", "logs", Never),
            ("topics=app1,other", "logs", Never),
            ("topics=app1,logs", "logs", Always),
            ("~regex=app(.) ~replacement=logs$1", "logs1", Never),
            (by_name, "logs", Never),
            ("~predicate=p predicates.p.type=HasHeaderKey predicates.p.name=h", "logs", Possible),
            ("~type=TimestampRouter", "app1-19700101", Never),
            ("~type=TimestampRouter ~topic.format=${timestamp}", "19700101", Always),
            ("~type=io.debezium.transforms.outbox.EventRouter", "orders", Possible),
        ] {
            let sharing = routing(settings).sharing("app1", Some(0), |name| name == routed);
            assert_eq!(sharing, expected, "{settings}");
        }
    }

    #[tokio::test]
    async fn only_topics_with_one_target_draw_a_warning() {
        for (settings, count) in [("", 1), ("topics=app1,other", 0), ("~type=TimestampRouter", 0)] {
            let warnings = Warnings::new("task");
            let check =
                async { routing(settings).warn_about_shared_keys(|name| Some(name.into())) };
            warnings.scope(check).await;
            assert_eq!(warnings.list().len(), count, "{settings}");
        }
    }
}
