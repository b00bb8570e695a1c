//! Runs a case: executes its statements, processes its records and checks the results.

use std::collections::BTreeMap;
use std::sync::Arc;

use fancy_regex::Regex;
use ottla_registry::schema::{Dependency, SchemaType};
use ottla_sql::catalog::KeyWindow;
use ottla_sql::engine::{PersistentQuery, TopicSize};
use ottla_sql::functions::FunctionContext;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::{ColumnDefinition, Constraint, SourceKind, Statement};
use ottla_sql::schemas::MemorySchemas;
use ottla_sql::types::Column;
use ottla_sql::{Engine, Error, ErrorKind, StatementOutcome};
use ottla_streams_core::TopologyTestDriver;

use crate::NOT_REFUSED;
use crate::case::{self, Case};
use crate::compare::check_record;
use crate::records::{Record, record};
use crate::{functions, partitions};

type Topics = BTreeMap<String, Vec<Record>>;

fn list<'j>(json: &'j Json, name: &str) -> &'j [Json] {
    json.get(name).map_or(&[], Json::elements)
}

fn string_member<'j>(json: &'j Json, name: &str) -> &'j str {
    json.get(name).and_then(Json::as_str).unwrap_or_default()
}

fn schema_type(format: &str) -> SchemaType {
    match format {
        "PROTOBUF" => SchemaType::Protobuf,
        "JSON" | "JSON_SR" => SchemaType::Json,
        _ => SchemaType::Avro,
    }
}

/// Returns a schema's text. An Avro primitive is given as a plain string.
fn schema_text(schema: &Json, kind: SchemaType) -> String {
    match schema {
        Json::String(text) if kind == SchemaType::Protobuf => text.clone(),
        other => other.to_string(),
    }
}

fn register(schemas: &MemorySchemas, topic: &Json, part: &str) -> Result<(), String> {
    let Some(schema) = topic.get(&format!("{part}Schema")) else { return Ok(()) };
    let mut dependencies = Vec::new();
    for reference in list(topic, &format!("{part}SchemaReferences")) {
        let kind = schema_type(string_member(reference, "format"));
        let schema =
            reference.get("schema").map(|schema| schema_text(schema, kind)).unwrap_or_default();
        let name = string_member(reference, "name").to_owned();
        schemas.add(&name, kind, &schema, dependencies.clone(), None)?;
        dependencies.push(Dependency { name, schema });
    }
    let kind = schema_type(string_member(topic, &format!("{part}Format")));
    let id = topic
        .get(&format!("{part}SchemaId"))
        .and_then(Json::as_i64)
        .and_then(|id| u32::try_from(id).ok());
    let subject = format!("{}-{part}", string_member(topic, "name"));
    schemas.add(&subject, kind, &schema_text(schema, kind), dependencies, id).map(|_| ())
}

/// Creates an engine with a case's topics and schemas.
fn engine(case: &Case) -> Result<Engine, String> {
    let schemas = Arc::new(MemorySchemas::default());
    let function_context =
        FunctionContext { now: Arc::new(|| 1_600_000_000_000), ..FunctionContext::default() };
    let mut engine = Engine::new(schemas.clone(), function_context);
    functions::register(Arc::make_mut(&mut engine.functions));
    let settings = [
        ("ksql.service.id", "some.ksql.service.id"),
        ("ksql.streams.cache.max.bytes.buffering", "0"),
        ("ksql.headers.columns.enabled", "true"),
    ];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
    engine.settings.extend(settings);
    engine.settings.extend(case::ksqldb_defaults().chain(case.properties.iter().cloned()));
    let known = list(&case.json, "topics");
    for topic in known {
        let number = |name: &str| topic.get(name).and_then(Json::as_i64).unwrap_or(1);
        let partitions = i32::try_from(number("partitions")).unwrap_or(1);
        let replicas = i16::try_from(number("replicas")).unwrap_or(1);
        engine
            .topics
            .insert(string_member(topic, "name").to_owned(), TopicSize { partitions, replicas });
    }
    let size = TopicSize { partitions: 4, replicas: 1 };
    let named = list(&case.json, "inputs").iter().chain(list(&case.json, "outputs"));
    for record in named {
        engine.topics.entry(string_member(record, "topic").to_owned()).or_insert(size);
    }
    for parsed in engine.parse(&case.statements.join("\n")).unwrap_or_default() {
        let Statement::Create(create) = &parsed.statement else { continue };
        let Some((_, topic)) = create.properties.iter().find(|(name, _)| name == "KAFKA_TOPIC")
        else {
            continue;
        };
        let topic = topic.to_string();
        engine.topics.entry(topic.clone()).or_insert(size);
        // Schemas for declared columns are registered before the schemas of the other topics.
        let has_schema = |part: &str| {
            known.iter().any(|known| {
                string_member(known, "name") == topic
                    && known.get(&format!("{part}Schema")).is_some()
            })
        };
        if !create.elements.is_empty()
            && !has_schema("key")
            && !has_schema("value")
            && let Ok(source) = engine.declared_source(create)
        {
            let _ = engine.register_schemas(&source);
        }
    }
    for topic in known {
        register(&schemas, topic, "key")?;
        register(&schemas, topic, "value")?;
    }
    Ok(engine)
}

/// Runs a case and returns its first error.
pub fn run(case: &Case) -> Result<(), String> {
    let mut engine = engine(case)?;
    let mut topics = Topics::new();
    let expected = case.json.get("expectedException");
    let has_inputs = !list(&case.json, "inputs").is_empty();
    let outcome = execute(&mut engine, case, &mut topics);
    let queries = match (outcome, expected) {
        (Ok(queries), None) => queries,
        (Ok(queries), Some(_)) if has_inputs => queries,
        (Ok(_), Some(expected)) => {
            return Err(format!("{NOT_REFUSED}: {}", string_member(expected, "message")));
        }
        (Err((error, _)), None) => return Err(format!("refused: {error}")),
        (Err((error, is_last)), Some(expected)) => return check_error(&error, is_last, expected),
    };
    let processed = process(&engine, case, &queries, &mut topics);
    let internal = match (processed, expected) {
        (Ok(internal), None) => internal,
        (Ok(_), Some(expected)) => {
            return Err(format!("does not fail: {}", string_member(expected, "message")));
        }
        (Err(error), None) => return Err(error),
        (Err(error), Some(expected)) => {
            let target = string_member(expected, "message");
            return if error.contains(target) {
                Ok(())
            } else {
                Err(format!("{error} instead of {target}"))
            };
        }
    };
    check_outputs(&engine, case, &queries, &topics)?;
    check_post(&engine, case, &internal)
}

fn execute(
    engine: &mut Engine,
    case: &Case,
    topics: &mut Topics,
) -> Result<Vec<PersistentQuery>, (Error, bool)> {
    let statements = engine.parse(&case.statements.join("\n")).map_err(|error| (error, true))?;
    let mut queries = Vec::new();
    for (number, parsed) in statements.iter().enumerate() {
        let is_last = number + 1 == statements.len();
        match engine.execute(parsed).map_err(|error| (error, is_last))? {
            StatementOutcome::Query(query) => {
                engine.check_partitions(&query).map_err(|error| (error, is_last))?;
                queries.push(*query);
            }
            StatementOutcome::Insert(records) => {
                for inserted in records {
                    topics.entry(inserted.topic).or_default().push(Record {
                        key: inserted.key,
                        value: inserted.value,
                        timestamp: inserted.timestamp,
                        headers: Vec::new(),
                    });
                }
            }
            StatementOutcome::Terminate(ids) => {
                queries.retain(|query: &PersistentQuery| !ids.contains(&query.id))
            }
            StatementOutcome::Explained(_) | StatementOutcome::Done => {}
        }
    }
    Ok(queries)
}

fn check_error(error: &Error, is_last: bool, expected: &Json) -> Result<(), String> {
    let target = string_member(expected, "message");
    if !is_last {
        return Err(format!("refused too early: {error}"));
    }
    if string_member(expected, "type").ends_with("ParseFailedException")
        != (error.kind == ErrorKind::Parse)
    {
        return Err(format!("refused at another stage: {error}"));
    }
    if !error.to_string().contains(target) {
        return Err(format!("refused with other words: {error}\n    instead of: {target}"));
    }
    Ok(())
}

/// Runs the queries one after another; returns the names of their internal topics.
fn process(
    engine: &Engine,
    case: &Case,
    queries: &[PersistentQuery],
    topics: &mut Topics,
) -> Result<Vec<String>, String> {
    let mut inputs = Vec::new();
    for input in list(&case.json, "inputs") {
        let record = record(engine, input).map_err(|error| format!("input {input}: {error}"))?;
        topics.entry(string_member(input, "topic").to_owned()).or_default().push(record.clone());
        inputs.push((string_member(input, "topic").to_owned(), record));
    }
    let mut internal = Vec::new();
    for query in queries {
        let failed = |error: ottla_streams_core::Error| format!("{} failed: {error:?}", query.id);
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 0).map_err(failed)?;
        let is_read = |topic: &str| query.source_topics.iter().any(|source| source == topic);
        let query_inputs: Vec<_> =
            inputs.iter().filter(|(topic, _)| is_read(topic)).cloned().collect();
        let records: Vec<_> = if query_inputs.is_empty() {
            let left = query.source_topics.iter().filter_map(|topic| topics.get_key_value(topic));
            left.flat_map(|(topic, records)| {
                records.iter().map(|record| (topic.clone(), record.clone()))
            })
            .collect()
        } else {
            query_inputs
        };
        for (topic, record) in records.iter().cloned() {
            let content = (record.key, record.value);
            driver.pipe_input(&topic, content, record.timestamp, record.headers).map_err(failed)?;
        }
        partitions::compare(engine, case, query, &records)?;
        let written = driver.read_output(&query.sink_topic).into_iter().map(|record| Record {
            key: record.key,
            value: record.value,
            timestamp: record.timestamp.unwrap_or(0),
            headers: record.headers,
        });
        topics.entry(query.sink_topic.clone()).or_default().extend(written);
        internal.extend(
            driver.produced_topic_names().into_iter().filter(|name| *name != query.sink_topic),
        );
    }
    Ok(internal)
}

fn check_outputs(
    engine: &Engine,
    case: &Case,
    queries: &[PersistentQuery],
    topics: &Topics,
) -> Result<(), String> {
    let outputs = list(&case.json, "outputs");
    let nothing = Vec::new();
    if outputs.is_empty() {
        for query in queries {
            let written = topics.get(&query.sink_topic).unwrap_or(&nothing);
            if !written.is_empty() && !list(&case.json, "inputs").is_empty() {
                return Err(format!(
                    "{} records in {} instead of none",
                    written.len(),
                    query.sink_topic
                ));
            }
        }
    }
    let mut expected: BTreeMap<&str, Vec<&Json>> = BTreeMap::new();
    for output in outputs {
        expected.entry(string_member(output, "topic")).or_default().push(output);
    }
    let is_exact = !case
        .properties
        .iter()
        .any(|(name, value)| name == "use.exact.numeric.comparison" && value == "false");
    let has_inputs = !list(&case.json, "inputs").is_empty();
    for (topic, expected) in expected {
        let actual = topics.get(topic).unwrap_or(&nothing);
        for (number, (actual, expected)) in actual.iter().zip(&expected).enumerate() {
            check_record(engine, topic, actual, expected, is_exact, has_inputs)
                .map_err(|error| format!("record {} of {topic}: {error}", number + 1))?;
        }
        if actual.len() != expected.len() {
            return Err(format!(
                "{} records in {topic} instead of {}",
                actual.len(),
                expected.len()
            ));
        }
    }
    Ok(())
}

/// Parses a column list such as `K INT KEY, V STRING`.
fn columns(engine: &Engine, schema: &str) -> Result<Vec<Column>, String> {
    let schema = schema.replace("PRIMARY KEY", "KEY");
    let statement =
        format!("CREATE STREAM S ({schema}) WITH (KAFKA_TOPIC='s', FORMAT='JSON', PARTITIONS=1);");
    let parsed = engine.parse(&statement).map_err(|error| error.message)?;
    let Statement::Create(create) = &parsed[0].statement else {
        return Err("no columns".to_owned());
    };
    let column = |element: &ColumnDefinition| match element.constraint {
        Constraint::None => Column::value(&element.name, element.kind.clone()),
        _ => Column::key(&element.name, element.kind.clone()),
    };
    Ok(create.elements.iter().map(column).collect())
}

fn check_post(engine: &Engine, case: &Case, internal: &[String]) -> Result<(), String> {
    let Some(post) = case.json.get("post") else { return Ok(()) };
    for expected in list(post, "sources") {
        let name = string_member(expected, "name");
        let source =
            engine.catalog.sources.get(name).ok_or_else(|| format!("there is no {name}"))?;
        let is_stream = string_member(expected, "type").eq_ignore_ascii_case("stream");
        if is_stream != (source.kind == SourceKind::Stream) {
            return Err(format!("{name} is a {}", source.kind.name()));
        }
        if let Some(schema) = expected.get("schema").and_then(Json::as_str) {
            let target =
                columns(engine, schema).map_err(|error| format!("schema {schema}: {error}"))?;
            if target != source.columns {
                let actual = ottla_sql::types::column_list(&source.columns);
                return Err(format!("{name} has columns {actual} instead of {schema}"));
            }
        }
        if let Some(key) = expected.get("keyFormat") {
            let (kind, size) = match source.format.window {
                None => ("", None),
                Some(window @ KeyWindow::Session) => (window.name(), None),
                Some(window @ (KeyWindow::Hopping(size) | KeyWindow::Tumbling(size))) => {
                    (window.name(), Some(size))
                }
            };
            let target = (
                string_member(key, "format"),
                string_member(key, "windowType"),
                key.get("windowSize").and_then(Json::as_i64),
            );
            if target != (source.format.key.kind.name(), kind, size) {
                return Err(format!(
                    "{name} has key format {} {kind} {size:?} instead of {key}",
                    source.format.key.kind
                ));
            }
        }
        let value = expected
            .get("valueFormat")
            .map(|value| value.as_str().unwrap_or(string_member(value, "format")));
        if let Some(value) = value.filter(|value| *value != source.format.value.kind.name()) {
            return Err(format!(
                "{name} has value format {} instead of {value}",
                source.format.value.kind
            ));
        }
        if let Some(Json::Boolean(is_source)) = expected.get("isSource")
            && *is_source != source.is_read_only
        {
            return Err(format!("{name} is read only: {}", source.is_read_only));
        }
    }
    let Some(topics) = post.get("topics") else { return Ok(()) };
    if let Some(blacklist) = topics.get("blacklist").and_then(Json::as_str) {
        let pattern = Regex::new(blacklist).map_err(|error| error.to_string())?;
        if let Some(name) = internal.iter().find(|name| pattern.is_match(name).unwrap_or(false)) {
            return Err(format!("there is the topic {name}"));
        }
    }
    for expected in list(topics, "topics") {
        let name = string_member(expected, "name");
        if !name.contains("query_")
            && crate::records::source_of(engine, name).is_none()
            && !engine.topics.contains_key(name)
        {
            return Err(format!("there is no topic {name}"));
        }
        if name.ends_with("-repartition")
            && !internal.iter().any(|name| name.ends_with("-repartition"))
        {
            return Err(format!("there is no topic such as {name}"));
        }
    }
    Ok(())
}
