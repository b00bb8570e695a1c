//! W1: the console's list of 5,000 topics. Both sides run Ottla's console; only the broker differs.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use harness::address::free_port;

use super::http::{Connection, median_us};
use super::server::{Process, ServerPair, Side, now_ns};
use super::suite::Suite;

const TOPICS: &str = "5000";
const PAGE_LOADS: u64 = 21;

/// The first page of the list. With `whole`, the console waits for the slow parts of the page.
const PAGE: &str = "/topics?filter=many-&whole";

/// Runs benchmark W1.
pub fn topic_list(suite: &mut Suite) -> Result<()> {
    let brokers = ServerPair::start(&suite.tools)?;
    for side in Side::BOTH {
        let bootstrap = brokers.get(side).bootstrap();
        let create = ["create", "--bootstrap", bootstrap, "--topic", "many", "--count", TOPICS];
        suite.tools.load(&create)?;
        // Once the last topic accepts a record, the broker has created all logs.
        let last = format!("many-{TOPICS}");
        suite.tools.load(&[
            "first-ack",
            "--bootstrap",
            bootstrap,
            "--topic",
            &last,
            "--existing",
        ])?;
    }
    suite.pairs("5,000 topics", |suite, side| {
        let address = format!("127.0.0.1:{}", free_port());
        let directory = suite.tools.directory.join(format!("console-{}", now_ns()));
        fs::create_dir_all(&directory)?;
        let mut command = Command::new(&suite.tools.binary);
        command.args(["console", "--bootstrap-server", brokers.get(side).bootstrap()]);
        command.args(["--listener", &address]);
        let console = Process::spawn(&mut command, &directory, &address)?;
        let mut connection = Connection::wait_for(&console)?;
        let page_us = median_us(PAGE_LOADS, |_| {
            let page = connection.send("GET", PAGE, "")?;
            ensure!(page.contains("1 to 100 of 5,000"), "the page does not list all topics");
            Ok(())
        })?;
        console.stop()?;
        Ok(vec![("page_ms", page_us / 1000.0)])
    })
}
