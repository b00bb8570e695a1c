//! Standard output that may be closed early, and log lines as Kafka's tools write them.

use std::fmt::{self, Display};
use std::io::{self, Write as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_java::date_pattern;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::log_targets::present_filter;
use crate::mode::Mode;
use crate::options::Stop;
use crate::reason;

/// The error that `ottla VERB` has printed last; empty while there was none.
static LAST_ERROR: Mutex<String> = Mutex::new(String::new());

/// Prints a line. When the reader has closed the pipe, the tool ends without an error message.
pub fn line(text: impl Display) -> Result<(), Stop> {
    Ok(writeln!(io::stdout().lock(), "{text}")?)
}

/// Prints a text without ending its line.
pub fn text(text: impl Display) -> Result<(), Stop> {
    let mut out = io::stdout().lock();
    write!(out, "{text}")?;
    Ok(out.flush()?)
}

/// Prints a warning on standard error.
pub fn warn(text: impl Display) {
    if Mode::current() != Mode::Complete {
        plain_error(format_args!("WARN: {text}"));
    }
}

/// Prints that an option is deprecated: on standard error, but where Apache's tools do on standard output.
pub fn deprecation(text: impl Display) -> Result<(), Stop> {
    match Mode::current() {
        Mode::Apache => line(text),
        _ => {
            plain_error(text);
            Ok(())
        }
    }
}

/// Prints a line on standard error.
pub fn plain_error(text: impl Display) {
    // An error has nowhere else to go when standard error is closed.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints an error that is worded as in Apache's tools on standard error. `ottla VERB` prints its reason and a hint,
/// not twice in a row, and will end with exit code 1.
pub fn error(text: impl Display) {
    if Mode::current() == Mode::Apache {
        return plain_error(text);
    }
    let (error, mut last) = (reason::error(&text.to_string()), last_error());
    if error != *last {
        plain_error(error.trim_end());
        *last = error;
    }
}

/// [`error`] for one that Apache's tools print on standard output.
pub fn error_line(text: impl Display) -> Result<(), Stop> {
    if Mode::current() == Mode::Apache {
        return line(text);
    }
    error(text);
    Ok(())
}

/// [`error_line`] for one that is no failure of the tool: a warning of `ottla VERB`.
pub fn tolerated_error_line(text: impl Display) -> Result<(), Stop> {
    if Mode::current() == Mode::Apache {
        return line(text);
    }
    tolerated_error(text);
    Ok(())
}

/// [`error`] for one that is no failure of the tool: a warning of `ottla VERB`.
pub fn tolerated_error(text: impl Display) {
    match Mode::current() {
        Mode::Apache => plain_error(text),
        _ => warn(reason::reason(&text.to_string())),
    }
}

/// An exception as a cell of a table: for `ottla VERB` its reason alone.
pub fn error_cell(exception: &str) -> String {
    if Mode::current() == Mode::Apache { exception.to_owned() } else { reason::reason(exception) }
}

/// Prints a line that announces an error on standard output, as Apache's tools do. `ottla VERB` leaves it out.
pub fn announce_error(text: impl Display) -> Result<(), Stop> {
    if Mode::current() == Mode::Apache { line(text) } else { Ok(()) }
}

/// True if `ottla VERB` has printed an error.
pub(crate) fn has_failed() -> bool {
    !last_error().is_empty()
}

fn last_error() -> MutexGuard<'static, String> {
    LAST_ERROR.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A log line with which Kafka's tools announce or repeat an error: `[2026-01-31 12:00:00,000] ERROR text (class)`.
/// `ottla VERB` leaves it out.
pub fn log_error(text: impl Display, class: &str) {
    if Mode::current() == Mode::Apache {
        plain_error(format_args!("[{}] ERROR {text} ({class})", now()));
    }
}

/// [`error`] for one that Kafka's tools print only as a log line.
pub fn logged_error(text: impl Display, class: &str) {
    match Mode::current() {
        Mode::Apache => log_error(text, class),
        _ => error(text),
    }
}

/// A warning, as a log line in the mode of Apache's tools.
pub fn log_warn(text: impl Display, class: &str) {
    match Mode::current() {
        Mode::Apache => plain_error(format_args!("[{}] WARN {text} ({class})", now())),
        _ => warn(text),
    }
}

/// Starts logging to standard error: warnings, or the levels of `OTTLA_LOG`.
pub fn log_to_stderr() {
    if Mode::current() == Mode::Complete {
        return;
    }
    let filter = std::env::var("OTTLA_LOG")
        .ok()
        .and_then(|filter| EnvFilter::try_new(present_filter(&filter)).ok())
        .unwrap_or_else(|| EnvFilter::new("warn"));
    // Fails when an earlier tool of this process, as in tests, has set it up.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_target(false)
        .with_timer(Clock)
        .try_init();
}

struct Clock;

impl FormatTime for Clock {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        write!(writer, "[{}]", now())
    }
}

/// The time in UTC, to the millisecond.
fn now() -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    date_pattern::format(ms, "yyyy-MM-dd HH:mm:ss,SSS").unwrap_or_default()
}
