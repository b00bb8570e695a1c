//! Rejects statements that modify read-only topics or use topics that the server's principal cannot
//! access.
//!
//! A query starts only after its statement is accepted, so without these checks it would fail
//! repeatedly in the background.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{AclOperation, TopicRef};
use ottla_sql::Engine;
use ottla_sql::engine::TopicFilter;
use ottla_sql::error::refuse;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::Statement;

use super::distribute::topic_to_delete;
use crate::error::{ApiError, FORBIDDEN_TOPIC};
use crate::server::Server;

/// Maximum number of partitions per response when describing topics.
const PAGE_SIZE: i32 = 2000;

/// Rejects the deletion of a read-only topic.
pub(super) fn check_deletable(engine: &Engine, statement: &Statement) -> ottla_sql::Result<()> {
    let source = topic_to_delete(statement, engine);
    source.map_or(Ok(()), |source| check(engine, "delete", &source.format.topic))
}

/// Rejects a query that writes to a read-only topic.
pub(super) fn check_writable(engine: &Engine, topic: &str) -> ottla_sql::Result<()> {
    check(engine, "insert into", topic)
}

fn check(engine: &Engine, action: &str, topic: &str) -> ottla_sql::Result<()> {
    let read_only = TopicFilter::read_only(&engine.settings)?;
    if read_only.contains(topic) {
        refuse!(InsufficientPrivilege, "Cannot {action} read-only topic: {topic}");
    }
    Ok(())
}

/// Rejects statements on topics that the server is not authorized to read or write.
pub(super) async fn check_authorization(
    server: &Server,
    engine: &Engine,
    statements: &[Parsed],
) -> Result<(), ApiError> {
    check_operations(server, required_operations(engine, statements)).await
}

/// Rejects a topic that the server is not authorized to read.
pub(crate) async fn check_readable(server: &Server, topic: &str) -> Result<(), ApiError> {
    check_operations(server, [(topic.to_owned(), AclOperation::Read)].into()).await
}

async fn check_operations(
    server: &Server,
    needed: BTreeSet<(String, AclOperation)>,
) -> Result<(), ApiError> {
    if server.config.setting("ksql.access.validator.enable").eq_ignore_ascii_case("off") {
        return Ok(());
    }
    if needed.is_empty() {
        return Ok(());
    }
    let topics: Vec<_> = needed.iter().map(|(topic, _)| TopicRef::Name(topic.clone())).collect();
    let described = server.admin.describe_topics(&topics, PAGE_SIZE).await?;
    // Skip topics that do not exist yet, because the server will create them.
    let described = described.into_iter().filter_map(|(_, topic)| topic.ok());
    let allowed: BTreeMap<String, i32> =
        described.filter_map(|topic| Some((topic.name, topic.authorized_operations?))).collect();
    for (topic, operation) in needed {
        let is_denied =
            allowed.get(&topic).is_some_and(|operations| operations & (1 << operation.code()) == 0);
        if is_denied {
            let operation = if operation == AclOperation::Read { "Read" } else { "Write" };
            let message = format!("Authorization denied to {operation} on topic(s): [{topic}]");
            return Err(ApiError::new(FORBIDDEN_TOPIC, message));
        }
    }
    Ok(())
}

/// Returns the topics and ACL operations that the statements require.
fn required_operations(engine: &Engine, statements: &[Parsed]) -> BTreeSet<(String, AclOperation)> {
    let mut needed = BTreeSet::new();
    let mut add = |source: &str, operation| {
        if let Some(source) = engine.catalog.sources.get(source) {
            needed.insert((source.format.topic.clone(), operation));
        }
    };
    for command in statements {
        let Parsed::Statement(parsed) = command else { continue };
        let (read, written) = match &parsed.statement {
            Statement::Create(create) => (vec![&create.name[..]], None),
            Statement::CreateAs(create) => (create.query.sources().collect(), Some(&create.name)),
            Statement::InsertSelect { target, query, .. } => {
                (query.sources().collect(), Some(target))
            }
            Statement::CreateView(create) if create.is_materialized => {
                let query = engine.running.values().find(|query| query.writes == create.name);
                let reads = query.into_iter().flat_map(|query| &query.reads);
                (reads.map(String::as_str).collect(), Some(&create.name))
            }
            _ => continue,
        };
        read.into_iter().for_each(|source| add(source, AclOperation::Read));
        written.into_iter().for_each(|source| add(source, AclOperation::Write));
    }
    needed
}
