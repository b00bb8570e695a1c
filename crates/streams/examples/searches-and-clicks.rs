//! Joins users' searches with the results they clicked on.
//!
//! A click matches the same user's searches from the preceding minute. Run with
//! `cargo run --example searches-and-clicks`.

use std::time::Duration;

use ottla_streams::{JoinWindows, Json, KStream, Result, StreamsBuilder, StreamsConfig, Topology};
use serde::{Deserialize, Serialize};

#[cfg(not(test))]
mod cluster;

const SEARCHES: &str = "searches";
const CLICKS: &str = "result-clicks";
const OUTPUT: &str = "clicked-searches";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct ClickedSearch {
    words: String,
    page: String,
}

fn topology(config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    // Both topics are keyed by user ID.
    let searches: KStream<String, String> = builder.stream(SEARCHES);
    let clicks: KStream<String, String> = builder.stream(CLICKS);
    let minute = Duration::from_secs(60);
    // Records that arrive up to ten seconds late are still joined.
    let windows = JoinWindows::of_time_difference_and_grace(minute, Duration::from_secs(10))?;
    searches
        .join(
            &clicks,
            |words, page| Json(ClickedSearch { words: words.to_owned(), page: page.to_owned() }),
            windows.before(Duration::ZERO)?,
        )
        .to(OUTPUT);
    builder.build()
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    let cluster = cluster::Cluster::from_arguments();
    let config = cluster.config("searches-and-clicks");
    cluster.create_topics(&[SEARCHES, CLICKS, OUTPUT]).await?;
    let streams = ottla_streams::KafkaStreams::new(&topology(&config)?, config)?;
    streams.start()?;
    cluster.write(SEARCHES, vec![("u1".to_owned(), "kafka".to_owned())]).await?;
    cluster.write(CLICKS, vec![("u1".to_owned(), "/streams".to_owned())]).await?;
    cluster.print::<String, Json<ClickedSearch>>(&[OUTPUT]).await?;
    streams.close(std::time::Duration::from_secs(30)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_streams::TopologyTestDriver;

    use super::*;

    #[test]
    fn clicks_find_searches_of_the_minute_before() -> Result<()> {
        let config = StreamsConfig::new([("application.id", "test")]);
        let driver = TopologyTestDriver::new(&topology(&config)?, &config, 0)?;
        let searches = driver.create_input_topic::<String, String>(SEARCHES);
        let clicks = driver.create_input_topic::<String, String>(CLICKS);
        let joined = driver.create_output_topic::<String, Json<ClickedSearch>>(OUTPUT);
        searches.pipe_input_at("u1", "kafka", 10_000)?;
        clicks.pipe_input_at("u1", "/before", 9_999)?;
        clicks.pipe_input_at("u2", "/other-user", 20_000)?;
        clicks.pipe_input_at("u1", "/streams", 70_000)?;
        clicks.pipe_input_at("u1", "/too-late", 70_001)?;
        let pages = joined.read_values_to_list()?.into_iter().map(|Json(click)| click.page);
        assert_eq!(pages.collect::<Vec<_>>(), ["/streams"]);
        Ok(())
    }
}
