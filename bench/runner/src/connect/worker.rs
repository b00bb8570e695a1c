//! Starts a standalone Connect worker, either Ottla's or Kafka's.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::address::free_port;

use super::{POLL_INTERVAL, WAIT_TIMEOUT};
use crate::server::{Process, Side};
use crate::tools::Tools;

/// Request timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);

/// Starts a worker that keeps its files in `directory`, and waits until it is healthy.
pub fn start(
    tools: &Tools,
    side: Side,
    directory: &Path,
    settings: &str,
    connectors: &[PathBuf],
) -> Result<Process> {
    let address = format!("127.0.0.1:{}", free_port());
    let file = directory.join("worker.properties");
    let offsets = directory.join("offsets");
    let worker_settings =
        format!("listeners=http://{address}\noffset.storage.file.filename={}\n", offsets.display());
    fs::write(&file, worker_settings + settings)?;
    let mut command = match tools.ottla_binary(side) {
        Some(binary) => {
            let mut command = Command::new(binary);
            command.arg("connect-standalone");
            command
        }
        None => {
            let mut command = tools.worker_java()?;
            command.arg("org.apache.kafka.connect.cli.ConnectStandalone");
            command
        }
    };
    let worker = Process::spawn(command.arg(file).args(connectors), directory, &address)?;
    let check_health = || Ok(request(&worker, "GET /health", "").ok());
    worker.poll("a healthy worker", WAIT_TIMEOUT, POLL_INTERVAL, check_health)?;
    Ok(worker)
}

/// Sends a request such as `GET /health` and checks that it succeeds.
pub fn request(worker: &Process, request: &str, json: &str) -> Result<()> {
    let address = worker.bootstrap();
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    let whole = format!(
        "{request} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{json}",
        json.len()
    );
    stream.write_all(whole.as_bytes())?;
    let mut reader = BufReader::new(stream);
    let mut response = String::new();
    reader.read_line(&mut response)?;
    let is_success = response.starts_with("HTTP/1.1 2");
    if !is_success {
        reader.read_to_string(&mut response)?;
    }
    ensure!(is_success, "{request}: {response}");
    Ok(())
}
