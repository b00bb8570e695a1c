//! Signals in Debezium's format. Performs no I/O.

use std::fmt;

use fancy_regex::Regex;
use ottla_connect_api::json::Json;
use ottla_connectors_common::regex::anchored_pattern;

use crate::incremental::Request;

/// Maximum size of a signal's data.
const DATA_BYTES_MAX: usize = 64 * 1024;

/// A received signal.
pub struct Signal {
    pub id: String,
    /// `Err` holds the reason why the signal cannot be executed.
    pub action: Result<Action, String>,
    /// Record offset, if the signal came from the topic.
    pub topic_offset: Option<i64>,
}

/// The action that a signal requests.
pub enum Action {
    Execute(Execute),
    /// Stops the snapshots of these tables, or of all tables if the list is empty.
    Stop(Vec<Pattern>),
    Pause,
    Resume,
    Log(String),
}

/// Request for incremental snapshots.
pub struct Execute {
    pub tables: Vec<Pattern>,
    /// SQL filters. The first filter that matches a table applies.
    conditions: Vec<(Pattern, String)>,
    surrogate_key: Option<String>,
}

/// A table name whose parts may be double-quoted, or a case-insensitive regular expression that
/// matches whole names.
pub struct Pattern {
    text: String,
    regex: Regex,
}

impl Signal {
    /// Parses a row from the signaling table.
    pub fn from_row(id: &str, kind: &str, data: &str) -> Signal {
        let data = if data.trim().is_empty() { Ok(Json::Null) } else { parse(data.as_bytes()) };
        let action = data.and_then(|data| Action::new(kind, &data));
        Signal { id: id.to_owned(), action, topic_offset: None }
    }

    /// Parses the value of a record from the signal topic.
    pub fn from_record(value: &[u8], offset: i64) -> Signal {
        let json = parse(value);
        let id = json
            .as_ref()
            .ok()
            .and_then(|json| json.get("id")?.as_str())
            .map_or_else(|| format!("offset {offset}"), str::to_owned);
        let action = json.and_then(|json| {
            let kind = text(&json, "type")?.ok_or("it has no type")?;
            Action::new(kind, json.get("data").unwrap_or(&Json::Null))
        });
        Signal { id, action, topic_offset: Some(offset) }
    }

    /// Returns true if executing the signal requires the list of captured tables.
    pub fn needs_tables(&self) -> bool {
        matches!(self.action, Ok(Action::Execute(_)))
    }
}

impl Action {
    fn new(kind: &str, data: &Json) -> Result<Action, String> {
        if !matches!(data, Json::Null | Json::Object(_)) {
            return Err("its data is not a JSON object".to_owned());
        }
        match kind.trim() {
            "execute-snapshot" => Execute::new(data).map(Action::Execute),
            "stop-snapshot" => tables(data).map(Action::Stop),
            "pause-snapshot" => Ok(Action::Pause),
            "resume-snapshot" => Ok(Action::Resume),
            "log" => Ok(Action::Log(text(data, "message")?.ok_or("it has no message")?.to_owned())),
            other => Err(format!(
                "its type {other} is not one of execute-snapshot, stop-snapshot, \
                 pause-snapshot, resume-snapshot or log"
            )),
        }
    }
}

impl Execute {
    fn new(data: &Json) -> Result<Execute, String> {
        let tables = tables(data)?;
        if tables.is_empty() {
            return Err("it names no data-collections".to_owned());
        }
        let mut conditions = Vec::new();
        for condition in list(data, "additional-conditions")? {
            let table = text(condition, "data-collection")?;
            let filter = text(condition, "filter")?;
            let (table, filter) =
                table.zip(filter).ok_or("a condition lacks its data-collection or its filter")?;
            conditions.push((Pattern::new(table)?, validate_filter(filter)?));
        }
        // Debezium before 2.4 had one filter for all tables.
        if let Some(filter) = text(data, "additional-condition")? {
            conditions.push((Pattern::new(".*")?, validate_filter(filter)?));
        }
        let surrogate_key = text(data, "surrogate-key")?.map(str::to_owned);
        Ok(Execute { tables, conditions, surrogate_key })
    }

    /// Returns a request for each table in `all` that the signal matches, in the order of its
    /// patterns.
    ///
    /// # Errors
    /// Fails if no table matches, or if a filter applies to none of the matching tables.
    pub fn requests(&self, signal: &str, all: &[String]) -> Result<Vec<Request>, String> {
        let pattern_index =
            |name: &str| self.tables.iter().position(|pattern| pattern.matches(name));
        let mut names: Vec<(usize, &String)> =
            all.iter().filter_map(|name| Some((pattern_index(name)?, name))).collect();
        names.sort();
        if names.is_empty() {
            let patterns: Vec<&str> = self.tables.iter().map(|item| item.text.as_str()).collect();
            let patterns = patterns.join(", ");
            return Err(format!("no table that the connector reads matches {patterns}"));
        }
        for (pattern, _) in &self.conditions {
            if !names.iter().any(|(_, name)| pattern.matches(name)) {
                return Err(format!(
                    "the condition for {pattern} matches none of the requested tables"
                ));
            }
        }
        let request = |(_, table): (usize, &String)| {
            let condition = self.conditions.iter().find(|(pattern, _)| pattern.matches(table));
            Request {
                table: table.clone(),
                filter: condition.map(|(_, filter)| filter.clone()),
                surrogate_key: self.surrogate_key.clone(),
                signal: Some(signal.to_owned()).filter(|id| !id.is_empty()),
                refresh: None,
            }
        };
        Ok(names.into_iter().map(request).collect())
    }
}

impl Pattern {
    fn new(text: &str) -> Result<Pattern, String> {
        let regex = Regex::new(&format!("(?i){}", anchored_pattern(text)))
            .map_err(|error| format!("{text} is not a valid regular expression: {error}"))?;
        Ok(Pattern { text: text.to_owned(), regex })
    }

    /// Returns true if the pattern matches this table.
    pub fn matches(&self, name: &str) -> bool {
        self.text.chars().filter(|character| *character != '"').eq(name.chars())
            || self.regex.is_match(name).unwrap_or(false)
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

fn parse(text: &[u8]) -> Result<Json, String> {
    if text.len() > DATA_BYTES_MAX {
        return Err(format!("it has more than {DATA_BYTES_MAX} bytes"));
    }
    Json::parse(text).map_err(|error| format!("it is not valid JSON: {error}"))
}

/// Reads a string field. Returns `None` if the field is missing or blank.
fn text<'a>(json: &'a Json, name: &str) -> Result<Option<&'a str>, String> {
    match json.get(name) {
        None | Some(Json::Null) => Ok(None),
        Some(Json::String(text)) => Ok(Some(text.trim()).filter(|text| !text.is_empty())),
        Some(_) => Err(format!("its {name} is not a string")),
    }
}

fn list<'a>(json: &'a Json, name: &str) -> Result<&'a [Json], String> {
    match json.get(name) {
        None | Some(Json::Null) => Ok(&[]),
        Some(Json::Array(items)) => Ok(items),
        Some(_) => Err(format!("its {name} field is not an array")),
    }
}

/// Reads the table patterns from a snapshot signal.
fn tables(data: &Json) -> Result<Vec<Pattern>, String> {
    if let Some(kind) = text(data, "type")?.filter(|kind| !kind.eq_ignore_ascii_case("incremental"))
    {
        return Err(format!(
            "snapshots of type {kind} are not supported; use the type incremental, which reads \
             the same rows while streaming continues"
        ));
    }
    let pattern = |item: &Json| {
        Pattern::new(item.as_str().ok_or("one of its data-collections is not a string")?.trim())
    };
    list(data, "data-collections")?.iter().map(pattern).collect()
}

/// Checks that a filter remains a single condition when enclosed in parentheses.
fn validate_filter(filter: &str) -> Result<String, String> {
    if filter.contains(';') {
        return Err("a filter must be a single condition without semicolons".to_owned());
    }
    let mut code = filter.split('\'').step_by(2).flat_map(str::chars);
    let depth = code.try_fold(0_usize, |depth, character| match character {
        '(' => Some(depth + 1),
        ')' => depth.checked_sub(1),
        _ => Some(depth),
    });
    match depth {
        Some(0) => Ok(filter.to_owned()),
        _ => Err("the parentheses of a filter do not match".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Formats the requested tables with their filters, or the error.
    fn describe(signal: Signal) -> String {
        let all = ["s.a1", "s.a2", "s.b", "s.My.Table"].map(str::to_owned);
        let requests = signal.action.and_then(|action| match action {
            Action::Execute(execute) => execute.requests("", &all),
            _ => Ok(Vec::new()),
        });
        let shown = |request: Request| request.table + ":" + &request.filter.unwrap_or_default();
        requests.map_or_else(
            |reason| reason,
            |all| all.into_iter().map(shown).collect::<Vec<_>>().join(" "),
        )
    }

    #[test]
    fn signals_select_tables_or_are_skipped_with_a_reason() {
        let filtered = |table: &str, filter: &str| {
            format!(
                r#"["s.b"], "additional-conditions": [{{"data-collection": "{table}", "filter": "{filter}"}}]"#
            )
        };
        for (rest, expected) in [
            (r#"["s.b", "S\\.A.*", "s.a1"], "type": "INCREMENTAL""#, "s.b: s.a1: s.a2:"),
            (r#"["\"s\".\"My.Table\""]"#, "s.My.Table:"),
            (r#"["s.a."], "additional-condition": "n > 1""#, "s.a1:n > 1 s.a2:n > 1"),
            (filtered("s.b", "(n = ':)')").as_str(), "s.b:(n = ':)')"),
            (filtered("s.a1", "n > 1").as_str(), "none of the requested tables"),
            (filtered("s.b", "n > 1; SELECT 1").as_str(), "semicolon"),
            (filtered("s.b", "n > 1) OR (true").as_str(), "parentheses"),
            (filtered("s.b", "").as_str(), "lacks"),
            (r#"["s.b"], "type": "blocking""#, "blocking are not supported"),
            (r#"["s.c"]"#, "no table"),
            (r#"["s.("]"#, "not a valid regular expression"),
            (r#""s.b""#, "not an array"),
            ("[1]", "not a string"),
            ("[]", "names no"),
            ("[", "not valid JSON"),
        ] {
            let data = format!(r#"{{"data-collections": {rest}}}"#);
            let record = format!(r#"{{"type": "execute-snapshot", "data": {data}}}"#);
            let from_row = describe(Signal::from_row("1", "execute-snapshot", &data));
            for outcome in [from_row, describe(Signal::from_record(record.as_bytes(), 0))] {
                assert!(outcome.contains(expected), "{data}: {outcome}");
            }
        }
        assert!(describe(Signal::from_row("1", "snapshot", "")).contains("is not one of"));
        assert!(describe(Signal::from_record(b"{}", 0)).contains("no type"));
    }
}
