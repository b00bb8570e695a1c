//! The policy for a value that cannot be converted. Performs no I/O.
//!
//! Such a value is never rounded, truncated or replaced with an invented one. It fails the task,
//! unless the user tolerates errors. A source then writes null if the field is optional and not
//! part of the key, and otherwise skips the record. Both are reported in the task's status.
//!
//! A sink returns the record from `SinkTask::refused_records` instead, so that the worker can apply
//! `errors.tolerance` and write it to the dead-letter queue.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;

const ERRORS_TOLERANCE: &str = "errors.tolerance";

/// Whether a source continues after a value that it cannot convert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    is_tolerant: bool,
    /// The setting that made the decision.
    setting: &'static str,
}

impl Tolerance {
    /// Reads a validated configuration. `modes` names the connector's own settings with the values
    /// `fail`, `warn` and `skip`. The first one that is set takes precedence over
    /// `errors.tolerance`.
    pub fn new(config: &Properties, modes: &[&'static str]) -> Self {
        let value = |name| config.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
        for &setting in modes {
            if let Some(mode) = value(setting) {
                return Self { is_tolerant: !mode.eq_ignore_ascii_case("fail"), setting };
            }
        }
        Self { is_tolerant: value(ERRORS_TOLERANCE) == Some("all"), setting: ERRORS_TOLERANCE }
    }

    /// Returns true if the task continues after such a value.
    pub fn is_tolerant(&self) -> bool {
        self.is_tolerant
    }

    /// Reports that the caller leaves out `what`, such as `a value of public.orders.total`.
    /// Warnings are counted by `what`, so a position belongs in `error`.
    ///
    /// # Errors
    /// Returns `error` with the remedy if errors are not tolerated.
    pub fn skip(&self, what: &str, mut error: ConnectError) -> Result<(), ConnectError> {
        if self.is_tolerant {
            ottla_connect_warnings::skipped(what, format_args!("skipped {what}: {error}"));
            return Ok(());
        }
        let setting = self.setting;
        let value = if setting == ERRORS_TOLERANCE { "all" } else { "warn" };
        error.message =
            format!("cannot convert {what}: {error}; hint: set {setting}={value} to skip it");
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_warnings::Warnings;

    use super::*;

    fn skip(pairs: &[(&str, &str)]) -> Result<(), String> {
        let config = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        let tolerance = Tolerance::new(&config.collect(), &["mode"]);
        tolerance.skip("a value", ConnectError::data("too large")).map_err(|error| error.message)
    }

    #[test]
    fn the_hint_names_the_setting_that_failed_the_task() {
        assert!(skip(&[]).unwrap_err().contains("set errors.tolerance=all"));
        let error = skip(&[("mode", "FAIL"), (ERRORS_TOLERANCE, "all")]).unwrap_err();
        assert!(error.contains("set mode=warn"), "{error}");
    }

    #[tokio::test]
    async fn skipped_values_are_counted_in_every_tolerant_mode() {
        let warnings = Warnings::new("task");
        for pair in [("mode", "warn"), ("mode", "skip"), (ERRORS_TOLERANCE, "all")] {
            assert_eq!(warnings.scope(async { skip(&[pair]) }).await, Ok(()));
        }
        let [warning] = &warnings.list()[..] else { panic!("{warnings:?}") };
        assert_eq!((&*warning.message, warning.count), ("skipped a value: too large", 3));
    }
}
