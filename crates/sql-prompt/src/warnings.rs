//! Prints a query's warnings without repeating them.

use ottla_rows::response::Warning;

use crate::output::warn;

/// The warnings of one query. Each update from the server repeats everything that it has reported.
#[derive(Default)]
pub(crate) struct QueryWarnings {
    latest: Warning,
    printed: Warning,
}

impl QueryWarnings {
    pub fn update(&mut self, warning: Warning) {
        self.latest = warning;
    }

    /// Returns true if notices have not been printed yet.
    pub fn has_new_notices(&self) -> bool {
        self.latest.notices != self.printed.notices
    }

    /// Returns true if rows have arrived late, and no printed warning says so.
    pub fn has_first_late_rows(&self) -> bool {
        self.latest.has_late_rows && !self.printed.has_late_rows
    }

    /// Prints what has changed since the last call.
    pub fn print(&mut self) {
        if self.has_new_notices() {
            self.latest.notices.iter().for_each(|notice| warn(notice));
        }
        if let Some(problems) = &self.latest.problems
            && self.latest.problems != self.printed.problems
        {
            warn(problems);
        }
        self.printed = self.latest.clone();
    }
}
