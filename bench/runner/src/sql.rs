//! X2: compares queries on the SQL server with equivalent handwritten topologies.

use super::server::Side;
use super::streams::{Application, Testbed, output};
use super::suite::{Metrics, Suite, metric_value};
use super::usage::cpu_seconds;
use anyhow::Result;
use harness::address::free_port;
use std::fmt;
use std::fs;
use std::net::TcpStream;
use std::process::Command;

const KEYS: u64 = 100_000;
/// Size of an input record: the key and a 100-byte value.
const RECORD_BYTES: f64 = 109.0;

const SOURCES: &str = "\
CREATE STREAM input (k STRING KEY, v STRING)
  WITH (KAFKA_TOPIC='input', KEY_FORMAT='KAFKA', VALUE_FORMAT='$values');\n";

/// The format for raw values, which aggregations and joins do not support.
const PLAIN: &str = "KAFKA";
const DELIMITED: &str = "DELIMITED";

/// For each case: the `streams-instance` topology, the number of input records, the value format,
/// and the equivalent SQL.
const QUERIES: [(&str, u64, &str, &str); 3] = [
    (
        "filter-and-map",
        6_000_000,
        PLAIN,
        "CREATE STREAM results WITH (KAFKA_TOPIC='$results', FORMAT='KAFKA') AS
           SELECT v, UCASE(k) AS k FROM input WHERE v NOT LIKE '%7' PARTITION BY v;",
    ),
    (
        "windowed-count",
        3_000_000,
        DELIMITED,
        "CREATE TABLE results WITH (KAFKA_TOPIC='$results', KEY_FORMAT='KAFKA', VALUE_FORMAT='DELIMITED') AS
           SELECT k, COUNT(*) AS n FROM input
           WINDOW TUMBLING (SIZE 60 SECONDS, GRACE PERIOD 1 DAYS) GROUP BY k;",
    ),
    (
        "stream-table-join",
        3_000_000,
        DELIMITED,
        "CREATE TABLE others (k STRING PRIMARY KEY, v STRING)
           WITH (KAFKA_TOPIC='rows', KEY_FORMAT='KAFKA', VALUE_FORMAT='DELIMITED');
         CREATE STREAM results WITH (KAFKA_TOPIC='$results', VALUE_FORMAT='DELIMITED') AS
           SELECT input.k AS k, input.v + others.v AS v FROM input JOIN others ON input.k = others.k;",
    ),
];

/// Ways to run a topology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Implementation {
    Sql,
    Handwritten,
}

impl fmt::Display for Implementation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Implementation::Sql => "ottla",
            Implementation::Handwritten => "by hand",
        })
    }
}

/// Runs benchmark X2.
pub fn queries(suite: &mut Suite) -> Result<()> {
    for (topology, records, values, statements) in QUERIES {
        let testbed = Testbed::prepare(&suite.tools)?;
        if topology == "stream-table-join" {
            testbed.feed("rows", KEYS, KEYS)?;
        }
        testbed.feed("input", suite.scaled(records), KEYS)?;
        suite.compare(
            topology,
            [Implementation::Sql, Implementation::Handwritten],
            |suite, implementation| match implementation {
                Implementation::Handwritten => testbed.throughput(topology, Side::Ottla),
                Implementation::Sql => {
                    let id = testbed.application(topology)?;
                    let statements = statements.replace("$results", &format!("{id}.results"));
                    let (mut server, _) = serve(suite, &testbed, &id, values, &statements)?;
                    server.find_group(&testbed, &format!("_confluent-ksql-{id}_query_"))?;
                    testbed.measured(server)
                }
            },
        )?;
    }
    let testbed = Testbed::prepare(&suite.tools)?;
    let records = suite.scaled(6_000_000);
    testbed.feed("input", records, KEYS)?;
    suite.compare(
        "SELECT over a stream",
        [Implementation::Sql, Implementation::Handwritten],
        |suite, implementation| {
            let records_per_cpu_s = match implementation {
                Implementation::Handwritten => metric_value(
                    &testbed.throughput("filter-and-map", Side::Ottla)?,
                    "records_per_cpu_s",
                ),
                Implementation::Sql => selected(suite, &testbed, records)?,
            };
            Ok(vec![("mb_per_cpu_s", records_per_cpu_s * RECORD_BYTES / 1e6)]) as Result<Metrics>
        },
    )
}

/// Starts a server that runs only these statements. Returns the server and its address.
fn serve(
    suite: &Suite,
    testbed: &Testbed,
    id: &str,
    values: &str,
    statements: &str,
) -> Result<(Application, String)> {
    let address = format!("127.0.0.1:{}", free_port());
    let file = |kind: &str| suite.tools.directory.join(format!("{id}.{kind}"));
    let sources = SOURCES.replace("$values", values);
    fs::write(file("sql"), format!("{sources}{statements}\n"))?;
    let settings = [
        format!("bootstrap.servers={}", testbed.bootstrap()),
        format!("listeners=http://{address}"),
        format!("ksql.service.id={id}_"),
        format!("ksql.streams.state.dir={}", testbed.state(id).display()),
        "ksql.streams.auto.offset.reset=earliest".to_owned(),
        "ksql.streams.commit.interval.ms=500".to_owned(),
        // Match the handwritten topology's guarantee.
        "ksql.streams.processing.guarantee=at_least_once".to_owned(),
        // Match the handwritten topology's cache. The server's default is 5% smaller, and the
        // windowed count combines updates only while all of its keys fit.
        "ksql.streams.cache.max.bytes.buffering=10485760".to_owned(),
    ];
    fs::write(file("properties"), settings.join("\n"))?;
    let mut command = Command::new(&suite.tools.binary);
    command.arg("sql-server").arg(file("properties")).arg("--queries-file").arg(file("sql"));
    Ok((Application::spawn(testbed, command, id)?, address))
}

/// Returns the records scanned per CPU second by a highly selective query.
fn selected(suite: &Suite, testbed: &Testbed, records: u64) -> Result<f64> {
    let id = testbed.application("select")?;
    let (mut server, address) = serve(suite, testbed, &id, PLAIN, "")?;
    server.wait(|_| Ok(TcpStream::connect(&address).is_ok()))?;
    let mut query = Command::new(&suite.tools.binary);
    query.args(["sql", &format!("http://{address}"), "--output", "csv", "--execute"]);
    query.arg("SELECT k FROM input WHERE v LIKE '%99999';");
    let before = cpu_seconds(server.child.id())?;
    output(&mut query)?;
    let after = cpu_seconds(server.child.id())?;
    server.stop()?;
    Ok(records as f64 / (after - before))
}
