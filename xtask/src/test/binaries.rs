//! The test binaries that cargo builds, and the tests in each of them.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use crate::commands::stdout_of;

/// A test binary, as `cargo test` would run it.
#[derive(Debug, PartialEq)]
pub struct Binary {
    /// The name of its target.
    pub name: String,
    /// The package's directory, which is the test's working directory.
    pub directory: PathBuf,
    pub path: PathBuf,
    /// Root source file of its target.
    pub source: PathBuf,
}

/// One test, which runs in its own process.
#[derive(Debug)]
pub struct Test<'a> {
    pub binary: &'a Binary,
    /// `None` stands for a whole binary that lists no tests, such as a runner of recorded cases.
    pub name: Option<String>,
}

impl Binary {
    /// Asks the binary for its tests.
    pub fn tests(&self) -> Result<Vec<Test<'_>>> {
        let list = stdout_of(self.command().args(["--list", "--format=terse"]))?;
        let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
        let mut tests: Vec<Test<'_>> =
            names.map(|name| Test { binary: self, name: Some(name.to_owned()) }).collect();
        if tests.is_empty() {
            tests.push(Test { binary: self, name: None });
        }
        Ok(tests)
    }

    /// Returns the command that runs all of its tests.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.directory).env("CARGO_MANIFEST_DIR", &self.directory);
        command.stdin(Stdio::null());
        command
    }
}

impl fmt::Display for Binary {
    /// Writes `PACKAGE/TARGET`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let package = self.directory.file_name().unwrap_or_default();
        write!(formatter, "{}/{}", package.display(), self.name)
    }
}

impl Test<'_> {
    /// Returns the command that runs only this test. Its output is not captured, so that the output
    /// of a test that hangs is not lost.
    pub fn command(&self) -> Command {
        let mut command = self.binary.command();
        command.args(["--quiet", "--nocapture", "--exact"]).args(&self.name);
        command
    }
}

impl fmt::Display for Test<'_> {
    /// Writes `PACKAGE/TARGET::TEST`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(formatter, "{}::{name}", self.binary),
            None => self.binary.fmt(formatter),
        }
    }
}

/// Part of a line that cargo prints with `--message-format json`.
#[derive(Deserialize)]
struct Message {
    reason: String,
    manifest_path: Option<PathBuf>,
    target: Option<Target>,
    profile: Option<Profile>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    src_path: PathBuf,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Runs a `cargo test --no-run --message-format json` command and returns the binaries that it
/// lists.
pub fn compiled(mut command: Command) -> Result<Vec<Binary>> {
    let output = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    ensure!(output.status.success(), "the tests do not compile");
    parse_binaries(&String::from_utf8_lossy(&output.stdout))
}

fn parse_binaries(output: &str) -> Result<Vec<Binary>> {
    let mut binaries = Vec::new();
    for line in output.lines().filter(|line| line.starts_with('{')) {
        let message: Message = serde_json::from_str(line).context("cannot parse cargo's output")?;
        let is_test = message.reason == "compiler-artifact"
            && message.profile.is_some_and(|profile| profile.test);
        let (Some(path), Some(manifest), Some(target), true) =
            (message.executable, message.manifest_path, message.target, is_test)
        else {
            continue;
        };
        let directory = manifest.parent().unwrap_or(Path::new(".")).to_owned();
        binaries.push(Binary { name: target.name, directory, path, source: target.src_path });
    }
    Ok(binaries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_that_can_run_are_listed() {
        let output = r#"
            ignored
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"disk","src_path":"/p/log/disk.rs"},"profile":{"test":true},"executable":"/t/disk-1"}
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"log","src_path":"/p/log/lib.rs"},"profile":{"test":false},"executable":"/t/log"}
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"log","src_path":"/p/log/lib.rs"},"profile":{"test":true},"executable":null}
{"reason":"build-script-executed","package_id":"x"}
{"reason":"build-finished","success":true}"#;
        let name = "disk".to_owned();
        let directory = PathBuf::from("/p/log");
        let path = PathBuf::from("/t/disk-1");
        let source = PathBuf::from("/p/log/disk.rs");
        assert_eq!(
            parse_binaries(output).expect("valid cargo messages"),
            [Binary { name, directory, path, source }]
        );
    }
}
