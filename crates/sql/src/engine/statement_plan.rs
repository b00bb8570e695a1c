//! The planning decisions stored with a statement.
//!
//! A statement's meaning depends not only on its text but also on the schema registry, the
//! settings, the available functions and the release. Each statement is therefore planned only
//! once. The plan records the result, so that a restarted server rebuilds the same streams, tables
//! and queries under the same names.

mod json;
mod registry;
mod stored_source;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::QueryChoices;
use crate::catalog::Source;
use crate::datetime::ZONE_SETTING;
use crate::expression::Settings;
use crate::plan::{REPARTITION_SOURCES, REPARTITION_WINDOWS, TABLE_FIRST};
use crate::rules::Rules;
use crate::schemas::RegisteredSchema;
use crate::time::UTC;
use crate::version::PlanVersion;
pub use json::{columns_from_json, columns_to_json};
pub(super) use registry::{PlannedRegistry, RecordingRegistry};

pub(super) const KSQL_OUTPUT_TOPIC_NAME_PREFIX: &str = "ksql.output.topic.name.prefix";

/// Prefixes of the settings that affect a statement's meaning. A query keeps the values that it was
/// planned with. All other settings may change across restarts.
const PLANNING_SETTINGS: [&str; 12] = [
    ZONE_SETTING,
    TABLE_FIRST,
    REPARTITION_SOURCES,
    REPARTITION_WINDOWS,
    "ksql.nested.error.set.null",
    "ksql.new.query.planner.enabled",
    KSQL_OUTPUT_TOPIC_NAME_PREFIX,
    "ksql.persistence.default.format.",
    "ksql.persistence.wrap.single.values",
    "ksql.source.table.materialization.enabled",
    "ottla.sql.watermark.",
    "topology.optimization",
];

/// The planning decisions for a statement.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementPlan {
    /// Version of the rules that the plan follows. A release ignores unknown plan fields, but
    /// rejects a plan with an unknown version.
    pub version: PlanVersion,
    /// The rules for the expressions of the statement's query.
    pub rules: Rules,
    /// Settings that affect the statement's meaning. An absent setting was not set at planning
    /// time.
    pub settings: BTreeMap<String, String>,
    /// Default time zone, such as `Europe/Berlin`.
    pub zone: String,
    /// Stream or table that the statement created or altered, with its columns and formats.
    pub source: Option<Source>,
    /// Query that the statement started.
    pub query: Option<QueryPlan>,
    /// Schemas that the query needs, as of planning time.
    pub schemas: PlannedSchemas,
    /// Why the statement was rejected. A rejected statement has no effect.
    pub rejection: Option<String>,
}

/// The planning decisions for a query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueryPlan {
    /// Query ID, such as `CTAS_COUNTS_7`.
    pub id: String,
    /// The query's group ID, which is also the name prefix of its state stores and internal topics.
    /// `None` in plans from earlier releases, which derive it from the query ID.
    pub application_id: Option<String>,
    /// Whether the query starts paused, because it replaces a paused query.
    #[serde(default)]
    pub is_paused: bool,
    /// Streams and tables that the query reads.
    #[serde(default)]
    pub reads: Vec<String>,
    /// Stream or table that the query writes to.
    pub writes: String,
    /// Numbers in the names of state stores and internal topics, by plan step.
    #[serde(default, rename = "numbers")]
    pub node_numbers: BTreeMap<String, u32>,
    /// Where a ksqlDB query departs from ksqlDB's defaults.
    #[serde(default)]
    pub choices: QueryChoices,
    /// The layout of a standard query, or `None` for a ksqlDB query.
    pub standard: Option<StandardLayout>,
    /// If present, the server deletes these rows unless the query writes their keys again.
    pub leftovers: Option<Leftovers>,
    /// How long a standard query's table keeps its final windows, if they expire.
    pub window_retention_ms: Option<i64>,
}

/// The records that a table's topic had before a new query started to rebuild the table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Leftovers {
    /// The ID of the topic.
    pub topic_id: String,
    /// The end offset of each partition.
    pub end_offsets: Vec<i64>,
}

/// The layout of a standard query's state and internal topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StandardLayout {
    /// Number of stateful tasks: one for a view that advances in steps, and otherwise the sources'
    /// highest partition count when the query was created.
    pub tasks: i32,
    /// The 64-bit XXH3 hash of the physical plan's state layout in hexadecimal, or `None` if the
    /// query has no state. A release that computes a different hash must not run the query.
    pub state_hash: Option<String>,
}

/// The schemas stored in a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlannedSchemas {
    /// ID of the writer schema for each subject.
    pub subjects: BTreeMap<String, u32>,
    /// Schemas by ID.
    pub schemas: BTreeMap<u32, RegisteredSchema>,
}

impl Default for StatementPlan {
    fn default() -> Self {
        Self {
            version: PlanVersion::LATEST,
            rules: Rules::Ksqldb,
            settings: BTreeMap::new(),
            zone: UTC.to_owned(),
            source: None,
            query: None,
            schemas: PlannedSchemas::default(),
            rejection: None,
        }
    }
}

impl PlannedSchemas {
    /// Returns true if there are no schemas.
    pub fn is_empty(&self) -> bool {
        self.subjects.is_empty() && self.schemas.is_empty()
    }
}

fn affects_planning(key: &str) -> bool {
    PLANNING_SETTINGS.iter().any(|start| key.starts_with(start))
}

impl StatementPlan {
    /// Creates a plan that contains only the settings that affect a statement's meaning.
    pub fn with_settings(settings: &Settings) -> Self {
        let relevant = settings.iter().filter(|(key, _)| affects_planning(key));
        let settings = relevant.map(|(key, value)| (key.clone(), value.clone())).collect();
        Self { settings, ..Self::default() }
    }

    /// Makes the stream or table keep the encoding that earlier releases used for `bytes`.
    pub(super) fn keep_legacy_bytes(&mut self) {
        if let Some(source) = &mut self.source {
            source.format.key.use_legacy_bytes();
            source.format.value.use_legacy_bytes();
        }
    }

    /// Replaces the current values of the plan's settings with the planned values.
    pub fn apply_settings(&self, settings: &mut Settings) {
        settings.retain(|key, _| !affects_planning(key));
        settings.extend(self.settings.clone());
    }
}
