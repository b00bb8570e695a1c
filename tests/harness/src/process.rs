//! Runs an auxiliary program in a separate directory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::child::ChildProcess;
use crate::logs;
use crate::wait::{WAIT_TIMEOUT, until};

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
    child: Option<ChildProcess>,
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
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {} \"$@\"", self.prefix), "sh"]).arg(&self.program);
        command.args(&self.arguments).envs(self.environment.iter().cloned());
        let log = self.log();
        let file = File::create(&log).expect("the directory is writable");
        // A program that exits when its input closes, as the test cluster does, ends with the test.
        command.current_dir(&self.directory).stdin(Stdio::piped());
        let mut child = ChildProcess::redirected(&mut command, file, &log).expect("sh starts");
        self.name.clone_into(&mut child.name);
        self.child = Some(child);
    }

    /// Panics if the process has exited unexpectedly.
    #[track_caller]
    pub fn assert_running(&mut self) {
        let child = self.child.as_mut().expect("the process was started");
        child.check_running().expect("the process is running");
    }

    /// Kills the process with SIGKILL to simulate a crash.
    #[track_caller]
    pub fn kill(&mut self) {
        self.child.take().expect("the process is running").kill();
    }

    /// Sends a signal to the process.
    #[track_caller]
    pub fn signal(&self, signal: Signal) {
        self.child().signal(signal).expect("the process is running");
    }

    /// Shuts the process down cleanly.
    #[track_caller]
    pub fn stop(&mut self) {
        let mut child = self.child.take().expect("the process is running");
        child.stop(WAIT_TIMEOUT).expect("a clean shutdown");
    }

    /// Returns the current process.
    #[track_caller]
    pub fn child(&self) -> &ChildProcess {
        self.child.as_ref().expect("the process is running")
    }

    fn log(&self) -> PathBuf {
        self.directory.join("output")
    }

    /// Returns the output since the process started.
    pub fn output(&self) -> String {
        logs::read(&self.log())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // A running process prints its own log.
        if self.child.is_none() {
            logs::print_on_panic(self.name, &self.log());
        }
    }
}
