//! Data flow around a topic: the groups, queries and connectors that write or read it, and their
//! upstream and downstream topics.

mod backlog;
mod derived;
mod record_status;
mod sources;

pub use self::backlog::backlog;
pub use self::derived::{DerivedRecord, DerivedRecords, Evidence};
pub use self::record_status::RecordStatus;
use crate::groups::{Group, Position};
use crate::services::connect::{Connector, FAILED, Failure};
use crate::services::sql::{Catalog, Query};

/// The writers and readers of a topic.
#[derive(Debug, Default)]
pub struct Flow {
    pub writers: Vec<Neighbor>,
    pub readers: Vec<Neighbor>,
    /// The SQL server's catalog. Empty if the server did not respond.
    pub catalog: Catalog,
    /// Reasons why the lists may be incomplete.
    pub gaps: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeighborKind {
    Group,
    Query,
    Connector,
}

/// A writer or reader of a topic.
#[derive(Clone, Debug)]
pub struct Neighbor {
    pub kind: NeighborKind,
    pub name: String,
    pub state: String,
    pub has_failed: bool,
    /// Input topics. Unknown for a group.
    pub inputs: Vec<String>,
    /// Output topics. Unknown for a group.
    pub outputs: Vec<String>,
    /// A reader's positions in the topic.
    pub positions: Vec<Position>,
    /// A connector's task failures.
    failures: Vec<Failure>,
    /// The consumer group of a query or sink.
    group: Option<String>,
}

impl Flow {
    /// Finds the writers and readers of `topic`. `groups` are the groups that consume the topic,
    /// and each connector is paired with its active topics. The group of a query or sink is not
    /// listed separately.
    fn new(
        topic: &str,
        mut groups: Vec<Group>,
        connectors: &[(Connector, Vec<String>)],
        catalog: Catalog,
    ) -> Self {
        let mut flow = Self::default();
        let queries = catalog.queries.iter().map(Neighbor::from_query);
        for mut item in queries
            .chain(connectors.iter().map(|(item, used)| Neighbor::from_connector(item, used)))
        {
            if item.outputs.iter().any(|output| output == topic) {
                flow.writers.push(item.clone());
            }
            let own = groups.iter().position(|group| item.group.as_ref() == Some(&group.id));
            if item.inputs.iter().any(|input| input == topic) {
                item.positions =
                    own.map(|index| groups.remove(index).positions).unwrap_or_default();
                flow.readers.push(item);
            }
        }
        flow.readers.splice(..0, groups.into_iter().map(Neighbor::from_group));
        Self { catalog, ..flow }
    }
}

impl Neighbor {
    /// Returns the total lag across the topic's partitions in which this reader has an offset.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.positions.iter().filter_map(Position::lag).reduce(i64::saturating_add)
    }

    fn new(kind: NeighborKind, name: &str, state: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            state: state.to_owned(),
            has_failed: false,
            inputs: Vec::new(),
            outputs: Vec::new(),
            positions: Vec::new(),
            failures: Vec::new(),
            group: None,
        }
    }

    fn from_group(group: Group) -> Self {
        Self {
            positions: group.positions,
            ..Self::new(NeighborKind::Group, &group.id, &group.state)
        }
    }

    fn from_query(query: &Query) -> Self {
        let view = query.view.as_ref().and_then(|view| view.materialization.as_ref());
        let state = view.map_or(&query.state, |view| &view.status);
        Self {
            has_failed: query.has_failed(),
            inputs: query.topics(),
            outputs: query.sinks.iter().map(|sink| sink.topic.clone()).collect(),
            group: Some(query.group.clone()),
            ..Self::new(NeighborKind::Query, &query.id, state)
        }
    }

    fn from_connector(connector: &Connector, used: &[String]) -> Self {
        let failures: Vec<_> = connector.failures().map(|(_, failure)| failure.clone()).collect();
        let (inputs, outputs) = match connector.group {
            Some(_) => {
                (connector.read_topics(used), connector.dead_letter_topic.iter().cloned().collect())
            }
            None => (Vec::new(), used.to_vec()),
        };
        Self {
            has_failed: connector.state() == FAILED,
            inputs,
            outputs,
            failures,
            group: connector.group.clone(),
            ..Self::new(NeighborKind::Connector, &connector.name, connector.state())
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use super::*;
    use crate::groups::GroupKind;

    #[test]
    fn sinks_replace_their_consumer_groups() {
        let group = |id: &str| {
            let position = Position::new(TopicPartition::new("t", 0));
            let positions = vec![Position { committed: Some(1), log: Some(0..5), ..position }];
            Group { positions, ..Group::new(id.to_owned(), GroupKind::Classic) }
        };
        let named = |name: &str| Connector { name: name.to_owned(), ..Connector::default() };
        let sink = Connector {
            group: Some("connect-out".to_owned()),
            topics: vec!["t".to_owned()],
            ..named("out")
        };
        let connectors =
            [(sink, Vec::new()), (named("in"), vec!["t".to_owned()]), (named("other"), Vec::new())];
        let flow =
            Flow::new("t", vec![group("connect-out"), group("g")], &connectors, Catalog::default());
        let summarize = |all: &[Neighbor]| {
            all.iter().map(|item| (item.name.clone(), item.lag())).collect::<Vec<_>>()
        };
        assert_eq!(summarize(&flow.writers), [("in".to_owned(), None)]);
        assert_eq!(
            summarize(&flow.readers),
            [("g".to_owned(), Some(4)), ("out".to_owned(), Some(4))]
        );
    }
}
