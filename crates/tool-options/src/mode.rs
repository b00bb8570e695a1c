//! Selects between Ottla's own behavior and that of the Apache tools, which is awkward in
//! interactive use but which scripts depend on.

use std::sync::OnceLock;

/// Set once per process. Tests set the mode on the [`Parser`](crate::options::Parser) instead.
static MODE: OnceLock<Mode> = OnceLock::new();

/// The subcommand that this process is running.
static SUBCOMMAND: OnceLock<&'static str> = OnceLock::new();

/// Records the running subcommand for use in help and hints. Only the first call has an effect.
pub fn set_subcommand(subcommand: &'static str) {
    SUBCOMMAND.get_or_init(|| subcommand);
}

/// Returns the command as the user types it, such as `ottla topics`.
pub(crate) fn command() -> String {
    format!("ottla {}", SUBCOMMAND.get().unwrap_or(&"VERB"))
}

/// Whether a tool behaves like the Apache tool or like an `ottla` subcommand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Output and exit codes match the Apache tools, as the scripts in `bin` require.
    #[default]
    Apache,
    /// The broker defaults to localhost:9092, `--help` succeeds, and an error is one line plus a
    /// hint.
    Ottla,
    /// Prints the names of options and subcommands instead of running, for shell completion.
    Complete,
}

impl Mode {
    /// Sets the mode for this process. Only the first call has an effect.
    pub fn set_current(self) {
        MODE.get_or_init(|| self);
    }

    /// Returns the mode for this process, which defaults to Apache mode.
    #[must_use]
    pub fn current() -> Self {
        MODE.get().copied().unwrap_or_default()
    }
}
