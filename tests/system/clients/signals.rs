//! Signal and incremental snapshot tests shared by PostgreSQL and MySQL.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::consumer::OffsetReset;
use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::harness::wait::{WAIT_TIMEOUT, within};

/// Number of rows in `table2`, ten for each value of `a`.
const ROWS: u32 = 300;
const PLAIN: [&str; 2] =
    ["key.converter.schemas.enable=false", "value.converter.schemas.enable=false"];
/// Field names in an offset.
const TABLES: &str = "incremental_snapshot_collections";
const LAST_KEY: &str = "incremental_snapshot_primary_key";
const PAUSED: &str = "incremental_snapshot_paused";

/// The columns of Debezium's signaling table.
pub const SIGNAL_COLUMNS: &str =
    "(id VARCHAR(42) PRIMARY KEY, type VARCHAR(32) NOT NULL, data VARCHAR(2048) NULL)";
/// Columns of `table1` and `table2`.
pub const COLUMNS: [&str; 2] = [
    "(id int PRIMARY KEY, color varchar(10))",
    "(a int, b varchar(10), n int, secret varchar(10), hidden int, large text, PRIMARY KEY (a, b))",
];

/// A source connector whose `topic.prefix` is `srv`.
pub struct Source<'a> {
    /// Runs statements, and returns a line for each row.
    sql: &'a dyn Fn(&str) -> String,
    schema: &'a str,
    signal_table: &'a str,
    settings: String,
    node: Node,
    directory: TempDir,
    runtime: Runtime,
    last_number: Cell<u32>,
}

/// Waits until `check` succeeds.
fn until(check: impl Fn() -> Result<(), String>) {
    within(WAIT_TIMEOUT, check).unwrap_or_else(|error| panic!("{error}"));
}

/// Waits for a committed offset.
fn until_offset(worker: &Worker, is_reached: impl Fn(&str) -> bool) {
    until(|| {
        let offset = worker.send("GET", "/connectors/source/offsets", None).1;
        let status = || worker.send("GET", "/connectors/source/status", None).1;
        if is_reached(&offset) { Ok(()) } else { Err(format!("{offset}\n{}", status())) }
    });
}

/// Returns the value at a dotted path in an event.
fn text(event: &Json, path: &str) -> String {
    match path.split('.').try_fold(event, |json, name| json.get(name)) {
        Some(Json::String(text)) => text.clone(),
        other => other.map(Json::to_string).unwrap_or_default(),
    }
}

impl<'a> Source<'a> {
    /// Creates a source for a database that has `table1` in `schema` and a signaling table. `NODE`
    /// in `settings` is replaced with the node's address.
    pub fn new(
        sql: &'a dyn Fn(&str) -> String,
        schema: &'a str,
        signal_table: &'a str,
        settings: &str,
    ) -> Source<'a> {
        let settings = format!(
            "{settings}\nsnapshot.mode=no_data\nsignal.data.collection={signal_table}\n\
             incremental.snapshot.chunk.size=7\n"
        );
        let node = Node::start();
        let directory = TempDir::new().expect("temp dir is created");
        let runtime = Runtime::new().expect("the runtime starts");
        let last_number = Cell::new(100);
        Source { sql, schema, signal_table, settings, node, directory, runtime, last_number }
    }

    /// Returns a number that no row has used yet.
    fn number(&self) -> u32 {
        self.last_number.replace(self.last_number.get() + 1)
    }

    fn worker(&self, extra: &str) -> Worker {
        let connector = format!("{}{extra}\n", self.settings);
        let connector = connector.replace("=NODE", &format!("={}", self.node.address));
        Worker::start(&self.node, self.directory.path(), &PLAIN, &[&connector])
    }

    /// Writes to `table1` until the connector has an offset.
    fn until_streaming(&self, worker: &Worker) {
        until_offset(worker, |offset| {
            let id = self.number();
            (self.sql)(&format!("INSERT INTO {}.table1 VALUES ({id}, 'green')", self.schema));
            offset.contains("\"server\"")
        });
    }

    /// Inserts signals, given as type and data, in one transaction.
    fn signal(&self, signals: &[(&str, &str)]) {
        let row =
            |(kind, data): &(&str, &str)| format!("('{}', '{kind}', '{data}')", self.number());
        let rows: Vec<String> = signals.iter().map(row).collect();
        (self.sql)(&format!("INSERT INTO {} VALUES {}", self.signal_table, rows.join(", ")));
    }

    /// Returns the keys and values in a table's topic.
    fn events(&self, table: &str) -> Vec<(Json, Json)> {
        self.runtime.block_on(async {
            let config = ConsumerConfig::new(&self.node.address, None);
            let config = ConsumerConfig { offset_reset: OffsetReset::Earliest, ..config };
            let mut consumer = Consumer::new(config).expect("the config is valid");
            let topic = format!("srv.{}.{table}", self.schema);
            let partitions = consumer.partitions_of(&topic).await.expect("the server responds");
            consumer.assign(&partitions).await.expect("assign succeeds");
            let json = |text: Option<&str>| Json::parse(text.unwrap_or("null").as_bytes());
            let mut events = Vec::new();
            for (partition, end) in
                consumer.end_offsets(&partitions).await.expect("the server responds")
            {
                while consumer.position(&partition).await.expect("the lookup succeeds") < end {
                    for record in
                        consumer.poll(Duration::from_millis(50)).await.expect("the read succeeds")
                    {
                        let key = json(record.key_str());
                        let value = json(record.value_str());
                        events.push((key.expect("valid JSON"), value.expect("valid JSON")));
                    }
                }
            }
            events
        })
    }

    /// Returns the value at `path`, such as `key.id` or `after.color`, for each row read by an
    /// incremental snapshot.
    fn read(&self, table: &str, path: &str) -> Vec<String> {
        let mut events = self.events(table);
        events.retain(|(_, event)| text(event, "op") == "r");
        let value = |(key, event): &(Json, Json)| {
            assert_eq!(text(event, "source.snapshot"), "incremental");
            path.strip_prefix("key.").map_or_else(|| text(event, path), |name| text(key, name))
        };
        events.iter().map(value).collect()
    }

    /// Adds `table2` to the filters and snapshots it with `example`, Debezium's statement, while
    /// the table changes and workers are killed. Large values have `large` characters.
    ///
    /// A trigger updates the rows with `b` = `k'1` before each window closes. While `gate` has a
    /// row, the trigger also prevents new windows from opening once the signaling table has 30
    /// rows.
    pub fn reads_a_table_that_is_added_later(&self, example: &str, large: usize) {
        let schema = self.schema;
        let sql = self.sql;
        sql(&format!("INSERT INTO {schema}.table1 VALUES (1, 'blue'), (2, 'red'), (3, 'blue')"));
        let row = |row: u32| {
            format!("({}, 'k''{}', 0, 'secret', 1, repeat('x', {large}))", row / 10, row % 10)
        };
        let rows: Vec<String> = (0..ROWS).map(row).collect();
        sql(&format!("INSERT INTO {schema}.table2 VALUES {}", rows.join(", ")));
        let worker = self.worker(&format!("table.include.list={schema}.table1"));
        self.until_streaming(&worker);
        worker.stop();
        let both = format!(
            "table.include.list={schema}.table[12]\ncolumn.exclude.list={schema}.table2.hidden\n\
             column.mask.with.3.chars={schema}.table2.secret"
        );
        let worker = self.worker(&both);
        let table1 = format!(r#"{{"data-collections": ["{schema}.table1"]}}"#);
        let blocking = table1.replace('}', r#", "type": "blocking"}"#);
        self.signal(&[("execute-snapshot", &table1), ("stop-snapshot", &table1)]);
        self.signal(&[("execute-snapshot", "{"), ("execute-snapshot", &blocking), ("other", "")]);
        self.signal(&[("log", r#"{"message": "Signal message"}"#)]);
        sql(example);
        let is_blocked = format!("SELECT 1 FROM {} LIMIT 1 OFFSET 29", self.signal_table);
        self.change_until(&worker, |offset| offset.contains(LAST_KEY) && sql(&is_blocked) == "1");
        self.signal(&[("pause-snapshot", "")]);
        until_offset(&worker, |offset| offset.contains(PAUSED));
        drop(worker);
        sql(&format!("DELETE FROM {schema}.gate"));
        let worker = self.worker(&both);
        self.signal(&[("resume-snapshot", "")]);
        self.change_until(&worker, |offset| offset.contains("srv") && !offset.contains(PAUSED));
        drop(worker);
        let worker = self.worker(&both);
        self.change_until(&worker, |offset| offset.contains("srv") && !offset.contains(TABLES));
        until(|| self.compare());
        assert_eq!(self.read("table1", "key.id"), ["1", "3"]);
        let first = self.read("table2", "key.a").iter().filter(|a| *a == "0").count();
        assert_eq!(first, 10, "the snapshot resumes where it stopped");
    }

    /// Waits for an offset while changing rows of `table2` other than the first ten. Rows change
    /// only when the snapshot has advanced, so that changes never outpace the connector.
    fn change_until(&self, worker: &Worker, is_reached: impl Fn(&str) -> bool) {
        let table = format!("{}.table2", self.schema);
        let last = Cell::new(String::new());
        until_offset(worker, |offset| {
            let key = offset.split(LAST_KEY).nth(1).unwrap_or_default();
            if last.replace(key.to_owned()) != key {
                let round = self.number();
                let a = |step: u32| 1 + round * step % (ROWS / 10 - 1);
                (self.sql)(&format!(
                    "UPDATE {table} SET n = {round} WHERE a > 0 AND b = 'k''{}'; \
                     DELETE FROM {table} WHERE a = {} AND b = 'k''9'; \
                     UPDATE {table} SET a = {}, b = 'm{round}' WHERE a = {} AND b = 'k''8'; \
                     INSERT INTO {table} VALUES ({}, 'n{round}', 0, 'secret', 1, 'small')",
                    2 + round % 3,
                    a(7),
                    a(11),
                    a(13),
                    a(17)
                ));
            }
            is_reached(offset)
        });
    }

    /// Compares `table2` with the result of applying its events.
    fn compare(&self) -> Result<(), String> {
        let mut rows: BTreeMap<String, (String, usize)> = BTreeMap::new();
        for (key, event) in self.events("table2") {
            let key = format!("{} {}", text(&key, "a"), text(&key, "b"));
            if event.get("after").is_none_or(Json::is_null) {
                rows.remove(&key);
                continue;
            }
            assert_eq!([text(&event, "after.secret"), text(&event, "after.hidden")], ["***", ""]);
            let row = rows.entry(key).or_default();
            let large = text(&event, "after.large");
            row.0 = text(&event, "after.n");
            if large != "__debezium_unavailable_value" {
                row.1 = large.len();
            }
        }
        let ours: Vec<String> =
            rows.iter().map(|(key, (n, large))| format!("{key} {n} {large}")).collect();
        let select = "SELECT concat_ws(' ', a, b, n, length(large))";
        let table = (self.sql)(&format!("{select} FROM {}.table2", self.schema));
        let missing: Vec<&str> =
            table.lines().filter(|row| !ours.iter().any(|ours| ours == row)).collect();
        if missing.is_empty() && ours.len() == table.lines().count() {
            Ok(())
        } else {
            Err(format!("{} rows in events, which lack {missing:?}", ours.len()))
        }
    }

    /// Triggers snapshots with signals from a topic while the database is idle. The key of
    /// `ordered` uses the database's most difficult types, and its column `n` numbers the rows in
    /// key order.
    pub fn takes_signals_from_a_topic(&self, extra: &str) {
        let schema = self.schema;
        let sql = self.sql;
        sql(&format!(
            "CREATE TABLE {schema}.keyless (n int, same int, missing int, name varchar(9)); \
             INSERT INTO {schema}.keyless VALUES (2, 0, 1, 'two'), (1, 0, NULL, 'one'); \
             CREATE TABLE {schema}.vacant (id int PRIMARY KEY)"
        ));
        let settings = format!(
            "{extra}\nsignal.enabled.channels=source,kafka\nsignal.kafka.bootstrap.servers={}\n\
             message.key.columns={schema}.ordered:n\nincremental.snapshot.chunk.size=1\n\
             table.exclude.list={}",
            self.node.address, self.signal_table
        );
        let execute = |table: &str, extra: &str| {
            let data = format!(
                r#"{{"data-collections": ["{schema}.{table}"], "type": "INCREMENTAL"{extra}}}"#
            );
            format!(r#"{{"type":"execute-snapshot","data": {data}}}"#)
        };
        let by = |column: &str| execute("keyless", &format!(r#", "surrogate-key": "{column}""#));
        self.send("other", &execute("ordered", ""));
        // None of these signals can be executed, and none blocks the others.
        let filter =
            r#", "additional-conditions": [{"data-collection": ".*", "filter": "color=blue"}]"#;
        let unfit = [execute("keyless", ""), by("same"), by("missing"), execute("ordered", filter)];
        self.send("srv", "no JSON");
        for signal in unfit.into_iter().chain([execute("(vacant|ordered)", "")]) {
            self.send("srv", &signal);
        }
        let is_at = |offset: &str, last: u32| {
            offset.contains(&format!("signal_offset\":{last}")) && !offset.contains(TABLES)
        };
        let worker = self.worker(&settings);
        until_offset(&worker, |offset| is_at(offset, 6));
        drop(worker);
        let worker = self.worker(&settings);
        self.send("srv", &by("n"));
        until_offset(&worker, |offset| is_at(offset, 7));
        assert_eq!(self.read("keyless", "after.name"), ["one", "two"]);
        let numbers = sql(&format!("SELECT n FROM {schema}.ordered ORDER BY n"));
        assert_eq!(self.read("ordered", "key.n"), numbers.lines().collect::<Vec<_>>());
        assert_eq!(sql(&format!("SELECT count(*) FROM {}", self.signal_table)), "0");
    }

    fn send(&self, key: &str, value: &str) {
        self.runtime.block_on(async {
            let producer = Producer::new(ProducerConfig::new(&self.node.address))
                .expect("the config is valid");
            let record =
                ProducerRecord::new("srv-signal", value.to_owned()).with_key(key.to_owned());
            producer
                .send(record)
                .await
                .expect("the record is queued")
                .await
                .expect("the write succeeds");
        });
    }
}
