//! The task configuration shared by the Aiven and Confluent connectors.

use std::time::Duration;

use ottla_connect_api::config::ConfigKey;
use ottla_connectors_common::keys::{flag, number, text};

use super::api::Api;
use super::requests::Format;
use crate::http::text::StatusCodes;

pub const REPLACE_NULL: &str = "replace.null.with.default";

/// How to handle a failed record, in addition to the worker's `errors.tolerance`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    Fail,
    Log,
    Ignore,
}

/// Task settings.
pub struct SinkConfig {
    pub api: Api,
    pub format: Format,
    pub retry_backoff: Duration,
    pub retries_max: Option<u64>,
    /// The status codes to retry; `None` retries the usual transient errors.
    pub retry_on: Option<StatusCodes>,
    pub on_error: OnError,
    /// `errors.tolerance=all`
    pub tolerates_errors: bool,
}

/// Returns the settings that both connectors define.
pub fn common_keys() -> [ConfigKey; 7] {
    [
        text("oauth2.client.id", "OAuth 2 client ID."),
        text("oauth2.client.secret", "OAuth 2 client secret."),
        text("batch.prefix", "Prefix for each batch."),
        text("batch.suffix", "Suffix for each batch. Aiven's default is a line break."),
        number(
            "max.retries",
            "Maximum number of retries after a transient failure. Unlimited by default.",
        ),
        number("retry.backoff.ms", "Initial retry backoff, which doubles up to 30 seconds.")
            .or("3000"),
        flag(REPLACE_NULL, "Whether to replace null with the field's default in a JSON body."),
    ]
}
