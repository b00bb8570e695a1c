//! A server in front of a cluster, as a process of its own: the schema registry, SQL, or a worker of Kafka Connect.

use std::fs;
use std::net::SocketAddrV4;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyper::Request;
use ottla_registry_client::http::exchange;
use tokio::runtime;

use crate::harness::process::Process;
use crate::harness::wait::until;

/// Limit of a request.
const ANSWER: Duration = Duration::from_secs(30);

/// A verb of the program with a file of settings, which serves HTTP.
pub struct Part {
    pub process: Process,
    /// Path of its interface that answers once the server is of use.
    ready: &'static str,
    pub address: SocketAddrV4,
    /// Lines of its file.
    pub settings: String,
}

impl Part {
    /// A schema registry.
    pub fn registry(folder: &Path, address: SocketAddrV4, settings: &str) -> Part {
        Part::new("registry", "/subjects", folder, address, settings)
    }

    /// A SQL server.
    pub fn sql(folder: &Path, address: SocketAddrV4, settings: &str) -> Part {
        Part::new("sql-server", "/info", folder, address, settings)
    }

    /// A worker of Kafka Connect that shares a group.
    pub fn connect(folder: &Path, address: SocketAddrV4, settings: &str) -> Part {
        Part::new("connect-distributed", "/health", folder, address, settings)
    }

    fn new(
        verb: &'static str,
        ready: &'static str,
        folder: &Path,
        address: SocketAddrV4,
        settings: &str,
    ) -> Part {
        let mut process = Process::new(verb, folder, super::node::program());
        process.arguments = vec![verb.to_owned(), format!("{verb}.properties")];
        Part { process, ready, address, settings: settings.to_owned() }
    }

    /// Starts the server, and waits until it is of use.
    #[track_caller]
    pub fn start(&mut self) {
        let text = format!("listeners=http://{}\n{}", self.address, self.settings);
        let file = self.process.folder.join(&self.process.arguments[1]);
        fs::write(file, text).expect("a writable folder");
        let (address, ready) = (self.address, self.ready);
        self.process
            .start(|_| ask(address, "GET", ready, "").is_some_and(|(status, _)| status == 200));
    }

    /// Status and body of an answer; `None` where nothing answers.
    pub fn ask(&self, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        ask(self.address, method, path, body)
    }

    /// Sends a request that succeeds, and returns the answer's body.
    #[track_caller]
    pub fn told(&self, method: &str, path: &str, body: &str) -> String {
        let (status, answer) = self.ask(method, path, body).expect("an answer");
        assert!((200..300).contains(&status), "{method} {path} {body}: {status} {answer}");
        answer
    }

    /// Runs statements by the prompt of SQL, and returns their rows.
    ///
    /// # Errors
    /// The server refuses one, or does not answer.
    pub fn run(&self, statements: &str) -> Result<String, String> {
        let mut command = Command::new(super::node::program());
        command.args(["sql", &format!("http://{}", self.address), "-o", "csv", "-e", statements]);
        let output = command.output().expect("the prompt starts");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false => Err(text(&output.stdout) + &text(&output.stderr)),
        }
    }

    /// Runs a query until it is answered.
    #[track_caller]
    pub fn run_until_answered(&self, query: &str) -> String {
        until(query, || self.run(query).ok())
    }
}

fn ask(address: SocketAddrV4, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("Content-Type", "application/json");
    let request = request.body(body.to_owned().into()).expect("a valid request");
    let runtime = runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let answer = runtime.block_on(exchange(&address.to_string(), request, ANSWER)).ok()?;
    let body = String::from_utf8_lossy(answer.body()).into_owned();
    Some((answer.status().as_u16(), body))
}
