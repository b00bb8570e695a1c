//! The progress of running SQL scripts, which a browser polls while it waits for their results.

use std::collections::HashMap;

use parking_lot::Mutex;

/// The browser's ID, and the ID of the form that it submitted.
type Key = (String, String);

/// The latest progress message of each running script.
#[derive(Default)]
pub(crate) struct RunningScripts(Mutex<HashMap<Key, String>>);

/// A script's entry, which is removed on drop.
pub(crate) struct RunningScript<'a> {
    scripts: &'a RunningScripts,
    key: Key,
}

impl RunningScripts {
    pub(crate) fn start(&self, browser_id: &str, form_id: &str) -> RunningScript<'_> {
        RunningScript { scripts: self, key: (browser_id.to_owned(), form_id.to_owned()) }
    }

    /// Returns a script's progress message, which is empty if the script is not scanning a topic.
    pub(crate) fn progress(&self, browser_id: &str, form_id: &str) -> String {
        let key = (browser_id.to_owned(), form_id.to_owned());
        self.0.lock().get(&key).cloned().unwrap_or_default()
    }
}

impl RunningScript<'_> {
    pub(crate) fn report(&self, message: &str) {
        self.scripts.0.lock().insert(self.key.clone(), message.to_owned());
    }
}

impl Drop for RunningScript<'_> {
    fn drop(&mut self) {
        self.scripts.0.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_visible_only_to_its_browser_and_only_while_the_script_runs() {
        let scripts = RunningScripts::default();
        let script = scripts.start("browser", "form");
        script.report("half");
        assert_eq!(scripts.progress("browser", "form"), "half");
        assert_eq!(scripts.progress("other", "form"), "");
        drop(script);
        assert_eq!(scripts.progress("browser", "form"), "");
    }
}
