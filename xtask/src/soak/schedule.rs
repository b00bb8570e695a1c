//! Chooses the next test suite. This module does not read clocks or files.

use super::history::History;
use crate::clients::suite::TestSuite;

/// A soak test's suites and time limit.
pub struct Schedule {
    suites: Vec<TestSuite>,
    history: History,
    limit_minutes: f64,
    has_started: bool,
}

impl Schedule {
    pub fn new(suites: Vec<TestSuite>, history: History, limit_minutes: f64) -> Schedule {
        Schedule { suites, history, limit_minutes, has_started: false }
    }

    /// Returns the least recently run suite that fits into the remaining time.
    ///
    /// The first suite does not have to fit. Otherwise short soak tests would never run the longest
    /// suites.
    pub fn start_next(&mut self, elapsed_minutes: f64) -> Option<TestSuite> {
        let fits = |suite: &TestSuite| {
            elapsed_minutes + self.expected_minutes(suite) <= self.limit_minutes
        };
        let candidates = self.suites.iter().filter(|suite| !self.has_started || fits(suite));
        let suite = candidates.min_by_key(|suite| self.history.ended_at_ms(&suite.name))?.clone();
        self.has_started = true;
        Some(suite)
    }

    /// Returns the suite's last duration on this machine, or else its declared duration.
    pub fn expected_minutes(&self, suite: &TestSuite) -> f64 {
        self.history.minutes(&suite.name).unwrap_or(suite.minutes)
    }

    pub fn passed(&mut self, name: &str, now_ms: u64, minutes: f64) {
        self.history.record(name, now_ms, Some(minutes));
    }

    /// Records a failure. The suite does not run again in this soak test, because a suite that
    /// fails immediately would flood the output.
    pub fn failed(&mut self, name: &str, now_ms: u64) {
        self.history.record(name, now_ms, None);
        self.remove(name);
    }

    pub fn remove(&mut self, name: &str) {
        self.suites.retain(|suite| suite.name != name);
    }

    pub fn history(&self) -> &History {
        &self.history
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names of the suites in the order in which they run. Suites `a`, `b` and `c` take
    /// 1, 5 and 2 minutes. The clock is fixed at zero, before every entry in the history.
    fn simulate(history: History, limit_minutes: f64, failing: &str) -> String {
        let suites = [("a", 1.0), ("b", 5.0), ("c", 2.0)];
        let suites = suites.map(|(name, minutes)| TestSuite::new(name, minutes, &[]));
        let mut schedule = Schedule::new(suites.to_vec(), history, limit_minutes);
        let mut elapsed_minutes = 0.0;
        let mut order = String::new();
        while let Some(suite) = schedule.start_next(elapsed_minutes) {
            elapsed_minutes += suite.minutes;
            order.push_str(&suite.name);
            if suite.name == failing {
                schedule.failed(&suite.name, 0);
            } else {
                schedule.passed(&suite.name, 0, suite.minutes);
            }
        }
        order
    }

    fn history(oldest_first: &[&str]) -> History {
        let mut history = History::default();
        for name in oldest_first {
            history.record(name, 1000, None);
        }
        history
    }

    #[test]
    fn least_recently_run_suites_come_first() {
        assert_eq!(simulate(history(&["b", "a"]), 8.0, ""), "cba");
    }

    #[test]
    fn suites_repeat_while_they_fit() {
        assert_eq!(simulate(History::default(), 12.0, ""), "abcaca");
    }

    #[test]
    fn only_the_first_suite_may_exceed_the_limit() {
        assert_eq!(simulate(history(&["b", "a", "c"]), 3.0, ""), "b");
        assert_eq!(simulate(history(&["a", "b", "c"]), 3.0, ""), "ac");
    }

    #[test]
    fn a_failed_suite_does_not_run_again() {
        assert_eq!(simulate(History::default(), 15.0, "a"), "abcbc");
    }

    #[test]
    fn a_measured_duration_replaces_the_declared_one() {
        let mut history = History::default();
        history.record("a", 1, Some(10.0));
        assert_eq!(simulate(history, 8.0, ""), "bc");
    }
}
