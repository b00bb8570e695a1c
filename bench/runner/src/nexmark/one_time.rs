//! Compares a one-time `GROUP BY` over a topic with DuckDB, which reads the same JSON from a file.

use super::broker::{Broker, SEED};
use super::generator::{self, Topic};
use super::ottla;
use crate::streams::output;
use crate::suite::Suite;
use crate::tools::Tools;
use anyhow::{Context, Result, ensure};
use harness::wait::{WAIT_TIMEOUT, within};
use harness::{Clients, cache_directory};
use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

const CASE: &str = "one-time GROUP BY";
const TOPIC: &str = "one_time_bids";
const QUERY: &str = "SELECT channel, COUNT(*) AS bids, SUM(price) AS total FROM bids GROUP BY channel \
                     ORDER BY 3 DESC, 1 LIMIT 100;";
const COLUMNS: [(&str, &str); 7] = [
    ("auction", "BIGINT"),
    ("bidder", "BIGINT"),
    ("price", "BIGINT"),
    ("channel", "VARCHAR"),
    ("url", "VARCHAR"),
    ("date_time", "BIGINT"),
    ("extra", "VARCHAR"),
];
/// Prints the CPU time of the query in its argument, and then the rows.
const DUCKDB_SCRIPT: &str = "
import duckdb, sys, time
database = duckdb.connect(config={'threads': 1})
before = time.process_time()
rows = database.execute(sys.argv[1]).fetchall()
print(time.process_time() - before)
for row in rows:
    print(*row, sep=',')
";

/// A query's rows as CSV lines, and its CPU time.
struct Answer {
    rows: Vec<String>,
    cpu_seconds: f64,
}

/// Measures the query over this many bids. Every run must return the same rows.
pub fn compare(suite: &mut Suite, broker: &Broker, bids: u64) -> Result<()> {
    if !suite.includes(CASE) {
        return Ok(());
    }
    let path = suite.tools.directory.join("bids.json");
    let mut file = BufWriter::new(File::create(&path)?);
    let events = generator::events(SEED, 2 * bids).filter(|event| event.topic() == Topic::Bid);
    for bid in events.take(usize::try_from(bids)?) {
        writeln!(file, "{}", serde_json::to_string(&bid)?)?;
    }
    file.flush()?;
    broker.produce_file(TOPIC, &path, &[])?;

    let mut expected = None;
    suite.compare(CASE, ["ottla", "duckdb"], |suite, side| {
        let Answer { rows, cpu_seconds } =
            if side == "ottla" { ask_ottla(&suite.tools, broker)? } else { ask_duckdb(&path)? };
        let expected = expected.get_or_insert_with(|| rows.clone());
        ensure!(!rows.is_empty() && rows == *expected, "{rows:?} instead of {expected:?}");
        Ok(vec![("records_per_cpu_s", bids as f64 / cpu_seconds)])
    })?;
    Ok(fs::remove_file(path)?)
}

fn ask_ottla(tools: &Tools, broker: &Broker) -> Result<Answer> {
    let server = ottla::start(tools, broker, &broker.begin_run()?, &[])?;
    let url = format!("http://{}", server.bootstrap());
    let execute = |statement: &str| {
        output(Command::new(&tools.binary).args(["sql", &url, "--output", "csv", "-e", statement]))
    };
    let columns = COLUMNS.map(|(name, kind)| format!("{name} {kind}")).join(", ");
    within(WAIT_TIMEOUT, || execute("SHOW STREAMS;"))?;
    execute(&format!(
        "CREATE STREAM bids ({columns}) WITH (KAFKA_TOPIC='{TOPIC}', FORMAT='JSON');"
    ))?;
    let before = server.cpu_seconds()?;
    let rows = execute(QUERY)?.lines().skip(1).map(str::to_owned).collect();
    Ok(Answer { rows, cpu_seconds: server.cpu_seconds()? - before })
}

fn ask_duckdb(path: &Path) -> Result<Answer> {
    let clients = Clients { root: harness::root().to_owned(), cache: cache_directory()? };
    let environment = clients.cache.join("duckdb");
    clients
        .python_environment(&environment, &clients.root.join("bench/nexmark/requirements.txt"))?;
    let columns = COLUMNS.map(|(name, kind)| format!("{name}: '{kind}'")).join(", ");
    let query = format!(
        "WITH bids AS (FROM read_ndjson('{}', columns = {{{columns}}})) {QUERY}",
        path.display()
    );
    let printed =
        output(Command::new(environment.join("bin/python")).args(["-c", DUCKDB_SCRIPT, &query]))?;
    let mut lines = printed.lines();
    let cpu_seconds = lines.next().context("DuckDB printed nothing")?.parse()?;
    Ok(Answer { rows: lines.map(str::to_owned).collect(), cpu_seconds })
}
