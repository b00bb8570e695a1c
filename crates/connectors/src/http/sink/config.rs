//! Settings of the sink's task, whichever table they come from.

use std::time::Duration;

use ottla_connect_api::config::ConfigKey;

use super::api::Api;
use super::requests::Format;
use crate::http::text::StatusCodes;
use crate::keys::{number, text};

/// Treatment of a record that has failed, beyond the worker's `errors.tolerance`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    Fail,
    Log,
    Ignore,
}

/// Settings of a task.
pub struct SinkConfig {
    pub api: Api,
    pub format: Format,
    pub retry_pause: Duration,
    pub retries_max: Option<u64>,
    /// Answers that are repeated; `None` for those that pass by themselves.
    pub retry_on: Option<StatusCodes>,
    pub on_error: OnError,
    /// `errors.tolerance=all`
    pub tolerates: bool,
}

/// Keys that both tables have.
pub fn common_keys() -> [ConfigKey; 6] {
    [
        text("oauth2.client.id", "Name by which the connector asks for tokens."),
        text("oauth2.client.secret", "Password by which the connector asks for tokens."),
        text("batch.prefix", "Text before the records of a batch."),
        text("batch.suffix", "Text after the records of a batch; Aiven's default is a line break."),
        number(
            "max.retries",
            "Attempts after a failure that may pass; without it, there is no end to them.",
        ),
        number("retry.backoff.ms", "First pause before another attempt; it doubles up to 30 s.")
            .or("3000"),
    ]
}
