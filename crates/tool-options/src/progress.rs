//! The line that shows the progress of a long operation on a terminal.

use std::io::{IsTerminal as _, Write as _, stderr};

use terminal_size::terminal_size_of;

/// A line on standard error that is overwritten in place, and erased on drop.
#[derive(Default)]
pub struct ProgressLine {
    /// The number of characters on the screen.
    width: usize,
}

impl ProgressLine {
    /// Returns true if progress can be shown without ending up in a file or a pipe.
    pub fn is_available() -> bool {
        stderr().is_terminal()
    }

    pub fn show(&mut self, message: &str) {
        let line = format!("{message}. Press Ctrl-C to cancel.");
        // A line that wraps cannot be overwritten.
        let line_width = terminal_size_of(stderr()).map_or(usize::MAX, |(width, _)| width.0.into());
        self.width = self.width.max(line.chars().count()).min(line_width.saturating_sub(3));
        // Standard error may be closed.
        let _ = write!(stderr(), "\r{line:0$.0$}", self.width);
    }

    pub fn clear(&mut self) {
        if self.width > 0 {
            // Also erase the `^C` that the terminal may have echoed.
            let _ = write!(stderr(), "\r{}\r", " ".repeat(self.width + 2));
            self.width = 0;
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        self.clear();
    }
}
