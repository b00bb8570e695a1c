//! Explains how to run the server commands on Windows. A node renames directories that contain open
//! files, which Windows does not allow, so the servers run in the Windows Subsystem for Linux (WSL
//! 2).

use std::process::ExitCode;

use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, finish};

use crate::subcommands::PlatformHelp;

pub(crate) const HELP: PlatformHelp = PlatformHelp {
    without_subcommand: "explain how to start a node in WSL 2",
    servers_note: " (on Windows, these commands need WSL 2)",
    start_example: "ottla start                (in WSL 2)",
};

const EXPLANATION: &str = "\
error: Ottla's server commands do not run on Windows itself
  hint: run them in the Windows Subsystem for Linux (WSL 2):
    1. Install WSL 2 with `wsl --install` as an administrator, and open it with `wsl`.
    2. In WSL 2, install Ottla's Linux package or build it with `cargo build`.
    3. Run the command there, for example `ottla start`. Keep the data under ~, not under /mnt/c.
  The tools in ottla.exe reach that node at localhost:9092, and any other cluster with --bootstrap-server.
  `ottla --help` lists them.
";

/// Runs in place of a server command, and fails with instructions for WSL 2.
pub(crate) fn explain(_arguments: &[String]) -> ExitCode {
    finish(outcome(Mode::current()))
}

fn outcome(mode: Mode) -> Result<(), EarlyExit> {
    if mode == Mode::Complete {
        return Ok(());
    }
    Err(EarlyExit { out: String::new(), err: EXPLANATION.to_owned(), code: 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_commands_fail_with_instructions_for_wsl() {
        assert_eq!(explain(&[]), ExitCode::from(1));
        for mode in [Mode::Ottla, Mode::Apache] {
            let stop = outcome(mode).expect_err("a failure");
            assert_eq!(stop.out, "");
            for expected in ["WSL 2", "`wsl --install`", "`ottla start`", "localhost:9092"] {
                assert!(stop.err.contains(expected), "{expected}");
            }
        }
    }

    #[test]
    fn completion_of_a_server_command_prints_nothing() {
        assert!(outcome(Mode::Complete).is_ok());
    }
}
