//! The programs that a run needs: both servers, `ottla-load` and Kafka's performance tools.

use super::Options;
use super::clients::Library;
use super::server::Side;
use super::streams::output;
use anyhow::{Context, Result, bail, ensure};
use harness::{Clients, cache_directory, target_directory};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

const LOAD: &str = "ottla-load";
/// The Ottla client program for L1.
const CLIENT_LOAD: &str = "ottla-client-load";
/// The minimal server for P7.
const BASELINE: &str = "ottla-baseline";

/// The workspace's default members and the load generator. Cargo derives the features from the
/// selected packages, so a different selection would compile the release build again.
const PACKAGES: [&str; 4] = ["ottla-cli", "ottla-streams", "shared-features", "ottla-load"];

/// The JVM options from `kafka-server-start.sh` and `kafka-run-class.sh`.
const SERVER_OPTIONS: [&str; 8] = [
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
];

/// The heap size from the scripts that start a Connect worker or MirrorMaker.
const WORKER_HEAP: [&str; 2] = ["-Xms256M", "-Xmx2G"];

/// Paths and addresses used by the run.
pub struct Tools {
    /// The run's data directory, which is removed on drop.
    pub directory: PathBuf,
    /// A copy of the binary, so that a concurrent build cannot change what is measured.
    pub binary: PathBuf,
    /// A copy of the Ottla binary that takes Kafka's place.
    against: Option<PathBuf>,
    jars: String,
    root: PathBuf,
    /// Whether this is a smoke test, which uses the development build.
    is_smoke: bool,
}

impl Tools {
    /// Builds and copies Ottla's programs, and downloads Kafka.
    pub fn prepare(root: &Path, options: &Options, needs_load: bool) -> Result<Tools> {
        let binary = options.binary.as_deref();
        let is_smoke = options.smoke;
        let loads: &[&str] = if needs_load { &[LOAD, CLIENT_LOAD, BASELINE] } else { &[] };
        let mut targets: Vec<_> = loads.iter().map(|name| ("--bin", *name)).collect();
        if binary.is_none() {
            targets.push(("--bin", "ottla"));
        }
        let built = match &options.load_programs {
            Some(directory) => directory.clone(),
            None => build(root, is_smoke, &targets)?,
        };
        let directory = std::env::temp_dir().join(format!("ottla-bench-{}", std::process::id()));
        fs::create_dir_all(&directory)?;
        let copied = |from: &Path, name: &str| -> Result<PathBuf> {
            let copy = directory.join(name);
            fs::copy(from, &copy).with_context(|| from.display().to_string())?;
            Ok(copy)
        };
        for name in loads {
            copied(&built.join(name), name)?;
        }
        let binary = copied(binary.unwrap_or(&built.join("ottla")), "ottla")?;
        let against =
            options.against.as_deref().map(|path| copied(path, "ottla-other")).transpose()?;
        let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
        let jars = clients.jars()?;
        Ok(Tools { directory, binary, against, jars, root: root.to_owned(), is_smoke })
    }

    /// Returns the Ottla binary that a side runs, or `None` if it runs Apache Kafka.
    pub fn ottla_binary(&self, side: Side) -> Option<&Path> {
        match side {
            Side::Ottla => Some(&self.binary),
            Side::Kafka => self.against.as_deref(),
        }
    }

    /// Returns whether another Ottla binary takes Kafka's place.
    pub fn compares_builds(&self) -> bool {
        self.against.is_some()
    }

    /// Returns a `java` command with the options that Kafka's scripts use for a server.
    pub fn server_java(&self) -> Command {
        let mut command = Command::new("java");
        command.args(SERVER_OPTIONS);
        command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", &self.jars]);
        command
    }

    /// Returns a `java` command with the options that Kafka's scripts use for a Connect worker.
    pub fn worker_java(&self) -> Result<Command> {
        let clients = Clients { root: self.root.clone(), cache: cache_directory()? };
        let classpath = clients.compiled(&[self.root.join("bench/connect")])?;
        let mut command = Command::new("java");
        command.args(WORKER_HEAP).args(&SERVER_OPTIONS[2..]);
        command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp"]).arg(classpath);
        Ok(command)
    }

    /// Returns the command that runs Apache's MirrorMaker with the options from its script.
    pub fn mirror_maker(&self) -> Result<Command> {
        let clients = Clients { root: self.root.clone(), cache: cache_directory()? };
        let logging = ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"];
        clients.mirror_maker_with(&[&WORKER_HEAP[..], &SERVER_OPTIONS[2..], &logging].concat())
    }

    /// Returns a `plugin.path` that contains Debezium's connectors.
    pub fn debezium(&self) -> Result<PathBuf> {
        Clients { root: self.root.clone(), cache: cache_directory()? }.debezium()
    }

    /// Returns the command that runs the L1 program for a client library.
    pub fn client(&self, library: Library) -> Result<Command> {
        let sources = self.root.join("bench/clients");
        let clients = Clients { root: self.root.clone(), cache: cache_directory()? };
        match library {
            Library::Ottla => Ok(Command::new(self.directory.join(CLIENT_LOAD))),
            Library::Librdkafka => {
                let program = self.directory.join("librdkafka-client");
                if !program.exists() {
                    let library = clients.librdkafka()?;
                    let directory =
                        library.parent().context("librdkafka has no parent directory")?;
                    let mut compiler = Command::new("cc");
                    compiler.args(["-std=gnu23", "-O2"]).arg(sources.join("client.c"));
                    compiler.arg(&library).arg("-o").arg(&program);
                    compiler.arg(format!("-Wl,-rpath,{}", directory.display()));
                    ensure!(compiler.status()?.success(), "{compiler:?} failed");
                }
                Ok(Command::new(program))
            }
            Library::Java => {
                let mut command = Command::new("java");
                command.arg("-Xmx512M").args(&SERVER_OPTIONS[2..]);
                command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp"]);
                command.arg(clients.compiled(&[sources])?).arg("Client");
                Ok(command)
            }
        }
    }

    /// Returns the command that runs the minimal server.
    pub fn baseline(&self) -> Command {
        Command::new(self.directory.join(BASELINE))
    }

    /// Starts `ottla-load`.
    pub fn spawn_load(&self, arguments: &[&str]) -> Result<RunningTool> {
        let mut command = Command::new(self.directory.join(LOAD));
        command.args(arguments);
        RunningTool::spawn(command)
    }

    /// Runs `ottla-load` and returns its report.
    pub fn load(&self, arguments: &[&str]) -> Result<Value> {
        self.spawn_load(arguments)?.report()
    }

    /// Like `load`, with extra environment variables.
    pub fn load_with(&self, arguments: &[&str], variables: &[(&str, String)]) -> Result<Value> {
        let mut command = Command::new(self.directory.join(LOAD));
        command.args(arguments).envs(variables.iter().cloned());
        RunningTool::spawn(command)?.report()
    }

    /// Starts the group members, using Kafka's own consumers.
    pub fn spawn_members(&self, arguments: &[&str]) -> Result<RunningTool> {
        let clients = Clients { root: self.root.clone(), cache: cache_directory()? };
        let classpath = clients.compiled(&[self.root.join("bench/members")])?;
        let mut command = Command::new("java");
        command.args(["-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp"]);
        command.arg(classpath).arg("Members").args(arguments);
        RunningTool::spawn(command)
    }

    /// Builds the `ottla-streams` program. Returns its path and the class path of its Kafka Streams
    /// counterpart.
    pub fn streams(&self) -> Result<(PathBuf, String)> {
        let name = "streams-instance";
        let instance = self.directory.join(name);
        if !instance.exists() {
            let built = build(&self.root, self.is_smoke, &[("--example", name)])?;
            let built = built.join("examples").join(name);
            fs::copy(&built, &instance).with_context(|| built.display().to_string())?;
        }
        let clients = Clients { root: self.root.clone(), cache: cache_directory()? };
        Ok((instance, clients.streams()?))
    }

    /// Starts one of Kafka's tools.
    pub fn spawn_kafka_tool(&self, class: &str, arguments: &[&str]) -> Result<RunningTool> {
        let mut command = Command::new("java");
        command.args(["-Xmx512M", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp"]);
        command.arg(&self.jars).arg(class).args(arguments);
        RunningTool::spawn(command)
    }
}

/// Runs an `ottla get-offsets` command, and returns the sum of a topic's end offsets.
pub fn sum_end_offsets(get_offsets: &mut Command, topic: &str) -> Result<u64> {
    let mut sum = 0;
    for line in output(get_offsets.args(["--topic", topic]))?.lines() {
        let offset = line.rsplit_once(':').and_then(|(_, offset)| offset.parse::<u64>().ok());
        sum += offset.with_context(|| format!("cannot parse the end offset in {line}"))?;
    }
    Ok(sum)
}

/// Builds the programs given by kind and name, and returns their directory. A smoke test
/// does not measure performance, so it uses the development build.
fn build(root: &Path, is_smoke: bool, targets: &[(&str, &str)]) -> Result<PathBuf> {
    let mut cargo = harness::cargo(root, &["build"]);
    cargo.arg(if is_smoke { "--workspace" } else { "--release" });
    if !is_smoke {
        cargo.args(PACKAGES.iter().flat_map(|package| ["--package", package]));
    }
    for (kind, name) in targets {
        cargo.args([kind, name]);
    }
    ensure!(targets.is_empty() || cargo.status()?.success(), "the build failed");
    Ok(target_directory(root).join(if is_smoke { "debug" } else { "release" }))
}

impl Drop for Tools {
    fn drop(&mut self) {
        // Errors are ignored because the files are in a temporary directory.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// A running tool, which is killed on drop.
pub struct RunningTool {
    child: Option<Child>,
    command_line: String,
}

impl RunningTool {
    fn spawn(mut command: Command) -> Result<RunningTool> {
        let command_line = format!("{command:?}");
        let child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {command_line}"))?;
        Ok(RunningTool { child: Some(child), command_line })
    }

    /// Closes the tool's standard input, waits for it to exit and returns its standard output.
    pub fn output(mut self) -> Result<String> {
        let Some(child) = self.child.take() else { bail!("the process has already exited") };
        let Output { status, stdout, stderr } = child.wait_with_output()?;
        let text = String::from_utf8_lossy(&stdout).into_owned();
        if !status.success() {
            bail!("{} failed:\n{text}{}", self.command_line, String::from_utf8_lossy(&stderr));
        }
        Ok(text)
    }

    /// Waits for `ottla-load` to exit and parses its JSON report.
    pub fn report(self) -> Result<Value> {
        let text = self.output()?;
        serde_json::from_str(&text).with_context(|| format!("cannot parse the report: {text}"))
    }
}

impl Drop for RunningTool {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // Both calls fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
