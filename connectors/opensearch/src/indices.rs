//! Creates missing indices, data streams and mappings.
//!
//! The first schema seen defines the mapping. As in the Java connectors, fields added by later
//! schemas are left to the server, whose dynamic mapping settings decide whether to accept them.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Schema;
use ottla_connect_api::json::Json;
use ottla_connectors_common::outbound::AttemptError;
use ottla_http_client::{Method, Response, StatusCode, escaped};

use crate::cluster::Cluster;
use crate::config::SinkConfig;
use crate::document::{DocumentBuilder, TIMESTAMP};
use crate::keys::Vendor;
use crate::mapping::{properties, unmapped};
use crate::origins::TOPIC_IDS;
use crate::response::error_in;

/// The maximum number of cached targets. Time-based routing creates new targets indefinitely.
const KNOWN_TARGETS_MAX: usize = 1000;
/// The priority of the templates that Aiven's sink creates.
const TEMPLATE_PRIORITY: i64 = 200;

/// Targets known to exist.
#[derive(Debug, Default)]
pub struct Indices {
    /// Each target, with its mapping once that has been checked for a schema.
    known: BTreeMap<String, Option<Json>>,
}

impl Indices {
    /// Prepares a target for documents with the given schema. Returns whether it has read the
    /// mapping, on which the documents depend.
    ///
    /// # Errors
    /// Fails if the server is unavailable or rejects a request, or if a required target does not
    /// exist.
    pub async fn prepare(
        &mut self,
        cluster: &mut Cluster,
        config: &SinkConfig,
        name: &str,
        schema: Option<&Schema>,
    ) -> Result<bool, AttemptError> {
        if self.known.get(name).is_some_and(|mapping| mapping.is_some() || schema.is_none()) {
            return Ok(false);
        }
        let mut found = mappings(cluster, name).await?;
        let mut is_new = false;
        if found.is_none() && config.targets.are_created() {
            is_new = create(cluster, config, name).await?;
            // A template may have added a mapping.
            found = mappings(cluster, name).await?;
        }
        let mut found = found.ok_or_else(|| missing(name))?;
        let adds_fields = config.targets.is_stream || (is_new && config.vendor == Vendor::Aiven);
        if let Some(schema) = schema.filter(|_| adds_fields || !has_mapping(&found)) {
            put_mapping(cluster, config, name, schema, newest_mapping(&found)).await?;
            found = mappings(cluster, name).await?.ok_or_else(|| missing(name))?;
        }
        self.known.insert(name.to_owned(), schema.map(|_| newest_mapping(&found).clone()));
        Ok(schema.is_some())
    }

    /// Returns the mapping of a target that was prepared for a schema, and otherwise null.
    pub fn mapping(&self, name: &str) -> &Json {
        self.known.get(name).and_then(Option::as_ref).unwrap_or(&Json::Null)
    }

    /// Bounds the size of the cache. It must not be called during a batch.
    pub fn trim(&mut self) {
        if self.known.len() >= KNOWN_TARGETS_MAX {
            self.known.clear();
        }
    }

    /// Evicts a target that may have been deleted, so that it is checked again.
    pub fn forget(&mut self, name: &str) {
        self.known.remove(name);
    }
}

/// Fetches the mappings of a target's indices, or returns `None` if the target does not exist.
///
/// # Errors
/// Fails if the server is unavailable or rejects the request.
pub async fn mappings(cluster: &mut Cluster, name: &str) -> Result<Option<Json>, AttemptError> {
    let response = cluster.send(Method::GET, &mapping_path(name), String::new()).await?;
    match response.status() {
        StatusCode::NOT_FOUND => Ok(None),
        status if status.is_success() => Ok(Some(json_of(&response))),
        _ => Err(cluster.failure(&response)),
    }
}

pub fn mapping_path(name: &str) -> String {
    format!("/{}/_mapping", escaped(name))
}

/// Builds the error for a missing target. It is retriable because a server that is still starting
/// reports no indices.
pub fn missing(name: &str) -> ConnectError {
    ConnectError::retriable(format!("the server has no index, data stream or alias '{name}'"))
}

/// Parses a response body, or returns null if it is not JSON.
pub fn json_of(response: &Response<Bytes>) -> Json {
    Json::parse(response.body()).unwrap_or(Json::Null)
}

/// Returns the mapping of the index with the last name, which receives the documents after a rollover.
fn newest_mapping(indices: &Json) -> &Json {
    let newest = indices.members().iter().max_by_key(|(index_name, _)| index_name);
    newest.and_then(|(_, index)| index.get("mappings")).unwrap_or(&Json::Null)
}

/// Returns whether any index has a mapping, apart from the sink's own list of topic IDs.
fn has_mapping(indices: &Json) -> bool {
    let is_own = |(name, part): &(String, Json)| {
        name == "_meta" && matches!(part.members(), [(member, _)] if member == TOPIC_IDS)
    };
    let mut mappings = indices.members().iter().filter_map(|(_, index)| index.get("mappings"));
    mappings.any(|mapping| !mapping.members().iter().all(is_own))
}

/// Creates an index or data stream. Returns `false` if it already exists.
async fn create(
    cluster: &mut Cluster,
    config: &SinkConfig,
    name: &str,
) -> Result<bool, AttemptError> {
    if config.targets.is_stream && config.vendor == Vendor::Aiven {
        create_template(cluster, config, name).await?;
    }
    let kind = if config.targets.is_stream { "/_data_stream" } else { "" };
    let path = format!("{kind}/{}", escaped(name));
    let response = cluster.send(Method::PUT, &path, String::new()).await?;
    if response.status().is_success() {
        tracing::info!(connector = config.connector, name, "index or data stream created");
        return Ok(true);
    }
    match error_in(&json_of(&response)) {
        // Another task created it first.
        Some(("resource_already_exists_exception", _)) => Ok(false),
        _ => Err(response_error(cluster, &response)),
    }
}

async fn create_template(
    cluster: &mut Cluster,
    config: &SinkConfig,
    stream: &str,
) -> Result<(), AttemptError> {
    let configured = config
        .settings
        .text("data.streams.existing.index.template.name")
        .filter(|name| !name.is_empty());
    let name = configured
        .map_or_else(|| format!("{stream}-connector-data-stream-template"), str::to_owned);
    let path = format!("/_index_template/{}", escaped(&name));
    let mut response = cluster.send(Method::GET, &path, String::new()).await?;
    if response.status() == StatusCode::NOT_FOUND {
        let field = Json::object([("name", timestamp_field(config).into())]);
        let template = Json::object([
            ("index_patterns", Json::Array(vec![stream.into()])),
            ("priority", TEMPLATE_PRIORITY.into()),
            ("data_stream", Json::object([("timestamp_field", field)])),
        ]);
        // During startup, a server can report an existing template as missing. That template must
        // not be overwritten.
        let path = format!("{path}?create=true");
        response = cluster.send(Method::PUT, &path, template.to_string()).await?;
    }
    match error_in(&json_of(&response)) {
        _ if response.status().is_success() => Ok(()),
        Some((_, reason)) if reason.ends_with("already exists") => Ok(()),
        _ => Err(response_error(cluster, &response)),
    }
}

async fn put_mapping(
    cluster: &mut Cluster,
    config: &SinkConfig,
    name: &str,
    schema: &Schema,
    existing: &Json,
) -> Result<(), AttemptError> {
    let mut fields = unmapped(&properties(&DocumentBuilder::new(config), schema), existing);
    // A data stream's timestamp field is always a date, regardless of its type in the schema.
    fields.retain(|(name, _)| !config.targets.is_stream || name != timestamp_field(config));
    if fields.is_empty() {
        return Ok(());
    }
    let mapping = Json::object([("properties", Json::Object(fields))]).to_string();
    let response = cluster.send(Method::PUT, &mapping_path(name), mapping).await?;
    match error_in(&json_of(&response)) {
        _ if response.status().is_success() => Ok(()),
        // The schema may come from a single bad record, so let the server accept or reject each
        // document.
        Some((_, reason)) if response.status() == StatusCode::BAD_REQUEST => {
            ottla_connect_warnings::warn(
                &format!("mapping of {name}"),
                format_args!("'{name}' keeps its own mapping and rejected the schema's: {reason}"),
            );
            Ok(())
        }
        _ => Err(response_error(cluster, &response)),
    }
}

fn timestamp_field(config: &SinkConfig) -> &str {
    // Confluent's setting of this name is a list of source fields, so it reads as `None` here.
    config.settings.text("data.stream.timestamp.field").unwrap_or(TIMESTAMP)
}

/// Converts an error response to a failure, which is retriable if the cluster is temporarily
/// read-only.
pub fn response_error(cluster: &Cluster, response: &Response<Bytes>) -> AttemptError {
    match error_in(&json_of(response)) {
        Some(("cluster_block_exception" | "index_create_block_exception", reason)) => {
            ConnectError::retriable(reason).into()
        }
        _ => cluster.failure(response),
    }
}
