//! The stored form of plans. Unknown members are ignored when reading, and null members are omitted
//! when writing. Every release reads the plans of all earlier ones, so a member is never renamed.

use std::collections::BTreeMap;

use ottla_registry::schema::{Dependency, SchemaType};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::stored_source::{StoredColumn, StoredSource};
use super::{PlanVersion, PlannedSchemas, QueryPlan, StatementPlan};
use crate::engine::QueryChoices;
use crate::json::{Json, number};
use crate::rules::Rules;
use crate::schemas::{RegisteredSchema, SchemaRestrictions};
use crate::time::UTC;
use crate::types::Column;

/// The stored version of new plans. Plans with the versions 3 to 5 have the same rules, but the
/// releases that wrote them would ignore a query's choices.
const STORED_VERSION: i64 = 6;

type DecodeResult<T> = Result<T, String>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredPlan {
    version: i64,
    settings: BTreeMap<String, String>,
    zone: Option<String>,
    /// The rules of the query or the plain view: absent for [`Rules::Legacy`], 2 for [`Rules::Postgresql`], and otherwise 1.
    expressions: Option<u32>,
    source: Option<StoredSource>,
    query: Option<QueryPlan>,
    schemas: Option<StoredSchemas>,
    refusal: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredSchemas {
    subjects: BTreeMap<String, u32>,
    schemas: Vec<StoredSchema>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredSchema {
    id: u32,
    schema_type: String,
    schema: String,
    #[serde(default)]
    dependencies: Vec<StoredDependency>,
    refuses_writes: Option<String>,
    refuses_reads: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredDependency {
    name: String,
    schema: String,
}

impl StatementPlan {
    /// Serializes the plan as JSON.
    pub fn to_json(&self) -> Json {
        let schemas = (!self.schemas.is_empty()).then(|| StoredSchemas {
            subjects: self.schemas.subjects.clone(),
            schemas: self.schemas.schemas.values().cloned().map(StoredSchema::from).collect(),
        });
        encode(&StoredPlan {
            version: match self.version {
                PlanVersion::V1 => 1,
                PlanVersion::V2 => 2,
                PlanVersion::V3 => STORED_VERSION,
            },
            settings: self.settings.clone(),
            zone: (self.zone != UTC).then(|| self.zone.clone()),
            expressions: match self.rules {
                Rules::Legacy => None,
                Rules::Ksqldb | Rules::Standard => self.query.as_ref().and(Some(1)),
                Rules::Postgresql => Some(2),
            },
            source: self.source.clone().map(StoredSource::from),
            query: self.query.clone(),
            schemas,
            refusal: self.rejection.clone(),
        })
    }

    /// Parses a plan from JSON. The error explains why this release cannot read the plan.
    pub fn from_json(json: &Json) -> DecodeResult<Self> {
        // The other members of a later version may have any form.
        let version = match json.get("version").and_then(Json::as_i64).ok_or("it has no version")? {
            1 => PlanVersion::V1,
            2 => PlanVersion::V2,
            3..=STORED_VERSION => PlanVersion::V3,
            other => {
                return Err(format!(
                    "its version is {other}, but the highest supported version is {STORED_VERSION}"
                ));
            }
        };
        let stored: StoredPlan = decode(json)?;
        let StoredSchemas { subjects, schemas } = stored.schemas.unwrap_or_default();
        let schemas = schemas.into_iter().map(|schema| Ok((schema.id, schema.try_into()?)));
        let rules = match stored.expressions {
            None if stored.query.is_some() => Rules::Legacy,
            None | Some(1) => Rules::Ksqldb,
            Some(2) => Rules::Postgresql,
            Some(other) => return Err(format!("its expressions have the unknown version {other}")),
        };
        let mut plan = Self {
            version,
            rules,
            settings: stored.settings,
            zone: stored.zone.unwrap_or_else(|| UTC.to_owned()),
            source: stored.source.map(Into::into),
            query: stored.query,
            schemas: PlannedSchemas { subjects, schemas: schemas.collect::<DecodeResult<_>>()? },
            rejection: stored.refusal,
        };
        if version < PlanVersion::V3 {
            plan.keep_legacy_bytes();
        }
        Ok(plan)
    }
}

impl QueryChoices {
    /// Serializes the choices as a stored plan does.
    pub fn to_json(&self) -> Json {
        encode(self)
    }

    /// Parses the output of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> DecodeResult<Self> {
        decode(json)
    }
}

/// Serializes columns as a stored plan does.
pub fn columns_to_json(columns: &[Column]) -> Json {
    encode(&Vec::from_iter(columns.iter().cloned().map(StoredColumn::from)))
}

/// Parses the output of [`columns_to_json`].
pub fn columns_from_json(json: &Json) -> DecodeResult<Vec<Column>> {
    Ok(decode::<Vec<StoredColumn>>(json)?.into_iter().map(Column::from).collect())
}

impl From<RegisteredSchema> for StoredSchema {
    fn from(schema: RegisteredSchema) -> Self {
        let dependency = |Dependency { name, schema }| StoredDependency { name, schema };
        Self {
            id: schema.id,
            schema_type: schema.kind.name().to_owned(),
            schema: schema.text,
            dependencies: schema.dependencies.into_iter().map(dependency).collect(),
            refuses_writes: schema.restrictions.writes,
            refuses_reads: schema.restrictions.reads,
        }
    }
}

impl TryFrom<StoredSchema> for RegisteredSchema {
    type Error = String;

    fn try_from(stored: StoredSchema) -> DecodeResult<Self> {
        let dependency = |StoredDependency { name, schema }| Dependency { name, schema };
        let kind = &stored.schema_type;
        Ok(Self {
            id: stored.id,
            kind: SchemaType::named(kind).ok_or_else(|| format!("Unknown schema type {kind}"))?,
            text: stored.schema,
            dependencies: stored.dependencies.into_iter().map(dependency).collect(),
            restrictions: SchemaRestrictions {
                writes: stored.refuses_writes,
                reads: stored.refuses_reads,
            },
        })
    }
}

fn encode(stored: &impl Serialize) -> Json {
    from_value(serde_json::to_value(stored).expect("the keys of all maps are strings"))
}

/// Deserializes a value without going through text, because types can be nested more deeply than
/// the parser of `serde_json` allows.
fn decode<T: DeserializeOwned>(json: &Json) -> DecodeResult<T> {
    serde_json::from_value(to_value(json)).map_err(|error| error.to_string())
}

fn from_value(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => Json::Boolean(value),
        Value::Number(value) => number(value),
        Value::String(text) => Json::String(text),
        Value::Array(elements) => Json::Array(elements.into_iter().map(from_value).collect()),
        Value::Object(members) => {
            let members = members.into_iter().filter(|(_, value)| !value.is_null());
            Json::object(members.map(|(name, value)| (name, from_value(value))))
        }
    }
}

fn to_value(json: &Json) -> Value {
    match json {
        Json::Boolean(value) => Value::Bool(*value),
        Json::String(text) => Value::String(text.clone()),
        Json::Array(elements) => elements.iter().map(to_value).collect(),
        Json::Object(members) => {
            members.iter().map(|(name, value)| (name.clone(), to_value(value))).collect()
        }
        // All numbers in a plan are integers.
        other => other.as_i64().into(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::catalog::{
        KeyWindow, MaterializedView, Source, TimestampColumn, TopicFormat, ViewKey,
    };
    use crate::engine::{Leftovers, StandardLayout};
    use crate::formats::{Format, FormatKind};
    use crate::parser::syntax::SourceKind;
    use crate::row_error::OnError;
    use crate::types::{ColumnRole, SqlType};

    /// The source in [`plan`], as release 0.4.0 wrote it, without the closing brace.
    const SOURCE: &str = r#"{"name":"Clicks \"ä\"","type":"table","columns":[
        {"name":"K","type":"TIMESTAMP","role":"key"},
        {"name":"V","type":{"STRUCT":[["a`b",{"DECIMAL":[9,2]}],
            ["c",{"MAP":["STRING",{"ARRAY":"DATE"}]}],["d",{"STRUCT":[]}]]}},
        {"name":"H","type":"BYTES","role":"header"},
        {"name":"I","type":"BYTES","role":"header","header":"x"}],
        "topic":"clicks","partitions":4,"replicas":1,"keyFormat":{"format":"AVRO","properties":{}},
        "valueFormat":{"format":"DELIMITED","properties":{"delimiter":" "}},"hasBareKey":true,
        "hasBareValue":false,"isReadOnly":true,"window":{"type":"HOPPING","size":10000},
        "query":"CST_CLICKS_3","watermarkDelayMs":5,"timestamp":"V","timestampFormat":"yyyy""#;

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
            rules: None,
            has_exact_names: false,
            watermark_delay_ms: Some(5),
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
        let inferred = vec![Arc::new(source.clone())];
        let view = Some(MaterializedView {
            key: ViewKey::Opaque,
            owns_topic: true,
            on_error: OnError::Fail,
            inferred,
        });
        let source = Source { view, ..source };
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
                choices: QueryChoices::default(),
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
        assert_eq!(plan().to_json().get("version").and_then(Json::as_i64), Some(6));
    }

    #[test]
    fn every_member_of_an_earlier_plan_is_read() {
        let members = format!(
            r#""settings":{{"topology.optimization":"all"}},"zone":"Europe/Berlin","expressions":1,
            "source":{SOURCE},"view":{{"hasOpaqueKey":true,"ownsTopic":true,"inferred":[{SOURCE}}}]}}}},
            "query":{{"id":"CST_CLICKS_3","applicationId":"query_CST_CLICKS_3","isPaused":true,
                "reads":["A","B"],"writes":"Clicks","numbers":{{"join-0":12}},
                "standard":{{"tasks":4,"stateHash":"0f"}},
                "leftovers":{{"topicId":"id","endOffsets":[0,9]}},"windowRetentionMs":1000}},
            "schemas":{{"subjects":{{"clicks-key":7}},"schemas":[{{"id":7,"schemaType":"AVRO",
                "schema":"\"string\"","dependencies":[{{"name":"a","schema":"{{}}"}}],
                "refusesWrites":"no key"}}]}},"refusal":"no""#
        );
        for version in 3..=5 {
            let json = Json::parse_exact(format!(r#"{{"version":{version},{members}}}"#));
            assert_eq!(StatementPlan::from_json(&json.expect("JSON")), Ok(plan()));
        }
    }

    #[test]
    fn formats_windows_and_types_are_stored_by_their_sql_names() {
        for kind in FormatKind::all() {
            assert_eq!(encode(&kind), Json::from(kind.name()));
        }
        let session = Json::parse_exact(r#"{"type":"SESSION"}"#).expect("JSON");
        assert_eq!(decode(&session), Ok(KeyWindow::Session));
        for kind in [SqlType::Boolean, SqlType::Integer, SqlType::Bigint, SqlType::Double] {
            assert_eq!(decode(&Json::from(kind.base_type_name())), Ok(kind));
        }
    }

    #[test]
    fn deepest_inferred_type_is_read() {
        let nest = |kind, _| SqlType::Struct(vec![("F".to_owned(), kind)]);
        let columns = vec![Column::value("V", (0..64).fold(SqlType::Time, nest))];
        assert_eq!(columns_from_json(&columns_to_json(&columns)), Ok(columns));
    }

    #[test]
    fn plans_with_unknown_parts_are_rejected_by_name() {
        let text = plan().to_json().to_string();
        for (known, unknown) in [("AVRO", "CBOR"), ("DATE", "POINT"), ("HOPPING", "CALENDAR")] {
            let json = Json::parse_exact(text.replacen(known, unknown, 1)).expect("JSON");
            let error = StatementPlan::from_json(&json).expect_err(unknown);
            assert!(error.contains(unknown), "{error}");
        }
        // A newer version means that the plan's unknown fields must not be ignored.
        let later = Json::parse_exact(r#"{"version":7,"source":{}}"#).expect("JSON");
        let error = StatementPlan::from_json(&later).expect_err("a later version");
        assert_eq!(error, "its version is 7, but the highest supported version is 6");
        assert!(StatementPlan::from_json(&Json::Null).is_err());
    }
}
