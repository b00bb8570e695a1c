//! The input: customers, their orders in Avro, visits, clicks, and lines of a file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::producer::Delivery;
use ottla_client::{Bytes, Producer, ProducerConfig, ProducerRecord};
use ottla_serializers::{
    Field, RegistryClient, RegistryClientConfig, Schema, SchemaType, Serializer, SerializerConfig,
};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::harness::client::now_ms;
use crate::harness::records::{self, Settings};
use crate::harness::wait::WAIT_TIMEOUT;

/// Number of customers.
const CUSTOMERS: i64 = 40;
/// Delay between orders.
const SEND_INTERVAL: Duration = Duration::from_millis(50);

/// An order's fields. More columns are added later.
const FIELDS: &str = r#"{"name":"id","type":"long"},{"name":"amount","type":"long"}"#;

/// An acknowledged order.
pub struct Order {
    pub id: i64,
    pub customer: String,
    pub amount: i64,
    pub at: i64,
    pub partition: i32,
}

/// The input generator, with a record of everything it has written.
pub struct Writer {
    pub orders: Vec<Order>,
    /// Visit count per customer.
    pub visits: BTreeMap<String, u64>,
    /// Topics that visits are written to, round-robin.
    pub visited: Vec<String>,
    pub clicks: usize,
    pub lines: usize,
    file: File,
    producer: Producer,
    serializer: Serializer,
    registry: Arc<RegistryClient>,
    columns: usize,
    last_ms: i64,
}

pub fn name_of(customer: &str) -> String {
    customer.to_uppercase()
}

impl Writer {
    /// Writes the customer records. Lines are later appended to `file`.
    pub async fn new(settings: &Settings, registry: &str, file: &Path) -> Writer {
        let customers = (0..CUSTOMERS).map(|number| {
            let customer = format!("customer-{number}");
            ProducerRecord::new("customers", name_of(&customer)).with_key(customer)
        });
        records::write(settings, customers.collect()).await;
        let registry =
            RegistryClient::new(RegistryClientConfig::new(registry)).expect("the config is valid");
        let registry = Arc::new(registry);
        let config = ProducerConfig::from_pairs(settings.clone()).expect("the config is valid");
        Writer {
            orders: Vec::new(),
            visits: BTreeMap::new(),
            visited: vec!["visits-0".to_owned()],
            clicks: 0,
            lines: 0,
            file: File::create(file).expect("writable"),
            producer: Producer::new(config).expect("the config is valid"),
            serializer: serializer(&registry, 0),
            registry,
            columns: 0,
            last_ms: 0,
        }
    }

    /// Adds a column to all future orders.
    pub fn add_column(&mut self) {
        self.columns += 1;
        self.serializer = serializer(&self.registry, self.columns);
    }

    /// Serializes an order as Avro.
    async fn value(&self, id: i64, amount: i64) -> Bytes {
        let notes = (1..=self.columns).map(|column| (note(column), format!("order {id}").into()));
        let numbers = [("id".to_owned(), id.into()), ("amount".to_owned(), amount.into())];
        let value: BTreeMap<String, serde_json::Value> = numbers.into_iter().chain(notes).collect();
        // The first order with a new column needs the registry, which may be unavailable, so retry
        // as an application would.
        let mut attempts = tokio::time::interval(SEND_INTERVAL);
        loop {
            attempts.tick().await;
            match self.serializer.serialize("orders", &value).await {
                Ok(order) => return order,
                Err(error) => println!("an order waits for its schema: {error}"),
            }
        }
    }

    /// Writes until `should_stop` is set, and waits for all acknowledgments.
    async fn write(mut self, should_stop: Arc<AtomicBool>) -> Writer {
        let mut ticker = tokio::time::interval(SEND_INTERVAL);
        let mut others = Vec::new();
        let mut sent: Vec<(Order, Delivery)> = Vec::new();
        while !should_stop.load(Ordering::Relaxed) {
            ticker.tick().await;
            let id = (self.orders.len() + sent.len()) as i64;
            // Consecutive orders have different customers and amounts.
            let customer = format!("customer-{}", id * 7 % CUSTOMERS);
            let amount = 1 + id * 13 % 97;
            self.last_ms = self.last_ms.max(now_ms());
            let value = self.value(id, amount).await;
            let record = ProducerRecord::new("orders", value).with_key(customer.clone());
            let record = record.with_timestamp(self.last_ms);
            let delivery = self.producer.send(record).await.expect("the record is queued");
            let topic = self.visited[sent.len() % self.visited.len()].clone();
            for record in [
                ProducerRecord::new(topic, "visit").with_key(customer.clone()),
                ProducerRecord::new("clicks", self.clicks.to_string()),
            ] {
                others.push(self.producer.send(record).await.expect("the record is queued"));
            }
            *self.visits.entry(customer.clone()).or_default() += 1;
            self.clicks += 1;
            writeln!(self.file, "line-{}", self.lines).expect("the write is accepted");
            self.lines += 1;
            sent.push((Order { id, customer, amount, at: self.last_ms, partition: 0 }, delivery));
        }
        for (order, delivery) in sent {
            let partition = delivery.await.expect("the write succeeds").partition.partition;
            self.orders.push(Order { partition, ..order });
        }
        for delivery in others {
            delivery.await.expect("the write succeeds");
        }
        self
    }

    /// Closes the producer.
    pub async fn close(self) {
        self.producer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    }
}

fn note(column: usize) -> String {
    format!("note{column}")
}

/// Returns a serializer for orders with `columns` extra columns.
fn serializer(registry: &Arc<RegistryClient>, columns: usize) -> Serializer {
    let column = |column| {
        format!(r#",{{"name":"{}","type":["null","string"],"default":null}}"#, note(column))
    };
    let columns: String = (1..=columns).map(column).collect();
    let schema = format!(r#"{{"type":"record","name":"Order","fields":[{FIELDS}{columns}]}}"#);
    let schema = Schema::new(SchemaType::Avro, schema);
    Serializer::new(Arc::clone(registry), schema, SerializerConfig::new(Field::Value))
}

/// A running writer.
pub struct WriterTask {
    should_stop: Arc<AtomicBool>,
    task: JoinHandle<Writer>,
}

impl WriterTask {
    pub fn start(runtime: &Runtime, writer: Writer) -> WriterTask {
        let should_stop = Arc::new(AtomicBool::new(false));
        WriterTask { task: runtime.spawn(writer.write(Arc::clone(&should_stop))), should_stop }
    }

    /// Pauses the writer once every record is acknowledged.
    #[track_caller]
    pub fn pause(self, runtime: &Runtime) -> Writer {
        self.should_stop.store(true, Ordering::Relaxed);
        runtime.block_on(self.task).expect("every record was written")
    }
}
