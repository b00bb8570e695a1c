//! Checks whether the server would accept a task's connection.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Settings;
use ottla_connectors_common::keys::non_empty_text;

use super::config::{CLIENT_ID, ClientConfig, SERVERS};
use super::connection::Connection;

/// Loads the settings, and connects with a random client ID unless the user has chosen an ID. The
/// server may allow only that ID, and using it would take the session away from a running task.
pub async fn check(settings: &Settings) -> Result<Vec<(String, String)>, ConnectError> {
    let has_random_id = non_empty_text(settings, CLIENT_ID).is_none();
    let checked = match ClientConfig::new(settings, None) {
        Ok(config) if has_random_id => Connection::open(&config).await.map(drop),
        loaded => loaded.map(drop),
    };
    match checked {
        Ok(()) => Ok(Vec::new()),
        Err(error) if error.is_retriable() => Err(error),
        Err(error) => Ok(vec![(SERVERS.to_owned(), error.message)]),
    }
}
