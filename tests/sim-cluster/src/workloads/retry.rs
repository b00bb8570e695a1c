//! Error handling for operations that must eventually succeed.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_client::PerItem;

use crate::trace;

pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// Repeats `attempt` until it succeeds. The trace shows why a run is stuck here.
pub(crate) async fn until_ok<T, F>(goal: &str, attempt: impl Fn() -> F) -> T
where
    F: Future<Output = Result<T>>,
{
    let mut last_error = String::new();
    loop {
        let error = match attempt().await {
            Ok(value) => return value,
            Err(error) => format!("{error:#}"),
        };
        if error != last_error {
            trace::event(format_args!("waiting to {goal}: {error}"));
            last_error = error;
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Returns the result of a request for a single item.
pub(super) fn single<K, T>(mut results: PerItem<K, T>) -> Result<T> {
    let (_, result) = results.pop().context("the response is empty")?;
    Ok(result?)
}
