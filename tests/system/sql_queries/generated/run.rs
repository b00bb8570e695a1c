//! Runs a case on the node.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{ConsumerRecord, ProducerRecord};
use serde_json::{Value, json};

use super::case::{CLOSING, Case, Columns, Record, Source, Window};
use super::compare::{Collected, compare, is_emptied_group};
use super::draw::PHASES;
use super::keys::{KEYS, literal};
use super::model;
use crate::sql_queries::server::{Change, Outcome, Row, SqlNode, text};

/// Number of keys to look up.
const LOOKUPS: usize = 3;

/// Checks a case's persistent query, push query and pull queries, then drops everything it created.
pub async fn run(sql: &SqlNode, case: &Case) -> Outcome<()> {
    let mut outcome = check(sql, case).await;
    for statement in case.drop_all() {
        outcome = outcome.and(sql.execute(&statement).await.map(drop));
    }
    outcome
}

async fn check(sql: &SqlNode, case: &Case) -> Outcome<()> {
    let schema_ids = register_schemas(sql, case).await?;
    sql.execute(&case.create_sources()).await?;
    let topics: Vec<_> = case.sources.iter().map(|source| source.name.clone()).collect();
    let mut steps = steps(case, &schema_ids).into_iter();
    if case.is_backlog {
        sql.produce(steps.next().expect("a step with the backlog")).await?;
    }
    let query_id = sql.start_query(&case.create_query()).await?;
    sql.wait_until_idle(&query_id, &topics).await?;
    for step in steps {
        sql.produce(step).await?;
        sql.wait_until_idle(&query_id, &topics).await?;
    }
    let expected = model::result(case);
    check_sink(sql, case, &expected).await?;
    check_pull_queries(sql, case, &expected).await?;
    check_push_query(sql, case, expected).await
}

/// Registers the key schemas, and returns their IDs for each source.
async fn register_schemas(sql: &SqlNode, case: &Case) -> Outcome<Vec<Vec<u32>>> {
    let mut all = Vec::new();
    for source in &case.sources {
        let mut ids = Vec::new();
        for version in 0..source.schema_versions {
            let (schema_type, schema) =
                source.format.schema(case.key_type, version).expect("a format with schemas");
            let id = sql.register(&format!("{}-key", source.name), schema_type, &schema).await?;
            assert!(!ids.contains(&id), "each version has its own ID: {schema}");
            ids.push(id);
        }
        all.push(ids);
    }
    Ok(all)
}

/// The case's records, split into groups that are written together.
fn steps(case: &Case, schema_ids: &[Vec<u32>]) -> Vec<Vec<ProducerRecord>> {
    let sources = |is_table: bool| {
        case.sources.iter().zip(schema_ids).filter(move |(source, _)| source.is_table == is_table)
    };
    let mut steps = Vec::new();
    for phase in 0..PHASES {
        for is_table in [true, false] {
            let mut step = Vec::new();
            for (source, ids) in sources(is_table) {
                let records = source.records.iter().filter(|record| record.phase == phase);
                step.extend(records.map(|record| encode(case, source, ids, record)));
            }
            steps.push(step);
        }
    }
    if case.is_backlog {
        steps = vec![steps.concat()];
    }
    for timestamp in &case.closings {
        let mut step = Vec::new();
        for (source, ids) in sources(false) {
            let records = closing_records(source, *timestamp);
            step.extend(records.iter().map(|record| encode(case, source, ids, record)));
        }
        steps.push(step);
    }
    steps.retain(|step| !step.is_empty());
    steps
}

fn closing_records(source: &Source, timestamp: i64) -> Vec<Record> {
    let mut records = Vec::new();
    for schema_version in 0..source.schema_versions.max(1) {
        records.extend((1..=KEYS).map(|number| Record {
            phase: PHASES,
            timestamp,
            key: Some(number),
            schema_version,
            value: Some(Columns { r: Some(number), n: number, v: CLOSING }),
        }));
    }
    records
}

fn encode(case: &Case, source: &Source, schema_ids: &[u32], record: &Record) -> ProducerRecord {
    let schema_id = schema_ids.get(record.schema_version).copied();
    let key = record.key.map(|key| source.format.encode(case.key_type, key, schema_id));
    let partition = match &key {
        Some(key) if source.has_other_partitioner => {
            key.iter().map(|byte| i32::from(*byte)).sum::<i32>() % source.partitions
        }
        Some(key) => partition_for_key(key, source.partitions),
        None => (record.timestamp / 1000 % i64::from(source.partitions)) as i32,
    };
    let value = record.value.map(|Columns { r, n, v }| {
        json!({ "R": r.map(|number| case.key_type.value(number)), "N": n, "V": v }).to_string()
    });
    ProducerRecord {
        topic: source.name.clone(),
        partition: Some(partition),
        timestamp: Some(record.timestamp),
        key: key.map(Bytes::from),
        value: value.map(Bytes::from),
        headers: Vec::new(),
    }
}

async fn check_sink(sql: &SqlNode, case: &Case, expected: &[Row]) -> Outcome<()> {
    let mut collected = Collected::new(case);
    for record in sql.consume(&case.name).await? {
        collected.apply(decode(case, &record)?);
    }
    collected.compare("the sink topic of the persistent query", expected)
}

/// Decodes a record from the sink topic, and checks its partition.
fn decode(case: &Case, record: &ConsumerRecord) -> Outcome<Change> {
    let key_columns = case.key_columns();
    let mut key = Value::Null;
    let mut bounds = Vec::new();
    if let Some(bytes) = &record.key {
        let (bytes, window_bounds) = split_window(case.window(), bytes);
        bounds = window_bounds;
        key = serde_json::from_slice(bytes).map_err(text)?;
        if record.partition != partition_for_key(bytes, case.sink_partitions) {
            return Err(format!("the sink has the key {key} in partition {}", record.partition));
        }
    }
    let mut columns = match &key_columns[..] {
        [_] => vec![key],
        several => several.iter().map(|(_, name)| key[name].clone()).collect(),
    };
    let Some(value) = &record.value else {
        if !case.makes_table() {
            return Err(format!("the sink stream has a record without a value: {columns:?}"));
        }
        columns.extend(bounds.into_iter().map(Value::from));
        return Ok(Change { columns, is_tombstone: true });
    };
    let value: Value = serde_json::from_slice(value).map_err(text)?;
    columns.extend(case.value_columns().iter().map(|(_, name)| value[name].clone()));
    Ok(Change { columns, is_tombstone: false })
}

/// Splits a key into its column bytes and its window start and end.
fn split_window(window: Option<Window>, key: &[u8]) -> (&[u8], Vec<i64>) {
    fn split_time(bytes: &[u8]) -> (&[u8], i64) {
        let (rest, time) = bytes.split_last_chunk().expect("a windowed key");
        (rest, i64::from_be_bytes(*time))
    }
    let Some(window) = window else { return (key, Vec::new()) };
    let (rest, start) = split_time(key);
    let (rest, end) = match window {
        Window::Tumbling { size_ms } | Window::Hopping { size_ms, .. } => (rest, start + size_ms),
        Window::Session { .. } => split_time(rest),
    };
    (rest, vec![start, end])
}

/// Reads the whole result, then one key, then several keys at once.
async fn check_pull_queries(sql: &SqlNode, case: &Case, expected: &[Row]) -> Outcome<()> {
    let mut queries = vec![(String::new(), expected.to_vec())];
    let width = case.key_columns().len();
    let mut seen = BTreeSet::new();
    let keys: Vec<&[Value]> = expected
        .iter()
        .map(|row| &row[..width])
        .filter(|key| seen.insert(json!(key).to_string()))
        .take(LOOKUPS)
        .collect();
    if case.makes_table() && !keys.is_empty() {
        for keys in [&keys[..1], &keys[..]] {
            let rows = expected.iter().filter(|row| keys.contains(&&row[..width]));
            queries.push((format!(" WHERE {}", key_condition(keys)), rows.cloned().collect()));
        }
    }
    let columns = case.key_columns().into_iter().chain(case.value_columns());
    let names = columns.map(|(_, name)| name).collect::<Vec<_>>().join(", ");
    for (condition, expected) in queries {
        let query = format!("SELECT {names} FROM {}{condition};", case.name);
        let mut rows = sql.rows(&query).await.map_err(|error| format!("{query}: {error}"))?;
        rows.retain(|row| !is_emptied_group(case, row) && !is_open_window(case, &row[width..]));
        compare(&query, &rows, &expected)?;
    }
    Ok(())
}

/// True for a closing record's window. `EMIT FINAL` has not emitted it, but it is in the table's
/// store.
fn is_open_window(case: &Case, values: &[Value]) -> bool {
    case.window().is_some() && values.last() == Some(&json!(CLOSING))
}

fn key_condition(keys: &[&[Value]]) -> String {
    if keys.len() > 1 && keys[0].len() == 1 {
        let literals: Vec<_> = keys.iter().map(|key| literal(&key[0])).collect();
        return format!("K1 IN ({})", literals.join(", "));
    }
    let equals = |key: &&[Value]| {
        let columns = key.iter().zip(1..).map(|(value, n)| format!("K{n} = {}", literal(value)));
        format!("({})", columns.collect::<Vec<_>>().join(" AND "))
    };
    keys.iter().map(equals).collect::<Vec<_>>().join(" OR ")
}

/// Runs the `SELECT` over the backlog, until it has returned as many rows as the stream has, or
/// until the table reaches its final state.
async fn check_push_query(sql: &SqlNode, case: &Case, mut expected: Vec<Row>) -> Outcome<()> {
    const WHAT: &str = "the push query";
    let ignores_key = case.has_nullable_key_column();
    if ignores_key {
        expected.iter_mut().for_each(|row| row[0] = Value::Null);
    }
    let mut result = sql.select(&format!("{}{}", case.settings, case.select())).await?;
    let mut collected = Collected::new(case);
    while collected.count() != expected.len()
        || case.makes_table() && collected.compare(WHAT, &expected).is_err()
    {
        let next = result.next().await;
        let mut change = match next.and_then(|change| change.ok_or_else(|| text("it has ended"))) {
            Ok(change) => change,
            Err(error) => {
                let difference = collected.compare(WHAT, &expected);
                return difference.map_err(|difference| format!("{difference}\n  {error}"));
            }
        };
        if ignores_key {
            change.columns[0] = Value::Null;
        }
        collected.apply(change);
    }
    collected.compare(WHAT, &expected)
}
