//! Checks that typed topologies behave like the same topologies in Kafka Streams, as recorded in
//! `golden.txt`.

#[path = "../../examples/enriched-clicks.rs"]
mod enriched_clicks;
#[path = "../../examples/os-check.rs"]
mod os_check;
#[path = "../../examples/reprocessing.rs"]
mod reprocessing;
#[path = "../../examples/searches-and-clicks.rs"]
mod searches_and_clicks;
#[path = "../../examples/top-movers.rs"]
mod top_movers;
#[path = "../../examples/word-count.rs"]
mod word_count;

mod behavior;
mod internal_topics;
mod topologies;

use std::fmt::Write as _;

use bytes::Bytes;
use ottla_streams::serde::SessionWindowedSerde;
use ottla_streams::{
    Data, Result, StreamsBuilder, StreamsConfig, TopologyTestDriver, Uuid, Window, Windowed,
};

#[test]
fn typed_topologies_equal_those_of_kafka_streams() {
    let golden = include_str!("golden.txt");
    for (name, steps, topics) in topologies::SCENARIOS {
        let ours = run(steps, topics).unwrap_or_else(|error| format!("{name}: {error:?}"));
        let theirs = section(golden, name);
        let mut lines = theirs.lines().zip(ours.lines()).enumerate();
        if let Some((number, (theirs, ours))) = lines.find(|(_, (theirs, ours))| theirs != ours) {
            panic!("{name}, line {}:\nKafka {theirs}\nhere  {ours}", number + 1);
        }
        assert_eq!(theirs.lines().count(), ours.lines().count(), "line count for {name}");
    }
}

/// Returns the text under a heading.
fn section<'a>(golden: &'a str, name: &str) -> &'a str {
    let start = golden.find(&format!("# {name}\n")).expect("the heading") + name.len() + 3;
    golden[start..].split("\n# ").next().expect("a section").trim_end()
}

fn run(steps: fn(&StreamsBuilder) -> Result<()>, topics: &[&str]) -> Result<String> {
    let config =
        StreamsConfig::new([("application.id", "golden"), ("statestore.cache.max.bytes", "0")]);
    let builder = StreamsBuilder::new(&config);
    steps(&builder)?;
    let topology = builder.build()?;
    let described = topology.describe();
    let described = described.lines().map(|line| match line.split_once("extractor class: ") {
        Some((start, _)) => format!("{start}extractor class: -)"),
        None => line.to_owned(),
    });
    let mut text = described.collect::<Vec<_>>().join("\n") + "\n\n";
    let mut driver = TopologyTestDriver::new(&topology, &config, 0)?;
    for i in 0_usize..24 {
        let topic = topics[i % topics.len()];
        let is_null = topic.starts_with("table") && i % 11 == 10;
        let timestamp = 3000 + i as i64 * 400 - if i % 6 == 5 { 2500 } else { 0 };
        driver.create_input_topic::<String, Option<String>>(topic).pipe_input_at(
            &format!("k{}", i * i % 5),
            (!is_null).then(|| (i * 7 % 10).to_string()).as_deref(),
            timestamp,
        )?;
    }
    for topic in driver.produced_topic_names().iter().filter(|topic| topic.starts_with("out")) {
        for record in driver.read_output(topic) {
            let key = escape(record.key.as_ref());
            let value = escape(record.value.as_ref());
            let timestamp = record.timestamp.expect("sink records have timestamps");
            writeln!(text, "{topic} {key} {value} {timestamp}")
                .expect("writing to a string cannot fail");
        }
    }
    Ok(text.trim_end().to_owned())
}

/// Formats printable ASCII as is and other bytes in hexadecimal.
fn escape(bytes: Option<&Bytes>) -> String {
    let Some(bytes) = bytes else { return "null".to_owned() };
    let letter = |byte: &u8| match byte {
        b'!'..=b'~' => char::from(*byte).to_string(),
        _ => format!("\\{byte:02x}"),
    };
    bytes.iter().map(letter).collect()
}

/// Serializes a value and checks that it round-trips.
fn round_trip<T: Data + std::fmt::Debug>(value: T) -> String {
    round_trip_with(&T::serde(), value)
}

fn round_trip_with<T: Data + std::fmt::Debug>(
    serde: &ottla_streams::serde::SerdeRef,
    value: T,
) -> String {
    let bytes =
        serde.serialize("topic", &value.clone().into_value().expect("a value")).expect("bytes");
    let read = serde.deserialize("topic", &bytes).expect("a value");
    assert_eq!(T::from_value(Some(read)).expect("the type should match"), value);
    escape(Some(&bytes))
}

#[test]
fn serdes_match_kafkas_bytes() {
    let texts = ["a", "", "bc"].map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()));
    let uuid: Uuid = "00112233-4455-6677-8899-aabbccddeeff".parse().expect("a UUID");
    let window = |start, end| Windowed { key: "a".to_owned(), window: Window { start, end } };
    let session = SessionWindowedSerde::of(String::serde());
    let ours = [
        ("long", round_trip(-2_i64)),
        ("double", round_trip(1.5_f64)),
        ("uuid", round_trip(uuid)),
        ("longs", round_trip(vec![Some(1_i64), None, Some(3)])),
        ("texts", round_trip(texts.to_vec())),
        ("time window", round_trip(window(10, i64::MAX))),
        ("session", round_trip_with(&session, window(10, 12))),
    ];
    let ours: Vec<_> = ours.iter().map(|(name, bytes)| format!("{name} {bytes}")).collect();
    assert_eq!(section(include_str!("golden.txt"), "serdes").lines().collect::<Vec<_>>(), ours);
}
