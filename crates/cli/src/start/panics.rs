//! The node's panic hook.
//!
//! The hook runs before the stack unwinds, while the panicking thread still holds its locks. A fatal panic ends the
//! process right there, so no other thread sees the interrupted change and no clean shutdown marker is written. The
//! next start recovers the logs as after a crash, and other replicas take over meanwhile.

#[cfg(test)]
mod tests;

use std::backtrace::Backtrace;
use std::time::Duration;

use ottla_supervision::panics::{Scope, record_panic};
use ottla_supervision::{JobKind, JobMonitor};
use ottla_world::worker::WorkerGroup;

use super::output::Output;

/// Exit status after a fatal panic: `EX_SOFTWARE` from `sysexits.h`.
const EXIT_STATUS: i32 = 70;

/// The number of contained panics per scope that print a backtrace. A client may be able to trigger
/// the same panic indefinitely.
const BACKTRACES_MAX: u64 = 10;

const SERVICE_PANIC: JobKind = JobKind {
    name: "service-panic",
    summary: "The schema registry, SQL, the console or the table writer may have stopped working",
    hint: "Restart the node, and report the bug with the backtrace from its log.",
    grace: Duration::ZERO,
};

/// Installs the hook for the whole process.
pub(super) fn install_hook(output: &Output, jobs: &JobMonitor) {
    install_hook_with_cleanup(output, jobs, || {});
}

/// Like [`install_hook`], but calls `clean_up` before a panic ends the process.
pub(super) fn install_hook_with_cleanup(
    output: &Output,
    jobs: &JobMonitor,
    clean_up: impl Fn() + Send + Sync + 'static,
) {
    let output = output.clone();
    let services = jobs.job(&SERVICE_PANIC);
    std::panic::set_hook(Box::new(move |panic| {
        // A killed node of a test cluster has lost its disk and its runtime.
        if WorkerGroup::is_thread_killed() {
            return;
        }
        let thread = std::thread::current();
        let thread = thread.name().unwrap_or("unnamed");
        let Some(scope) = record_panic() else {
            // Bypass `tracing`: the panic may come from a log statement, and log levels must not
            // hide this message.
            output.print_error(&format!(
                "error: the node is stopping because of a bug: thread '{thread}' {panic}\n\
                 {:#}  hint: restart the node, which then recovers its logs, and report this \
                 output\n",
                Backtrace::force_capture()
            ));
            output.flush();
            clean_up();
            std::process::exit(EXIT_STATUS);
        };
        tracing::error!(scope = scope.name(), thread, "a task failed because of a bug: {panic}");
        if scope.panics() <= BACKTRACES_MAX {
            output.print_error(&format!("{:#}", Backtrace::force_capture()));
        }
        if scope == Scope::Service {
            services.failed("", panic);
        }
    }));
}
