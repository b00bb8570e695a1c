//! Fetches the writers and readers of a topic. An unresponsive source is reported as a gap and does
//! not affect the other sources.

use futures_util::future::join3;
use futures_util::{StreamExt as _, stream};
use ottla_client::Admin;
use ottla_http_client::HttpError;
use tokio::time::timeout;

use super::Flow;
use crate::groups;
use crate::services::connect::{self, Connector};
use crate::services::{Service, ServiceError, ServiceKind, Services, sql};
use crate::timeouts::WAIT_TIMEOUT;

/// Maximum number of concurrent requests to a worker.
const REQUESTS_MAX: usize = 8;

impl Flow {
    /// Fetches the writers and readers of a topic that the user is authorized to see.
    pub async fn fetch(admin: &Admin, services: &Services, topic: &str) -> Self {
        let (groups, connectors, catalog) = join3(
            groups::for_topic(admin, topic),
            await_response(services.get(ServiceKind::Connect).map(connectors)),
            await_response(services.get(ServiceKind::Sql).map(sql::catalog)),
        )
        .await;
        let mut gaps = Vec::new();
        let groups = or_gap(groups.map_err(|error| error.to_string()), "Groups", &mut gaps);
        for (broker, error) in &groups.failed_brokers {
            gaps.push(format!("Groups of broker {broker} are missing: {error}."));
        }
        let connectors = or_gap(connectors, "Connectors", &mut gaps);
        let catalog = or_gap(catalog, "Queries", &mut gaps);
        Self { gaps, ..Self::new(topic, groups.groups, &connectors, catalog) }
    }
}

fn or_gap<T: Default>(result: Result<T, String>, description: &str, gaps: &mut Vec<String>) -> T {
    result
        .map_err(|reason| gaps.push(format!("{description} are missing: {reason}.")))
        .unwrap_or_default()
}

/// Awaits a server's response. Returns an empty value if there is no such server.
async fn await_response<T: Default>(
    request: Option<impl Future<Output = Result<T, ServiceError>>>,
) -> Result<T, String> {
    let Some(request) = request else { return Ok(T::default()) };
    match timeout(WAIT_TIMEOUT, request).await {
        // The worker address may just be the default, and most clusters have no worker.
        Ok(Err(ServiceError::Unavailable {
            kind: ServiceKind::Connect,
            source: HttpError::Connect { .. },
        })) => Ok(T::default()),
        Ok(response) => response.map_err(|error| error.to_string()),
        Err(_) => Err("the server did not respond in time".to_owned()),
    }
}

/// Returns all connectors. If a connector's configuration lists no topics, its active topics are
/// included.
async fn connectors(service: &Service) -> Result<Vec<(Connector, Vec<String>)>, ServiceError> {
    let mut requests = Vec::new();
    for connector in connect::connectors(service).await? {
        requests.push(async move {
            let used = connect::active_topics(service, &connector).await;
            (connector, used)
        });
    }
    Ok(stream::iter(requests).buffered(REQUESTS_MAX).collect().await)
}
