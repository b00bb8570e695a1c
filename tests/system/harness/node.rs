//! A node as a process of its own.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::harness::logs;
use crate::harness::wait::{until, until_true};

/// Start options of a node: the same data, host and port each time.
pub struct Setup {
    folder: TempDir,
    /// Data directory.
    pub data: PathBuf,
    settings: Vec<(String, String)>,
    file: Option<PathBuf>,
    shell: Option<String>,
    /// The program, where it is not that of this build.
    pub program: PathBuf,
    address: SocketAddrV4,
}

/// A running node; killed when dropped.
pub struct Node {
    child: Child,
    output: PathBuf,
    pub address: SocketAddr,
}

/// A node that has ended.
pub struct Ended {
    pub status: ExitStatus,
    /// Output of the process, its log included.
    pub output: String,
}

static NEXT_HOST: AtomicU8 = AtomicU8::new(1);

/// A loopback address that no other test and no other run of the tests uses: no process takes a port of
/// it while a node is down.
pub fn own_host() -> Ipv4Addr {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high.max(1), low, NEXT_HOST.fetch_add(1, Ordering::Relaxed))
}

/// Durability of the nodes of this run: `OTTLA_TEST_DURABILITY`, otherwise the default.
pub fn durability() -> String {
    std::env::var("OTTLA_TEST_DURABILITY").unwrap_or_else(|_| "os".to_owned())
}

/// The program under test: `OTTLA_TEST_PROGRAM`, otherwise the binary of this build.
pub fn program() -> PathBuf {
    let chosen = std::env::var_os("OTTLA_TEST_PROGRAM");
    chosen.map_or_else(|| env!("CARGO_BIN_EXE_ottla").into(), PathBuf::from)
}

impl Setup {
    /// A node with defaults, but for its listener and its data.
    pub fn new() -> Setup {
        Setup::at(SocketAddrV4::new(own_host(), 9092))
    }

    /// As [`Setup::new`], for a node that shares a host from [`own_host`] with other nodes.
    pub fn at(address: SocketAddrV4) -> Setup {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let data = folder.path().join("data");
        let program = program();
        Setup { folder, data, settings: Vec::new(), file: None, shell: None, program, address }
    }

    /// Sets a key of the configuration.
    pub fn set(mut self, key: &str, value: impl ToString) -> Setup {
        self.change(key, value);
        self
    }

    /// Changes a key of the configuration, from the next start on.
    pub fn change(&mut self, key: &str, value: impl ToString) {
        self.settings.push((key.to_owned(), value.to_string()));
    }

    /// Leaves a key out of the configuration, from the next start on.
    pub fn unset(&mut self, key: &str) {
        self.settings.retain(|(name, _)| name != key);
    }

    /// Has the node read a file of configuration.
    pub fn file(mut self, text: &str) -> Setup {
        let path = self.folder.path().join("server.properties");
        fs::write(&path, text).expect("a writable folder");
        self.file = Some(path);
        self
    }

    /// Runs this in the shell that becomes the node.
    pub fn shell(mut self, commands: &str) -> Setup {
        self.shell = Some(commands.to_owned());
        self
    }

    /// Runs the node through a command that runs its arguments.
    pub fn within(self, prefix: &str) -> Setup {
        self.shell(&format!("exec {prefix} \"$@\""))
    }

    /// A folder for whatever else a test needs.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn address(&self) -> SocketAddrV4 {
        self.address
    }

    /// Starts the node and waits until it serves.
    #[track_caller]
    pub fn start(&self) -> Node {
        let mut node = self.spawn();
        let output = node.output.clone();
        until("the node serves", || {
            if let Some(status) = node.exit_status() {
                panic!("the node ended with {status}:\n{}", node.output());
            }
            fs::read_to_string(&output).ok()?.contains("  stop with ").then_some(())
        });
        node
    }

    /// Starts a node that is to end by itself.
    #[track_caller]
    pub fn fail(&self) -> Ended {
        let node = self.spawn();
        let ended = node.wait();
        assert!(!ended.status.success(), "the node ended without an error:\n{}", ended.output);
        ended
    }

    /// The program, in the shell that the node gets.
    pub fn command(&self) -> Command {
        let mut command = Command::new("sh");
        let script = format!("{}\nexec \"$@\"", self.shell.as_deref().unwrap_or_default());
        command.args(["-c", &script, "sh"]).arg(&self.program);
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
        ];
        let own: Vec<_> = own.into_iter().chain([("ottla.durability", durability())]).collect();
        let given = |key: &str| self.settings.iter().any(|(name, _)| name == key);
        for (key, value) in own.iter().filter(|(key, _)| !given(key) && self.file.is_none()) {
            command.arg("--override").arg(format!("{key}={value}"));
        }
        for (key, value) in &self.settings {
            command.arg("--override").arg(format!("{key}={value}"));
        }
        let output = self.folder.path().join("output");
        let file = File::create(&output).expect("a writable folder");
        command.current_dir(self.folder.path());
        command.stdin(Stdio::null()).stdout(file.try_clone().expect("a descriptor")).stderr(file);
        let child = command.spawn().expect("sh can be started");
        Node { child, output, address: self.address.into() }
    }
}

impl Node {
    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Ends the process at once, as a crash would.
    pub fn kill(mut self) {
        self.child.kill().expect("a child can be killed");
        self.child.wait().expect("a child can be waited for");
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("a child can be signalled");
    }

    /// Asks it to stop; see [`Node::wait`].
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Returns the exit status if the process has ended.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Waits until the process has ended.
    #[track_caller]
    pub fn wait(mut self) -> Ended {
        let status = until("the node ends", || self.exit_status());
        Ended { status, output: self.output() }
    }

    /// Stops it as a service manager would.
    #[track_caller]
    pub fn stop(self) -> Ended {
        self.terminate();
        let ended = self.wait();
        assert!(ended.status.success(), "{}:\n{}", ended.status, ended.output);
        ended
    }

    /// Output so far.
    pub fn output(&self) -> String {
        fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// Waits until it has printed this.
    #[track_caller]
    pub fn says(&self, text: &str) {
        until_true(text, || self.output().contains(text));
    }

    /// A line of `/proc/PID/status`, in kilobytes.
    fn status_kilobytes(&self, name: &str) -> u64 {
        let path = format!("/proc/{}/status", self.child.id());
        let status = fs::read_to_string(path).expect("the process runs");
        let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a known line");
        let number = line.trim_start_matches(':').trim().trim_end_matches(" kB");
        number.parse().expect("a number")
    }

    /// The most memory that the process ever held, in bytes.
    pub fn memory_peak(&self) -> u64 {
        self.status_kilobytes("VmHWM") * 1024
    }

    /// The user and system time of the process. Unlike elapsed time, it does not grow with the machine's load.
    pub fn cpu_time(&self) -> Duration {
        const CLOCK_TICK: Duration = Duration::from_millis(10);
        let path = format!("/proc/{}/stat", self.child.id());
        let stat = fs::read_to_string(path).expect("the process runs");
        // The command's name is field 2 and may contain spaces. `utime` and `stime` are fields 14 and 15.
        let (_, fields) = stat.rsplit_once(')').expect("the command's name");
        let times = fields.split_whitespace().skip(11).take(2);
        times.map(|ticks| CLOCK_TICK * ticks.parse::<u32>().expect("a number of ticks")).sum()
    }

    /// Descriptors that it holds.
    pub fn descriptors(&self) -> usize {
        let folder = format!("/proc/{}/fd", self.child.id());
        fs::read_dir(folder).expect("the process runs").count()
    }

    /// The memory that the process holds, in bytes.
    pub fn memory(&self) -> u64 {
        self.status_kilobytes("VmRSS") * 1024
    }

    /// The memory that it has written to, in bytes: without its program, of which more is loaded as more of it runs.
    pub fn written_memory(&self) -> u64 {
        self.status_kilobytes("RssAnon") * 1024
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        logs::keep(&format!("node-{}", self.address.ip()), &self.output);
        if std::thread::panicking() {
            let output = self.output();
            let lines: Vec<&str> = output.lines().collect();
            println!("the node at {} said:", self.address);
            println!("{}", lines[lines.len().saturating_sub(40)..].join("\n"));
        }
    }
}
