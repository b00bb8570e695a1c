//! `/`: problems that need attention, followed by traffic and brokers.

mod findings;
mod traffic;

use futures_util::future::join3;
use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::balancing::Balancing;
use ottla_cluster_view::health::{Gap, Health, Sources};
use ottla_cluster_view::services::{Service, ServiceKind, registry};
use ottla_cluster_view::timeouts::{WAIT_TIMEOUT, controller_client, with_timeout};
use tokio::time::timeout;

use super::brokers::balancing;
use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::request_context::{PageResult, RequestContext};

/// The default for `ottla.console.connect.url`. It is not an error if no worker is running there.
const DEFAULT_WORKER_URL: &str = "http://localhost:8083";
/// Refresh interval while the page is visible.
const REFRESH_SECONDS: u32 = 15;

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let part = deferred_fragment(
        context,
        "health",
        "the brokers",
        context.with_deadline(overview(context)).await,
    );
    context.page("Overview", html! { div #overview data-refresh=(REFRESH_SECONDS) { (part) } })
}

async fn overview(context: &RequestContext) -> Result<Html, PageError> {
    let (health, balancer, outage) =
        join3(check_health(context), fetch_balancing(context), registry_outage(context)).await;
    let mut health = health?;
    health.facts.gaps.extend(outage);
    let growth = traffic::growth(context, &health.facts).await;
    Ok(html! {
        p.facts { @for phrase in health.facts.summary() { span { (phrase) } } }
        (findings::findings(context, &health))
        @if let Some(balancer) = &balancer { (balancing::summary(context, balancer)) }
        (traffic::charts(&health.facts))
        (traffic::nodes(context, &health.facts))
        (growth)
    })
}

/// Ignores failures, because the health check reports missing permissions and controllers.
async fn fetch_balancing(context: &RequestContext) -> Option<Balancing> {
    let authorized = AuthorizedOperations::for_cluster(context.admin());
    if !with_timeout("DescribeCluster", authorized).await.ok()?.may_allow(AclOperation::Describe) {
        return None;
    }
    Balancing::fetch(&controller_client(context.admin()).await).await.ok()?
}

/// Checks the registry for every user, because records with a schema depend on it.
async fn registry_outage(context: &RequestContext) -> Option<Gap> {
    let service = context.registry_for_records()?;
    let reason = match timeout(WAIT_TIMEOUT, registry::check_available(&service)).await {
        Ok(result) => result.err()?.to_string(),
        Err(_) => format!("{} did not respond within {} s", service.kind(), WAIT_TIMEOUT.as_secs()),
    };
    Some(Gap::fault(format_args!("schemas at {}", service.urls()), reason))
}

async fn check_health(context: &RequestContext) -> Result<Health, PageError> {
    let known = |kind| context.config().services.get(kind).map(Service::urls);
    let is_default = known(ServiceKind::Connect).is_some_and(|urls| urls == DEFAULT_WORKER_URL);
    let optional = if is_default { vec![ServiceKind::Connect] } else { Vec::new() };
    let services = timeout(WAIT_TIMEOUT, context.services()).await.unwrap_or_default();
    let sources = Sources {
        client: context.client(),
        services: &services,
        optional: &optional,
        has_credentials: false,
    };
    let mut health =
        Health::check(context.admin(), &sources).await?.masked(&context.config().masks);
    for (kind, part) in [(ServiceKind::Connect, "connectors"), (ServiceKind::Sql, "queries")] {
        if known(kind).is_some() && services.get(kind).is_none() && !optional.contains(&kind) {
            health.facts.gaps.push(Gap::limit(
                part,
                format_args!("{kind} is unavailable or not accessible to this user"),
            ));
        }
    }
    Ok(health)
}
