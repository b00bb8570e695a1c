//! Runs the command-line tools as a user does.

use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::process::Command;

use harness::node::program;

/// The tools, connected to one cluster.
pub struct Tools {
    bootstrap_servers: String,
}

impl Tools {
    pub fn new(bootstrap_servers: impl ToString) -> Tools {
        Tools { bootstrap_servers: bootstrap_servers.to_string() }
    }

    /// Runs a subcommand with space-separated arguments, and returns its standard output.
    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        output(&mut self.command(line))
    }

    /// Like [`Tools::run`], for a line that ends with an option whose value is `path`.
    #[track_caller]
    pub fn run_with_path(&self, line: &str, path: &Path) -> String {
        output(self.command(line).arg(path))
    }

    /// Produces one record for each line of `text`.
    #[track_caller]
    pub fn produce(&self, topic: &str, text: &str) {
        let mut input = tempfile::tempfile().expect("the temporary directory is writable");
        input.write_all(text.as_bytes()).expect("the file is writable");
        input.rewind().expect("the file is seekable");
        output(self.command(&format!("console-producer --topic {topic}")).stdin(input));
    }

    /// Returns the first `count` values of a topic, one per line.
    #[track_caller]
    pub fn consume(&self, topic: &str, count: usize) -> String {
        self.run(&format!(
            "console-consumer --topic {topic} --from-beginning --max-messages {count} --timeout-ms 60000"
        ))
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(program());
        let mut words = line.split(' ');
        command.args(words.next()).args(["--bootstrap-server", &self.bootstrap_servers]);
        command.args(words);
        command
    }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn output(command: &mut Command) -> String {
    let output = command.output().expect("the tool starts");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed:\n{stdout}{stderr}");
    stdout
}
