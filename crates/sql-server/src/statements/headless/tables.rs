//! Tells the topic of a table without `WITH` from another application's topic with its name.
//!
//! The statement runs at every start, when the table's own topic has records too. The server
//! therefore stores a claim before it creates the topic, or while the topic is empty. The claim has
//! only the topic's name, so that it also holds on a mirror of the cluster.

use ottla_sql::catalog::Source;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::Properties;

use super::memory::Memory;
use crate::error::ApiError;
use crate::server::Server;
use crate::statements::{Session, topics};

/// Claims a table's topic. Fails if the topic has records that precede the claim.
pub(super) async fn claim_topic(
    server: &Server,
    memory: &Memory<'_>,
    session: &Session,
    table: &Source,
) -> Result<(), ApiError> {
    let topic = &table.format.topic;
    let key = format!("table-topic/{topic}");
    if memory.contains(&key).await? {
        return Ok(());
    }
    if server.topics().await?.contains_key(topic)
        && let Err(refusal) = topics::adopt(server, session, table, &Properties::new()).await
    {
        let is_own = if memory.is_shared().await? {
            // Another server may have claimed the topic since this one loaded its memory.
            Memory::new(server).contains(&key).await?
        } else {
            // The claim is then in a state directory, which may be lost or another server's.
            topics::has_own_configs(server, table).await
        };
        if !is_own {
            return Err(refusal);
        }
    }
    memory.set(key, Json::Boolean(true)).await
}
