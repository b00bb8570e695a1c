//! The metadata log replicas and their lag behind the active controller.

use maud::{Html, html};
use ottla_client::Uuid;
use ottla_client::admin::{QuorumInfo, QuorumReplica};
use ottla_cluster_view::format::{count, duration, pluralize};

use crate::parts::table::table;
use crate::parts::values::or_dash;
use crate::request_context::RequestContext;

/// Time without a fetch after which a replica is flagged. A healthy replica fetches twice per
/// second.
const FETCH_TIMEOUT_MS: i64 = 10_000;

pub(super) fn show(context: &RequestContext, quorum: &QuorumInfo) -> Html {
    let leader = quorum.voters.iter().find(|voter| voter.id == quorum.leader_id);
    let end = leader.map_or(quorum.high_watermark, |leader| leader.log_end_offset);
    // The timestamps come from the leader's clock.
    let now_ms = leader.and_then(|leader| leader.last_fetch_ms).unwrap_or_else(|| context.now_ms());
    let row = |replica: &QuorumReplica, role: &str| {
        let since_fetch_ms = replica.last_fetch_ms.map(|fetch_ms| now_ms - fetch_ms);
        let lag =
            (replica.log_end_offset >= 0).then(|| count((end - replica.log_end_offset).max(0)));
        let directory =
            (replica.directory_id != Uuid::ZERO).then(|| replica.directory_id.to_string());
        html! {
            tr {
                td { (replica.id) }
                td { (role) }
                td.number { (or_dash(lag)) }
                td.number {
                    @match since_fetch_ms {
                        _ if replica.id == quorum.leader_id => { "–" }
                        Some(ms) if ms < FETCH_TIMEOUT_MS => { (duration(ms)) " ago" }
                        Some(ms) => { span.bad { "silent for " (duration(ms)) } }
                        None => { span.bad { "never" } }
                    }
                }
                td.wide.mono.soft { (or_dash(directory)) }
            }
        }
    };
    let head = html! {
        th { "Node" } th { "Role" } th.number { "Lag (records)" } th.number { "Last fetch" } th.wide { "Directory id" }
    };
    let rows = html! {
        @for voter in &quorum.voters { (row(voter, if voter.id == quorum.leader_id { "leader" } else { "voter" })) }
        @for observer in &quorum.observers { (row(observer, "observer")) }
    };
    html! {
        p.facts {
            span { (pluralize(quorum.voters.len(), "voter")) }
            span { "epoch " (count(quorum.leader_epoch)) }
            span { "high watermark " (count(quorum.high_watermark)) }
        }
        (table("Quorum", head, rows))
    }
}
