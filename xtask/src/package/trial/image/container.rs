//! A container: the image's entry point as the first process of new namespaces, in a `chroot`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use anyhow::{Context as _, Result, bail, ensure};
use harness::child::{ChildProcess, PROCESS_TIMEOUT};
use rustix::process::{Pid, Signal, kill_process};

use super::network::Network;
use crate::commands::{capture, wait_until};

/// The last line that a node prints when it is ready.
const READY: &str = "Kafka Server started";

/// The equivalent of the options and arguments of `docker run`.
#[derive(Clone, Default)]
pub struct Options {
    host_name: String,
    variables: Vec<String>,
    /// One line of `MOUNT_POINT:DIRECTORY` per volume.
    volumes: String,
    user: Option<String>,
    working_directory: Option<String>,
    entry_point: Option<String>,
    command: Vec<String>,
    is_read_only: bool,
}

impl Options {
    pub fn new(host_name: &str) -> Self {
        Self::default().host_name(host_name)
    }

    pub fn host_name(mut self, host_name: &str) -> Self {
        host_name.clone_into(&mut self.host_name);
        self
    }

    /// Sets a variable for each line of the form `NAME=VALUE`.
    pub fn variables(mut self, lines: &str) -> Self {
        self.variables.extend(lines.lines().map(|line| line.trim().to_owned()));
        self
    }

    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push(format!("{name}={value}"));
        self
    }

    pub fn volume(mut self, directory: &Path, mount_point: &str) -> Self {
        self.volumes.push_str(&format!("{mount_point}:{}\n", directory.display()));
        self
    }

    pub fn user(mut self, user: &str) -> Self {
        self.user = Some(user.to_owned());
        self
    }

    pub fn working_directory(mut self, path: &str) -> Self {
        self.working_directory = Some(path.to_owned());
        self
    }

    pub fn entry_point(mut self, program: &str) -> Self {
        self.entry_point = Some(program.to_owned());
        self
    }

    pub fn command(mut self, words: &[&str]) -> Self {
        self.command = words.iter().map(|word| (*word).to_owned()).collect();
        self
    }

    /// Runs a script with `sh`, which may already be the entry point.
    pub fn shell_command(self, script: &str) -> Self {
        match self.entry_point {
            Some(_) => self.command(&["-c", script]),
            None => self.command(&["sh", "-c", script]),
        }
    }

    pub fn read_only(mut self) -> Self {
        self.is_read_only = true;
        self
    }
}

/// A container, which is killed on drop.
pub struct Container {
    root: PathBuf,
    /// The command that enters the root directory with the container's user and environment.
    enter: Vec<String>,
    output: PathBuf,
    /// The container's first process.
    process: Pid,
    child: ChildProcess,
}

impl Container {
    /// Starts a container with a fresh copy of the image.
    pub fn start(network: &Network<'_>, options: Options) -> Result<Self> {
        Self::start_in(network, network.image.new_root()?, options)
    }

    /// Starts a container and waits until its node is ready.
    pub fn start_node(network: &Network<'_>, options: Options) -> Result<Self> {
        let mut container = Self::start(network, options)?;
        container.wait_until_ready()?;
        Ok(container)
    }

    /// Starts a container that runs no node, for commands that connect over the network.
    pub fn start_client(network: &Network<'_>) -> Result<Self> {
        Self::start(network, Options::new("client").command(&["tail", "-f", "/dev/null"]))
    }

    /// Starts a container in an existing root directory.
    pub fn start_in(network: &Network<'_>, root: PathBuf, options: Options) -> Result<Self> {
        let image = network.image;
        fs::write(root.join("etc/hosts"), network.hosts_file())?;
        let working_directory =
            options.working_directory.as_ref().unwrap_or(&image.working_directory);
        let mut enter = vec![
            "chroot".to_owned(),
            format!("--userspec={}", options.user.as_ref().unwrap_or(&image.user)),
            "--groups=".to_owned(),
            root.display().to_string(),
            "/usr/bin/env".to_owned(),
            "--ignore-environment".to_owned(),
            format!("--chdir={working_directory}"),
            format!("PATH={}", image.path),
        ];
        enter.extend(options.variables);
        let state = image.new_directory()?;
        let id_file = state.join("id");
        let output = state.join("output");

        let mut command = Command::new("nsenter");
        command.args(["--target", &network.process_id.to_string(), "--pid"]);
        command.args(["unshare", "--mount", "--net", "--uts", "--pid", "--fork"]);
        command.args(["sh", "-euc", include_str!("enter.sh"), "sh"]).args(&enter);
        command
            .args(options.entry_point.map_or_else(|| image.entry_point.clone(), |one| vec![one]));
        command.args(options.command);
        command.env("root", &root).env("id_file", &id_file).env("volumes", options.volumes);
        command.env("network_id", network.process_id.to_string());
        command.env("host_number", network.host_number(&options.host_name)?.to_string());
        command.env("host_name", options.host_name);
        command.env("is_read_only", options.is_read_only.to_string());
        let mut child = ChildProcess::spawn_logged(&mut command, &output)?;

        let read_id = || Pid::from_raw(fs::read_to_string(&id_file).ok()?.trim().parse().ok()?);
        child.wait_until("the container's setup", |_| read_id().is_some())?;
        let process = read_id().context("the container has no process ID")?;
        Ok(Self { root, enter, output, process, child })
    }

    /// Returns the container's root directory, without its volumes.
    pub fn root(&self) -> PathBuf {
        self.root.clone()
    }

    pub fn output(&self) -> Result<String> {
        Ok(fs::read_to_string(&self.output)?)
    }

    /// Creates a file that root owns, as `docker cp` does. The file appears atomically.
    pub fn copy_in(&self, path: &str, content: &str, mode: u32) -> Result<()> {
        let temporary = self.root.join("copied");
        fs::write(&temporary, content)?;
        fs::set_permissions(&temporary, fs::Permissions::from_mode(mode))?;
        Ok(fs::rename(temporary, self.root.join(path.trim_start_matches('/')))?)
    }

    /// Waits until a port accepts connections, with the probe of Testcontainers for Node.
    pub fn wait_for_port(&mut self, port: u16) -> Result<()> {
        let opened = wait_until(&format!("port {port}"), || {
            ensure!(self.child.exit_status().is_none(), "the container exited");
            Ok(self.exec(&format!("bash -c '</dev/tcp/localhost/{port}'")).ok())
        });
        opened.map(drop).with_context(|| self.output().unwrap_or_default())
    }

    pub fn wait_until_ready(&mut self) -> Result<()> {
        self.wait_for_output(READY)
    }

    pub fn wait_for_output(&mut self, text: &str) -> Result<()> {
        self.child.wait_for_output(text)
    }

    /// Runs a script that must succeed, as `docker exec` does, and returns its output.
    pub fn exec(&self, script: &str) -> Result<String> {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.process.as_raw_nonzero().to_string()]);
        command.args(["--mount", "--net", "--uts", "--pid"]).args(&self.enter);
        capture(command.args(["sh", "-ec", script]), "")?.success()
    }

    /// Creates a topic, and produces and consumes a record. `connection` holds the tools' options.
    pub fn produce_and_consume(&self, connection: &str) -> Result<()> {
        self.exec(&format!(
            "/opt/kafka/bin/kafka-topics.sh {connection} --create --if-not-exists --topic greetings
            echo hello | kafka-console-producer {connection} --topic greetings"
        ))?;
        self.consume(connection)
    }

    /// Consumes the record that [`Container::produce_and_consume`] produced, in a new group.
    pub fn consume(&self, connection: &str) -> Result<()> {
        let records = self.exec(&format!(
            "kafka-console-consumer.sh {connection} --topic greetings --from-beginning \
             --max-messages 1 --timeout-ms 60000"
        ))?;
        ensure!(records == "hello", "expected the record hello, but read {records:?}");
        Ok(())
    }

    /// Sends SIGTERM to the first process, and checks that the node shuts down cleanly.
    pub fn stop(mut self) -> Result<()> {
        kill_process(self.process, Signal::TERM)?;
        let output = self.wait_for_success()?;
        ensure!(output.contains("INFO stopped"), "the node did not shut down cleanly:\n{output}");
        Ok(())
    }

    /// Waits until the container exits with status 0, and returns its output.
    pub fn wait_for_success(&mut self) -> Result<String> {
        let status = self.wait()?;
        let output = self.output()?;
        ensure!(status.success(), "the container exited with {status}:\n{output}");
        Ok(output)
    }

    /// Waits until the container fails with an error that contains `text`, and with a hint.
    pub fn wait_for_error(mut self, text: &str) -> Result<()> {
        self.wait_for_output("hint: ")?;
        if self.wait()?.success() || !self.output()?.contains(text) {
            bail!("expected an error with {text:?}:\n{}", self.output()?);
        }
        Ok(())
    }

    fn wait(&mut self) -> Result<ExitStatus> {
        self.child.wait_for_exit(PROCESS_TIMEOUT)
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        if self.child.exit_status().is_none() {
            // The signal fails only if the process has exited in the meantime.
            let _ = kill_process(self.process, Signal::KILL);
            let _ = self.wait();
        }
    }
}
