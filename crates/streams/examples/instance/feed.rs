//! Generates input records with out-of-order timestamps. The same settings always produce the same
//! records.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_client::producer::Delivery;
use ottla_client::{Error, Producer, ProducerConfig, ProducerRecord};

/// Maximum number of unacknowledged records.
const IN_FLIGHT_MAX: usize = 20_000;
/// Time span covered by the stream records' timestamps.
const SPAN_MS: i64 = 300_000;
/// Maximum timestamp shift in either direction.
const DISORDER_MS: i64 = 30_000;
const HOUR_MS: i64 = 3_600_000;

/// Percentage of records sent to each topic. Tables are written first.
const TABLES: [(&str, i64); 3] = [("customers", 5), ("profiles", 5), ("orders", 10)];
const STREAMS: [(&str, i64); 3] = [("lines", 50), ("clicks", 15), ("searches", 15)];

/// Settings by name.
pub struct Settings<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Settings<'a> {
    pub fn new(settings: &'a [String]) -> Self {
        Self(settings.iter().filter_map(|setting| setting.split_once('=')).collect())
    }

    fn number(&self, name: &str) -> i64 {
        let text = self.0.get(name).unwrap_or_else(|| panic!("{name}=NUMBER is missing"));
        text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number"))
    }
}

/// Seeded pseudorandom number generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: i64) -> i64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        i64::try_from(self.0 >> 33).unwrap_or(0) % limit.max(1)
    }
}

struct Writer {
    producer: Producer,
    deliveries: VecDeque<Delivery>,
}

impl Writer {
    fn new(settings: &Settings<'_>) -> Result<Self, Error> {
        let bootstrap = settings.0.get("bootstrap.servers").copied().unwrap_or("127.0.0.1:9092");
        let pairs =
            [("bootstrap.servers", bootstrap), ("linger.ms", "20"), ("batch.size", "65536")];
        let producer = Producer::new(ProducerConfig::from_pairs(pairs)?)?;
        Ok(Self { producer, deliveries: VecDeque::new() })
    }

    async fn write(
        &mut self,
        topic: &str,
        key: String,
        value: String,
        timestamp: i64,
    ) -> Result<(), Error> {
        let record = ProducerRecord::new(topic, value).with_key(key).with_timestamp(timestamp);
        self.deliveries.push_back(self.producer.send(record).await?);
        while self.deliveries.len() > IN_FLIGHT_MAX {
            self.await_oldest().await?;
        }
        Ok(())
    }

    async fn await_oldest(&mut self) -> Result<(), Error> {
        match self.deliveries.pop_front() {
            Some(delivery) => delivery.await.map(|_| ()),
            None => Ok(()),
        }
    }

    async fn close(mut self) -> Result<(), Error> {
        self.producer.flush().await;
        while !self.deliveries.is_empty() {
            self.await_oldest().await?;
        }
        self.producer.close(Duration::from_secs(30)).await
    }
}

/// Writes input for the `judged` topology. The `records` total is split into `parts` parts, and
/// `part` selects the one to write. `base` is the timestamp of the first stream record. The tables
/// are written with the first part.
pub async fn write_reference_input(settings: &Settings<'_>) -> Result<(), Error> {
    let number = |name| settings.number(name);
    let records = number("records");
    let part = number("part");
    let parts = number("parts");
    let seed = number("seed").wrapping_mul(31).wrapping_add(part);
    let mut random = Random(seed.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let customers = (records / 200).max(10);
    let mut writer = Writer::new(settings)?;
    if part == 0 {
        for (topic, share) in TABLES {
            for row in 0..records * share / 100 {
                let timestamp = number("base") - HOUR_MS + random.below(2 * DISORDER_MS);
                let customer = random.below(customers);
                let (key, value) = match topic {
                    "orders" => (
                        format!("order-{}", random.below(customers * 5)),
                        format!("customer-{customer}:{row}"),
                    ),
                    _ => (format!("customer-{customer}"), format!("{topic}-{row}")),
                };
                writer.write(topic, key, value, timestamp).await?;
            }
        }
    }
    // All streams advance at the same pace. In each step, every stream gets its share of 100
    // records.
    let steps = (records / parts / 100).max(1);
    for step in part * steps..(part + 1) * steps {
        let time = number("base") + step * SPAN_MS / (steps * parts);
        for (topic, share) in STREAMS {
            for index in 0..share {
                let timestamp = time + random.below(2 * DISORDER_MS) - DISORDER_MS;
                let key = format!("customer-{}", random.below(customers));
                let value = match topic {
                    "lines" => {
                        let words = [(); 4].map(|()| format!("word-{}", random.below(500)));
                        words.join(" ")
                    }
                    _ => format!("{topic}-{step}-{index}"),
                };
                writer.write(topic, key, value, timestamp).await?;
            }
        }
    }
    writer.close().await
}

/// Writes `records` records with `keys` distinct keys and 100-byte values to a topic, in timestamp
/// order.
pub async fn write_plain_input(topic: &str, settings: &Settings<'_>) -> Result<(), Error> {
    let records = settings.number("records");
    let keys = settings.number("keys");
    let base = settings.number("base");
    let mut writer = Writer::new(settings)?;
    for record in 0..records {
        // Stepping by a large prime visits every key before any key repeats.
        let key = record.wrapping_mul(7_368_787) % keys;
        let value = format!("{record:0>100}");
        writer.write(topic, format!("key-{key}"), value, base + record / 100).await?;
    }
    writer.close().await
}
