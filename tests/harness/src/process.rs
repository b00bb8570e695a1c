//! Runs an auxiliary program in a separate directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::logs;
use crate::wait::until;

/// Number of trailing output lines that a failed test prints, in addition to warnings.
const LAST_LINES: usize = 40;

/// A restartable command and its current process.
pub struct Process {
    /// The name used in messages.
    pub name: &'static str,
    /// The working directory, which holds the output file.
    pub directory: PathBuf,
    /// A wrapper command that precedes the program.
    pub prefix: String,
    pub program: PathBuf,
    pub arguments: Vec<String>,
    pub environment: Vec<(&'static str, String)>,
    child: Option<Child>,
}

impl Process {
    pub fn new(name: &'static str, directory: &Path, program: PathBuf) -> Process {
        fs::create_dir_all(directory).expect("the directory is writable");
        Process {
            name,
            directory: directory.to_owned(),
            prefix: String::new(),
            program,
            arguments: Vec::new(),
            environment: Vec::new(),
            child: None,
        }
    }

    /// Starts the process and polls until it is ready.
    #[track_caller]
    pub fn start(&mut self, is_ready: impl Fn(&Process) -> bool) {
        self.spawn();
        until(self.name, || {
            self.assert_running();
            is_ready(self).then_some(())
        });
    }

    #[track_caller]
    fn spawn(&mut self) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec {} \"$@\"", self.prefix), "sh"]).arg(&self.program);
        command.args(&self.arguments).envs(self.environment.iter().cloned());
        let output =
            File::create(self.directory.join("output")).expect("the directory is writable");
        // A program that exits when its input closes, as the test cluster does, ends with the test.
        command.current_dir(&self.directory).stdin(Stdio::piped());
        command.stdout(output.try_clone().expect("a descriptor")).stderr(output);
        self.child = Some(command.spawn().expect("sh can be started"));
    }

    /// Panics if the process has exited unexpectedly.
    #[track_caller]
    pub fn assert_running(&mut self) {
        let child = self.child.as_mut().expect("the process was started");
        if let Some(status) = child.try_wait().expect("waiting for the child process succeeds") {
            panic!("{} exited unexpectedly with {status}", self.name);
        }
    }

    /// Kills the process with SIGKILL to simulate a crash.
    #[track_caller]
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("the process is running");
        child.kill().expect("killing the child process succeeds");
        child.wait().expect("waiting for the child process succeeds");
        self.keep_output();
    }

    /// Sends a signal to the process.
    #[track_caller]
    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("the process is running");
        kill_process(Pid::from_child(child), signal).expect("signaling the child process succeeds");
    }

    /// Shuts the process down cleanly.
    #[track_caller]
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let mut child = self.child.take().expect("the process is running");
        let status = until("the process ends", || {
            child.try_wait().expect("waiting for the process succeeds")
        });
        self.keep_output();
        assert!(status.success(), "{} exited with {status}", self.name);
    }

    fn keep_output(&self) {
        logs::keep(self.name, &self.directory.join("output"));
    }

    /// Returns the output since the process started.
    pub fn output(&self) -> String {
        fs::read_to_string(self.directory.join("output")).unwrap_or_default()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
            self.keep_output();
        }
        if std::thread::panicking() {
            // Warnings may appear long before the last lines.
            let output = self.output();
            let lines: Vec<&str> = output.lines().collect();
            let last = lines.len().saturating_sub(LAST_LINES);
            let is_shown = |(at, line): &(usize, &&str)| {
                *at >= last || ["WARN", "ERROR", "panicked"].iter().any(|word| line.contains(word))
            };
            let shown = lines.iter().enumerate().filter(is_shown).map(|(_, line)| *line);
            println!("{} said:\n{}", self.name, shown.collect::<Vec<_>>().join("\n"));
        }
    }
}
