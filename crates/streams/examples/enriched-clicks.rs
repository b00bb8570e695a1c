//! Enriches each click with the user's profile.
//!
//! The users are stored in a database whose changes are published to a topic. The application reads
//! that topic as a table, so lookups are local and put no load on the database. Run with
//! `cargo run --example enriched-clicks`.

use ottla_streams::{Json, KStream, KTable, Result, StreamsBuilder, StreamsConfig, Topology};
use serde::{Deserialize, Serialize};

#[cfg(not(test))]
mod cluster;

const CLICKS: &str = "clicks";
const USERS: &str = "users";
const OUTPUT: &str = "enriched-clicks";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct User {
    age: u8,
    city: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct EnrichedClick {
    page: String,
    /// `None` if the user is not in the table (yet).
    user: Option<User>,
}

fn topology(config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    // Both topics are keyed by user ID.
    let users: KTable<String, Json<User>> = builder.table(USERS);
    let clicks: KStream<String, String> = builder.stream(CLICKS);
    clicks
        .left_join_table(&users, |page, user| {
            Json(EnrichedClick { page: page.to_owned(), user: user.cloned() })
        })
        .to(OUTPUT);
    builder.build()
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    let cluster = cluster::Cluster::from_arguments();
    let config = cluster.config("enriched-clicks");
    cluster.create_topics(&[CLICKS, USERS, OUTPUT]).await?;
    let streams = ottla_streams::KafkaStreams::new(&topology(&config)?, config)?;
    streams.start()?;
    for (city, page) in [("Lyon", "/cart"), ("Nice", "/pay")] {
        let user = User { age: 30, city: city.to_owned() };
        cluster.write(USERS, vec![("u1".to_owned(), Json(user))]).await?;
        cluster.write(CLICKS, vec![("u1".to_owned(), page.to_owned())]).await?;
    }
    cluster.print::<String, Json<EnrichedClick>>(&[OUTPUT]).await?;
    streams.close(std::time::Duration::from_secs(30)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_streams::TopologyTestDriver;

    use super::*;

    #[test]
    fn clicks_get_the_user_as_it_is_at_the_time() -> Result<()> {
        let config = StreamsConfig::new([("application.id", "test")]);
        let driver = TopologyTestDriver::new(&topology(&config)?, &config, 0)?;
        let users = driver.create_input_topic::<String, Option<Json<User>>>(USERS);
        let clicks = driver.create_input_topic::<String, String>(CLICKS);
        let enriched = driver.create_output_topic::<String, Json<EnrichedClick>>(OUTPUT);
        let city = |city: &str| User { age: 30, city: city.to_owned() };
        clicks.pipe_input("u1", "/")?;
        users.pipe_input("u1", Some(&city("Lyon")))?;
        clicks.pipe_input("u1", "/cart")?;
        users.pipe_input("u1", Some(&city("Nice")))?;
        clicks.pipe_input("u1", "/pay")?;
        users.pipe_input("u1", None)?;
        clicks.pipe_input("u1", "/bye")?;
        let found = enriched.read_values_to_list()?.into_iter().map(|Json(click)| click.user);
        assert_eq!(found.collect::<Vec<_>>(), [None, Some(city("Lyon")), Some(city("Nice")), None]);
        Ok(())
    }
}
