//! The ways in which a ksqlDB query departs from ksqlDB's defaults, which can give wrong results.

use serde::{Deserialize, Serialize};

use crate::expression::Settings;

/// The setting that makes a query skip a record with an invalid value in any declared column, as
/// ksqlDB does.
pub const VALIDATE_UNUSED_COLUMNS: &str = "ottla.sql.validate.unused.columns";

/// The choices that a query keeps for its lifetime. The default is ksqlDB's behavior, which a query
/// also has if its plan has no choices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueryChoices {
    /// Whether the query uses transactions.
    pub is_exactly_once: bool,
    /// Whether the query skips aborted records.
    pub reads_committed: bool,
    /// Whether a record is read although a column that the query does not use is invalid.
    pub skips_unused_columns: bool,
    /// Whether the query repartitions the sources that it joins by their keys.
    pub repartitions_joins: bool,
    /// Whether a join that needs timestamp order across repartition topics runs in one thread.
    pub keeps_order_across_servers: bool,
}

impl QueryChoices {
    /// The choices for a new query, before the settings and its sources are considered.
    pub(crate) const NEW: Self = Self {
        is_exactly_once: true,
        reads_committed: true,
        skips_unused_columns: true,
        repartitions_joins: false,
        keeps_order_across_servers: true,
    };

    /// Applies [`VALIDATE_UNUSED_COLUMNS`], if it is set.
    pub(crate) fn with_validation_setting(mut self, settings: &Settings) -> Self {
        if let Some(validates) = settings.get(VALIDATE_UNUSED_COLUMNS) {
            self.skips_unused_columns = !validates.eq_ignore_ascii_case("true");
        }
        self
    }
}
