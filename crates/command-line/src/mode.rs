//! Behaviour of the tools where Apache's is awkward for people but scripts depend on it.

use std::sync::OnceLock;

/// Chosen once by the process. Tests choose by [`Parser`](crate::options::Parser) instead.
static MODE: OnceLock<Mode> = OnceLock::new();

/// The verb that this process runs.
static VERB: OnceLock<&'static str> = OnceLock::new();

/// Names the verb that this process runs, for help and hints. Only the first call counts.
pub fn name_verb(verb: &'static str) {
    VERB.get_or_init(|| verb);
}

/// The command as a person types it, such as `ottla topics`.
pub(crate) fn command() -> String {
    format!("ottla {}", VERB.get().unwrap_or(&"VERB"))
}

/// Behaviour in which Apache's tools and `ottla VERB` differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Output and exit codes equal those of Apache's tools, as the scripts in `bin` need it.
    #[default]
    Apache,
    /// The broker is localhost:9092 by default, help is no failure, and an error is one line and a hint.
    Ottla,
    /// Prints the names of options and subcommands instead of running, for shell completion.
    Complete,
}

impl Mode {
    /// Chooses the mode of this process. Only the first call counts.
    pub fn choose(self) {
        MODE.get_or_init(|| self);
    }

    /// Mode of this process: that of Apache's tools unless another was chosen.
    #[must_use]
    pub fn current() -> Self {
        MODE.get().copied().unwrap_or_default()
    }
}
