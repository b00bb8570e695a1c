//! `Datagen`, which generates mock records for demos. The contents are derived from each record's
//! sequence number.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::keys::{text, warn_if_set};
use tokio::time::Instant;

const TOPIC: &str = "kafka.topic";
const QUICKSTART: &str = "quickstart";
const RATE: &str = "records.per.second";
const COUNT: &str = "iterations";
const QUICKSTARTS: [&str; 3] = ["clickstream", "orders", "pageviews"];
const SCHEMA_SETTINGS: [&str; 3] = ["schema.filename", "schema.string", "schema.keyfield"];

/// The maximum number of records in a batch.
const BATCH_MAX: u64 = 1000;

/// A source of mock records.
pub struct Datagen;

impl Connector for Datagen {
    descriptor!(
        class = "io.confluent.kafka.connect.datagen.DatagenConnector",
        task_class = "io.confluent.kafka.connect.datagen.DatagenTask",
    );

    fn config(&self) -> ConfigDef {
        let ignored = SCHEMA_SETTINGS
            .map(|name| text(name, "Has no effect: quickstart determines the schema and the key."));
        let keys = [
            ConfigKey::new(TOPIC, ConfigType::String, "Topic to write the records to.")
                .importance(Importance::High)
                .check(checks::non_empty),
            ConfigKey::new(
                QUICKSTART,
                ConfigType::String,
                "Type of records to generate: clickstream, orders or pageviews.",
            )
            .or("pageviews")
            .importance(Importance::High)
            .check(|name, value| checks::one_of(name, value, &QUICKSTARTS)),
            ConfigKey::new(RATE, ConfigType::Int, "Records per second for each task.")
                .or("10")
                .check(checks::at_least_one),
            ConfigKey::new(
                COUNT,
                ConfigType::Long,
                "Total number of records for each task, or -1 for no limit.",
            )
            .or("-1"),
        ];
        ConfigDef::new(keys.into_iter().chain(ignored))
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let task = |index: usize| {
            let mut task = config.clone();
            task.insert("task.id".to_owned(), index.to_string());
            task
        };
        Ok((0..tasks_max.max(1)).map(task).collect())
    }
}

impl SourceConnector for Datagen {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let settings = self.config().parse(config)?;
            for name in SCHEMA_SETTINGS {
                warn_if_set(&settings, name, "quickstart determines the schema and the key");
            }
            let id = config.get("task.id").and_then(|id| id.parse().ok()).unwrap_or(0);
            let partition = Json::object([("task.id", Json::Integer(id))]);
            let next = offsets
                .offset(&partition)
                .and_then(|offset| offset.get("iteration")?.as_i64())
                .unwrap_or(0)
                .max(0) as u64;
            let kind = settings.string(QUICKSTART);
            Ok(Box::new(DatagenTask {
                schema: Arc::new(schema(&kind)),
                topic: settings.string(TOPIC),
                kind,
                rate: settings.number(RATE).unwrap_or(1).unsigned_abs(),
                end: settings.number(COUNT).and_then(|count| u64::try_from(count).ok()),
                id: id.unsigned_abs(),
                partition,
                next,
                first: next,
                started: Instant::now(),
            }) as Box<dyn SourceTask>)
        })
    }

    fn exactly_once(&self, _config: &Properties) -> Option<bool> {
        Some(true)
    }
}

struct DatagenTask {
    topic: String,
    kind: String,
    schema: Arc<Schema>,
    rate: u64,
    end: Option<u64>,
    id: u64,
    partition: Json,
    next: u64,
    /// The value of `next` when the task started.
    first: u64,
    started: Instant,
}

fn schema(kind: &str) -> Schema {
    let fields: &[(&str, SchemaType)] = match kind {
        "clickstream" => &[
            ("ip", SchemaType::String),
            ("userid", SchemaType::Int32),
            ("time", SchemaType::Int64),
            ("request", SchemaType::String),
            ("status", SchemaType::String),
            ("bytes", SchemaType::String),
            ("agent", SchemaType::String),
        ],
        "orders" => &[
            ("ordertime", SchemaType::Int64),
            ("orderid", SchemaType::Int32),
            ("itemid", SchemaType::String),
            ("orderunits", SchemaType::Float64),
        ],
        _ => &[
            ("viewtime", SchemaType::Int64),
            ("userid", SchemaType::String),
            ("pageid", SchemaType::String),
        ],
    };
    let fields = fields.iter().map(|(name, kind)| Field::new(*name, Schema::new(*kind)));
    Schema::structure(fields.collect()).named(&format!("datagen.{kind}"))
}

/// Returns a pseudorandom number less than `bound` for a seed and index, using SplitMix64.
fn random_below(seed: u64, index: u64, bound: u64) -> u64 {
    let mut mixed = seed.wrapping_add(index.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (mixed ^ (mixed >> 31)) % bound
}

impl DatagenTask {
    fn record(&self, number: u64, now_ms: i64) -> SourceRecord {
        let random = |index, bound| random_below(number ^ (self.id << 40), index, bound);
        let text = |text: String| Value::String(text);
        let (key, values) = match self.kind.as_str() {
            "clickstream" => {
                const PAGES: [&str; 4] =
                    ["index.html", "images/track.png", "site/login.html", "site/user_status.html"];
                const AGENTS: [&str; 3] = [
                    "Mozilla/5.0 (Windows NT 10.0; Win64; x64)",
                    "Mozilla/5.0 (Macintosh; Intel Mac OS X 14_0)",
                    "Mozilla/5.0 (X11; Linux x86_64)",
                ];
                let ip = format!("111.{}.{}.{}", random(1, 256), random(2, 256), random(3, 256));
                let request = format!("GET /{} HTTP/1.1", PAGES[random(4, 4) as usize]);
                let status = ["200", "200", "200", "302", "404", "406"][random(5, 6) as usize];
                let user = random(6, 40) as i32;
                let values = vec![
                    text(ip.clone()),
                    Value::Int32(user),
                    Value::Int64(now_ms),
                    text(request),
                    text(status.to_owned()),
                    text((random(7, 16) * 1024 + 278).to_string()),
                    text(AGENTS[random(8, 3) as usize].to_owned()),
                ];
                (ip, values)
            }
            "orders" => {
                let values = vec![
                    Value::Int64(now_ms),
                    Value::Int32(number as i32),
                    text(format!("Item_{}", random(1, 1000))),
                    Value::Float64(random(2, 10_000) as f64 / 1000.0),
                ];
                (number.to_string(), values)
            }
            _ => {
                let user = format!("User_{}", random(1, 9) + 1);
                let page = text(format!("Page_{}", random(2, 90) + 10));
                (user.clone(), vec![Value::Int64(now_ms), text(user), page])
            }
        };
        let value = Value::Struct(Struct { schema: Arc::clone(&self.schema), values });
        let value = SchemaAndValue { schema: Some(Arc::clone(&self.schema)), value };
        let mut record = ConnectRecord::new(&self.topic, value);
        record.key = SchemaAndValue::string(key);
        record.timestamp = Some(now_ms);
        SourceRecord {
            record,
            partition: self.partition.clone(),
            offset: Json::object([("iteration", Json::Integer(number as i64 + 1))]),
        }
    }
}

impl SourceTask for DatagenTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            if self.end.is_some_and(|end| self.next >= end) {
                std::future::pending::<()>().await;
            }
            let due = Duration::from_secs_f64((self.next - self.first) as f64 / self.rate as f64);
            tokio::time::sleep_until(self.started + due).await;
            let elapsed = self.started.elapsed().as_secs_f64();
            let reached = self.first + (elapsed * self.rate as f64) as u64 + 1;
            let end = reached.min(self.next + BATCH_MAX).min(self.end.unwrap_or(u64::MAX));
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let records = (self.next..end)
                .map(|number| self.record(number, now.as_millis() as i64))
                .collect();
            self.next = end.max(self.next);
            Ok(records)
        })
    }
}
