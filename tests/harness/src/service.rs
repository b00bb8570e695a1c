//! Runs a schema registry, a SQL server or a Connect worker as a separate process.

use std::fs;
use std::net::SocketAddrV4;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyper::Request;
use ottla_registry_client::http::exchange;
use tokio::runtime;

use crate::process::Process;
use crate::wait::until;

/// Request timeout.
const HTTP_TIMEOUT: Duration = Duration::from_secs(30);

/// An `ottla` subcommand that takes a configuration file and serves HTTP.
pub struct Service {
    pub process: Process,
    /// The HTTP path that responds once the server is ready.
    ready: &'static str,
    pub address: SocketAddrV4,
    /// The contents of the configuration file.
    pub settings: String,
}

impl Service {
    /// Creates a schema registry.
    pub fn registry(directory: &Path, address: SocketAddrV4, settings: &str) -> Service {
        Service::new("registry", "/subjects", directory, address, settings)
    }

    /// Creates a SQL server.
    pub fn sql(directory: &Path, address: SocketAddrV4, settings: &str) -> Service {
        Service::new("sql-server", "/info", directory, address, settings)
    }

    /// Creates a distributed Connect worker.
    pub fn connect(directory: &Path, address: SocketAddrV4, settings: &str) -> Service {
        Service::new("connect-distributed", "/health", directory, address, settings)
    }

    fn new(
        subcommand: &'static str,
        ready: &'static str,
        directory: &Path,
        address: SocketAddrV4,
        settings: &str,
    ) -> Service {
        let mut process = Process::new(subcommand, directory, crate::node::program());
        process.arguments = vec![subcommand.to_owned(), format!("{subcommand}.properties")];
        Service { process, ready, address, settings: settings.to_owned() }
    }

    /// Starts the server and waits until it is ready.
    #[track_caller]
    pub fn start(&mut self) {
        let text = format!("listeners=http://{}\n{}", self.address, self.settings);
        let file = self.process.directory.join(&self.process.arguments[1]);
        fs::write(file, text).expect("the directory is writable");
        let address = self.address;
        let ready = self.ready;
        self.process
            .start(|_| request(address, "GET", ready, "").is_some_and(|(status, _)| status == 200));
    }

    /// Sends a request and returns the status and body, or `None` if there is no response.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        request(self.address, method, path, body)
    }

    /// Sends a request that must succeed, and returns the response body.
    #[track_caller]
    pub fn request_ok(&self, method: &str, path: &str, body: &str) -> String {
        let (status, response) = self.request(method, path, body).expect("the server responds");
        assert!((200..300).contains(&status), "{method} {path} {body}: {status} {response}");
        response
    }

    /// Runs statements with `ottla sql` and returns their rows.
    ///
    /// # Errors
    /// Fails if the server rejects a statement or does not respond.
    pub fn run(&self, statements: &str) -> Result<String, String> {
        let mut command = Command::new(crate::node::program());
        command.args(["sql", &format!("http://{}", self.address), "-o", "csv", "-e", statements]);
        let output = command.output().expect("the SQL shell starts");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stdout) + &text(&output.stderr))
        }
    }

    /// Retries a query until it succeeds.
    #[track_caller]
    pub fn run_until_ok(&self, query: &str) -> String {
        until(query, || self.run(query).ok())
    }
}

/// Sends a JSON request and returns the status and body, or `None` if there is no response.
pub fn request(
    address: SocketAddrV4,
    method: &str,
    path: &str,
    body: &str,
) -> Option<(u16, String)> {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("Content-Type", "application/json");
    let request = request.body(body.to_owned().into()).expect("a valid request");
    let runtime =
        runtime::Builder::new_current_thread().enable_all().build().expect("the runtime starts");
    let response = runtime.block_on(exchange(&address.to_string(), request, HTTP_TIMEOUT)).ok()?;
    let body = String::from_utf8_lossy(response.body()).into_owned();
    Some((response.status().as_u16(), body))
}
