//! Reports the data that the server leaves out without an error. Performs no I/O.

use std::collections::BTreeSet;

use crate::config::SinkConfig;
use crate::rows::RowEncoder;

/// The maximum number of fields to report. Schemaless records can have any number of names.
const REPORTED_FIELDS_MAX: usize = 100;

/// The warnings about fields that a task has reported, so that each is logged only once.
#[derive(Default)]
pub struct FieldWarnings {
    reported: BTreeSet<String>,
}

impl FieldWarnings {
    /// Reports what the encoder has noted about a topic's records.
    pub fn report(&mut self, topic: &str, encoder: &RowEncoder) {
        let dropped = encoder.dropped_fields.iter().map(|field| {
            format!(
                "skipped the field {field} of {topic}, which has no column; hint: add the column, \
                 or remove the field with the ReplaceField transform"
            )
        });
        let truncated = encoder.truncated_fields.iter().map(|field| {
            format!(
                "truncated values in the field {field} of {topic} to the precision of their column; \
                 hint: use a DateTime64 or Decimal column with more digits"
            )
        });
        for message in dropped.chain(truncated) {
            if self.reported.len() < REPORTED_FIELDS_MAX && !self.reported.contains(&message) {
                ottla_connect_warnings::skipped(&message, &message);
                self.reported.insert(message);
            }
        }
    }
}

/// Warns about server settings that drop bad rows before the task learns of them.
pub fn warn_about_settings(config: &SinkConfig) {
    for (name, value) in &config.server_settings {
        if name.starts_with("input_format_allow_errors_") && value.parse() != Ok(0.0_f64) {
            ottla_connect_warnings::warn(
                name,
                format_args!(
                    "with {name}, the server drops bad rows without reporting them; hint: use \
                     errors.tolerance=all and a dead-letter queue instead"
                ),
            );
        }
    }
}
