//! Printing to standard output, which may be closed early, and logging in the Apache tools' format.

use std::fmt::{self, Display};
use std::io::{self, Write as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_java::date_pattern;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::mode::Mode;
use crate::options::EarlyExit;
use crate::reason;

/// The last error printed in Ottla mode, or empty if there has been none.
static LAST_ERROR: Mutex<String> = Mutex::new(String::new());

/// Prints a line. If the reader has closed the pipe, the tool exits without an error message.
pub fn line(text: impl Display) -> Result<(), EarlyExit> {
    Ok(writeln!(io::stdout().lock(), "{text}")?)
}

/// Prints a question, and returns true if the next line of standard input is `y`.
pub fn is_confirmed(question: &str) -> Result<bool, EarlyExit> {
    line(question)?;
    let mut answer = String::new();
    Ok(io::stdin().read_line(&mut answer).is_ok() && answer.trim_end().eq_ignore_ascii_case("y"))
}

/// Prints text without a trailing newline.
pub fn text(text: impl Display) -> Result<(), EarlyExit> {
    let mut out = io::stdout().lock();
    write!(out, "{text}")?;
    Ok(out.flush()?)
}

/// Prints a warning to standard error.
pub fn warn(text: impl Display) {
    if Mode::current() != Mode::Complete {
        plain_error(format_args!("WARN: {text}"));
    }
}

/// Prints a deprecation warning: to standard output in Apache mode, and to standard error
/// otherwise.
pub fn deprecation(text: impl Display) -> Result<(), EarlyExit> {
    match Mode::current() {
        Mode::Apache => line(text),
        _ => {
            plain_error(text);
            Ok(())
        }
    }
}

/// Prints a line to standard error.
pub fn plain_error(text: impl Display) {
    // An error has nowhere else to go when standard error is closed.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints an error, worded as in the Apache tools, to standard error. Ottla mode prints only the
/// reason and a hint, suppresses consecutive duplicates, and later exits with code 1.
pub fn error(text: impl Display) {
    if Mode::current() == Mode::Apache {
        return plain_error(text);
    }
    let error = reason::error(&text.to_string());
    let mut last = last_error();
    if error != *last {
        plain_error(error.trim_end());
        *last = error;
    }
}

/// Like [`error`], for an error that the Apache tools print to standard output.
pub fn error_line(text: impl Display) -> Result<(), EarlyExit> {
    if Mode::current() == Mode::Apache {
        return line(text);
    }
    error(text);
    Ok(())
}

/// Like [`error_line`], for an error that does not fail the tool. Ottla mode prints a warning.
pub fn tolerated_error_line(text: impl Display) -> Result<(), EarlyExit> {
    if Mode::current() == Mode::Apache {
        return line(text);
    }
    tolerated_error(text);
    Ok(())
}

/// Like [`error`], for an error that does not fail the tool. Ottla mode prints a warning.
pub fn tolerated_error(text: impl Display) {
    match Mode::current() {
        Mode::Apache => plain_error(text),
        _ => warn(reason::reason(&text.to_string())),
    }
}

/// Formats an exception for a table cell. Ottla mode shows only the reason.
pub fn error_cell(exception: &str) -> String {
    if Mode::current() == Mode::Apache { exception.to_owned() } else { reason::reason(exception) }
}

/// Prints an error's introductory line to standard output, in Apache mode only.
pub fn announce_error(text: impl Display) -> Result<(), EarlyExit> {
    if Mode::current() == Mode::Apache { line(text) } else { Ok(()) }
}

/// Returns true if an error has been printed in Ottla mode.
pub(crate) fn has_failed() -> bool {
    !last_error().is_empty()
}

fn last_error() -> MutexGuard<'static, String> {
    LAST_ERROR.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Prints a log line that introduces or repeats an error:
/// `[2026-01-31 12:00:00,000] ERROR text (class)`. Only Apache mode prints it.
pub fn log_error(text: impl Display, class: &str) {
    if Mode::current() == Mode::Apache {
        plain_error(format_args!("[{}] ERROR {text} ({class})", now()));
    }
}

/// Like [`error`], for an error that the Apache tools print only as a log line.
pub fn logged_error(text: impl Display, class: &str) {
    match Mode::current() {
        Mode::Apache => log_error(text, class),
        _ => error(text),
    }
}

/// Prints a warning, formatted as a log line in Apache mode.
pub fn log_warn(text: impl Display, class: &str) {
    match Mode::current() {
        Mode::Apache => plain_error(format_args!("[{}] WARN {text} ({class})", now())),
        _ => warn(text),
    }
}

/// Starts logging to standard error at the levels in `OTTLA_LOG`, or at WARN by default.
pub fn log_to_stderr() {
    if Mode::current() == Mode::Complete {
        return;
    }
    let filter = std::env::var("OTTLA_LOG")
        .ok()
        .and_then(|filter| EnvFilter::try_new(filter).ok())
        .unwrap_or_else(|| EnvFilter::new("warn"));
    // This fails if an earlier tool in this process already set up logging, as happens in tests.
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

/// Returns the current time in UTC, with milliseconds.
fn now() -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    date_pattern::format(ms, "yyyy-MM-dd HH:mm:ss,SSS").unwrap_or_default()
}
