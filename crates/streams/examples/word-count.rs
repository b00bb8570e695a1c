//! The word count application from the Kafka Streams tutorial, with the same topic names.
//!
//! Run with `cargo run --example word-count`.

use ottla_streams::{KStream, Materialized, Result, StreamsBuilder, StreamsConfig, Topology};

#[cfg(not(test))]
mod cluster;

const INPUT: &str = "streams-plaintext-input";
const OUTPUT: &str = "streams-wordcount-output";

fn topology(config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    // The console producer writes lines without a key.
    let lines: KStream<Option<String>, String> = builder.stream(INPUT);
    lines
        .flat_map_values(|line| line.split_whitespace().map(str::to_lowercase).collect())
        .group_by(|_, word| word.to_owned())
        .count_with(Materialized::named("counts-store"))
        .to_stream()
        .to(OUTPUT);
    builder.build()
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    let cluster = cluster::Cluster::from_arguments();
    let config = cluster.config("word-count");
    cluster.create_topics(&[INPUT, OUTPUT]).await?;
    let streams = ottla_streams::KafkaStreams::new(&topology(&config)?, config)?;
    streams.start()?;
    let lines = ["All streams lead to Kafka", "Hello Kafka Streams", "Join Kafka Summit"];
    let lines = lines.map(|line| (None::<String>, line.to_owned()));
    cluster.write(INPUT, lines.into()).await?;
    cluster.print::<String, i64>(&[OUTPUT]).await?;
    streams.close(std::time::Duration::from_secs(30)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_streams::{KeyValueStore, TopologyTestDriver};

    use super::*;

    #[test]
    fn words_are_counted_in_any_case() -> Result<()> {
        let config = StreamsConfig::new([("application.id", "test")]);
        let driver = TopologyTestDriver::new(&topology(&config)?, &config, 0)?;
        let lines = driver.create_input_topic::<Option<String>, String>(INPUT);
        let counts = driver.create_output_topic::<String, i64>(OUTPUT);
        lines.pipe_input(None, "All streams lead to Kafka")?;
        lines.pipe_input(None, "Join all streams")?;
        let counts = counts.read_key_values_to_map()?;
        assert_eq!((counts["all"], counts["streams"], counts["kafka"]), (2, 2, 1));
        let mut stores = driver.stores();
        let mut store: KeyValueStore<String, i64> = stores.get_state_store("counts-store")?;
        assert_eq!(store.get("all")?, Some(2));
        Ok(())
    }
}
