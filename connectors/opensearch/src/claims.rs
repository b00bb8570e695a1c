//! Assigns generations to topics that different tasks may write under the same name.
//!
//! A mapping cannot be updated conditionally, so two tasks could take the same position in its list
//! of topic IDs. Creating a document is atomic, so each position is claimed with a document first.

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connectors_common::outbound::AttemptError;
use ottla_http_client::{Method, StatusCode, escaped};

use crate::cluster::Cluster;
use crate::indices::{json_of, response_error};

/// The index that holds the claims.
pub const INDEX: &str = "ottla-topic-ids";
const INDEX_SETTINGS: &str = r#"{"settings":{"hidden":true,"auto_expand_replicas":"0-1"}}"#;

/// Extends the list for a name with the holders of the next positions, until it contains `id`.
///
/// # Errors
/// Fails if the server is unavailable or denies access to [`INDEX`].
pub async fn claim(
    cluster: &mut Cluster,
    target: &str,
    name: &str,
    id: &str,
    listed: &mut Vec<Json>,
) -> Result<(), AttemptError> {
    while !listed.iter().any(|other| other.as_str() == Some(id)) {
        // The index usually exists. If it is still missing, the next request creates it or fails.
        cluster.send(Method::PUT, &format!("/{INDEX}"), INDEX_SETTINGS.to_owned()).await?;
        let key = format!("{target}+{name}+{}", listed.len());
        let path = format!("/{INDEX}/_doc/{}", escaped(&key));
        let document = Json::object([("topic_id", Json::from(id))]).to_string();
        let created =
            cluster.send(Method::PUT, &format!("{path}?op_type=create"), document).await?;
        if !created.status().is_success() && created.status() != StatusCode::CONFLICT {
            return Err(response_error(cluster, &created));
        }
        let stored = cluster.send(Method::GET, &path, String::new()).await?;
        match json_of(&stored).get("_source").and_then(|source| source.get("topic_id")) {
            Some(holder) => listed.push(holder.clone()),
            // A replica may not have another task's document yet.
            None if stored.status() == StatusCode::NOT_FOUND => {
                return Err(ConnectError::retriable(format!("{INDEX} lacks '{key}'")).into());
            }
            None => return Err(response_error(cluster, &stored)),
        }
    }
    Ok(())
}
