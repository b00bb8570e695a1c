//! Formats a SQL server's response entities as human-readable text.

use ottla_java::json::Json;

use crate::table::Table;
use crate::text::value_text;

/// Entities displayed as tables: the entity type, the field that holds the items, and the columns.
const LISTS: [(&str, &str, &[(&str, &str)]); 13] = [
    ("streams", "streams", SOURCES),
    ("tables", "tables", SOURCES),
    (
        "views",
        "views",
        &[
            ("Name", "name"),
            ("Type", "type"),
            ("Status", "status"),
            ("Lag", "lag"),
            ("State bytes", "stateBytes"),
            ("Skipped", "skippedRows"),
            ("Late", "lateRows"),
        ],
    ),
    (
        "queries",
        "queries",
        &[
            ("Query", "id"),
            ("Type", "queryType"),
            ("State", "state"),
            ("Cause", "cause"),
            ("Sink", "sinks"),
            ("Statement", "queryString"),
        ],
    ),
    ("kafka_topics", "topics", &[("Topic", "name"), ("Replicas of each partition", "replicaInfo")]),
    (
        "kafka_topics_extended",
        "topics",
        &[
            ("Topic", "name"),
            ("Replicas of each partition", "replicaInfo"),
            ("Consumers", "consumerCount"),
            ("Groups", "consumerGroupCount"),
        ],
    ),
    ("function_names", "functions", &[("Function", "name"), ("Type", "type")]),
    (
        "properties",
        "properties",
        &[("Property", "name"), ("Value", "value"), ("Editable", "editable")],
    ),
    ("variables", "variables", &[("Variable", "name"), ("Value", "value")]),
    (
        "connector_list",
        "connectors",
        &[("Connector", "name"), ("Type", "type"), ("Class", "className"), ("State", "state")],
    ),
    (
        "connector_plugins_list",
        "connectorsPlugins",
        &[("Class", "className"), ("Type", "type"), ("Version", "version")],
    ),
    (
        "source_descriptions",
        "sourceDescriptions",
        &[("Name", "name"), ("Type", "type"), ("Topic", "topic"), ("Statement", "statement")],
    ),
    (
        "query_descriptions",
        "queryDescriptions",
        &[
            ("Query", "id"),
            ("State", "state"),
            ("Sources", "sources"),
            ("Statement", "statementText"),
        ],
    ),
];

const SOURCES: &[(&str, &str)] = &[
    ("Name", "name"),
    ("Topic", "topic"),
    ("Key format", "keyFormat"),
    ("Value format", "valueFormat"),
    ("Windowed", "isWindowed"),
];

fn member(json: &Json, name: &str) -> String {
    match json.get(name) {
        None | Some(Json::Null) => String::new(),
        Some(Json::Array(items)) => items.iter().map(value_text).collect::<Vec<_>>().join(", "),
        Some(value) => value_text(value).into_owned(),
    }
}

fn table(header: &[&str], rows: &[Vec<String>], line_width: Option<usize>) -> String {
    let header = header.iter().map(|name| (*name).to_owned()).collect();
    Table::new(header, line_width).format_rows(rows)
}

/// Returns the message of an entity that only reports a statement's outcome.
#[must_use]
pub fn status(entity: &Json) -> Option<String> {
    Some(match entity.get("@type")?.as_str()? {
        "currentStatus" => member(entity.get("commandStatus")?, "message"),
        "terminate_query" => "Query terminated.".to_owned(),
        "warning_entity" => member(entity, "message"),
        "assert_topic" | "assert_schema" => "Assertion holds.".to_owned(),
        "drop_connector" => format!("Dropped connector {}", member(entity, "connectorName")),
        "connector_info" => format!("Created connector {}", member(entity.get("info")?, "name")),
        _ => return None,
    })
}

/// Returns the header and rows of a list entity.
#[must_use]
pub fn rows(entity: &Json) -> Option<(Vec<&'static str>, Vec<Vec<String>>)> {
    let kind = entity.get("@type")?.as_str()?;
    if kind == "type_list" {
        let types = entity.get("types")?.members().iter();
        let rows = types.map(|(name, kind)| vec![name.clone(), type_name(kind)]);
        return Some((vec!["Type", "Definition"], rows.collect()));
    }
    let (_, items, columns) = LISTS.iter().find(|(name, ..)| *name == kind)?;
    let row = |item: &Json| columns.iter().map(|(_, name)| member(item, name)).collect();
    let rows = entity.get(items)?.elements().iter().map(row).collect();
    Some((columns.iter().map(|(title, _)| *title).collect(), rows))
}

/// Formats a field's type in SQL syntax.
fn type_name(schema: &Json) -> String {
    let kind =
        schema.get("sqlType").or(schema.get("type")).and_then(Json::as_str).unwrap_or_default();
    let inner = schema.get("memberSchema").map(type_name).unwrap_or_default();
    match kind {
        "ARRAY" => format!("ARRAY<{inner}>"),
        "MAP" => format!("MAP<STRING, {inner}>"),
        "STRUCT" => {
            let fields = schema.get("fields").map_or(&[][..], Json::elements).iter();
            let field = |field: &Json| {
                format!(
                    "{} {}",
                    member(field, "name"),
                    field.get("schema").map(type_name).unwrap_or_default()
                )
            };
            format!("STRUCT<{}>", fields.map(field).collect::<Vec<_>>().join(", "))
        }
        "DECIMAL" => match schema.get("parameters") {
            Some(digits) => {
                format!("DECIMAL({}, {})", member(digits, "precision"), member(digits, "scale"))
            }
            None => kind.to_owned(),
        },
        other => other.to_owned(),
    }
}

/// Returns the header and the rows that list the fields in the description of a source or a query.
#[must_use]
pub fn field_rows(description: &Json) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let row = |field: &Json| {
        let role = match field.get("type").and_then(Json::as_str) {
            Some("KEY") => " (key)",
            Some("HEADER") => " (header)",
            _ => "",
        };
        let kind = field.get("schema").map(type_name).unwrap_or_default();
        vec![member(field, "name"), kind + role]
    };
    let rows: Vec<_> =
        description.get("fields").map_or(&[][..], Json::elements).iter().map(row).collect();
    (vec!["Field", "Type"], rows)
}

fn fields(description: &Json, line_width: Option<usize>) -> String {
    let (header, rows) = field_rows(description);
    table(&header, &rows, line_width)
}

/// Formats the offsets and lag of the queries that write to a source.
fn offsets(source: &Json, line_width: Option<usize>) -> String {
    let list = |item: &Json, name: &str| item.get(name).map_or(&[][..], Json::elements).to_vec();
    let mut rows = Vec::new();
    for group in list(source, "queryOffsetSummaries") {
        for topic in list(&group, "topicSummaries") {
            for partition in list(&topic, "offsets") {
                let number = |name: &str| partition.get(name).and_then(Json::as_i64).unwrap_or(0);
                let read = number("consumerOffset");
                let end = number("logEndOffset");
                rows.push(vec![
                    member(&group, "groupId"),
                    member(&topic, "kafkaTopic"),
                    member(&partition, "partition"),
                    read.to_string(),
                    end.to_string(),
                    (end - read).to_string(),
                ]);
            }
        }
    }
    if rows.is_empty() {
        String::new()
    } else {
        let header = ["Consumer group", "Topic", "Partition", "Offset", "End offset", "Lag"];
        table(&header, &rows, line_width)
    }
}

/// Formats the runtime statistics of a source or a query, such as the watermark.
fn statistics(description: &Json) -> String {
    match description.get("statistics").and_then(Json::as_str) {
        None | Some("") => String::new(),
        Some(lines) => format!("{lines}\n"),
    }
}

/// Formats the statistics in a list of extended descriptions, and the remarks in a list of views.
#[must_use]
pub fn listed_statistics(entity: &Json) -> String {
    let list = |name| entity.get(name).map_or(&[][..], Json::elements);
    let mut text: String = list("sourceDescriptions").iter().map(statistics).collect();
    for query in list("queryDescriptions").iter().filter(|query| query.get("statistics").is_some())
    {
        text += &format!("\nQuery {}\n{}", member(query, "id"), statistics(query));
    }
    text.extend(view_remarks(entity).map(|remark| remark + "\n"));
    text
}

/// Returns a line for each view that needs attention, has a note or waits for a partition.
fn view_remarks(entity: &Json) -> impl Iterator<Item = String> {
    entity.get("views").map_or(&[][..], Json::elements).iter().flat_map(|view| {
        [("", "cause"), ("", "note"), ("Held back by ", "heldBackBy")].into_iter().filter_map(
            |(start, name)| {
                Some(format!("{}: {start}{}", member(view, "name"), view.get(name)?.as_str()?))
            },
        )
    })
}

/// Formats the description of a source, except for its name and its fields.
#[must_use]
pub fn source_details(source: &Json, line_width: Option<usize>) -> String {
    if source.get("topic").is_none() {
        return format!("{}\n", member(source, "statement"));
    }
    let partitions = member(source, "partitions");
    let plural = if partitions == "1" { "" } else { "s" };
    let mut text = format!(
        "topic {} ({partitions} partition{plural}), keys {}, values {}\n",
        member(source, "topic"),
        member(source, "keyFormat"),
        member(source, "valueFormat")
    );
    for index in source.get("indexes").map_or(&[][..], Json::elements) {
        let columns = index.get("columns").map_or(&[][..], Json::elements);
        let columns: Vec<_> = columns.iter().filter_map(Json::as_str).collect();
        text += &format!("index {} ({})\n", member(index, "name"), columns.join(", "));
    }
    for (title, name) in [("read by", "readQueries"), ("written by", "writeQueries")] {
        for query in source.get(name).map_or(&[][..], Json::elements) {
            text += &format!("{title} {} ({})\n", member(query, "id"), member(query, "state"));
            if query.get("cause").is_some() {
                text += &format!("  {}\n", member(query, "cause"));
            }
        }
    }
    if source.get("extended") == Some(&Json::Boolean(true)) {
        let problems = source.get("errorStats").and_then(Json::as_str).unwrap_or_default();
        // The cause of a failure is already listed with its query.
        let new: Vec<_> = problems.lines().filter(|line| !text.contains(line)).collect();
        text.extend(new.iter().map(|line| format!("{line}\n")));
        text += &statistics(source);
        text += &format!("{}\n{}", member(source, "statement"), offsets(source, line_width));
    }
    text
}

/// Formats a response entity that is not a [`status`].
#[must_use]
pub fn format_entity(entity: &Json, line_width: Option<usize>) -> String {
    if let Some((header, rows)) = rows(entity) {
        return if rows.is_empty() {
            "No results.\n".to_owned()
        } else {
            table(&header, &rows, line_width) + &listed_statistics(entity)
        };
    }
    let kind = entity.get("@type").and_then(Json::as_str).unwrap_or_default();
    match kind {
        "sourceDescription" => {
            let source = entity.get("sourceDescription").cloned().unwrap_or(Json::Null);
            let title = format!("{} {}\n", member(&source, "type"), member(&source, "name"));
            title + &fields(&source, line_width) + &source_details(&source, line_width)
        }
        "queryDescription" => {
            let query = entity.get("queryDescription").cloned().unwrap_or(Json::Null);
            let mut text =
                format!("{}\n{}", member(&query, "statementText"), fields(&query, line_width));
            text += &format!("\n{}\n", member(&query, "executionPlan"));
            text += &statistics(&query);
            for error in query.get("queryErrors").map_or(&[][..], Json::elements) {
                text += &format!("error: {}\n", member(error, "errorMessage"));
            }
            text
        }
        "describe_function" => {
            let mut text = format!("{} ({})\n", member(entity, "name"), member(entity, "type"));
            let description = member(entity, "description");
            if !description.is_empty() {
                text += &format!("{description}\n");
            }
            for overload in entity.get("functions").map_or(&[][..], Json::elements) {
                let arguments: Vec<String> = overload
                    .get("arguments")
                    .map_or(&[][..], Json::elements)
                    .iter()
                    .map(|argument| member(argument, "type"))
                    .collect();
                text += &format!(
                    "  ({}) -> {}\n",
                    arguments.join(", "),
                    member(overload, "returnType")
                );
            }
            text
        }
        _ => format!("{entity}\n"),
    }
}
