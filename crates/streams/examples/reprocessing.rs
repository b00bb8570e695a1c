//! Corrects results by running a second version of an application alongside the first.
//!
//! Version 1 has a bug: it counts page views separately for each query string. Version 2 has a
//! different `application.id`, so it starts at the earliest retained record, and it writes to a
//! separate topic. Once it has caught up, consumers switch to the new topic and version 1 is
//! stopped. Run with `cargo run --example reprocessing`.

use ottla_streams::{KStream, Result, StreamsBuilder, StreamsConfig, Topology};

#[cfg(not(test))]
mod cluster;

const INPUT: &str = "page-views";

/// Returns the name that a version uses for both its `application.id` and its output topic.
fn name_of(version: u32) -> String {
    format!("views-by-page-v{version}")
}

fn topology(config: &StreamsConfig, version: u32) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    let views: KStream<Option<String>, String> = builder.stream(INPUT);
    views
        .group_by(move |_, address| match version {
            1 => address.to_owned(),
            _ => address.split('?').next().unwrap_or_default().to_owned(),
        })
        .count()
        .to_stream()
        .to(&name_of(version));
    builder.build()
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    let cluster = cluster::Cluster::from_arguments();
    let names = [name_of(1), name_of(2)];
    cluster.create_topics(&[INPUT, &names[0], &names[1]]).await?;
    let start = |version: u32| {
        let config = cluster.config(&name_of(version));
        let streams = ottla_streams::KafkaStreams::new(&topology(&config, version)?, config)?;
        streams.start().map(|()| streams)
    };
    let first = start(1)?;
    let views = ["/cart?user=1", "/cart?user=2", "/"];
    let views = views.map(|address| (None::<String>, address.to_owned()));
    cluster.write(INPUT, views.into()).await?;
    let second = start(2)?;
    cluster.print::<String, i64>(&[&names[0], &names[1]]).await?;
    for streams in [first, second] {
        streams.close(std::time::Duration::from_secs(30)).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_streams::TopologyTestDriver;

    use super::*;

    fn counts(version: u32, views: &[&str]) -> Result<BTreeMap<String, i64>> {
        let config = StreamsConfig::new([("application.id", name_of(version))]);
        let driver = TopologyTestDriver::new(&topology(&config, version)?, &config, 0)?;
        let input = driver.create_input_topic::<Option<String>, String>(INPUT);
        for view in views {
            input.pipe_input(None, view)?;
        }
        driver.create_output_topic(&name_of(version)).read_key_values_to_map()
    }

    #[test]
    fn second_version_corrects_the_results_of_the_same_input() -> Result<()> {
        let views = ["/cart?user=1", "/cart?user=2", "/"];
        assert_eq!(counts(1, &views)?["/cart?user=1"], 1);
        assert_eq!(counts(2, &views)?, [("/".to_owned(), 1), ("/cart".to_owned(), 2)].into());
        Ok(())
    }
}
