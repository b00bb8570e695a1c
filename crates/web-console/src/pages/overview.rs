//! `/`: problems that need attention, followed by traffic and brokers.

mod findings;
mod traffic;

use maud::{Markup, html};
use ottla_cluster_view::health::{Gap, Health, Sources};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_cluster_view::timeouts::WAIT_TIMEOUT;
use tokio::time::timeout;

use crate::parts::layout::later;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// The default of `ottla.console.connect.url`. It is not an error if no worker is running there.
const USUAL_WORKER: &str = "http://localhost:8083";
/// Refresh interval while the page is visible.
const REFRESH_SECONDS: u32 = 15;

pub(super) async fn show(visit: &Visit) -> Answer {
    let part = later(visit, "health", "the brokers", visit.in_time(overview(visit)).await);
    visit.page("Overview", html! { div #overview data-refresh=(REFRESH_SECONDS) { (part) } })
}

async fn overview(visit: &Visit) -> Result<Markup, Refusal> {
    let health = look(visit).await?;
    let growth = traffic::growth(visit, &health.facts).await;
    Ok(html! {
        p.facts { @for phrase in health.facts.summary() { span { (phrase) } } }
        (findings::findings(visit, &health))
        (traffic::charts(&health.facts))
        (traffic::nodes(visit, &health.facts))
        (growth)
    })
}

async fn look(visit: &Visit) -> Result<Health, Refusal> {
    let known = |kind| visit.config().services.get(kind).map(Service::urls);
    let is_usual = known(ServiceKind::Connect).is_some_and(|urls| urls == USUAL_WORKER);
    let optional = if is_usual { vec![ServiceKind::Connect] } else { Vec::new() };
    let services = timeout(WAIT_TIMEOUT, visit.services()).await.unwrap_or_default();
    let sources = Sources {
        client: visit.client(),
        services: &services,
        optional: &optional,
        has_logins: false,
    };
    let mut health = Health::look(visit.admin(), &sources).await?;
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
