//! The workload that the profile is recorded from.
//!
//! The compiler treats a branch that the workload never takes as cold, so the workload covers the
//! common variants of each hot path. It uses the binary's own tools, which trains the client too.

use std::path::Path;
use std::thread;

use anyhow::{Result, ensure};

use super::cluster::{Cluster, Instrumented};
use crate::commands::capture;

/// The file with the JSON records, in the cluster's directory.
const EVENTS_FILE: &str = "events.json";
/// Number of concurrent producers in each load.
const PRODUCERS: usize = 2;
/// Number of records that each SQL query reads.
const SQL_RECORDS: usize = 200_000;

/// Producers and consumers on one topic.
struct Load {
    topic: &'static str,
    /// Options for `ottla topics --create`.
    topic_options: &'static str,
    /// Number of records for each producer.
    records: usize,
    /// Options for `ottla producer-perf-test`.
    producer: &'static str,
    /// The consumer's tool and its options.
    consumer: &'static str,
    uses_tls: bool,
}

const DEFAULT: Load = Load {
    topic: "default",
    topic_options: "",
    records: 100_000,
    producer: "--record-size 1000",
    consumer: "consumer-perf-test",
    uses_tls: false,
};

const LOADS: [Load; 12] = [
    DEFAULT,
    Load {
        topic: "single-records",
        records: 50_000,
        producer: "--record-size 1000 \
                   --command-property batch.size=1024 linger.ms=0 buffer.memory=1048576",
        ..DEFAULT
    },
    Load {
        topic: "small-records",
        records: 500_000,
        producer: "--record-size 100 --key-distribution random --record-key-range 10000 \
                   --command-property acks=1 enable.idempotence=false",
        consumer: "consumer-perf-test --command-property group.protocol=consumer",
        ..DEFAULT
    },
    Load {
        topic: "large-batches",
        producer: "--record-size 1000 --command-property batch.size=524288 linger.ms=50",
        ..DEFAULT
    },
    Load {
        topic: "lz4",
        producer: "--payload-file events.json --command-property compression.type=lz4",
        ..DEFAULT
    },
    Load {
        topic: "zstd",
        producer: "--payload-file events.json --command-property compression.type=zstd",
        ..DEFAULT
    },
    Load {
        topic: "snappy",
        producer: "--payload-file events.json --command-property compression.type=snappy",
        ..DEFAULT
    },
    Load {
        topic: "gzip",
        producer: "--payload-file events.json --command-property compression.type=gzip",
        ..DEFAULT
    },
    Load {
        topic: "transactions",
        records: 50_000,
        producer: "--record-size 1000 --transaction-duration-ms 20",
        consumer: "consumer-perf-test --command-property isolation.level=read_committed",
        ..DEFAULT
    },
    Load {
        topic: "fsync",
        topic_options: "--config ottla.durability=fsync",
        records: 30_000,
        ..DEFAULT
    },
    Load { topic: "tls", uses_tls: true, ..DEFAULT },
    Load {
        topic: "queue",
        producer: "--record-size 100",
        consumer: "share-consumer-perf-test --threads 2",
        ..DEFAULT
    },
];

/// A filter, a windowed count and a stream-table join.
const QUERIES: &str = "
    SET 'auto.offset.reset' = 'earliest';
    CREATE STREAM events (id STRING KEY, customer BIGINT, amount DOUBLE, page STRING)
      WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON');
    CREATE STREAM filtered WITH (KAFKA_TOPIC='filtered') AS
      SELECT id, UCASE(page) AS page, amount * 2 AS amount FROM events WHERE amount > 100;
    CREATE TABLE counts WITH (KAFKA_TOPIC='counts') AS
      SELECT customer, COUNT(*) AS views, SUM(amount) AS total FROM events
      WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY customer;
    CREATE TABLE latest AS SELECT id, LATEST_BY_OFFSET(page) AS page FROM events GROUP BY id;
    CREATE STREAM joined WITH (KAFKA_TOPIC='joined') AS
      SELECT events.id, amount, latest.page FROM events LEFT JOIN latest ON events.id = latest.id;
";

/// Runs the workload on one node and on three.
pub fn run(root: &Path, ottla: Instrumented<'_>) -> Result<()> {
    for size in [1, 3] {
        println!("training a cluster of size {size}");
        let cluster = Cluster::start(root, ottla, size)?;
        cluster.write_file(EVENTS_FILE, &events())?;
        LOADS.iter().try_for_each(|load| run_load(&cluster, load))?;
        if size == 1 {
            run_queries(&cluster)?;
        }
        cluster.stop()?;
    }
    Ok(())
}

/// Produces while one consumer follows the end of the log, and then reads the topic again.
fn run_load(cluster: &Cluster<'_>, load: &Load) -> Result<()> {
    let Load { topic, topic_options, records, producer, consumer, uses_tls } = *load;
    administer(
        cluster,
        &format!("topics --create --topic {topic} --partitions 16 {topic_options}"),
    )?;
    let read = |name: &str| {
        let group = format!("{topic}-{name}");
        let offset_reset = "--add-config share.auto.offset.reset=earliest";
        administer(cluster, &format!("configs --alter --group {group} {offset_reset}"))?;
        let consumer = format!("{consumer} --group {group}");
        consume(cluster, &consumer, topic, records * PRODUCERS, uses_tls)
    };
    thread::scope(|scope| {
        let write = || produce(cluster, producer, topic, records, uses_tls);
        let producers: Vec<_> = (0..PRODUCERS).map(|_| scope.spawn(write)).collect();
        let consumed = read("tailing");
        for producer in producers {
            producer.join().expect("the thread does not panic")?;
        }
        consumed
    })?;
    read("catching-up")?;
    administer(cluster, &format!("topics --delete --topic {topic}"))
}

fn run_queries(cluster: &Cluster<'_>) -> Result<()> {
    administer(cluster, "topics --create --topic events --partitions 4")?;
    let options =
        format!("--payload-file {EVENTS_FILE} --key-distribution random --record-key-range 10000");
    produce(cluster, &options, "events", SQL_RECORDS, false)?;
    capture(cluster.command().args(["sql", &cluster.sql_url]), QUERIES)?.success()?;
    // The filter passes most records, and the record cache combines the counts' updates.
    let outputs = [("filtered", SQL_RECORDS / 2), ("counts", 1000), ("joined", SQL_RECORDS)];
    for (topic, records) in outputs {
        consume(cluster, "consumer-perf-test", topic, records, false)?;
    }
    Ok(())
}

fn administer(cluster: &Cluster<'_>, line: &str) -> Result<()> {
    capture(&mut cluster.tool(line, false), "")?.success().map(drop)
}

fn produce(
    cluster: &Cluster<'_>,
    options: &str,
    topic: &str,
    records: usize,
    uses_tls: bool,
) -> Result<()> {
    let line = format!(
        "producer-perf-test --topic {topic} --num-records {records} --throughput -1 {options}"
    );
    capture(&mut cluster.tool(&line, uses_tls), "")?.success().map(drop)
}

fn consume(
    cluster: &Cluster<'_>,
    consumer: &str,
    topic: &str,
    records: usize,
    uses_tls: bool,
) -> Result<()> {
    let line = format!("{consumer} --topic {topic} --num-records {records} --timeout 60000");
    let output = capture(&mut cluster.tool(&line, uses_tls), "")?.success()?;
    // As in Apache Kafka, the tools exit with status 0 after a timeout.
    ensure!(!output.contains("WARNING"), "`{line}` did not read all records:\n{output}");
    Ok(())
}

/// Returns JSON records, one per line.
fn events() -> String {
    let event = |number: u32| {
        serde_json::json!({
            "customer": number * 7919 % 5000,
            "amount": f64::from(number * 31 % 1000) + 0.25,
            "page": format!("/products/{}/reviews?page={}", number % 311, number % 7),
        })
        .to_string()
    };
    (0..10_000).map(event).collect::<Vec<_>>().join("\n")
}
