//! The two ways an attempt or a check can fail.

use std::{fmt, io};

use ottla_wire::ErrorCode;

pub type Attempt<T> = Result<T, Problem>;

#[derive(Debug)]
pub enum Problem {
    /// A correct cluster may be in this state for a while. The run fails only if the state persists.
    Transient(String),
    /// A correct cluster is never in this state.
    Violation(String),
}

impl Problem {
    /// Prefixes the message with its subject.
    pub fn about(self, subject: impl fmt::Display) -> Problem {
        match self {
            Problem::Transient(message) => Problem::Transient(format!("{subject}: {message}")),
            Problem::Violation(message) => Problem::Violation(format!("{subject}: {message}")),
        }
    }
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Problem {
        Problem::Transient(error.to_string())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Transient(message) => write!(formatter, "timed out: {message}"),
            Problem::Violation(message) => formatter.write_str(message),
        }
    }
}

/// Classifies a response's error code. Errors that clients retry are transient, and so are those in
/// `also_transient`.
pub fn check_code(code: i16, also_transient: &[ErrorCode]) -> Attempt<()> {
    let error = ErrorCode::from_code(code);
    if !error.is_error() {
        Ok(())
    } else if error.is_retriable() || also_transient.contains(&error) {
        Err(Problem::Transient(format!("the response is {}", error.name())))
    } else {
        Err(Problem::Violation(format!("the response is {}", error.name())))
    }
}

/// Reports a transient problem unless the condition holds.
macro_rules! eventually {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::faults::shapes::problem::Problem::Transient(format!($($message)+)));
        }
    };
}

/// Reports a violation unless the condition holds.
macro_rules! always {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::faults::shapes::problem::Problem::Violation(format!($($message)+)));
        }
    };
}

pub(super) use {always, eventually};
