//! Fetches connectors from Kafka Connect and queries from the SQL server.

use futures_util::future::{join, join_all};
use ottla_client::{Admin, Error};
use ottla_http_client::HttpError;
use tokio::time::timeout;

use super::Sources;
use super::facts::{Facts, Gap, SkippedRecords};
use super::rules::servers::{SKIPPED_AGE_MS_MAX, is_input_gap};
use crate::services::sql::{self, Catalog};
use crate::services::{Service, ServiceError, ServiceKind, connect};
use crate::timeouts::{WAIT_TIMEOUT, with_timeout};

const CONNECTORS: &str = "connectors";
/// The group ID and status topic in Kafka's `connect-distributed.properties`.
const DEFAULT_GROUP: &str = "connect-cluster";
const DEFAULT_STATUS_TOPIC: &str = "connect-status";

/// Adds connectors and queries. Returns false if there is no worker to query.
pub(super) async fn add(admin: &Admin, sources: &Sources<'_>, facts: &mut Facts) -> bool {
    let worker = sources.services.get(ServiceKind::Connect);
    let server = sources.services.get(ServiceKind::Sql);
    let (connectors, catalog) = join(
        await_service(
            sources,
            CONNECTORS,
            worker.map(|worker| (worker, connect::connectors(worker))),
        ),
        await_service(sources, "queries", server.map(|server| (server, sql::catalog(server)))),
    )
    .await;
    let has_workers = connectors.is_some();
    match connectors {
        Some(Ok(connectors)) => facts.connectors = connectors,
        Some(Err(gap)) => facts.gaps.push(gap),
        None => {}
    }
    match catalog {
        Some(Ok(mut catalog)) => {
            if let Err(error) = add_skipped_records(admin, sources, &mut catalog, facts).await {
                // Skipped records are only informational, so failing to read them is not a fault.
                facts.gaps.push(Gap {
                    is_fault: false,
                    ..Gap::from_error("records that queries skipped", &error)
                });
            }
            facts.queries = catalog.queries;
            facts.push_queries = catalog.push_queries;
        }
        Some(Err(gap)) => facts.gaps.push(gap),
        None => {}
    }
    has_workers
}

/// Adds the connectors of the running workers that were not queried, if their status topic has its
/// default name, and otherwise records a gap. The URLs that workers advertise to their group are not
/// used, because anyone who may join a group could then direct requests to any address.
pub(super) async fn add_worker_groups(
    admin: &Admin,
    sources: &Sources<'_>,
    facts: &mut Facts,
    has_workers: bool,
) {
    let mut reads = Vec::new();
    for group in &facts.groups {
        if group.protocol != connect::CONNECT_PROTOCOL || !group.is_active() {
            continue;
        }
        let id = &group.id;
        let topic = match id.strip_suffix("-mm2") {
            Some(source) => facts.image.topic(&format!("mm2-status.{source}.internal")),
            None if has_workers => continue,
            None => facts.image.topic(DEFAULT_STATUS_TOPIC).filter(|_| id == DEFAULT_GROUP),
        };
        let Some(topic) = topic else {
            let reason =
                format!("workers are running in group {id}, but none is at a known address");
            facts.gaps.push(Gap::limit(CONNECTORS, reason));
            continue;
        };
        let read = connect::status_topic::read(admin, sources.client, topic);
        reads.push(async move { (id, with_timeout("reading the status topic", read).await) });
    }
    for (id, connectors) in join_all(reads).await {
        match connectors {
            Ok(connectors) => {
                facts.group_connectors.insert(id.clone(), connectors);
            }
            Err(error) => facts.gaps.push(Gap::limit(format!("{CONNECTORS} of group {id}"), error)),
        }
    }
}

/// Awaits a service's response. Returns `None` if the service is not configured, or if nothing is
/// listening at its default address.
async fn await_service<T>(
    sources: &Sources<'_>,
    part: &str,
    request: Option<(&Service, impl Future<Output = Result<T, ServiceError>>)>,
) -> Option<Result<T, Gap>> {
    let (service, response) = request?;
    let is_optional = sources.optional.contains(&service.kind());
    let (reason, is_fault) = match timeout(WAIT_TIMEOUT, response).await {
        Ok(Ok(response)) => return Some(Ok(response)),
        Ok(Err(ServiceError::Unavailable { source: HttpError::Connect { .. }, .. }))
            if is_optional =>
        {
            return None;
        }
        Ok(Err(error @ ServiceError::AuthenticationRequired { .. })) => {
            (error.to_string(), sources.has_credentials)
        }
        Ok(Err(error)) => (error.to_string(), true),
        Err(_) => (
            format!("{} did not respond within {} s", service.kind(), WAIT_TIMEOUT.as_secs()),
            true,
        ),
    };
    // An unrelated program may be listening at a default address.
    Some(Err(Gap {
        is_fault: is_fault && !is_optional,
        ..Gap::fault(format!("{part} at {}", service.urls()), reason)
    }))
}

async fn add_skipped_records(
    admin: &Admin,
    sources: &Sources<'_>,
    catalog: &mut Catalog,
    facts: &mut Facts,
) -> Result<(), Error> {
    if catalog.queries.is_empty() {
        return Ok(());
    }
    let entries = sql::skipped_records(admin, sources.client, catalog).await?.unwrap_or_default();
    let since_ms = facts.now_ms - SKIPPED_AGE_MS_MAX;
    for entry in entries.into_iter().filter(|entry| entry.time_ms > since_ms) {
        if is_input_gap(&entry.reason) {
            // Another server may have found the gap.
            let query = catalog.queries.iter_mut().find(|query| query.id == entry.query);
            if let Some(query) =
                query.filter(|query| query.errors.iter().all(|(_, known)| *known != entry.reason))
            {
                query.errors.push((entry.time_ms, entry.reason));
            }
            continue;
        }
        let latest = SkippedRecords { count: 0, reason: entry.reason, record: entry.record };
        facts.skipped_records.entry(entry.query).or_insert(latest).count += 1;
    }
    Ok(())
}
