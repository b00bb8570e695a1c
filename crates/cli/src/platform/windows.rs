//! Windows, where the binary has only the command-line tools. `unix.rs` has the same items.

use std::process::ExitCode;
use std::{panic, thread};

use ottla_tool_options::options::{EarlyExit, finish};

pub(crate) use crate::wsl::HELP;
pub(crate) use crate::wsl::explain as container;
pub(crate) use crate::wsl::{
    explain as start, explain as dev, explain as test_cluster, explain as stop, explain as storage,
    explain as console, explain as registry, explain as sql_server, explain as connect_standalone,
    explain as connect_distributed, explain as connect_internal_topics,
    explain as connect_mirror_maker, explain as zookeeper_start, explain as zookeeper_stop,
};

/// The server commands have no options to complete.
pub(crate) const SERVER_OPTIONS: &[(&str, &[&str])] = &[];

/// The main thread's stack size on Linux. The nesting limits in the SQL and schema parsers assume
/// this size.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// Prepares the console and runs the program on a new thread, because the main thread may have only 1 MB of stack.
pub(crate) fn run_main(main: impl FnOnce() -> ExitCode + Send) -> ExitCode {
    // A console interprets escape sequences only on request. The request has no effect on redirected output.
    anstyle_query::windows::enable_ansi_colors();
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("main".to_owned()).stack_size(STACK_BYTES);
        match builder.spawn_scoped(scope, main) {
            Ok(thread) => thread.join().unwrap_or_else(|payload| panic::resume_unwind(payload)),
            Err(error) => finish(Err(EarlyExit::error(format_args!(
                "error: cannot start a thread: {error}\n  hint: check that the machine has free memory"
            )))),
        }
    })
}
