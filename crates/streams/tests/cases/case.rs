//! Runs a case and returns its results in the same format as those recorded from Kafka Streams.

use bytes::Bytes;
use ottla_streams::handlers::{ErrorHandler, Failure, HandlerResponse};
use ottla_streams::record::Header;
use ottla_streams::task::{ProcessorContext, ProducerRecord};
use ottla_streams::value::{Row, Value};
use ottla_streams::{Result, StreamsConfig, TopologyTestDriver};
use serde_json::{Map, Value as Json, json};

use crate::options::text;
use crate::steps::Steps;
use crate::{partitioned, types};

/// Production exception handler that skips every record that could not be written.
struct ContinueOnProductionError;

impl ErrorHandler for ContinueOnProductionError {
    fn handle(&self, _failure: &Failure<'_>) -> HandlerResponse {
        HandlerResponse::resume()
    }
}

pub fn run(case: &Json) -> Json {
    let mut recorded = Map::new();
    let mut driver = None;
    let mut stage = "build".to_owned();
    if let Err(error) = attempt(case, &mut recorded, &mut driver, &mut stage) {
        let mut causes = Vec::new();
        let mut cause = Some(&error);
        while let Some(error) = cause {
            causes.push(json!({"class": error.kind().class(), "message": error.message()}));
            cause = error.cause();
        }
        recorded.insert("error".to_owned(), json!({"at": stage, "causes": causes}));
        if let Some(driver) = &mut driver {
            outputs(&case["topics"], driver, &mut recorded);
        }
    }
    Json::Object(recorded)
}

fn attempt(
    case: &Json,
    recorded: &mut Map<String, Json>,
    slot: &mut Option<TopologyTestDriver>,
    stage: &mut String,
) -> Result<()> {
    let topics = &case["topics"];
    let config = config(case);
    let mut steps = Steps::new(topics, &config)?;
    let topology = steps.build(&case["steps"])?;
    let described = topology.describe().to_string();
    recorded.insert("topology".to_owned(), described.lines().collect());
    "start".clone_into(stage);
    let now = case["wall_clock"].as_i64().unwrap_or_default();
    let driver = slot.insert(TopologyTestDriver::new(&topology, &config, now)?);
    for (index, input) in case["input"].as_array().into_iter().flatten().enumerate() {
        *stage = format!("input {index}");
        pipe_input(driver, topics, input)?;
    }
    "end".clone_into(stage);
    outputs(topics, driver, recorded);
    let mut stores = Map::new();
    for name in &steps.stores {
        if let Some(contents) = contents(&mut driver.stores().untyped(), name)? {
            stores.insert(name.clone(), contents);
        }
    }
    if !stores.is_empty() {
        recorded.insert("stores".to_owned(), stores.into());
    }
    let calls = steps.calls.lock().expect("lock not poisoned").clone();
    if !calls.is_empty() {
        recorded.insert("calls".to_owned(), calls.into());
    }
    Ok(())
}

/// Runs a case with one partition and with four, and describes the first difference between the results.
pub fn difference_with_partitions(case: &Json) -> Result<Option<String>> {
    let topics = &case["topics"];
    let config = config(case);
    let topology = Steps::new(topics, &config)?.build(&case["steps"])?;
    let inputs = case["input"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|input| input["advance"].is_null())
        .map(|input| record(topics, input))
        .collect::<Result<Vec<_>>>()?;
    Ok(partitioned::compare(&topology, &config, &inputs, |result| result).err())
}

fn config(case: &Json) -> StreamsConfig {
    let mut config = StreamsConfig::new([("application.id", "case")]);
    for (key, value) in case["configs"].as_object().into_iter().flatten() {
        config.set(key, value.as_str().expect("a string"));
    }
    config.register_handler(
        "ContinueOnProductionError",
        std::sync::Arc::new(ContinueOnProductionError),
    );
    config
}

fn pipe_input(driver: &mut TopologyTestDriver, topics: &Json, input: &Json) -> Result<()> {
    if let Some(time) = input["advance"].as_i64() {
        return driver.advance_wall_clock_time(time);
    }
    let ProducerRecord { topic, key, value, timestamp, headers, .. } = record(topics, input)?;
    driver.pipe_input(&topic, (key, value), timestamp.unwrap_or_default(), headers)
}

fn record(topics: &Json, input: &Json) -> Result<ProducerRecord> {
    let topic = text(input, "topic").expect("a topic");
    let part = |part: &str| -> Result<Option<Bytes>> {
        if let Some(hex) = text(input, &format!("raw_{part}")) {
            return Ok(Some(types::from_hex(hex)));
        }
        let serde = text(&topics[topic], part).expect("a serde");
        let value = types::from_json(serde, &input[part]);
        value.map(|value| types::serde(serde).serialize(topic, &value)).transpose()
    };
    let header = |pair: &Json| -> Header {
        let value = pair[1].as_str().map(|text| Bytes::copy_from_slice(text.as_bytes()));
        (pair[0].as_str().expect("a key").to_owned(), value)
    };
    let headers = input["headers"].as_array().into_iter().flatten().map(header).collect();
    Ok(ProducerRecord {
        topic: topic.into(),
        partition: None,
        partition_by: None,
        key: part("key")?,
        value: part("value")?,
        timestamp: input["timestamp"].as_i64(),
        headers,
    })
}

fn outputs(topics: &Json, driver: &mut TopologyTestDriver, recorded: &mut Map<String, Json>) {
    let mut output = Map::new();
    let mut internal = Vec::new();
    for topic in driver.produced_topic_names() {
        match topics.get(&topic) {
            Some(serdes) => {
                let records = driver.read_output(&topic);
                let records = records.iter().map(|record| record_json(serdes, record)).collect();
                output.insert(topic, records);
            }
            None => internal.push(topic),
        }
    }
    recorded.insert("output".to_owned(), output.into());
    recorded.insert("internal_topics".to_owned(), internal.into());
    recorded.insert("dropped".to_owned(), driver.dropped_records().into());
}

fn record_json(serdes: &Json, record: &ProducerRecord) -> Json {
    let mut node = Map::new();
    for (part, bytes) in [("key", &record.key), ("value", &record.value)] {
        let serde = types::serde(text(serdes, part).expect("a serde"));
        let value = bytes.as_ref().map(|bytes| serde.deserialize(&record.topic, bytes)).transpose();
        match value {
            Ok(value) => node.insert(part.to_owned(), types::to_json(value.as_ref())),
            Err(_) => {
                let hex = types::to_hex(bytes.as_deref().unwrap_or_default());
                node.insert(format!("raw_{part}"), hex.into())
            }
        };
    }
    node.insert("timestamp".to_owned(), record.timestamp.into());
    add_headers(&mut node, &record.headers);
    node.into()
}

fn add_headers(node: &mut Map<String, Json>, headers: &[Header]) {
    let pair = |(key, value): &Header| {
        let text = value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned());
        let text =
            text.map(|text| if key.ends_with("stacktrace") { "...".to_owned() } else { text });
        json!([key, text])
    };
    if !headers.is_empty() {
        node.insert("headers".to_owned(), headers.iter().map(pair).collect());
    }
}

/// Returns a store's rows, or `None` if the store is unused or versioned.
fn contents(context: &mut ProcessorContext<'_>, name: &str) -> Result<Option<Json>> {
    let Ok(kind) = context.store_kind(name) else { return Ok(None) };
    let row = |(key, row): (Value, Row)| {
        let mut node = Map::new();
        node.insert("key".to_owned(), types::to_json(Some(&key)));
        node.insert("value".to_owned(), types::to_json(Some(&row.value)));
        if let Some(timestamp) = row.timestamp {
            node.insert("timestamp".to_owned(), timestamp.into());
        }
        Json::from(node)
    };
    let rows: Vec<Json> = match kind {
        "versioned" => return Ok(None),
        "key-value" => {
            return Ok(Some(context.key_value_store(name)?.all()?.into_iter().map(row).collect()));
        }
        "window" => {
            let rows = context.window_store(name)?.all()?.into_iter();
            rows.map(|(key, kept)| row((Value::new(key), kept))).collect()
        }
        _ => {
            let rows = context.session_store(name)?.all()?.into_iter();
            rows.map(|(key, value)| row((Value::new(key), Row { value, timestamp: None })))
                .collect()
        }
    };
    let mut rows = rows;
    rows.sort_by_key(|row| {
        let key = &row["key"];
        let text = key["key"].as_str().map_or_else(|| key["key"].to_string(), str::to_owned);
        (text, key["start"].as_i64(), key["end"].as_i64())
    });
    Ok(Some(rows.into()))
}
