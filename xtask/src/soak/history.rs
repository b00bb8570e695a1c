//! Records when each test suite last ran on this machine, and how long it took.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

/// The last run of each suite, by name.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History(BTreeMap<String, LastRun>);

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct LastRun {
    /// Milliseconds since the Unix epoch.
    ended_at_ms: u64,
    /// Duration of the last successful run.
    minutes: Option<f64>,
}

impl History {
    /// Reads the history. A missing file is an empty history.
    pub fn load(path: &Path) -> Result<History> {
        let context = || format!("cannot read the soak history {}", path.display());
        match fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(History::default()),
            bytes => serde_json::from_slice(&bytes.with_context(context)?).with_context(context),
        }
    }

    pub fn ended_at_ms(&self, suite: &str) -> Option<u64> {
        self.0.get(suite).map(|run| run.ended_at_ms)
    }

    /// Returns the duration of the suite's last successful run.
    pub fn minutes(&self, suite: &str) -> Option<f64> {
        self.0.get(suite)?.minutes
    }

    /// Marks the suite as the most recently run, even if the clock was set back. `minutes` is
    /// `None` for a failure.
    pub fn record(&mut self, suite: &str, now_ms: u64, minutes: Option<f64>) {
        let latest_ms = self.0.values().map(|run| run.ended_at_ms).max().unwrap_or(0);
        let run = self.0.entry(suite.to_owned()).or_default();
        run.ended_at_ms = now_ms.max(latest_ms.saturating_add(1));
        run.minutes = minutes.or(run.minutes);
    }

    /// Replaces the file atomically.
    pub fn save(&self, path: &Path) -> Result<()> {
        let temporary = path.with_extension(format!("{}.tmp", std::process::id()));
        fs::write(&temporary, serde_json::to_vec_pretty(self)?)
            .and_then(|()| fs::rename(&temporary, path))
            .with_context(|| format!("cannot write the soak history {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_history_replaces_a_corrupt_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.json");
        assert_eq!(History::load(&path).unwrap(), History::default());

        fs::write(&path, "{\"a\":").unwrap();
        assert!(History::load(&path).unwrap_err().to_string().contains("history.json"));

        let mut history = History::default();
        history.record("a", 10, Some(1.5));
        history.save(&path).unwrap();
        assert_eq!(History::load(&path).unwrap(), history);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_failure_keeps_the_measured_duration() {
        let mut history = History::default();
        history.record("a", 10, Some(1.5));
        history.record("a", 20, None);
        assert_eq!(history.ended_at_ms("a"), Some(20));
        assert_eq!(history.minutes("a"), Some(1.5));
    }
}
