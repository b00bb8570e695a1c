//! The policy for a value that cannot be converted. Performs no I/O.
//!
//! A documented conversion, such as rounding, is not subject to this policy. Any other value that
//! does not fit fails the task, unless the user tolerates errors. A source then writes null if the
//! field is optional and not part of the key, and otherwise skips the record. Both are reported in
//! the task's status.
//!
//! A sink returns the record from `SinkTask::refused_records` instead, so that the worker can apply
//! `errors.tolerance` and write it to the dead-letter queue.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;

use crate::keys::tolerates_errors;

/// Whether a source continues after a value that it cannot convert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    choice: Choice,
    /// The connector's own setting that overrides the choice, if it has one.
    setting: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Choice {
    Default,
    Fail,
    Skip,
}

impl Tolerance {
    /// Reads a validated configuration. `modes` names the connector's own settings with the values
    /// `fail`, `warn` and `skip`, the narrowest first. The first one that is set takes precedence
    /// over `errors.tolerance`.
    pub fn new(config: &Properties, modes: &[&'static str]) -> Self {
        let value = |name| config.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
        let choice = match modes.iter().find_map(|setting| value(*setting)) {
            Some(mode) if mode.eq_ignore_ascii_case("fail") => Choice::Fail,
            None if !tolerates_errors(config) => Choice::Default,
            _ => Choice::Skip,
        };
        Self { choice, setting: modes.first().copied() }
    }

    /// Returns true if the user has explicitly chosen `fail`.
    pub fn is_strict(self) -> bool {
        self.choice == Choice::Fail
    }

    /// Returns the policy for a case that fails the task only if the user has chosen `fail`.
    #[must_use]
    pub fn lenient(self) -> Self {
        if self.is_strict() { self } else { Self { choice: Choice::Skip, ..self } }
    }

    /// Reports that the caller leaves out `what`, such as `a value of public.orders.total`.
    /// Warnings are counted by `what`, so a position belongs in `error`.
    ///
    /// # Errors
    /// Returns `error` if errors are not tolerated. Unless it has a hint that keeps the data, it
    /// gets a hint with the narrowest setting that skips the data.
    pub fn skip(&self, what: &str, mut error: ConnectError) -> Result<(), ConnectError> {
        if self.choice == Choice::Skip {
            ottla_connect_warnings::skipped(what, format_args!("skipped {what}: {error}"));
            return Ok(());
        }
        let hint = match self.setting {
            _ if error.message.contains("; hint: ") => String::new(),
            Some(setting) => format!("; hint: set {setting}=warn to skip it"),
            None => "; hint: errors.tolerance=all skips it, and every other bad record".to_owned(),
        };
        error.message = format!("cannot convert {what}: {error}{hint}");
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_warnings::Warnings;

    use super::*;

    const TOLERANT: (&str, &str) = ("errors.tolerance", "all");

    fn tolerance(pairs: &[(&str, &str)]) -> Tolerance {
        let config = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        Tolerance::new(&config.collect(), &["narrow", "wide"])
    }

    fn skip(tolerance: Tolerance, reason: &str) -> Result<(), String> {
        tolerance.skip("a value", ConnectError::data(reason)).map_err(|error| error.message)
    }

    #[test]
    fn the_hint_names_the_narrowest_setting() {
        for pairs in [&[][..], &[("wide", "FAIL"), TOLERANT]] {
            let error = skip(tolerance(pairs), "too large").unwrap_err();
            assert!(error.ends_with("; hint: set narrow=warn to skip it"), "{error}");
        }
        let error = skip(tolerance(&[]), "too large; hint: widen it").unwrap_err();
        assert!(error.ends_with("too large; hint: widen it"), "{error}");
    }

    #[test]
    fn a_lenient_policy_fails_only_on_request() {
        assert_eq!(skip(tolerance(&[]).lenient(), "NaN"), Ok(()));
        assert!(skip(tolerance(&[("narrow", "fail")]).lenient(), "NaN").is_err());
    }

    #[tokio::test]
    async fn skipped_values_are_counted_in_every_tolerant_mode() {
        let warnings = Warnings::new("task");
        for pair in [("narrow", "warn"), ("wide", "skip"), TOLERANT] {
            let skipped = warnings.scope(async { skip(tolerance(&[pair]), "too large") });
            assert_eq!(skipped.await, Ok(()));
        }
        let [warning] = &warnings.list()[..] else { panic!("{warnings:?}") };
        assert_eq!((&*warning.message, warning.count), ("skipped a value: too large", 3));
    }
}
