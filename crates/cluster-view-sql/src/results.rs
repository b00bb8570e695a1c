//! Converts statement responses to messages and tables. Performs no I/O.
//!
//! Tables are derived from the structure of the response, so this works for any statement and any
//! server. Numbers keep their exact digits.

use ottla_java::json::Json;

/// Maximum rows per table.
pub(crate) const ROWS_MAX: usize = 500;

/// Fields that only repeat the statement or are meant for programs.
const OMITTED_FIELDS: [&str; 5] =
    ["@type", "commandId", "commandSequenceNumber", "statusCount", "extended"];

/// The result of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementResult {
    pub statement: String,
    pub tables: Vec<Table>,
    /// Messages from the server, and the reason why the rows ended.
    pub notes: Vec<String>,
    /// ID of the persistent query that the statement started.
    pub query: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// Name of the list in the response. Empty for query results.
    pub name: String,
    pub columns: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

impl StatementResult {
    /// Adds one entity from a `/ksql` response.
    pub(crate) fn add(&mut self, entity: &Json) {
        let warnings = entity.get("warnings").map_or(&[][..], Json::elements);
        let status = entity.get("commandStatus").unwrap_or(entity);
        let messages =
            warnings.iter().chain([status]).filter_map(|item| item.get("message")?.as_str());
        self.notes.extend(messages.map(str::to_owned));
        if let Some(id) =
            entity.get("commandStatus").and_then(|status| status.get("queryId")?.as_str())
        {
            self.query = Some(id.to_owned());
        }
        if status.get("message").is_none() {
            let own =
                |(name, _): &&(String, Json)| !["statementText", "warnings"].contains(&&**name);
            self.add_members(entity.members().iter().filter(own));
        }
    }

    /// Adds a table of the scalar fields, followed by tables for each list and nested description.
    fn add_members<'a>(&mut self, members: impl Iterator<Item = &'a (String, Json)>) {
        let first = self.tables.len();
        let mut rows = Vec::new();
        for (name, value) in members.filter(|(name, _)| !OMITTED_FIELDS.contains(&&**name)) {
            match value {
                Json::Object(members) if name.ends_with("Description") => {
                    self.add_members(members.iter())
                }
                Json::Array(items) if matches!(items.first(), Some(Json::Object(_))) => {
                    self.add_list(name, items)
                }
                value if is_empty(value) => {}
                value => rows.push(vec![humanize(name), brief(value)]),
            }
        }
        if !rows.is_empty() {
            self.tables.insert(
                first,
                Table { name: String::new(), columns: vec!["Name".into(), "Value".into()], rows },
            );
        }
    }

    fn add_list(&mut self, name: &str, items: &[Json]) {
        if items.len() > ROWS_MAX {
            self.notes.push(format!("The first {ROWS_MAX} of {} are shown.", items.len()));
        }
        let items = &items[..items.len().min(ROWS_MAX)];
        let mut names: Vec<&str> = Vec::new();
        for (name, value) in items.iter().flat_map(Json::members) {
            if !is_empty(value) && !OMITTED_FIELDS.contains(&&**name) && !names.contains(&&**name) {
                names.push(name);
            }
        }
        let row = |item: &Json| -> Vec<String> {
            names.iter().map(|name| item.get(name).map(brief).unwrap_or_default()).collect()
        };
        let columns = names.iter().copied().map(humanize).collect();
        self.tables.push(Table {
            name: humanize(name),
            columns,
            rows: items.iter().map(row).collect(),
        });
    }
}

/// Formats a row value: strings verbatim, and everything else as JSON.
pub(crate) fn cell(value: &Json) -> String {
    value.as_str().map_or_else(|| format!("{value:#}"), str::to_owned)
}

/// Formats a value in a description. Lists are comma-separated, and column types use SQL syntax.
fn brief(value: &Json) -> String {
    let part = |name| value.get(name).filter(|part| !part.is_null());
    let listed = |items: &[Json]| items.iter().map(brief).collect::<Vec<_>>().join(", ");
    if let (Some(name), Some(schema)) = (part("name"), part("schema")) {
        return format!("{} {}", cell(name), brief(schema));
    }
    match (
        value,
        part("sqlType").or(part("type")).filter(|_| value.get("memberSchema").is_some()).map(cell),
    ) {
        (Json::Null, _) => String::new(),
        (Json::Array(items), _) => listed(items),
        (_, None) => cell(value),
        (_, Some(kind)) => match (part("fields").or(part("memberSchema")), part("parameters")) {
            (Some(inner), _) => format!("{kind}<{}>", brief(inner)),
            (None, Some(digits)) => {
                let digits = ["precision", "scale"].map(|name| digits.get(name).map(cell));
                format!("{kind}({})", digits.map(Option::unwrap_or_default).join(", "))
            }
            (None, None) => kind,
        },
    }
}

fn is_empty(value: &Json) -> bool {
    match value {
        Json::Null => true,
        Json::String(text) => text.is_empty(),
        Json::Array(items) => items.is_empty(),
        Json::Object(members) => members.is_empty(),
        _ => false,
    }
}

/// Converts `keyFormat` to `Key format`.
fn humanize(name: &str) -> String {
    let mut words = String::new();
    for character in name.chars() {
        match character {
            _ if words.is_empty() => words.push(character.to_ascii_uppercase()),
            'A'..='Z' => words.extend([' ', character.to_ascii_lowercase()]),
            _ => words.push(character),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(entity: &str) -> StatementResult {
        let mut outcome = StatementResult::default();
        outcome.add(&Json::parse_exact(entity).unwrap());
        outcome
    }

    #[test]
    fn descriptions_become_tables_with_the_types_of_sql() {
        let described = outcome(
            r#"{"@type": "sourceDescription", "statementText": "DESCRIBE A;", "warnings": [],
                "sourceDescription": {"name": "A", "fields": [{"name": "N", "schema": {"type": "ARRAY", "fields": null,
                "memberSchema": {"type": "DECIMAL", "memberSchema": null, "parameters": {"precision": 4, "scale": 2}}}}],
                "keyFormat": "KAFKA", "statistics": ""}}"#,
        );
        assert_eq!(described.tables[0].rows, [["Name", "A"], ["Key format", "KAFKA"]]);
        assert_eq!(described.tables[1].rows, [["N", "ARRAY<DECIMAL(4, 2)>"]]);
    }

    #[test]
    fn commands_report_their_message_and_query() {
        let created = outcome(r#"{"commandStatus": {"message": "Created", "queryId": "Q"}}"#);
        assert_eq!((created.query.as_deref(), created.tables.len()), (Some("Q"), 0));
        assert_eq!(created.notes, ["Created"]);
    }
}
