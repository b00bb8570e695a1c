//! The rows that a query has dropped, combined from all servers.

use std::collections::BTreeMap;

use ottla_sql::json::Json;

use super::queries::ListedQuery;
use crate::json::{number, object, text};
use crate::server::Server;

/// The field of a query's description in which servers also exchange their counts.
const FIELD: &str = "droppedRows";

/// A query's dropped rows, by the name of the reason.
#[derive(Default)]
pub(super) struct DropTotals(BTreeMap<String, Total>);

#[derive(Default)]
struct Total {
    rows: i64,
    last_drop_ms: i64,
}

impl DropTotals {
    /// Adds this server's counters to the counts in the other servers' descriptions.
    pub fn new(server: &Server, id: &str, remote: &[ListedQuery]) -> Self {
        let mut totals = Self::default();
        for (reason, counter) in server.drop_counters.for_query(id) {
            totals.add(reason.name(), counter.rows, counter.last_drop_ms);
        }
        let lists = remote
            .iter()
            .filter(|query| query.has_id(id))
            .filter_map(|query| query.json.get(FIELD));
        for entry in lists.flat_map(Json::elements) {
            let integer = |name| entry.get(name).and_then(Json::as_i64).unwrap_or_default();
            if let Some(reason) = entry.get("reason").and_then(Json::as_str) {
                totals.add(reason, integer("rows"), integer("lastDropMs"));
            }
        }
        totals
    }

    /// Returns a line of the form `Name: value` for each reason.
    pub fn lines(&self) -> Vec<String> {
        self.0
            .iter()
            .map(|(reason, total)| format!("Dropped rows ({reason}): {}", total.rows))
            .collect()
    }

    /// Returns the additional field of the query's description, if the query has dropped rows.
    pub fn field(&self) -> Option<(String, Json)> {
        let entry = |(reason, total): (&String, &Total)| {
            object([
                ("reason", text(reason)),
                ("rows", number(total.rows)),
                ("lastDropMs", number(total.last_drop_ms)),
            ])
        };
        (!self.0.is_empty())
            .then(|| (FIELD.to_owned(), Json::Array(self.0.iter().map(entry).collect())))
    }

    fn add(&mut self, reason: &str, rows: i64, last_drop_ms: i64) {
        let total = self.0.entry(reason.to_owned()).or_default();
        total.rows = total.rows.saturating_add(rows);
        total.last_drop_ms = total.last_drop_ms.max(last_drop_ms);
    }
}
