//! Runs a node as a separate process.

use std::fs;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::process::Signal;
use tempfile::TempDir;

pub use crate::address::unique_host;
use crate::child::{ChildProcess, READY};
use crate::launch::CONFIG_FILE;
use crate::wait::{until, until_true};

/// A node's startup options. The data, host and port stay the same across restarts.
pub struct Setup {
    directory: TempDir,
    /// Data directory.
    pub data: PathBuf,
    settings: Vec<(String, String)>,
    has_test_defaults: bool,
    environment: Vec<(&'static str, String)>,
    file: Option<PathBuf>,
    shell: Option<String>,
    /// The binary to run, which defaults to the program under test.
    pub program: PathBuf,
    address: SocketAddrV4,
}

/// A running node; killed when dropped.
pub struct Node {
    child: ChildProcess,
    pub address: SocketAddr,
}

/// A node that has exited.
pub struct ProcessExit {
    pub status: ExitStatus,
    /// The process's output, including its log.
    pub output: String,
}

/// Returns the durability for this run: `OTTLA_TEST_DURABILITY`, or the default.
pub fn durability() -> String {
    std::env::var("OTTLA_TEST_DURABILITY").unwrap_or_else(|_| "auto".to_owned())
}

/// Returns the program under test: `OTTLA_TEST_PROGRAM`, or this build's binary.
pub fn program() -> PathBuf {
    if let Some(chosen) = std::env::var_os("OTTLA_TEST_PROGRAM") {
        return chosen.into();
    }
    // Cargo builds the binary for the tests of `ottla-cli`, and puts those tests somewhere below the
    // binary's directory.
    let test = std::env::current_exe().expect("the test has a path");
    let mut candidates = test.ancestors().map(|directory| directory.join("ottla"));
    candidates.find(|path| path.is_file()).expect("cargo has built the binary")
}

impl Default for Setup {
    fn default() -> Setup {
        Setup::new()
    }
}

impl Setup {
    /// Creates a setup with default settings, except for the listener and the data directory.
    pub fn new() -> Setup {
        Setup::at(SocketAddrV4::new(unique_host(), 9092))
    }

    /// Like [`Setup::new`], for a node that shares its host with other nodes.
    pub fn at(address: SocketAddrV4) -> Setup {
        let directory = tempfile::tempdir().expect("temp dir is created");
        let data = directory.path().join("data");
        let program = program();
        Setup {
            directory,
            data,
            settings: Vec::new(),
            has_test_defaults: true,
            environment: Vec::new(),
            file: None,
            shell: None,
            program,
            address,
        }
    }

    /// Adds a setting.
    pub fn set(mut self, key: &str, value: impl ToString) -> Setup {
        self.change(key, value);
        self
    }

    /// Changes a setting, effective at the next startup.
    pub fn change(&mut self, key: &str, value: impl ToString) {
        self.settings.push((key.to_owned(), value.to_string()));
    }

    /// Removes a setting, effective at the next startup.
    pub fn unset(&mut self, key: &str) {
        self.settings.retain(|(name, _)| name != key);
    }

    /// Gives the node a configuration file with this content.
    pub fn file(mut self, text: &str) -> Setup {
        let path = self.directory.path().join(CONFIG_FILE);
        fs::write(&path, text).expect("the directory is writable");
        self.file = Some(path);
        self.without_test_defaults()
    }

    /// Passes only the test's settings to the node, which must include its listeners and directories.
    pub fn without_test_defaults(mut self) -> Setup {
        self.has_test_defaults = false;
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &'static str, value: &str) -> Setup {
        self.environment.push((name, value.to_owned()));
        self
    }

    /// Runs `commands` in the shell that then executes the node.
    pub fn shell(mut self, commands: &str) -> Setup {
        self.shell = Some(commands.to_owned());
        self
    }

    /// Runs the node under a wrapper command.
    pub fn within(self, prefix: &str) -> Setup {
        self.shell(&format!("exec {prefix} \"$@\""))
    }

    /// Returns a scratch directory for the test.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn address(&self) -> SocketAddrV4 {
        self.address
    }

    /// Starts the node and waits until it is ready.
    #[track_caller]
    pub fn start(&self) -> Node {
        let mut node = self.spawn();
        until_true("the node serves", || {
            node.child.check_running().expect("the node starts");
            node.output().contains(READY)
        });
        node
    }

    /// Starts a node that is expected to exit with an error.
    #[track_caller]
    pub fn fail(&self) -> ProcessExit {
        let node = self.spawn();
        let ended = node.wait();
        assert!(!ended.status.success(), "the node exited without an error:\n{}", ended.output);
        ended
    }

    /// Formats an empty directory of a stopped node, as an operator does after replacing a disk.
    /// `metadata_directory` identifies the cluster and the node.
    #[track_caller]
    pub fn format_replaced(&self, metadata_directory: &Path, replaced: &Path) {
        let properties = fs::read_to_string(metadata_directory.join("meta.properties"));
        let properties = properties.expect("the metadata directory is formatted");
        let value = |key: &str| {
            properties.lines().find_map(|line| line.strip_prefix(key)).expect("a complete file")
        };
        let settings = format!(
            "node.id={}\nlog.dirs={},{}\n",
            value("node.id="),
            metadata_directory.display(),
            replaced.display()
        );
        let file = self.directory.path().join("replacement.properties");
        fs::write(&file, settings).expect("the directory is writable");
        let mut command = self.command();
        command.args(["storage", "format", "--cluster-id", value("cluster.id=")]);
        command.args(["--ignore-formatted", "--no-initial-controllers", "--config"]).arg(file);
        let output = command.output().expect("the tool starts");
        assert!(output.status.success(), "{output:?}");
    }

    /// Returns a command that runs the program in the node's shell environment.
    pub fn command(&self) -> Command {
        let mut command = Command::new("/bin/sh");
        let script = format!("{}\nexec \"$@\"", self.shell.as_deref().unwrap_or_default());
        command.args(["-c", &script, "sh"]).arg(&self.program);
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Starts the process.
    #[track_caller]
    pub fn spawn(&self) -> Node {
        let mut command = self.command();
        command.arg("start").args(&self.file);
        let own = [
            ("listeners", format!("PLAINTEXT://{}", self.address)),
            ("log.dirs", self.data.display().to_string()),
            ("offsets.topic.num.partitions", "3".to_owned()),
            ("ottla.durability", durability()),
        ];
        let is_set = |key: &str| self.settings.iter().any(|(name, _)| name == key);
        for (key, value) in own.iter().filter(|(key, _)| !is_set(key) && self.has_test_defaults) {
            command.arg("--override").arg(format!("{key}={value}"));
        }
        for (key, value) in &self.settings {
            command.arg("--override").arg(format!("{key}={value}"));
        }
        let output = self.directory.path().join("output");
        command.current_dir(self.directory.path());
        let mut child = ChildProcess::spawn_logged(&mut command, &output).expect("sh starts");
        child.name = format!("node-{}-{}", self.address.ip(), self.address.port());
        Node { child, address: self.address.into() }
    }
}

impl Node {
    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Kills the process with SIGKILL to simulate a crash.
    pub fn kill(mut self) {
        self.child.kill();
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        self.child.signal(signal).expect("the node is running");
    }

    /// Sends SIGTERM without waiting; see [`Node::wait`].
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.exit_status()
    }

    /// Waits until the process has exited.
    #[track_caller]
    pub fn wait(mut self) -> ProcessExit {
        let status = until("the node ends", || self.exit_status());
        ProcessExit { status, output: self.output() }
    }

    /// Sends SIGTERM and waits for a clean shutdown.
    #[track_caller]
    pub fn stop(self) -> ProcessExit {
        self.terminate();
        let ended = self.wait();
        assert!(ended.status.success(), "{}:\n{}", ended.status, ended.output);
        ended
    }

    /// Returns the output so far.
    pub fn output(&self) -> String {
        self.child.output()
    }

    /// Waits until the node has printed `text`.
    #[track_caller]
    pub fn wait_for_output(&self, text: &str) {
        until_true(text, || self.output().contains(text));
    }

    /// Returns a value from `/proc/PID/status`, in kilobytes.
    fn status_kilobytes(&self, name: &str) -> u64 {
        let path = format!("/proc/{}/status", self.child.id());
        let status = fs::read_to_string(path).expect("the process should be running");
        let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a known line");
        let number = line.trim_start_matches(':').trim().trim_end_matches(" kB");
        number.parse().expect("a number")
    }

    /// Returns the peak resident memory in bytes.
    pub fn memory_peak(&self) -> u64 {
        self.status_kilobytes("VmHWM") * 1024
    }

    /// Returns the user and system CPU time. Unlike elapsed time, it does not grow with the
    /// machine's load.
    pub fn cpu_time(&self) -> Duration {
        const CLOCK_TICK: Duration = Duration::from_millis(10);
        let path = format!("/proc/{}/stat", self.child.id());
        let stat = fs::read_to_string(path).expect("the process should be running");
        // The command name is field 2 and may contain spaces. `utime` and `stime` are fields 14 and 15.
        let (_, fields) = stat.rsplit_once(')').expect("the command's name");
        let times = fields.split_whitespace().skip(11).take(2);
        times.map(|ticks| CLOCK_TICK * ticks.parse::<u32>().expect("a tick count")).sum()
    }

    /// Returns the number of open file descriptors.
    pub fn descriptors(&self) -> usize {
        let directory = format!("/proc/{}/fd", self.child.id());
        fs::read_dir(directory).expect("the process should be running").count()
    }

    /// Returns the resident memory in bytes.
    pub fn memory(&self) -> u64 {
        self.status_kilobytes("VmRSS") * 1024
    }

    /// Returns the anonymous resident memory in bytes. This excludes the executable, which is paged
    /// in as more code runs.
    pub fn written_memory(&self) -> u64 {
        self.status_kilobytes("RssAnon") * 1024
    }
}
