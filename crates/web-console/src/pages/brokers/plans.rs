//! Previews and starts a broker drain or a reassignment of a topic's partitions.
//!
//! Starting recomputes the plan. If the placement has changed so that the plan differs from the
//! preview, the request is rejected.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use maud::{Markup, html};
use ottla_client::TopicPartition;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::figures::{bytes, counted};
use ottla_cluster_view::moves::{
    self, Broker, BrokerState, Placement, Plan, ReassignmentError, some_of, throttle,
};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::timeouts::within;

use super::{ids, under_way};
use crate::parts::layout::later;
use crate::parts::table::table;
use crate::parts::values::link;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const DRAIN: &str = "drain";
pub(super) const MOVE: &str = "move";
/// Form field with the digest of the previewed plan.
const SHOWN: &str = "shown";

pub(super) async fn drain_preview(
    visit: &Visit,
    id: i32,
    rights: Rights,
) -> Result<Markup, Refusal> {
    let (placement, plan) = plan_drain(visit, id).await?;
    let leaving =
        placement.moving().filter(|(_, partition)| partition.removing.contains(&id)).count();
    Ok(html! {
        p {
            "Draining cordons this broker and moves each of its replicas to the broker with \
             the fewest replicas, preferring a "
            "rack that has no other replica of the partition."
        }
        @if placement.on_broker(id).next().is_none() { p.empty { "This broker holds no replica." } }
        @if leaving > 0 {
            p { a href=(visit.to().page(&["brokers"])) { "Already in progress: " (counted(leaving, "move")) } }
        }
        (preview(visit, &plan, rights, DRAIN, &format!("Drain broker {id}")))
    })
}

pub(super) async fn drain(visit: &Visit, id: i32) -> Answer {
    let rate = rate(visit)?;
    let (placement, plan) = plan_drain(visit, id).await?;
    let mut result = start(visit, &placement, &plan, rate).await?;
    if placement.brokers.get(&id).is_some_and(Broker::answers) {
        result += &match within("IncrementalAlterConfigs", moves::cordon(visit.admin(), id, true))
            .await
        {
            Ok(()) => format!(" Broker {id} is cordoned."),
            Err(error) => {
                format!(" Broker {id} is not cordoned and may receive new replicas: {error}")
            }
        };
    }
    let id = id.to_string();
    let rate = rate.map(|rate| rate.to_string());
    let mut options = vec!["--id", &id];
    options.extend(rate.iter().flat_map(|rate| ["--throttle", rate.as_str()]));
    visit.done(
        &visit.to().page(&["brokers"]),
        result,
        Some(visit.command("cluster drain", &options)),
    )
}

pub(super) async fn show_topic(visit: &Visit, topic: &str, rights: Rights) -> Answer {
    let placement = Placement::outline(visit.admin()).await?;
    let partitions = partitions_of(&placement, topic)?;
    let live: Vec<i32> = placement
        .brokers
        .values()
        .filter(|broker| broker.state == BrokerState::Live)
        .map(|broker| broker.node.id)
        .collect();
    let holders: BTreeSet<i32> =
        partitions.iter().flat_map(|key| &placement.partitions[key].replicas).copied().collect();
    let plan = match visit.given("brokers") {
        Some(_) => later(
            visit,
            "plan",
            "the plan",
            visit.in_time(topic_preview(visit, topic, rights)).await,
        ),
        None => html! {},
    };
    visit.page(&format!("Move partitions of {topic}"), html! {
        p.facts {
            span { (link(&visit.to().page(&["topics", topic, "partitions"]), &counted(partitions.len(), "partition"))) }
            span { "on broker" @if holders.len() > 1 { "s" } " " (some_of(&holders)) }
        }
        @if rights.offers(AclOperation::Alter) {
            p { "The partitions are spread evenly across the brokers that you list, with replicas \
                 in different racks where possible." }
            form {
                input type="hidden" name="topic" value=(topic);
                (visit.field("Partitions: 0, 4-7; empty for all", "partitions", ""))
                (visit.field("Brokers", "brokers", &ids(&live)))
                button { "Preview" }
            }
            (plan)
        } @else { p.empty { "Moving partitions needs Alter on the cluster." } }
    })
}

pub(super) async fn move_topic(visit: &Visit, topic: &str) -> Answer {
    let rate = rate(visit)?;
    let (placement, plan) = plan_topic(visit, topic).await?;
    let result = start(visit, &placement, &plan, rate).await?;
    let rate = rate.map(|rate| rate.to_string());
    let mut options = vec!["--execute", "--additional"];
    options.extend(rate.iter().flat_map(|rate| ["--throttle", rate.as_str()]));
    let assignments: Vec<_> = plan.moves.iter().map(|one| (&one.partition, &one.to[..])).collect();
    visit.done(
        &visit.to().page(&["brokers"]),
        result,
        under_way::command(visit, &options, &assignments),
    )
}

async fn topic_preview(visit: &Visit, topic: &str, rights: Rights) -> Result<Markup, Refusal> {
    let (_, plan) = plan_topic(visit, topic).await?;
    Ok(html! {
        @if plan.is_empty() && plan.leaderless.is_empty() {
            p.empty { "Nothing has to move: the partitions are spread over these brokers already." }
        }
        (preview(visit, &plan, rights, MOVE, "Move"))
    })
}

async fn plan_drain(visit: &Visit, id: i32) -> Result<(Placement, Plan), Refusal> {
    let placement = Placement::read(visit.admin()).await?;
    let hidden = placement.hidden_topics(visit.admin(), id).await?;
    let plan = if hidden.is_empty() {
        Plan::drain(&placement, id)
    } else {
        Err(ReassignmentError::Hidden(hidden))
    };
    Ok((placement, plan?))
}

async fn plan_topic(visit: &Visit, topic: &str) -> Result<(Placement, Plan), Refusal> {
    let placement = Placement::read(visit.admin()).await?;
    let mut partitions = partitions_of(&placement, topic)?;
    let chosen = numbers(visit.text("partitions"), "Partitions")?;
    if !chosen.is_empty() {
        partitions = chosen.into_iter().map(|index| TopicPartition::new(topic, index)).collect();
    }
    let brokers = numbers(visit.text("brokers"), "Brokers")?;
    let plan = Plan::spread(&placement, &partitions, &brokers)?;
    Ok((placement, plan))
}

/// Starts a plan and returns a confirmation message.
async fn start(
    visit: &Visit,
    placement: &Placement,
    plan: &Plan,
    rate: Option<i64>,
) -> Result<String, Refusal> {
    if plan.is_empty() {
        return Err(Refusal::mistake("Nothing was started: there is no replica to move."));
    }
    if visit.given(SHOWN).is_some_and(|shown| shown != digest(plan)) {
        return Err(Refusal::mistake(
            "Nothing was started: the plan has changed. Review it again.",
        ));
    }
    moves::start(visit.admin(), placement, plan, rate).await?;
    if rate.is_some() {
        under_way::remove_throttle_at_end(visit);
    }
    let pace = rate.map(|rate| format!(", at {}/s", bytes(rate))).unwrap_or_default();
    Ok(format!("Started {} with {}{pace}.", counted(plan.moves.len(), "move"), bytes(plan.bytes())))
}

/// Renders a plan's moves, its warnings, and the form that starts it.
fn preview(visit: &Visit, plan: &Plan, rights: Rights, action: &str, button: &str) -> Markup {
    let closer = plan.moves.iter().filter(|one| one.loses_rack).map(|one| &one.partition);
    let warnings = [
        (
            "These partitions will span fewer racks, because no broker is available in another rack",
            some_of(closer),
        ),
        ("These partitions have no leader and cannot move", some_of(&plan.leaderless)),
        (
            "These partitions are moving to this broker, and their moves will be canceled",
            some_of(&plan.cancelled),
        ),
        (
            "Drain again after the current moves of these partitions have finished",
            some_of(&plan.awaited),
        ),
    ];
    let (shown, pager) = visit.paged(&plan.moves);
    let head = html! { th { "Partition" } th { "From" } th { "To" } th.number { "To copy" } };
    let rows = html! {
        @for one in shown {
            tr {
                td.name { (one.partition.to_string()) } td { (ids(&one.from)) } td { (ids(&one.to)) }
                td.number { (bytes(one.bytes)) }
            }
        }
    };
    let fields = html! {
        @if rights.offers(AclOperation::AlterConfigs) {
            (visit.field("Throttle per second, such as 50MB; empty for none", "throttle", ""))
        }
        input type="hidden" name=(SHOWN) value=(digest(plan));
        button.primary { (button) }
    };
    html! {
        @for (warning, names) in &warnings { @if !names.is_empty() { p.warn { (warning) ": " (names) "." } } }
        @if !plan.is_empty() {
            h2 { (counted(plan.moves.len(), "move")) ", " (bytes(plan.bytes())) " to copy" }
            @if rights.offers(AclOperation::Alter) { (visit.form(&visit.here(), action, fields)) }
            (table("Planned moves", head, rows))
            (pager)
        }
    }
}

/// Hashes a plan's partitions and brokers. Sizes are excluded because they change constantly.
fn digest(plan: &Plan) -> String {
    let mut hasher = DefaultHasher::new();
    plan.cancelled.hash(&mut hasher);
    for one in &plan.moves {
        (&one.partition, &one.from, &one.to).hash(&mut hasher);
    }
    hasher.finish().to_string()
}

fn partitions_of(placement: &Placement, topic: &str) -> Result<BTreeSet<TopicPartition>, Refusal> {
    let all: BTreeSet<TopicPartition> =
        placement.partitions.keys().filter(|key| &*key.topic == topic).cloned().collect();
    let unknown =
        || Refusal::not_found(format!("There is no topic {topic} that you may describe."));
    if all.is_empty() { Err(unknown()) } else { Ok(all) }
}

fn rate(visit: &Visit) -> Result<Option<i64>, Refusal> {
    let text = visit.text("throttle").trim();
    let mistake =
        || Refusal::mistake(format!("Throttle: {text} is not a valid rate, such as 50MB."));
    (!text.is_empty()).then(|| throttle::rate(text).ok_or_else(mistake)).transpose()
}

/// Parses a list such as `0, 4-7`. `label` is the field name for error messages.
fn numbers(text: &str, label: &str) -> Result<BTreeSet<i32>, Refusal> {
    const NUMBERS_MAX: usize = 100_000;
    let mut numbers = BTreeSet::new();
    let mut room = NUMBERS_MAX;
    for item in text.split([',', ' ']).filter(|item| !item.is_empty()) {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        match (first.parse::<i32>(), last.parse::<i32>()) {
            (Ok(first), Ok(last)) if first <= last && (last.abs_diff(first) as usize) < room => {
                room -= last.abs_diff(first) as usize + 1;
                numbers.extend(first..=last);
            }
            _ => {
                return Err(Refusal::mistake(format!(
                    "{label}: {item} is not a valid number or range."
                )));
            }
        }
    }
    Ok(numbers)
}

impl From<ReassignmentError> for Refusal {
    fn from(obstacle: ReassignmentError) -> Self {
        let hint = obstacle.hint().replace('`', "");
        Self::mistake(format!("Cannot move replicas: {obstacle}."))
            .hint(format!("Next step: {hint}."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_have_numbers_and_bounded_ranges() {
        let read = |text| numbers(text, "Partitions").ok().map(Vec::from_iter);
        assert_eq!(read(" 7,0, 4-5 4"), Some(vec![0, 4, 5, 7]));
        assert_eq!(read(""), Some(Vec::new()));
        for wrong in ["a", "-1", "3-1", "1-", "0-2147483647"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
