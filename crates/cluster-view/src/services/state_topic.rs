//! Reads the topic in which a service stores its state.

use std::time::Duration;

use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, ConsumerRecord, Error};

use crate::Properties;
use crate::records::RecordReader;
use crate::topics::{all_partitions, offsets};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Passes each of a topic's existing records to `apply`.
pub(crate) async fn read(
    admin: &Admin,
    client: &Properties,
    topic: &TopicMetadata,
    apply: &mut (dyn FnMut(&ConsumerRecord) + Send),
) -> Result<(), Error> {
    let partitions: Vec<_> = all_partitions(topic).collect();
    let ranges = offsets(admin, &partitions).await?;
    let mut client = client.clone();
    // The transaction of a server that has died must not block the reader.
    client.insert("isolation.level".to_owned(), "read_uncommitted".to_owned());
    let mut reader = RecordReader::from_properties(&client)?;
    let consumer = reader.consumer();
    consumer.assign(&partitions).await?;
    for (partition, range) in ranges {
        while consumer.position(&partition).await? < range.end {
            consumer.poll(POLL_TIMEOUT).await?.iter().for_each(&mut *apply);
        }
    }
    Ok(())
}
