//! How a relation's rows are distributed across partitions, and the steps that co-partition the
//! sides of a join.
//!
//! A task sees one partition of each input, so a join finds a match only if both sides hash the
//! same bytes for the same key, and an aggregation is complete only if equal keys are in the same
//! partition. Every relation carries its [`Partitioning`], and the planner repartitions any input
//! that does not meet the requirement.
//!
//! Version 1 plans considered each join's sources in isolation. They keep their original steps,
//! because their state depends on those steps. [`Relation::mispartitioned_topics`] finds the joins
//! in such plans that miss matches.

use std::sync::Arc;

use super::{PlanVersion, Planner, Relation, Step};
use crate::catalog::Source;
use crate::parser::syntax::SourceKind;

/// The setting that makes a stream-table join load a repartitioned table before it processes the stream.
///
/// With multiple threads or servers, a repartition topic is not written in timestamp order. Without
/// this setting, a stream record could then be processed before an older table row.
pub const TABLE_FIRST: &str = "ksql.join.table.first";

/// The setting that makes a windowed aggregation repartition a source with
/// [`Partitioning::Unknown`] even though it groups by the key. It is off by default, because with
/// multiple threads or servers, backlogged records would be dropped as late.
pub const REPARTITION_WINDOWS: &str = "ksql.window.repartition.source";

/// The setting that gives all sources [`Partitioning::Unknown`] and implies [`REPARTITION_WINDOWS`].
/// After a topic has gained partitions, a key's older and newer records are in different partitions.
///
/// If it is not set, a new join repartitions its sources if they are not co-partitioned.
pub const REPARTITION_SOURCES: &str = "ksql.repartition.sources";

impl Planner<'_> {
    /// Returns true if [`REPARTITION_SOURCES`] is on.
    pub(super) fn repartitions_sources(&self) -> bool {
        self.settings.get(REPARTITION_SOURCES).is_some_and(|on| on.eq_ignore_ascii_case("true"))
    }
}

/// The bytes that are hashed to determine a row's partition.
#[derive(Clone)]
pub enum Partitioning {
    /// The key, serialized in this source's key format.
    Format(Arc<Source>),
    /// The key in the engine's internal format.
    Internal,
    /// The keys in this source's topic contain a schema ID, or the topic has gained partitions. A
    /// query cannot compute a key's partition, and equal keys may be in different partitions.
    Unknown(Arc<Source>),
    /// The key has changed since the rows were partitioned.
    Rekeyed,
}

impl Partitioning {
    /// Returns the partitioning of a source's topic.
    pub(super) fn for_source(source: &Arc<Source>, is_unknown: bool) -> Self {
        if is_unknown || source.format.key.kind.uses_registry() {
            Self::Unknown(Arc::clone(source))
        } else {
            Self::Format(Arc::clone(source))
        }
    }

    /// Returns true if equal keys are in the same partition and a query can compute which one.
    pub(super) fn is_known(&self) -> bool {
        matches!(self, Self::Format(_) | Self::Internal)
    }

    /// Returns true if equal keys of the same type have the same partition number in both.
    fn matches(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Format(one), Self::Format(other)) => one.format.key == other.format.key,
            (Self::Internal, Self::Internal) => true,
            _ => false,
        }
    }

    fn topic(&self) -> Option<&str> {
        match self {
            Self::Format(source) | Self::Unknown(source) => Some(&source.format.topic),
            Self::Internal | Self::Rekeyed => None,
        }
    }
}

/// The inputs of a join, which must all put a key into the same partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinInputs {
    /// The topics that are joined as their producers partitioned them, unless their keys are windowed.
    pub topics: Vec<String>,
    /// The remaining topics that are joined in this way. Only a part of their keys is hashed.
    pub windowed_topics: Vec<String>,
    /// Whether the query itself partitions an input, with Java's default partitioner.
    pub has_repartitioned_input: bool,
}

impl JoinInputs {
    fn add(&mut self, side: &Relation) {
        match &*side.step {
            Step::Source(source) if source.format.window.is_some() => {
                self.windowed_topics.push(source.format.topic.clone());
            }
            Step::Source(source) => self.topics.push(source.format.topic.clone()),
            Step::Repartition { .. } | Step::Rekey(..) => self.has_repartitioned_input = true,
            Step::ForeignKeyJoin { left, .. } => self.add(left),
            step => step.inputs().into_iter().for_each(|input| self.add(input)),
        }
    }
}

/// The two sides of a key-based join.
pub(super) struct Copartitioned {
    pub left: Relation,
    pub right: Relation,
    /// The key format for the join's stores and repartition topics.
    pub by: Partitioning,
}

impl Copartitioned {
    /// Repartitions the sides of a query's `join_number`th join where necessary.
    pub fn new(left: Relation, right: Relation, join_number: usize, version: PlanVersion) -> Self {
        let left_topic = topic_name(&left, &right, "Left", join_number);
        let right_topic = topic_name(&right, &right, "Right", join_number);
        let by = common_partitioning(&left, &right);
        let are_sources = left.source().is_some() && right.source().is_some();
        if version == PlanVersion::V1 && !are_sources {
            // Kafka Streams repartitions the rekeyed sides, and the others stay where they are.
            let source = left.source().or(right.source()).cloned();
            return Self {
                left,
                right,
                by: source.map_or(Partitioning::Internal, Partitioning::Format),
            };
        }
        let mut left = left.partitioned_by(&by, left_topic.clone(), version);
        let mut right = right.partitioned_by(&by, right_topic.clone(), version);
        if version > PlanVersion::V1 {
            if left.overtakes(&right) {
                left = left.repartitioned(&by, left_topic, version);
            } else if right.overtakes(&left) {
                right = right.repartitioned(&by, right_topic, version);
            }
        }
        Self { left, right, by }
    }

    /// Returns the partitioning of the join's result.
    pub fn partitioning(&self) -> Partitioning {
        self.left.partitioning_in_join(&self.by).clone()
    }
}

/// Chooses a join's partitioning so that one side needs no repartitioning, if possible.
fn common_partitioning(left: &Relation, right: &Relation) -> Partitioning {
    // A table that is read directly is not overtaken by the stream that looks up its rows.
    let keeps_right = match left.partitioning {
        Partitioning::Rekeyed => true,
        _ => {
            left.source().is_none()
                && left.kind == SourceKind::Stream
                && right.kind == SourceKind::Table
        }
    };
    if keeps_right && right.partitioning.is_known() {
        right.partitioning.clone()
    } else if left.partitioning.is_known() {
        left.partitioning.clone()
    } else {
        Partitioning::Internal
    }
}

/// Returns the repartition topic prefix for one side of a join.
fn topic_name(relation: &Relation, right: &Relation, side: &str, join_number: usize) -> String {
    let join = if join_number > 1 { format!("Join{join_number}") } else { "Join".to_owned() };
    match relation.kind {
        SourceKind::Stream if right.kind == SourceKind::Table => join,
        SourceKind::Stream => format!("{join}-{}", side.to_lowercase()),
        SourceKind::Table if join_number > 1 => format!("{join}-{side}SourceKeyed-SelectKey"),
        SourceKind::Table => format!("{side}SourceKeyed-SelectKey"),
    }
}

impl Relation {
    /// Returns the source, if the rows come directly from one.
    pub(crate) fn source(&self) -> Option<&Arc<Source>> {
        match &*self.step {
            Step::Source(source) => Some(source),
            _ => None,
        }
    }

    /// Repartitions the rows through the topic `name`, unless their partitioning is known.
    pub(super) fn with_known_partitioning(self, name: &str, version: PlanVersion) -> Self {
        if self.partitioning.is_known() {
            return self;
        }
        self.partitioned_by(&Partitioning::Internal, name.to_owned(), version)
    }

    fn partitioned_by(self, by: &Partitioning, name: String, version: PlanVersion) -> Self {
        if self.partitioning.matches(by) {
            return self;
        }
        self.repartitioned(by, name, version)
    }

    /// Returns true if this stream directly reads a topic that the other side reads through a
    /// repartition topic. The same task would then both write and read that repartition topic, and
    /// the direct records would arrive long before their matches.
    fn overtakes(&self, other: &Self) -> bool {
        let repartitioned = other.topics(true);
        self.kind == SourceKind::Stream
            && self.topics(false).iter().any(|topic| repartitioned.contains(topic))
    }

    /// Returns the source topics whose records pass through a repartition topic, or those whose records do not.
    fn topics(&self, are_repartitioned: bool) -> Vec<&str> {
        match &*self.step {
            Step::Source(_) if are_repartitioned => Vec::new(),
            Step::Source(source) => vec![&source.format.topic],
            Step::Repartition { input, .. } if are_repartitioned => {
                [input.topics(true), input.topics(false)].concat()
            }
            Step::Repartition { .. } => Vec::new(),
            step => step
                .inputs()
                .into_iter()
                .flat_map(|input| input.topics(are_repartitioned))
                .collect(),
        }
    }

    fn repartitioned(self, by: &Partitioning, name: String, version: PlanVersion) -> Self {
        let mut input = self.clone();
        if version > PlanVersion::V1 && input.source().is_some() {
            // A table's records need no store before they are repartitioned.
            input.kind = SourceKind::Stream;
        }
        Self { partitioning: by.clone(), ..self }.with_step(Step::Repartition {
            input,
            name,
            has_priority: false,
        })
    }

    /// Gives repartitioned rows priority over their task's other inputs.
    pub(super) fn with_priority(self) -> Self {
        let Step::Repartition { input, name, .. } = &*self.step else { return self };
        let step =
            Step::Repartition { input: input.clone(), name: name.clone(), has_priority: true };
        self.with_step(step)
    }

    fn partitioning_in_join<'a>(&'a self, by: &'a Partitioning) -> &'a Partitioning {
        match &self.partitioning {
            Partitioning::Rekeyed => by,
            own => own,
        }
    }

    /// Returns the source topics of joins whose sides are not co-partitioned. If one of these topics has more than one
    /// partition, the query misses matches.
    pub(crate) fn mispartitioned_topics(&self) -> Vec<String> {
        let inputs = self.step.inputs().into_iter();
        let mut topics: Vec<String> = inputs.flat_map(Self::mispartitioned_topics).collect();
        let [one, other] = match &*self.step {
            Step::Join { left, right, by, .. } => {
                [left.partitioning_in_join(by), right.partitioning_in_join(by)]
            }
            Step::ForeignKeyJoin { right, subscriptions, .. } => {
                [subscriptions, &right.partitioning]
            }
            _ => return topics,
        };
        if !one.matches(other) {
            topics.extend([one, other].iter().filter_map(|side| side.topic()).map(str::to_owned));
        }
        topics
    }

    /// Returns the source topics whose records a join reads in the partitions that their producers
    /// chose.
    pub(crate) fn directly_joined_topics(&self) -> Vec<&str> {
        let inputs = self.step.inputs().into_iter();
        let mut topics: Vec<_> = inputs.flat_map(Self::directly_joined_topics).collect();
        match &*self.step {
            Step::Join { .. } => topics.extend(self.topics(false)),
            Step::ForeignKeyJoin { right, .. } => topics.extend(right.topics(false)),
            _ => {}
        }
        topics
    }

    /// Returns the inputs of each join that depends on a producer's partitioner.
    pub(crate) fn join_inputs(&self) -> Vec<JoinInputs> {
        let mut joins: Vec<_> =
            self.step.inputs().into_iter().flat_map(Self::join_inputs).collect();
        let mut inputs = JoinInputs::default();
        match &*self.step {
            Step::Join { .. } => inputs.add(self),
            Step::ForeignKeyJoin { right, .. } => {
                inputs.add(right);
                inputs.has_repartitioned_input = true;
            }
            _ => {}
        }
        let has_topics = !inputs.topics.is_empty() || !inputs.windowed_topics.is_empty();
        joins.extend(has_topics.then_some(inputs));
        joins
    }

    /// Returns true if a stream looks up rows in a table.
    pub(crate) fn looks_up_table(&self) -> bool {
        if let Step::Join { left, right, .. } = &*self.step
            && left.kind == SourceKind::Stream
            && right.kind == SourceKind::Table
        {
            return true;
        }
        self.step.inputs().into_iter().any(Self::looks_up_table)
    }

    /// Returns true if a stream looks up rows in a table that passes through a repartition topic.
    pub(crate) fn looks_up_repartitioned_table(&self) -> bool {
        if let Step::Join { left, right, .. } = &*self.step
            && left.kind == SourceKind::Stream
            && right.kind == SourceKind::Table
            && right.source().is_none()
        {
            return true;
        }
        self.step.inputs().into_iter().any(Self::looks_up_repartitioned_table)
    }

    /// Returns true if a stream is joined with rows that may still be on their way through a
    /// repartition topic, so that it can miss them. A table that is read directly is never behind.
    pub(crate) fn joins_across_repartition_topic(&self) -> bool {
        if let Step::Join { left, right, .. } = &*self.step
            && left.kind == SourceKind::Stream
            && (right.kind == SourceKind::Stream || right.source().is_none())
            && !self.topics(true).is_empty()
        {
            return true;
        }
        self.step.inputs().into_iter().any(Self::joins_across_repartition_topic)
    }

    /// Returns true if the result depends on the order of records from different partitions: the query has windows, or
    /// joins a stream.
    pub(crate) fn depends_on_order(&self) -> bool {
        match &*self.step {
            Step::Aggregate(step) if step.window.is_some() => true,
            Step::Join { left, .. } if left.kind == SourceKind::Stream => true,
            step => step.inputs().into_iter().any(Self::depends_on_order),
        }
    }
}
