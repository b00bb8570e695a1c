//! Looks up the names that no stream or table has among the topics, and infers their columns.
//!
//! An inferred source belongs to one statement. It reaches the planner through the statement's
//! [`Session`], and never enters the server's catalog or the command topic.

mod sampling;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::{Error, ErrorCode};
use ottla_sql::Engine;
use ottla_sql::engine::{TopicFilter, TopicSize};
use ottla_sql::formats::FormatKind;
use ottla_sql::parser::syntax::Query;
use ottla_sql::rules::Language;
use ottla_sql::undeclared::{InferredSource, TopicDescription, TopicName};

use crate::error::{ApiError, SERVER_ERROR};
use crate::rights::{self, Action, Rights};
use crate::server::Server;
use crate::statements::{Session, check_readable};

/// Maximum number of fields for which the topics of one statement are searched.
const SEARCHES_MAX: usize = 8;
const CLEANUP_POLICY: &str = "cleanup.policy";

/// Returns a source for each name that refers to a topic and not to a stream or table.
pub(crate) async fn infer_sources(
    server: &Server,
    session: &Session,
    names: &[&str],
) -> Result<Vec<InferredSource>, ApiError> {
    let names: Vec<_> = names.iter().map(|name| TopicName { name, is_folded: false }).collect();
    infer_sources_for(server, session, &names, Language::Postgresql).await
}

/// Like [`infer_sources`], with the types of a language.
pub(crate) async fn infer_sources_for(
    server: &Server,
    session: &Session,
    names: &[TopicName<'_>],
    language: Language,
) -> Result<Vec<InferredSource>, ApiError> {
    let metastore = server.metastore();
    let is_declared = |name: &str| {
        metastore.engine.catalog.type_name(name).is_some() || metastore.waiting.contains_key(name)
    };
    let undeclared: Vec<_> = names.iter().copied().filter(|name| !is_declared(name.name)).collect();
    if undeclared.is_empty() {
        return Ok(Vec::new());
    }
    let topics = visible_topics(server, session).await?;
    let mut engine = metastore.engine.clone();
    session.apply_to(&mut engine);
    let mut sources = Vec::new();
    for name in undeclared {
        let found = name.find(topics.keys().map(String::as_str))?;
        let Some(topic) = found else { continue };
        rights::authorize(server, session, &engine, Action::ReadTopic(topic)).await?;
        check_readable(server, topic).await?;
        let description = TopicDescription {
            name: topic.to_owned(),
            partitions: topics[topic].partitions,
            replicas: topics[topic].replicas,
            is_compacted: is_compacted(server, topic).await?,
        };
        sources.push(
            Box::pin(infer_source(server, &engine, name.name, description, language, &[])).await?,
        );
    }
    Ok(sources)
}

/// Searches the topics of a query in PostgreSQL's language for the fields that it names, but that
/// neither their samples nor its other sources have.
pub(crate) async fn find_missing_fields(
    server: &Server,
    session: &Session,
    query: &Query,
    inputs: &mut [InferredSource],
) -> Result<(), ApiError> {
    let is_sampled = |input: &InferredSource| input.source.format.value.kind == FormatKind::Json;
    let mut fields = Vec::new();
    while fields.len() < SEARCHES_MAX && inputs.iter().any(is_sampled) {
        let mut engine = server.metastore().engine.clone();
        Session { inferred: inputs.to_vec(), ..session.clone() }.apply_to(&mut engine);
        let planner = engine.clone();
        let query = query.clone();
        let missing = super::push::run_blocking(move || Ok(planner.missing_column(&query))).await?;
        let Some(field) = missing.filter(|field| !fields.contains(field)) else { break };
        fields.push(field);
        for input in inputs.iter_mut().filter(|input| is_sampled(input)) {
            let name = &input.source.name;
            let topic = input.topic.clone();
            *input =
                Box::pin(infer_source(server, &engine, name, topic, Language::Postgresql, &fields))
                    .await?;
        }
    }
    Ok(())
}

/// Returns the topics that the caller may describe.
pub(super) async fn described_topics(
    server: &Server,
    session: &Session,
) -> Result<BTreeMap<String, TopicSize>, ApiError> {
    let mut topics = server.topics().await?;
    if let Some(rights) = Rights::of(server, session)? {
        topics.retain(|topic, _| rights.may_see(topic));
    }
    Ok(topics)
}

/// Returns the topics that the caller may describe and that are not hidden.
pub(crate) async fn visible_topics(
    server: &Server,
    session: &Session,
) -> Result<BTreeMap<String, TopicSize>, ApiError> {
    let hidden = TopicFilter::hidden(&server.config.settings)
        .map_err(|error| ApiError::new(SERVER_ERROR, error.message))?;
    let mut topics = described_topics(server, session).await?;
    topics.retain(|topic, _| !hidden.contains(topic) && !is_internal(topic));
    Ok(topics)
}

/// Returns true for the brokers' own topics, which stay hidden whatever `ksql.hidden.topics` lists.
fn is_internal(topic: &str) -> bool {
    topic.starts_with("__") || topic == ottla_audit::TOPIC
}

/// Returns `None` if the server may not describe the topic's settings.
async fn is_compacted(server: &Server, topic: &str) -> Result<Option<bool>, Error> {
    match ottla_state_topic::configs(&server.admin, topic, &[CLEANUP_POLICY]).await {
        Ok(configs) => Ok(configs.get(CLEANUP_POLICY).map(|policy| policy.contains("compact"))),
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn infer_source(
    server: &Server,
    engine: &Engine,
    name: &str,
    topic: TopicDescription,
    language: Language,
    fields: &[String],
) -> Result<InferredSource, ApiError> {
    let config = super::consumer_config(server, &engine.client_config())?;
    let sample = sampling::read_sample(config, &topic.name, fields).await?;
    let schemas = Arc::clone(&engine.schemas);
    let name = name.to_owned();
    super::push::run_blocking(move || {
        InferredSource::new(&name, &topic, sample, &*schemas, language).map_err(|error| {
            let message = format!("Cannot infer the columns of topic '{}': {error}", topic.name);
            ottla_sql::Error::new(message)
        })
    })
    .await
}
