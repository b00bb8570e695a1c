//! Counts the requests in an nginx log by operating system, in two-second windows.
//!
//! The lines are read from the topic `access_log`, either as plain text or in Kafka Connect's JSON
//! envelope. If the topic is empty, the example writes a few sample lines. Run with
//! `cargo run --example os-check`.

use std::time::Duration;

use ottla_streams::{KStream, Result, StreamsBuilder, StreamsConfig, TimeWindows, Topology};
use serde::Deserialize;

#[cfg(not(test))]
mod cluster;

const INPUT: &str = "access_log";
const OUTPUT: &str = "os-check";
const WINDOW: Duration = Duration::from_secs(2);

/// User agent substrings and the operating systems they identify. Order matters: Android user
/// agents also contain "Linux", and iOS user agents also contain "Mac OS".
const SYSTEMS: [(&str, &str); 6] = [
    ("Android", "android"),
    ("iPhone", "ios"),
    ("iPad", "ios"),
    ("Windows", "windows"),
    ("Mac OS", "macos"),
    ("Linux", "linux"),
];

/// A line wrapped in Kafka Connect's `JsonConverter` envelope.
#[derive(Deserialize)]
struct Envelope {
    payload: String,
}

fn topology(config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    let log: KStream<Option<String>, String> = builder.stream(INPUT);
    log.map_values(|text| match serde_json::from_str::<Envelope>(text) {
        Ok(envelope) => envelope.payload,
        Err(_) => text.to_owned(),
    })
    .group_by(|_, line| system_of(line).to_owned())
    .windowed_by(TimeWindows::of_size_with_no_grace(WINDOW)?)
    .count()
    .to_stream()
    .to(OUTPUT);
    builder.build()
}

fn system_of(line: &str) -> &'static str {
    let system = SYSTEMS.iter().find(|(name, _)| line.contains(name));
    system.map_or("other", |(_, system)| system)
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    use ottla_streams::serde::TimeWindowedSerde;
    use ottla_streams::windows::Milliseconds as _;
    use ottla_streams::{Data as _, Windowed};

    let cluster = cluster::Cluster::from_arguments();
    let config = cluster.config("os-check");
    cluster.create_topics(&[INPUT, OUTPUT]).await?;
    let streams = ottla_streams::KafkaStreams::new(&topology(&config)?, config)?;
    streams.start()?;
    if cluster.is_empty(INPUT).await? {
        let line = |(name, _)| (None::<String>, format!("\"GET /\" 200 \"Mozilla/5.0 ({name})\""));
        cluster.write(INPUT, SYSTEMS.map(line).into()).await?;
    }
    let keys = TimeWindowedSerde::of(String::serde(), WINDOW.milliseconds());
    cluster.print_with::<Windowed<String>, i64>(&[OUTPUT], keys).await?;
    streams.close(std::time::Duration::from_secs(30)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_streams::{TopologyTestDriver, Windowed};

    use super::*;

    #[test]
    fn requests_are_counted_by_system_and_window() -> Result<()> {
        let config = StreamsConfig::new([("application.id", "test")]);
        let driver = TopologyTestDriver::new(&topology(&config)?, &config, 0)?;
        let log = driver.create_input_topic::<Option<String>, String>(INPUT);
        let counts = driver.create_output_topic::<Windowed<String>, i64>(OUTPUT);
        let phone =
            r#"1.2.3.4 "GET /" 200 "Mozilla/5.0 (iPhone; CPU iPhone OS 18_1 like Mac OS X)""#;
        let connect = serde_json::json!({"schema": {"type": "string"}, "payload": phone});
        log.pipe_input_at(None, phone, 1000)?;
        log.pipe_input_at(None, &connect.to_string(), 1500)?;
        log.pipe_input_at(None, r#""GET /" 200 "Mozilla/5.0 (Linux; Android 15)""#, 1999)?;
        log.pipe_input_at(None, phone, 2000)?;
        let counts: Vec<_> = counts
            .read_key_values_to_list()?
            .into_iter()
            .map(|(system, count)| (system.key, system.window.start, count))
            .collect();
        let expected = [("ios", 0, 1), ("ios", 0, 2), ("android", 0, 1), ("ios", 2000, 1)];
        assert_eq!(
            counts,
            expected.map(|(system, start, count)| (system.to_owned(), start, count))
        );
        Ok(())
    }
}
