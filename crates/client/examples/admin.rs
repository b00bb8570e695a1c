//! Creates a topic, then lists all topics.
//!
//! `cargo run -p ottla-client --example admin -- 127.0.0.1:9092 greetings`

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, ClientConfig, Cluster, Error, ErrorCode};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let name = arguments.next().unwrap_or_else(|| "greetings".to_owned());
    let admin = Admin::new(Cluster::new(ClientConfig::new(&bootstrap))?);
    let topic = NewTopic { name, partitions: Some(3), ..NewTopic::default() };
    for (name, created) in admin.create_topics(&[topic], CreateTopicsOptions::default()).await? {
        match created {
            Ok(created) => println!("created {name} with {} partitions", created.partitions),
            Err(error) if error.code == ErrorCode::TopicAlreadyExists => {
                println!("{name} exists")
            }
            Err(error) => return Err(error.into()),
        }
    }
    for topic in admin.list_topics(false).await? {
        println!("{}", topic.name);
    }
    Ok(())
}
