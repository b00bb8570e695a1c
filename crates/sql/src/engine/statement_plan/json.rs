//! JSON serialization of plans. Unknown fields are ignored when reading, and empty fields are
//! omitted when writing.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_registry::schema::{Dependency, SchemaType};

use super::{Leftovers, PlanVersion, PlannedSchemas, QueryPlan, StandardLayout, StatementPlan};
use crate::catalog::{KeyWindow, MaterializedView, Source, TimestampColumn, TopicFormat, ViewKey};
use crate::formats::{Format, FormatKind};
use crate::json::{Json, map, number, object, text};
use crate::parser::syntax::SourceKind;
use crate::rules::Rules;
use crate::schemas::{RegisteredSchema, SchemaRestrictions};
use crate::time::UTC;
use crate::types::{Column, ColumnRole, SqlType};

/// The stored version of a plan that has the rules of version 3 and a standard query. A release
/// without standard queries rejects only these plans.
const STANDARD_VERSION: u32 = 4;
/// The stored version of a plan that has the rules of version 3 and needs a release with views.
const VIEWS_VERSION: u32 = 5;
/// Marks a query whose expressions do not have [`Rules::Legacy`]. Release 0.3.0 ignores the member,
/// so that it can still run the query during a rolling upgrade.
const EXPRESSIONS_REVISION: u32 = 1;

type DecodeResult<T> = Result<T, String>;

fn list<T>(items: impl IntoIterator<Item = T>, to_json: impl Fn(T) -> Json) -> Json {
    Json::Array(items.into_iter().map(to_json).collect())
}

fn member<'j>(json: &'j Json, name: &str) -> DecodeResult<&'j Json> {
    json.get(name).ok_or_else(|| format!("{name} is missing"))
}

fn string_member(json: &Json, name: &str) -> DecodeResult<String> {
    let value = member(json, name)?.as_str().map(str::to_owned);
    value.ok_or_else(|| format!("{name} is not a string"))
}

fn integer<T: TryFrom<i64>>(json: &Json, what: &str) -> DecodeResult<T> {
    let number = json.as_i64().and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| format!("{what} is not an integer"))
}

fn is_true(json: &Json, name: &str) -> bool {
    json.get(name) == Some(&Json::Boolean(true))
}

fn strings(json: Option<&Json>) -> Vec<String> {
    let elements = json.map_or(&[][..], Json::elements).iter();
    elements.filter_map(|element| element.as_str().map(str::to_owned)).collect()
}

fn string_map(json: Option<&Json>) -> BTreeMap<String, String> {
    let members = json.map_or(&[][..], Json::members).iter();
    members.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
}

fn number_map(json: Option<&Json>) -> DecodeResult<BTreeMap<String, u32>> {
    let members = json.map_or(&[][..], Json::members).iter();
    members.map(|(key, value)| Ok((key.clone(), integer(value, key)?))).collect()
}

fn numbers(items: &BTreeMap<String, u32>) -> Json {
    Json::Object(items.iter().map(|(key, value)| (key.clone(), number(value))).collect())
}

impl StatementPlan {
    /// Serializes the plan as JSON.
    pub fn to_json(&self) -> Json {
        let is_standard = self.query.as_ref().is_some_and(|query| query.standard.is_some());
        let version = if self.uses_views {
            VIEWS_VERSION
        } else if is_standard {
            STANDARD_VERSION
        } else {
            self.version as u32
        };
        let mut members = vec![("version".to_owned(), number(version))];
        let mut add = |name: &str, value: Option<Json>| {
            members.extend(value.map(|value| (name.to_owned(), value)));
        };
        add("settings", (!self.settings.is_empty()).then(|| map(&self.settings)));
        add("zone", (self.zone != UTC).then(|| text(&self.zone)));
        let has_corrections = self.query.is_some() && self.rules != Rules::Legacy;
        add("expressions", has_corrections.then(|| number(EXPRESSIONS_REVISION)));
        add("source", self.source.as_ref().map(source_json));
        add("query", self.query.as_ref().map(query_json));
        add("schemas", (!self.schemas.is_empty()).then(|| schemas_json(&self.schemas)));
        add("refusal", self.rejection.as_ref().map(text));
        Json::Object(members)
    }

    /// Parses a plan from JSON. The error explains why this release cannot read the plan.
    pub fn from_json(json: &Json) -> DecodeResult<Self> {
        let stored_version = integer::<u32>(member(json, "version")?, "version")?;
        let version = match stored_version {
            1 => PlanVersion::V1,
            2 => PlanVersion::V2,
            3 | STANDARD_VERSION | VIEWS_VERSION => PlanVersion::V3,
            other => {
                return Err(format!(
                    "its version is {other}, but the highest supported version is {VIEWS_VERSION}"
                ));
            }
        };
        let is_legacy = json.get("query").is_some() && json.get("expressions").is_none();
        let mut plan = Self {
            version,
            uses_views: stored_version == VIEWS_VERSION,
            rules: if is_legacy { Rules::Legacy } else { Rules::Ksqldb },
            settings: string_map(json.get("settings")),
            zone: json.get("zone").and_then(Json::as_str).unwrap_or(UTC).to_owned(),
            source: json.get("source").map(source_from_json).transpose()?,
            query: json.get("query").map(query_from_json).transpose()?,
            schemas: json.get("schemas").map(schemas_from_json).transpose()?.unwrap_or_default(),
            rejection: json.get("refusal").and_then(Json::as_str).map(str::to_owned),
        };
        if version < PlanVersion::V3 {
            plan.keep_legacy_bytes();
        }
        Ok(plan)
    }
}

fn query_json(query: &QueryPlan) -> Json {
    let mut json = object([
        ("id", text(&query.id)),
        ("applicationId", Json::text_or_null(query.application_id.as_ref())),
        ("isPaused", Json::Boolean(query.is_paused)),
        ("reads", list(&query.reads, text)),
        ("writes", text(&query.writes)),
        ("numbers", numbers(&query.node_numbers)),
    ]);
    if let (Json::Object(members), Some(layout)) = (&mut json, &query.standard) {
        let hash = Json::text_or_null(layout.state_hash.as_ref());
        members.push((
            "standard".to_owned(),
            object([("tasks", number(layout.tasks)), ("stateHash", hash)]),
        ));
    }
    if let (Json::Object(members), Some(leftovers)) = (&mut json, &query.leftovers) {
        let topic_id = ("topicId", text(&leftovers.topic_id));
        let end_offsets = ("endOffsets", list(&leftovers.end_offsets, number));
        members.push(("leftovers".to_owned(), object([topic_id, end_offsets])));
    }
    if let (Json::Object(members), Some(retention_ms)) = (&mut json, query.window_retention_ms) {
        members.push(("windowRetentionMs".to_owned(), number(retention_ms)));
    }
    json
}

fn leftovers_from_json(json: &Json) -> DecodeResult<Leftovers> {
    let offsets = member(json, "endOffsets")?.elements().iter();
    Ok(Leftovers {
        topic_id: string_member(json, "topicId")?,
        end_offsets: offsets.map(|end| integer(end, "an offset")).collect::<DecodeResult<_>>()?,
    })
}

fn layout_from_json(json: &Json) -> DecodeResult<StandardLayout> {
    Ok(StandardLayout {
        tasks: integer(member(json, "tasks")?, "tasks")?,
        state_hash: json.get("stateHash").and_then(Json::as_str).map(str::to_owned),
    })
}

fn query_from_json(json: &Json) -> DecodeResult<QueryPlan> {
    Ok(QueryPlan {
        id: string_member(json, "id")?,
        application_id: json.get("applicationId").and_then(Json::as_str).map(str::to_owned),
        is_paused: is_true(json, "isPaused"),
        reads: strings(json.get("reads")),
        writes: string_member(json, "writes")?,
        node_numbers: number_map(json.get("numbers"))?,
        standard: json.get("standard").map(layout_from_json).transpose()?,
        leftovers: json.get("leftovers").map(leftovers_from_json).transpose()?,
        window_retention_ms: json.get("windowRetentionMs").and_then(Json::as_i64),
    })
}

fn schemas_json(schemas: &PlannedSchemas) -> Json {
    let dependency = |dependency: &Dependency| {
        object([("name", text(&dependency.name)), ("schema", text(&dependency.schema))])
    };
    let schema = |schema: &RegisteredSchema| {
        let mut json = object([
            ("id", number(schema.id)),
            ("schemaType", text(schema.kind.name())),
            ("schema", text(&schema.text)),
            ("dependencies", list(&schema.dependencies, dependency)),
        ]);
        let SchemaRestrictions { writes, reads } = &schema.restrictions;
        for (name, reason) in [("refusesWrites", writes), ("refusesReads", reads)] {
            if let (Json::Object(members), Some(reason)) = (&mut json, reason) {
                members.push((name.to_owned(), text(reason)));
            }
        }
        json
    };
    object([
        ("subjects", numbers(&schemas.subjects)),
        ("schemas", list(schemas.schemas.values(), schema)),
    ])
}

fn schemas_from_json(json: &Json) -> DecodeResult<PlannedSchemas> {
    let dependency = |json: &Json| {
        Ok::<_, String>(Dependency {
            name: string_member(json, "name")?,
            schema: string_member(json, "schema")?,
        })
    };
    let schema = |json: &Json| {
        let kind = string_member(json, "schemaType")?;
        let schema = RegisteredSchema {
            id: integer(member(json, "id")?, "id")?,
            kind: SchemaType::named(&kind).ok_or_else(|| format!("Unknown schema type {kind}"))?,
            text: string_member(json, "schema")?,
            dependencies: json
                .get("dependencies")
                .map_or(&[][..], Json::elements)
                .iter()
                .map(dependency)
                .collect::<DecodeResult<_>>()?,
            restrictions: SchemaRestrictions {
                writes: json.get("refusesWrites").and_then(Json::as_str).map(str::to_owned),
                reads: json.get("refusesReads").and_then(Json::as_str).map(str::to_owned),
            },
        };
        Ok::<_, String>((schema.id, schema))
    };
    let schemas = json.get("schemas").map_or(&[][..], Json::elements);
    Ok(PlannedSchemas {
        subjects: number_map(json.get("subjects"))?,
        schemas: schemas.iter().map(schema).collect::<DecodeResult<_>>()?,
    })
}

fn source_json(source: &Source) -> Json {
    let TopicFormat { topic, key, value, is_key_unwrapped, is_value_unwrapped, window } =
        &source.format;
    let mut members = vec![
        ("name", text(&source.name)),
        ("type", text(source.kind.name())),
        ("columns", columns_to_json(&source.columns)),
        ("topic", text(topic)),
        ("partitions", number(source.partitions)),
        ("replicas", number(source.replicas)),
        ("keyFormat", format_json(key)),
        ("valueFormat", format_json(value)),
        ("hasBareKey", Json::Boolean(*is_key_unwrapped)),
        ("hasBareValue", Json::Boolean(*is_value_unwrapped)),
        ("isReadOnly", Json::Boolean(source.is_read_only)),
    ];
    members.extend(window.map(|window| ("window", window_json(window))));
    members.extend(source.query.as_ref().map(|query| ("query", text(query))));
    members.extend(source.watermark_delay_ms.map(|delay| ("watermarkDelayMs", number(delay))));
    members.extend(source.view.as_ref().map(|view| ("view", view_json(view))));
    if let Some(timestamp) = &source.timestamp {
        members.push(("timestamp", text(&timestamp.name)));
        members.extend(timestamp.format.as_ref().map(|format| ("timestampFormat", text(format))));
    }
    Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

fn source_from_json(json: &Json) -> DecodeResult<Source> {
    let optional = |name: &str| json.get(name).and_then(Json::as_str).map(str::to_owned);
    Ok(Source {
        name: string_member(json, "name")?,
        kind: match &string_member(json, "type")?[..] {
            "stream" => SourceKind::Stream,
            "table" => SourceKind::Table,
            other => return Err(format!("{other} is neither a stream nor a table")),
        },
        columns: columns_from_json(member(json, "columns")?)?,
        format: TopicFormat {
            topic: string_member(json, "topic")?,
            key: format_from_json(member(json, "keyFormat")?)?,
            value: format_from_json(member(json, "valueFormat")?)?,
            is_key_unwrapped: is_true(json, "hasBareKey"),
            is_value_unwrapped: is_true(json, "hasBareValue"),
            window: json.get("window").map(window_from_json).transpose()?,
        },
        timestamp: optional("timestamp")
            .map(|name| TimestampColumn { name, format: optional("timestampFormat") }),
        watermark_delay_ms: json.get("watermarkDelayMs").and_then(Json::as_i64),
        view: json.get("view").map(view_from_json).transpose()?,
        is_read_only: is_true(json, "isReadOnly"),
        query: optional("query"),
        partitions: integer(member(json, "partitions")?, "partitions")?,
        replicas: integer(member(json, "replicas")?, "replicas")?,
    })
}

fn view_json(view: &MaterializedView) -> Json {
    object([
        ("hasOpaqueKey", Json::Boolean(view.key == ViewKey::Opaque)),
        ("ownsTopic", Json::Boolean(view.owns_topic)),
        ("inferred", list(&view.inferred, |source| source_json(source))),
    ])
}

fn view_from_json(json: &Json) -> DecodeResult<MaterializedView> {
    let inferred = member(json, "inferred")?.elements().iter();
    Ok(MaterializedView {
        key: if is_true(json, "hasOpaqueKey") { ViewKey::Opaque } else { ViewKey::Columns },
        owns_topic: is_true(json, "ownsTopic"),
        inferred: inferred
            .map(|json| source_from_json(json).map(Arc::new))
            .collect::<Result<_, _>>()?,
    })
}

fn window_json(window: KeyWindow) -> Json {
    match window {
        KeyWindow::Session => object([("type", text(window.name()))]),
        KeyWindow::Hopping(size) | KeyWindow::Tumbling(size) => {
            object([("type", text(window.name())), ("size", number(size))])
        }
    }
}

fn window_from_json(json: &Json) -> DecodeResult<KeyWindow> {
    let size = || integer(member(json, "size")?, "size");
    match &string_member(json, "type")?[..] {
        "SESSION" => Ok(KeyWindow::Session),
        "HOPPING" => size().map(KeyWindow::Hopping),
        "TUMBLING" => size().map(KeyWindow::Tumbling),
        other => Err(format!("Unknown window type {other}")),
    }
}

fn format_json(format: &Format) -> Json {
    object([("format", text(format.kind.name())), ("properties", map(&format.properties))])
}

fn format_from_json(json: &Json) -> DecodeResult<Format> {
    let kind =
        FormatKind::from_name(&string_member(json, "format")?).map_err(|error| error.message)?;
    Ok(Format { kind, properties: string_map(json.get("properties")) })
}

/// Serializes columns as a stored plan does.
pub fn columns_to_json(columns: &[Column]) -> Json {
    list(columns, column_json)
}

/// Parses the output of [`columns_to_json`].
pub fn columns_from_json(json: &Json) -> DecodeResult<Vec<Column>> {
    json.elements().iter().map(column_from_json).collect()
}

fn column_json(column: &Column) -> Json {
    let mut members = vec![("name", text(&column.name)), ("type", type_json(&column.kind))];
    match &column.role {
        ColumnRole::Value => {}
        ColumnRole::Key => members.push(("role", text("key"))),
        ColumnRole::Header(key) => {
            members.push(("role", text("header")));
            members.extend(key.as_ref().map(|key| ("header", text(key))));
        }
    }
    Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

fn column_from_json(json: &Json) -> DecodeResult<Column> {
    let role = match json.get("role").and_then(Json::as_str) {
        None => ColumnRole::Value,
        Some("key") => ColumnRole::Key,
        Some("header") => {
            ColumnRole::Header(json.get("header").and_then(Json::as_str).map(str::to_owned))
        }
        Some(other) => return Err(format!("Unknown column role: {other}")),
    };
    Ok(Column {
        name: string_member(json, "name")?,
        kind: type_from_json(member(json, "type")?)?,
        role,
    })
}

/// Serializes a simple type as its name, and a parameterized type as an object that maps the name
/// to the parameters.
fn type_json(kind: &SqlType) -> Json {
    let parameters = match kind {
        SqlType::Decimal(precision, scale) => list([precision, scale], number),
        SqlType::Array(element) => type_json(element),
        SqlType::Map(key, value) => list([key, value], |kind| type_json(kind)),
        SqlType::Struct(fields) => {
            list(fields, |(name, kind)| Json::Array(vec![text(name), type_json(kind)]))
        }
        simple => return text(simple.base_type_name()),
    };
    object([(kind.base_type_name(), parameters)])
}

fn type_from_json(json: &Json) -> DecodeResult<SqlType> {
    let unknown = || format!("Unknown type {json}");
    let Some(name) = json.as_str() else {
        let [(name, parameters)] = json.members() else { return Err(unknown()) };
        return match (&name[..], parameters.elements()) {
            ("DECIMAL", [precision, scale]) => {
                Ok(SqlType::Decimal(integer(precision, "precision")?, integer(scale, "scale")?))
            }
            ("ARRAY", _) => type_from_json(parameters).map(SqlType::array),
            ("MAP", [key, value]) => Ok(SqlType::map(type_from_json(key)?, type_from_json(value)?)),
            ("STRUCT", fields) => {
                let field = |field: &Json| match field.elements() {
                    [Json::String(name), kind] => Ok((name.clone(), type_from_json(kind)?)),
                    _ => Err(unknown()),
                };
                fields.iter().map(field).collect::<DecodeResult<_>>().map(SqlType::Struct)
            }
            _ => Err(unknown()),
        };
    };
    const SIMPLE: [SqlType; 9] = [
        SqlType::Boolean,
        SqlType::Integer,
        SqlType::Bigint,
        SqlType::Double,
        SqlType::String,
        SqlType::Bytes,
        SqlType::Date,
        SqlType::Time,
        SqlType::Timestamp,
    ];
    SIMPLE.into_iter().find(|simple| simple.base_type_name() == name).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> StatementPlan {
        let nested = SqlType::Struct(vec![
            ("a`b".to_owned(), SqlType::Decimal(9, 2)),
            ("c".to_owned(), SqlType::map(SqlType::String, SqlType::array(SqlType::Date))),
            ("d".to_owned(), SqlType::Struct(Vec::new())),
        ]);
        let header = |name: &str, key: Option<&str>| Column {
            name: name.to_owned(),
            kind: SqlType::Bytes,
            role: ColumnRole::Header(key.map(str::to_owned)),
        };
        let delimited = Format {
            kind: FormatKind::Delimited,
            properties: [("delimiter".to_owned(), " ".to_owned())].into(),
        };
        let source = Source {
            view: None,
            watermark_delay_ms: None,
            name: "Clicks \"ä\"".to_owned(),
            kind: SourceKind::Table,
            columns: vec![
                Column::key("K", SqlType::Timestamp),
                Column::value("V", nested),
                header("H", None),
                header("I", Some("x")),
            ],
            format: TopicFormat {
                topic: "clicks".to_owned(),
                key: FormatKind::Avro.into(),
                value: delimited,
                is_key_unwrapped: true,
                is_value_unwrapped: false,
                window: Some(KeyWindow::Hopping(10_000)),
            },
            timestamp: Some(TimestampColumn { name: "V".to_owned(), format: Some("yyyy".into()) }),
            is_read_only: true,
            query: Some("CST_CLICKS_3".to_owned()),
            partitions: 4,
            replicas: 1,
        };
        let dependencies = vec![Dependency { name: "a".to_owned(), schema: "{}".to_owned() }];
        let id = 7;
        let kind = SchemaType::Avro;
        let restrictions = SchemaRestrictions { writes: Some("no key".to_owned()), reads: None };
        let text = "\"string\"".to_owned();
        let schema = RegisteredSchema { id, kind, text, dependencies, restrictions };
        StatementPlan {
            settings: [("topology.optimization".to_owned(), "all".to_owned())].into(),
            zone: "Europe/Berlin".to_owned(),
            source: Some(source),
            query: Some(QueryPlan {
                id: "CST_CLICKS_3".to_owned(),
                application_id: Some("query_CST_CLICKS_3".to_owned()),
                is_paused: true,
                reads: vec!["A".to_owned(), "B".to_owned()],
                writes: "Clicks".to_owned(),
                node_numbers: [("join-0".to_owned(), 12)].into(),
                standard: Some(StandardLayout { tasks: 4, state_hash: Some("0f".to_owned()) }),
                window_retention_ms: Some(1000),
                leftovers: Some(Leftovers { topic_id: "id".to_owned(), end_offsets: vec![0, 9] }),
            }),
            schemas: PlannedSchemas {
                subjects: [("clicks-key".to_owned(), 7)].into(),
                schemas: [(7, schema)].into(),
            },
            rejection: Some("no".to_owned()),
            ..StatementPlan::default()
        }
    }

    #[test]
    fn plans_round_trip_through_json() {
        for plan in [plan(), StatementPlan::default()] {
            let json = Json::parse_exact(plan.to_json().to_string()).expect("JSON");
            assert_eq!(StatementPlan::from_json(&json), Ok(plan));
        }
        assert_eq!(StatementPlan::default().to_json().to_string(), r#"{"version":3}"#);
    }

    #[test]
    fn plans_with_unknown_parts_are_rejected_by_name() {
        let text = plan().to_json().to_string();
        for (known, unknown) in [("AVRO", "CBOR"), ("DATE", "INTERVAL"), ("HOPPING", "CALENDAR")] {
            let json = Json::parse_exact(text.replacen(known, unknown, 1)).expect("JSON");
            let error = StatementPlan::from_json(&json).expect_err(unknown);
            assert!(error.contains(unknown), "{error}");
        }
        // A newer version means that the plan's unknown fields must not be ignored.
        let later = Json::parse_exact(r#"{"version":6,"source":{}}"#).expect("JSON");
        let error = StatementPlan::from_json(&later).expect_err("a later version");
        assert_eq!(error, "its version is 6, but the highest supported version is 5");
        assert!(StatementPlan::from_json(&Json::Null).is_err());
    }
}
