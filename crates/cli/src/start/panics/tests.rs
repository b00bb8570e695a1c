//! Tests a real node whose clock or log levels panic. Each test re-executes itself as the node's
//! process.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use harness::child::ChildProcess;
use harness::wait::WAIT_TIMEOUT;
use ottla_node::{Environment, LogLevels};
use ottla_world::{Clock, SystemClock};
use tempfile::TempDir;

use super::EXIT_STATUS;
use crate::start::output::Output;
use crate::start::{Options, log_levels, serve};

/// The environment variable that passes the data directory to the node's process.
const NODE_DIRECTORY: &str = "OTTLA_TEST_PANICKING_NODE";

/// Panics on the thread whose name is in the file `victim`.
struct FaultyClock {
    clock: SystemClock,
    victim: PathBuf,
}

impl FaultyClock {
    fn check(&self) {
        let victim = fs::read_to_string(&self.victim).ok();
        let is_victim = victim.is_some() && victim.as_deref() == std::thread::current().name();
        assert!(!is_victim, "the clock has a bug");
    }
}

impl Clock for FaultyClock {
    fn now_ms(&self) -> i64 {
        self.check();
        self.clock.now_ms()
    }

    fn monotonic(&self) -> Duration {
        self.check();
        self.clock.monotonic()
    }
}

/// Panics when a client describes the loggers.
struct FaultyLevels;

impl LogLevels for FaultyLevels {
    fn all(&self) -> BTreeMap<String, String> {
        panic!("the log levels have a bug");
    }

    fn exists(&self, _: &str) -> bool {
        false
    }

    fn set(&self, _: &str, _: Option<&str>) {}
}

fn run_node(directory: &Path) -> ! {
    let output = Output::start().expect("an output thread");
    let _levels = log_levels::init(&output);
    let clock = FaultyClock { clock: SystemClock::default(), victim: directory.join("victim") };
    let environment =
        Environment { clock: Arc::new(clock), ..Environment::real(Arc::new(FaultyLevels)) };
    let data = directory.join("data").display().to_string();
    let settings = [
        ("listeners", "PLAINTEXT://127.0.0.1:0"),
        ("ottla.http.listener", "127.0.0.1:0"),
        ("log.dirs", data.as_str()),
    ];
    let overrides = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    serve(&Options { overrides, ..Options::default() }, environment, &output).expect("a node");
    std::process::exit(0);
}

struct NodeProcess {
    child: ChildProcess,
    directory: TempDir,
}

impl NodeProcess {
    /// Re-executes the current test as a node or, in the child process, runs the node.
    fn start() -> Self {
        if let Some(directory) = std::env::var_os(NODE_DIRECTORY) {
            run_node(Path::new(&directory));
        }
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = Command::new(std::env::current_exe().expect("the test binary"));
        command.args(["--exact", std::thread::current().name().expect("the test's name")]);
        command.env(NODE_DIRECTORY, directory.path());
        let mut child = ChildProcess::spawn(&mut command).expect("a process");
        child.wait_until_ready().expect("the node serves");
        Self { child, directory }
    }

    /// Connects to the address that follows `prefix` in the startup message.
    fn connect(&self, prefix: &str) -> TcpStream {
        let log = self.child.output();
        let (_, rest) = log.split_once(prefix).expect("an address in the startup message");
        TcpStream::connect(rest.split([',', '/', '\n']).next().expect("an address"))
            .expect("a node")
    }
}

fn panic_ends_the_process(thread: &str) {
    let mut node = NodeProcess::start();
    fs::write(node.directory.path().join("victim"), thread).expect("written");
    let status = node.child.wait_for_exit(WAIT_TIMEOUT).expect("the node exits");

    let log = node.child.output();
    assert_eq!(status.code(), Some(EXIT_STATUS), "{log}");
    assert!(log.contains(&format!("thread '{thread}' panicked at")), "{log}");
    // The spelling of a method's frame depends on the compiler's symbol mangling scheme.
    let frames = ["FaultyClock::check", "FaultyClock>::check"];
    assert!(frames.iter().any(|frame| log.contains(frame)), "no backtrace in {log}");
    let data = node.directory.path().join("data");
    assert!(data.join("meta.properties").exists());
    assert!(!data.join(".kafka_cleanshutdown").exists());
}

#[test]
fn panic_in_the_scheduler_ends_the_process_without_a_clean_shutdown() {
    panic_ends_the_process("scheduler");
}

#[test]
fn panic_in_the_metadata_thread_ends_the_process_without_a_clean_shutdown() {
    panic_ends_the_process("metadata");
}

#[test]
fn panic_in_a_connection_ends_only_that_connection() {
    let mut node = NodeProcess::start();
    // DescribeConfigs v1 without a client ID, for all loggers (resource type 8) on broker "1".
    let request = b"\0\x20\0\x01\0\0\0\x01\xff\xff\0\0\0\x01\x08\0\x011\xff\xff\xff\xff\0";
    let mut client = node.connect("listening on PLAINTEXT://");
    client.write_all(&(request.len() as u32).to_be_bytes()).expect("sent");
    client.write_all(request).expect("sent");
    assert_eq!(client.read(&mut [0; 1]).expect("a closed connection"), 0);

    let mut scraper = node.connect("metrics on http://");
    let scrape = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    scraper.write_all(scrape).expect("sent");
    let mut page = String::new();
    scraper.read_to_string(&mut page).expect("a page");
    assert!(page.contains("ottla_panics_total{scope=\"connection\"} 1\n"), "{page}");
    node.child.wait_for_output("the log levels have a bug").expect("the panic is logged");
}
