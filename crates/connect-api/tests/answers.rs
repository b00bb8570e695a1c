//! Compares transforms, converters and literals with results recorded from Apache Kafka 4.4.0 by
//! `data/Answers.java`.

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{self, Converter, JsonConverter};
use ottla_connect_api::data::{SchemaAndValue, text};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::transform::{self, Found};

/// Deliberate differences from Kafka: a substring of the test case, and the reason.
const KNOWN_DIFFERENCES: &[(&str, &str)] = &[
    (":\"1.123456789\"", "Kafka rounds the number to a float"),
    (":\"16777217.5", "the same"),
    (
        "\"fields\":\"id,name,score,flag,at,price",
        "Kafka masks a decimal with a zero that its schema refuses",
    ),
    (
        "\"spec\":\"float32\"},\"value\":{\"schema\":{\"type\":\"string\",\"optional\":false},\"payload\":\"99999999999",
        "Java 17 prints more digits than needed",
    ),
    ("{\"text\":\"null\"", "the program that asked has no text for null"),
    ("{\"text\":\"{}\"", "Kafka's converter has no JSON for an empty map of unknown types"),
    ("{\"text\":\"[1,2] x\"", "Kafka ignores text behind a value, which is lost then"),
    ("{\"text\":\"12:30\"", "the same"),
    ("{\"text\":\"1,000\"", "the same"),
    ("{\"text\":\"2023-13-14\"", "Kafka takes the 13th month for January of the next year"),
    (
        "{\"text\":\"{\\\"a\\\":\\\"x",
        "Kafka leaves backslashes in texts, and doubles them each time",
    ),
    ("{\"text\":\"{\\\"2023", "Kafka takes a quoted text for a date"),
    ("\"payload\\\":\\\"x\\\"", "Kafka takes text for the number 0"),
    ("12345678901234567890", "Kafka cuts the bits of large integers"),
    ("\"fields\":\"price,f\"", "bytes have an address in Java's text"),
    (
        "storage.StringConverter\",\"config\":{},\"value\":{\"schema\":{\"type\":\"struct\",\"optional\":false,\"fields\":[{\"type\":\"int32\",\"optional\":false,\"field\":\"id\"},{\"type\":\"string\",\"optional\":true,\"field\":\"name\"},{\"type\":\"double\"",
        "the same",
    ),
];

/// Cases in which only Ottla may reject a value: a substring of the case, and Kafka's wrong result.
const REJECTED: [(&str, &str); 5] = [
    (r#""spec":"name:boolean"#, "a name becomes false"),
    (
        r#""spec":"boolean"},"value":{"schema":{"type":"string""#,
        "a number in a string becomes false",
    ),
    (r#""spec":"score:int16"#, "the high bits are cut off"),
    (r#"{\"type\":\"int8\"},\"payload\":300"#, "300 becomes 44"),
    (r#"{\"type\":\"int32\"},\"payload\":1.9"#, "1.9 becomes 1"),
];

/// Edits to the cases in which Kafka alters one field, so that the other fields are still compared:
/// a substring of the case, the old text and the new text.
const CORRECTIONS: [(&str, &str, &str); 4] = [
    // Kafka replaces null with the default, and has no setting for that here.
    (r#""transform":"Flatten$"#, r#""n":"dflt""#, r#""n":null"#),
    ("storage.SimpleHeaderConverter", r#"\"n\":\"dflt\""#, r#"\"n\":null"#),
    // Kafka turns an overflow into the largest integer, or cuts off the high bits.
    ("id:string,score:int32", r#""l":9000000000"#, r#""l":410065408"#),
    ("id:string,score:int32", r#""score":1.0E10"#, r#""score":2147483647.0"#),
];

fn corrected(case: &Json) -> Json {
    let text = case.to_string();
    let edits = CORRECTIONS.iter().filter(|(part, ..)| text.contains(part));
    let edited = edits.fold(text.clone(), |text, (_, old, new)| text.replace(old, new));
    Json::parse(edited.as_bytes()).expect("JSON")
}

/// Messages that end in Java-specific details and are compared only up to these phrases.
const JAVA_SPECIFIC_MARKERS: [&str; 4] = [
    "No value specified for static field",
    "Timestamp missing on record",
    "Invalid regex",
    "Cannot invoke",
];

struct Envelope(JsonConverter);

impl Envelope {
    fn new() -> Envelope {
        let options = [("schemas.enable", "true"), ("replace.null.with.default", "false")];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
        Envelope(JsonConverter::new(&options.into()).expect("valid"))
    }

    fn read(&self, json: Option<&Json>) -> Result<SchemaAndValue, ConnectError> {
        match json {
            None | Some(Json::Null) => Ok(SchemaAndValue::NULL),
            Some(json) => self.0.to_value("", Some(&Bytes::from(json.to_string()))),
        }
    }

    fn write(&self, value: &SchemaAndValue) -> Json {
        match self.0.to_bytes("", value) {
            Ok(None) => Json::Null,
            Ok(Some(bytes)) => Json::parse(&bytes).expect("JSON"),
            Err(_) => Json::object([("java", Json::from(value.value.to_string()))]),
        }
    }
}

fn config(case: &Json) -> Properties {
    let members = case.get("config").map(Json::members).unwrap_or_default();
    let text = |value: &Json| value.as_str().expect("a valid string").to_owned();
    let kafka_default = ("replace.null.with.default".to_owned(), "true".to_owned());
    let own = members.iter().map(|(key, value)| (key.clone(), text(value)));
    [kafka_default].into_iter().chain(own).collect()
}

fn transformed(case: &Json, envelope: &Envelope) -> Result<Json, ConnectError> {
    let name = case.get("transform").and_then(Json::as_str).expect("a name");
    let Found::Transform(plugin) = transform::find(name) else { panic!("no transform {name}") };
    let transform = plugin.create(&config(case))?;
    let number = |name: &str| case.get(name).and_then(Json::as_i64);
    let mut record = ConnectRecord::new("topic", envelope.read(case.get("value"))?);
    record.key = envelope.read(case.get("key"))?;
    record.offset = number("offset");
    record.partition = record.offset.map(|_| 3);
    record.timestamp = number("timestamp");
    if let Some(Json::Array(headers)) = case.get("headers") {
        for header in headers {
            let Json::Array(header) = header else { panic!("expected a pair") };
            let key = header[0].as_str().expect("a valid string").to_owned();
            record.headers.push(Header { key, value: envelope.read(Some(&header[1]))? });
        }
    }
    let Some(changed) = transform.apply(record)? else {
        return Ok(Json::object([("dropped", Json::Boolean(true))]));
    };
    let mut result = vec![
        ("topic", Json::from(changed.topic)),
        ("key", envelope.write(&changed.key)),
        ("value", envelope.write(&changed.value)),
    ];
    if !changed.headers.is_empty() {
        let header = |header: &Header| {
            Json::object([
                ("key", header.key.as_str().into()),
                ("value", envelope.write(&header.value)),
            ])
        };
        result.push(("headers", Json::Array(changed.headers.iter().map(header).collect())));
    }
    Ok(Json::object(result))
}

/// Runs a converter test case. Bytes are encoded as a string with one character per byte.
fn converted(case: &Json, envelope: &Envelope) -> Result<Json, ConnectError> {
    let name = case.get("converter").and_then(Json::as_str).expect("a name");
    let plugin = convert::find(&format!("org.apache.kafka.connect.{name}")).expect("a converter");
    let mut config = config(case);
    config.insert("converter.type".to_owned(), "value".to_owned());
    let converter = plugin.create(&config)?;
    if let Some(bytes) = case.get("bytes").and_then(Json::as_str) {
        let bytes: Vec<u8> = bytes.chars().map(|character| character as u8).collect();
        let value = converter.to_value("t", Some(&bytes.into()))?;
        return Ok(Json::object([("value", envelope.write(&value))]));
    }
    let bytes = converter.to_bytes("t", &envelope.read(case.get("value"))?)?;
    let text = bytes.map(|bytes| bytes.iter().map(|byte| *byte as char).collect::<String>());
    Ok(Json::object([("bytes", Json::text_or_null(text))]))
}

fn parsed(case: &str, envelope: &Envelope) -> Json {
    let value = text::parse(case);
    let text = (!value.value.is_null()).then(|| text::to_text(&value.value));
    Json::object([("value", envelope.write(&value)), ("text", Json::text_or_null(text))])
}

/// Sorts object members, because Java's maps iterate in a different order.
fn sorted(json: Json) -> Json {
    match json {
        Json::Object(members) => {
            let mut members: Vec<(String, Json)> =
                members.into_iter().map(|(name, value)| (name, sorted(value))).collect();
            members.sort_by(|left, right| left.0.cmp(&right.0));
            Json::Object(members)
        }
        Json::Array(items) => Json::Array(items.into_iter().map(sorted).collect()),
        other => other,
    }
}

fn is_same(ours: &Json, theirs: &Json) -> bool {
    let message = |json: &Json| json.get("message").and_then(Json::as_str).map(str::to_owned);
    match (message(ours), message(theirs)) {
        (Some(_), Some(their)) if their.starts_with("Cannot invoke") => true,
        (Some(our), Some(their)) => {
            let own = JAVA_SPECIFIC_MARKERS.iter().find_map(|words| their.find(words));
            ours.get("error") == theirs.get("error")
                && own.map_or(our == their, |at| our.starts_with(&their[..at]))
        }
        _ => ours == theirs,
    }
}

#[test]
fn results_match_apache_kafka() {
    let cases = Json::parse(include_bytes!("data/answers.json")).expect("JSON");
    let Json::Array(cases) = cases else { panic!("expected a list") };
    let envelope = Envelope::new();
    let mut differences = Vec::new();
    for case in &cases {
        let case = &corrected(case);
        let result = if case.get("transform").is_some() {
            transformed(case, &envelope)
        } else if let Some(text) = case.get("text").and_then(Json::as_str) {
            Ok(parsed(text, &envelope))
        } else {
            converted(case, &envelope)
        };
        let ours = sorted(result.map_err(ConnectError::revealed).unwrap_or_else(|error| {
            Json::object([
                ("error", Json::from(error.class.as_ref())),
                ("message", error.message.into()),
            ])
        }));
        let theirs = sorted(case.get("answer").expect("a response").clone());
        let shown = case.to_string();
        let is_rejected =
            ours.get("error").is_some() && REJECTED.iter().any(|(part, _)| shown.contains(part));
        if !is_same(&ours, &theirs)
            && !is_rejected
            && !KNOWN_DIFFERENCES.iter().any(|(part, _)| shown.contains(part))
        {
            let case = shown.split(",\"answer\"").next().unwrap_or_default();
            differences.push(format!("{case}\n  ours   {ours}\n  theirs {theirs}"));
        }
    }
    assert!(cases.len() > 1000);
    assert!(
        differences.is_empty(),
        "{} differences\n{}",
        differences.len(),
        differences.join("\n")
    );
}
