//! Derives the queries that should run from a SQL service's command topic, for when no server can be
//! asked. Performs no I/O.
//!
//! `sql-server/commands` defines the records. Their keys and plans say enough, so no statement is
//! parsed. The records of ksqlDB, which has the same topic name, have no plan in Ottla's format and
//! therefore yield no queries.

use std::collections::BTreeMap;

use serde_json::Value;

/// Returns the prefix of the IDs of a service's consumer groups, if `topic` is a command topic.
pub(crate) fn group_prefix(topic: &str) -> Option<String> {
    Some(format!("{PREFIX}{}query_", service_id(topic)?))
}

/// Returns the `ksql.service.id` of a command topic.
pub(crate) fn service_id(topic: &str) -> Option<&str> {
    topic.strip_prefix(PREFIX)?.strip_suffix("_command_topic")
}

const PREFIX: &str = "_confluent-ksql-";

/// How long a server may take to create a query's topics and join its group.
const START_TIMEOUT_MS: u64 = 20_000;

/// A persistent query.
#[derive(Clone, Debug)]
pub(crate) struct StoredQuery {
    id: String,
    /// `None` in the plans of early releases.
    application_id: Option<String>,
    /// The view, stream or table that the query writes.
    pub(crate) writes: String,
    is_view: bool,
    is_paused: bool,
    /// The timestamp of the command that created or last resumed the query.
    started_ms: i64,
}

/// An accepted command.
struct Command {
    /// The record's key, such as `view/TOTALS/create`.
    id: String,
    timestamp_ms: i64,
    /// The query that the command starts.
    query: Option<StoredQuery>,
}

/// The accepted commands of a service.
#[derive(Default)]
pub(crate) struct StoredCommands {
    /// By offset.
    commands: BTreeMap<i64, Command>,
    /// The offset after the last accepted record.
    end: i64,
}

impl StoredQuery {
    /// Returns the ID of the query's consumer group, given its service's [`group_prefix`].
    pub(crate) fn group(&self, prefix: &str) -> String {
        self.application_id.clone().unwrap_or_else(|| format!("{prefix}{}", self.id))
    }

    /// Returns true if a running server may not have joined the query's group yet. The server's
    /// clock may be ahead of the caller's.
    pub(crate) fn is_starting(&self, now_ms: i64) -> bool {
        now_ms.abs_diff(self.started_ms) < START_TIMEOUT_MS
    }

    fn from_json(query: &Value, started_ms: i64) -> Option<Self> {
        Some(Self {
            id: query["id"].as_str()?.to_owned(),
            application_id: query["applicationId"].as_str().map(str::to_owned),
            writes: query["writes"].as_str()?.to_owned(),
            is_view: false,
            is_paused: query["isPaused"] == true,
            started_ms,
        })
    }
}

impl StoredCommands {
    /// Applies the topic's next record.
    pub(crate) fn apply(&mut self, offset: i64, timestamp_ms: i64, key: &str, value: &Value) {
        let Ok(id) = serde_json::from_str::<String>(key) else { return };
        // A command that was planned without seeing the preceding command is void.
        if value["after"].as_i64().is_some_and(|after| after != self.end) {
            return;
        }
        self.end = offset + 1;
        let plan = &value["plan"];
        let query = StoredQuery::from_json(&plan["query"], timestamp_ms);
        // A record can supply the plan for a command that an early release stored without one.
        let target = value["decides"].as_i64().unwrap_or(offset);
        if !plan["refusal"].is_null() {
            self.commands.remove(&target);
        } else if target == offset {
            self.commands.insert(offset, Command { id, timestamp_ms, query });
        } else if let Some(Command { query: planned @ None, .. }) = self.commands.get_mut(&target) {
            *planned = query;
        }
    }

    /// Returns the queries that are neither paused nor terminated.
    pub(crate) fn running(self) -> Vec<StoredQuery> {
        let mut queries: Vec<StoredQuery> = Vec::new();
        for Command { id, timestamp_ms, query: started } in self.commands.into_values() {
            let Some((kind, rest)) = id.split_once('/') else { continue };
            let Some((name, action)) = rest.rsplit_once('/') else { continue };
            // A `PAUSE` with the name of a stream or table is stored, but fails.
            let is_named = |query: &StoredQuery| {
                name == "ALL" || query.id == name || (query.is_view && query.writes == name)
            };
            match (kind, action, started) {
                (_, _, Some(new)) => {
                    // A view's replacement has a new query ID.
                    queries
                        .retain(|old| old.id != new.id && (kind != "view" || old.writes != name));
                    queries.push(StoredQuery { is_view: kind == "view", ..new });
                }
                ("view" | "stream" | "table", "drop", _) => queries.retain(|it| it.writes != name),
                ("terminate", ..) => queries.retain(|query| !is_named(query)),
                ("pause" | "resume", ..) => {
                    for query in queries.iter_mut().filter(|query| is_named(query)) {
                        if query.is_paused {
                            query.started_ms = timestamp_ms;
                        }
                        query.is_paused = kind == "pause";
                    }
                }
                _ => {}
            }
        }
        queries.retain(|query| !query.is_paused);
        queries
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the groups of the running queries. Each record has a key and a value.
    fn groups(records: &[(&str, Value)]) -> Vec<String> {
        let mut stored = StoredCommands::default();
        for (offset, (key, value)) in (0..).zip(records) {
            stored.apply(offset, 0, &json!(key).to_string(), value);
        }
        stored.running().iter().map(|query| query.group("query_")).collect()
    }

    fn start(after: i64, id: &str, writes: &str) -> Value {
        json!({"after": after, "plan": {"query": {"id": id, "writes": writes}}})
    }

    #[test]
    fn replaced_paused_terminated_and_dropped_queries_need_no_server() {
        let plain = |after: i64| json!({"after": after, "plan": {}});
        let records = [
            ("view/V/create", start(0, "V_0", "V")),
            ("view/V/create", start(1, "V_1", "V")),
            ("table/T/create", start(2, "T_2", "T")),
            ("stream/S/create", start(3, "S_3", "S")),
            ("stream/S/create", start(4, "INSERT_4", "S")),
            ("pause/V/execute", plain(5)),
            ("terminate/S_3/execute", plain(6)),
            ("table/T/drop", plain(7)),
            ("resume/ALL/execute", plain(8)),
        ];
        assert_eq!(groups(&records[..2]), ["query_V_1"]);
        assert_eq!(groups(&records[..8]), ["query_INSERT_4"]);
        assert_eq!(groups(&records), ["query_V_1", "query_INSERT_4"]);
    }

    #[test]
    fn query_is_starting_for_a_while_after_it_is_created_or_resumed() {
        let plain = |after: i64| json!({"after": after, "plan": {}});
        let records = [
            (0, "view/OLD/create", start(0, "OLD_0", "OLD")),
            (0, "view/RESUMED/create", start(1, "RESUMED_1", "RESUMED")),
            (0, "pause/RESUMED/execute", plain(2)),
            (60_000, "resume/ALL/execute", plain(3)),
            (62_000, "view/NEW/create", start(4, "NEW_4", "NEW")),
        ];
        let mut stored = StoredCommands::default();
        for (offset, (timestamp_ms, key, value)) in (0..).zip(records) {
            stored.apply(offset, timestamp_ms, &json!(key).to_string(), &value);
        }
        let queries = stored.running();
        let starting = |now_ms| Vec::from_iter(queries.iter().map(|it| it.is_starting(now_ms)));
        assert_eq!(starting(61_000), [false, true, true]);
        assert_eq!(starting(82_000), [false; 3]);
    }

    #[test]
    fn name_of_a_stream_does_not_pause_its_query() {
        let records = [
            ("stream/S/create", start(0, "S_0", "S")),
            ("pause/S/execute", json!({"after": 1, "plan": {}})),
        ];
        assert_eq!(groups(&records), ["query_S_0"]);
    }

    #[test]
    fn void_commands_and_ksqldbs_commands_start_nothing() {
        let mut decision = start(1, "A_0", "A");
        decision["decides"] = 0.into();
        let records = [
            ("stream/A/create", json!({"statement": "CREATE STREAM a AS SELECT * FROM b;"})),
            ("plan/0/create", decision),
            ("view/VOID/create", start(1, "VOID_1", "VOID")),
            ("stream/`K`/create", json!({"plan": {"queryPlan": {"queryId": "CSAS_K_3"}}})),
        ];
        assert_eq!(groups(&records), ["query_A_0"]);
    }
}
