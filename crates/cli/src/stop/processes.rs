//! Inspects local processes on Linux and macOS. This module knows nothing about nodes.

use std::path::PathBuf;

use ottla_tool_options::options::EarlyExit;
use rustix::process::Pid;
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

/// A running process.
pub(super) struct Process {
    pub(super) id: Pid,
    /// The program, followed by its arguments.
    pub(super) command_line: Vec<String>,
    pub(super) working_directory: PathBuf,
}

/// Lists the other processes that this user may inspect, sorted by ID.
pub(super) fn list() -> Result<Vec<Process>, EarlyExit> {
    // With tasks, Linux would list every thread as a process.
    let details = ProcessRefreshKind::nothing()
        .without_tasks()
        .with_cmd(UpdateKind::Always)
        .with_cwd(UpdateKind::Always);
    let system = inspect(ProcessesToUpdate::All, details)?;
    let mut processes: Vec<Process> = system
        .processes()
        .values()
        .filter(|process| process.pid().as_u32() != std::process::id())
        .filter_map(describe)
        .collect();
    processes.sort_by_key(|process| process.id.as_raw_nonzero());
    Ok(processes)
}

/// Returns true once a process has released its ports and locks: it is gone, or all that remains is a zombie.
pub(super) fn has_exited(id: Pid) -> Result<bool, EarlyExit> {
    let id = sysinfo::Pid::from_u32(id.as_raw_nonzero().get().unsigned_abs());
    let details = ProcessRefreshKind::nothing().with_tasks();
    let system = inspect(ProcessesToUpdate::Some(&[id]), details)?;
    let Some(process) = system.process(id) else { return Ok(true) };
    // Linux reports a zombie as soon as the main thread has ended, while other threads still hold the files.
    let has_threads = process.tasks().is_some_and(|threads| !threads.is_empty());
    Ok(process.status() == ProcessStatus::Zombie && !has_threads)
}

fn inspect(
    processes: ProcessesToUpdate<'_>,
    details: ProcessRefreshKind,
) -> Result<System, EarlyExit> {
    let mut system = System::new().map_err(|error| {
        EarlyExit::error(format!(
            "error: cannot list the processes of this machine\n  {error}\n  \
             hint: find the node with `ps` and stop it with `kill`"
        ))
    })?;
    system.refresh_processes_specifics(processes, true, details);
    Ok(system)
}

fn describe(process: &sysinfo::Process) -> Option<Process> {
    let id = Pid::from_raw(i32::try_from(process.pid().as_u32()).ok()?)?;
    // Another user's process has an unreadable working directory, and could not be stopped anyway.
    let working_directory = process.cwd()?.to_owned();
    let command_line =
        process.cmd().iter().map(|word| word.to_string_lossy().into_owned()).collect();
    Some(Process { id, command_line, working_directory })
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::process::{Command, Stdio};
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn child_is_listed_with_its_arguments_until_it_exits() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let command_line = ["/bin/sh", "-c", "echo; read line", "two words"];
        // The shell exits when its input is closed, which also happens if the test fails.
        let mut child = Command::new(command_line[0])
            .args(&command_line[1..])
            .current_dir(directory.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("a shell");
        child.stdout.take().expect("a pipe").read_exact(&mut [0]).expect("the shell runs");
        let id = Pid::from_child(&child);

        let Ok(processes) = list() else { panic!("cannot list processes") };
        let listed = processes.iter().find(|process| process.id == id).expect("listed");
        assert_eq!(listed.command_line[1..], command_line[1..]);
        assert_eq!(listed.working_directory, directory.path().canonicalize().expect("it exists"));
        assert!(matches!(has_exited(id), Ok(false)));

        // The child stays a zombie until it is waited for.
        drop(child.stdin.take());
        let deadline = Instant::now() + Duration::from_secs(60);
        while !matches!(has_exited(id), Ok(true)) {
            assert!(Instant::now() < deadline, "the zombie is still reported as running");
            std::thread::yield_now();
        }
        child.wait().expect("a child");
        assert!(matches!(has_exited(id), Ok(true)));
    }
}
