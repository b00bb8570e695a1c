//! Decisions of planning, which are kept with a statement.
//!
//! A statement is planned once. What it means depends on more than its text: on the schema registry, on settings, on the
//! functions that there are, on the release. Its plan holds what came of all that, so that a later start comes to the same
//! streams, tables and queries, with the same names.

mod json;
mod registry;

use std::collections::BTreeMap;

use crate::catalog::Source;
use crate::expression::Settings;
use crate::plan::{PlanVersion, REPARTITION_WINDOWS, TABLE_FIRST};
use crate::schemas::RegisteredSchema;
use crate::time::UTC;
pub(super) use registry::{AskedRegistry, PlannedRegistry};

/// Settings that decide what a statement means, by the beginnings of their names. Queries run with the first ones; all
/// others may change from one start to the next.
const DECIDING: [&str; 9] = [
    TABLE_FIRST,
    REPARTITION_WINDOWS,
    "ksql.nested.error.set.null",
    "ksql.new.query.planner.enabled",
    "ksql.output.topic.name.prefix",
    "ksql.persistence.default.format.",
    "ksql.persistence.wrap.single.values",
    "ksql.source.table.materialization.enabled",
    "topology.optimization",
];

/// Decisions of planning about a statement.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementPlan {
    /// Version of the rules that the plan follows. A release ignores members of a plan that it does not know, and rejects a
    /// plan whose version it does not know.
    pub version: PlanVersion,
    /// Settings that decided what the statement means. A setting that is missing had no value.
    pub settings: BTreeMap<String, String>,
    /// Zone of times that name none, such as `Europe/Berlin`.
    pub zone: String,
    /// Stream or table that the statement made or changed, with its columns and formats.
    pub source: Option<Source>,
    /// Query that the statement started.
    pub query: Option<QueryPlan>,
    /// Schemas that the query needs, as the registry had them.
    pub schemas: PlannedSchemas,
    /// Reason for which the statement was refused: it changes nothing.
    pub refusal: Option<String>,
}

/// Decisions of planning about a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryPlan {
    /// Id, such as `CTAS_COUNTS_7`. The group, the stores and the internal topics have it in their names.
    pub id: String,
    /// Streams and tables that it reads.
    pub reads: Vec<String>,
    /// Stream or table that it writes.
    pub writes: String,
    /// Numbers in the names of stores and internal topics, by the step that they belong to.
    pub numbers: BTreeMap<String, u32>,
}

/// Schemas of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlannedSchemas {
    /// Id of the schema that a subject's records are written with.
    pub subjects: BTreeMap<String, u32>,
    /// Schemas by their ids.
    pub schemas: BTreeMap<u32, RegisteredSchema>,
}

impl Default for StatementPlan {
    fn default() -> Self {
        Self {
            version: PlanVersion::LATEST,
            settings: BTreeMap::new(),
            zone: UTC.to_owned(),
            source: None,
            query: None,
            schemas: PlannedSchemas::default(),
            refusal: None,
        }
    }
}

impl PlannedSchemas {
    /// True without any schema.
    pub fn is_empty(&self) -> bool {
        self.subjects.is_empty() && self.schemas.is_empty()
    }
}

fn decides(key: &str) -> bool {
    DECIDING.iter().any(|start| key.starts_with(start))
}

impl StatementPlan {
    /// Plan of a statement that these settings decide, and nothing else yet.
    pub fn with_settings(settings: &Settings) -> Self {
        let deciding = settings.iter().filter(|(key, _)| decides(key));
        let settings = deciding.map(|(key, value)| (key.clone(), value.clone())).collect();
        Self { settings, ..Self::default() }
    }

    /// Puts the settings of the plan in the place of those that are in force now.
    pub fn apply_settings(&self, settings: &mut Settings) {
        settings.retain(|key, _| !decides(key));
        settings.extend(self.settings.clone());
    }
}
