//! Previews and starts a broker drain or a reassignment of a topic's partitions.
//!
//! The plan is recomputed when it is started. If the placement has changed so that the plan differs
//! from the preview, the request is rejected.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use maud::{Html, html};
use ottla_client::TopicPartition;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{bytes, pluralize};
use ottla_cluster_view::moves::{
    self, Broker, BrokerState, Placement, Plan, ReassignmentError, format_names, throttle,
};
use ottla_cluster_view::timeouts::with_timeout;

use super::{ids, reassignments};
use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::parts::table::table;
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

pub(super) const DRAIN: &str = "drain";
pub(super) const MOVE: &str = "move";
/// Form field with the digest of the previewed plan.
const PLAN_DIGEST: &str = "shown";

pub(super) async fn drain_preview(
    context: &RequestContext,
    id: i32,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    let (placement, plan) = plan_drain(context, id).await?;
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
            p { a href=(context.urls().page(&["brokers"])) { "Already in progress: " (pluralize(leaving, "move")) } }
        }
        (preview(context, &plan, authorized, DRAIN, &format!("Drain broker {id}")))
    })
}

pub(super) async fn drain(context: &RequestContext, id: i32) -> PageResult {
    let rate = rate(context)?;
    let (placement, plan) = plan_drain(context, id).await?;
    let mut result = start(context, &placement, &plan, rate).await?;
    if placement.brokers.get(&id).is_some_and(Broker::is_responsive) {
        result += &match with_timeout(
            "IncrementalAlterConfigs",
            moves::cordon(context.admin(), id, true),
        )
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
    context.redirect_with_notice(
        &context.urls().page(&["brokers"]),
        result,
        Some(context.command("cluster drain", &options)),
    )
}

pub(super) async fn show_topic(
    context: &RequestContext,
    topic: &str,
    authorized: AuthorizedOperations,
) -> PageResult {
    context.check_writable()?;
    let placement = Placement::read_metadata(context.admin()).await?;
    let partitions = partitions_of(&placement, topic)?;
    let live: Vec<i32> = placement
        .brokers
        .values()
        .filter(|broker| broker.state == BrokerState::Live)
        .map(|broker| broker.node.id)
        .collect();
    let holders: BTreeSet<i32> =
        partitions.iter().flat_map(|key| &placement.partitions[key].replicas).copied().collect();
    let plan = match context.parameter("brokers") {
        Some(_) => deferred_fragment(
            context,
            "plan",
            "the plan",
            context.with_deadline(topic_preview(context, topic, authorized)).await,
        ),
        None => html! {},
    };
    context.page(&format!("Move partitions of {topic}"), html! {
        p.facts {
            span { (link(&context.urls().page(&["topics", topic, "partitions"]), &pluralize(partitions.len(), "partition"))) }
            span { "on broker" @if holders.len() > 1 { "s" } " " (format_names(&holders)) }
        }
        @if context.may_change(authorized, AclOperation::Alter) {
            p { "The partitions are spread evenly across the brokers that you list, with replicas \
                 in different racks where possible." }
            form {
                input type="hidden" name="topic" value=(topic);
                (context.field("Partitions: 0, 4-7; empty for all", "partitions", ""))
                (context.field("Brokers", "brokers", &ids(&live)))
                button { "Preview" }
            }
            (plan)
        } @else { p.empty { "Moving partitions needs Alter on the cluster." } }
    })
}

pub(super) async fn move_topic(context: &RequestContext, topic: &str) -> PageResult {
    let rate = rate(context)?;
    let (placement, plan) = plan_topic(context, topic).await?;
    let result = start(context, &placement, &plan, rate).await?;
    let rate = rate.map(|rate| rate.to_string());
    let mut options = vec!["--execute", "--additional"];
    options.extend(rate.iter().flat_map(|rate| ["--throttle", rate.as_str()]));
    let assignments: Vec<_> =
        plan.moves.iter().map(|item| (&item.partition, &item.to[..])).collect();
    context.redirect_with_notice(
        &context.urls().page(&["brokers"]),
        result,
        reassignments::command(context, &options, &assignments),
    )
}

async fn topic_preview(
    context: &RequestContext,
    topic: &str,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    let (_, plan) = plan_topic(context, topic).await?;
    Ok(html! {
        @if plan.is_empty() && plan.leaderless.is_empty() {
            p.empty { "Nothing has to move: the partitions are spread over these brokers already." }
        }
        (preview(context, &plan, authorized, MOVE, "Move"))
    })
}

async fn plan_drain(context: &RequestContext, id: i32) -> Result<(Placement, Plan), PageError> {
    let placement = Placement::read(context.admin()).await?;
    let hidden = placement.hidden_topics(context.admin(), id).await?;
    let plan = if hidden.is_empty() {
        Plan::drain(&placement, id)
    } else {
        Err(ReassignmentError::Hidden(hidden))
    };
    Ok((placement, plan?))
}

async fn plan_topic(context: &RequestContext, topic: &str) -> Result<(Placement, Plan), PageError> {
    let placement = Placement::read(context.admin()).await?;
    let mut partitions = partitions_of(&placement, topic)?;
    let chosen = numbers(context.text("partitions"), "Partitions")?;
    if !chosen.is_empty() {
        partitions = chosen.into_iter().map(|index| TopicPartition::new(topic, index)).collect();
    }
    let brokers = numbers(context.text("brokers"), "Brokers")?;
    let plan = Plan::spread(&placement, &partitions, &brokers)?;
    Ok((placement, plan))
}

/// Starts a plan and returns a confirmation message.
async fn start(
    context: &RequestContext,
    placement: &Placement,
    plan: &Plan,
    rate: Option<i64>,
) -> Result<String, PageError> {
    if plan.is_empty() {
        return Err(PageError::invalid_input("Nothing was started: there is no replica to move."));
    }
    if context.parameter(PLAN_DIGEST).is_some_and(|shown| shown != digest(plan)) {
        return Err(PageError::invalid_input(
            "Nothing was started: the plan has changed. Review it again.",
        ));
    }
    moves::start(context.admin(), placement, plan, rate).await?;
    if rate.is_some() {
        reassignments::remove_throttle_at_end(context);
    }
    let rate_text = rate.map(|rate| format!(", at {}/s", bytes(rate))).unwrap_or_default();
    Ok(format!(
        "Started {} with {}{rate_text}.",
        pluralize(plan.moves.len(), "move"),
        bytes(plan.bytes())
    ))
}

/// Renders a plan's moves, its warnings, and the form that starts it.
fn preview(
    context: &RequestContext,
    plan: &Plan,
    authorized: AuthorizedOperations,
    action: &str,
    button: &str,
) -> Html {
    let losing_racks = plan.moves.iter().filter(|item| item.loses_rack).map(|item| &item.partition);
    let warnings = [
        (
            "These partitions will span fewer racks, because no broker is available in another rack",
            format_names(losing_racks),
        ),
        ("These partitions have no leader and cannot move", format_names(&plan.leaderless)),
        (
            "These partitions are moving to this broker, and their moves will be canceled",
            format_names(&plan.cancelled),
        ),
        (
            "Drain again after the current moves of these partitions have finished",
            format_names(&plan.awaited),
        ),
    ];
    let (shown, pager) = context.paged(&plan.moves);
    let head = html! { th { "Partition" } th { "From" } th { "To" } th.number { "To copy" } };
    let rows = html! {
        @for item in shown {
            tr {
                td.name { (item.partition.to_string()) } td { (ids(&item.from)) } td { (ids(&item.to)) }
                td.number { (bytes(item.bytes)) }
            }
        }
    };
    let fields = html! {
        @if context.may_change(authorized, AclOperation::AlterConfigs) {
            (context.field("Throttle per second, such as 50MB; empty for none", "throttle", ""))
        }
        input type="hidden" name=(PLAN_DIGEST) value=(digest(plan));
        button.primary { (button) }
    };
    html! {
        @for (warning, names) in &warnings { @if !names.is_empty() { p.warn { (warning) ": " (names) "." } } }
        @if !plan.is_empty() {
            h2 { (pluralize(plan.moves.len(), "move")) ", " (bytes(plan.bytes())) " to copy" }
            @if context.may_change(authorized, AclOperation::Alter) { (context.form(&context.current_url(), action, fields)) }
            (table("Planned moves", head, rows))
            (pager)
        }
    }
}

/// Hashes a plan's partitions and brokers. Sizes are excluded because they change constantly.
fn digest(plan: &Plan) -> String {
    let mut hasher = DefaultHasher::new();
    plan.cancelled.hash(&mut hasher);
    for item in &plan.moves {
        (&item.partition, &item.from, &item.to).hash(&mut hasher);
    }
    hasher.finish().to_string()
}

fn partitions_of(
    placement: &Placement,
    topic: &str,
) -> Result<BTreeSet<TopicPartition>, PageError> {
    let all: BTreeSet<TopicPartition> =
        placement.partitions.keys().filter(|key| &*key.topic == topic).cloned().collect();
    let unknown =
        || PageError::not_found(format!("There is no topic {topic} that you may describe."));
    if all.is_empty() { Err(unknown()) } else { Ok(all) }
}

fn rate(context: &RequestContext) -> Result<Option<i64>, PageError> {
    let text = context.text("throttle").trim();
    let invalid =
        || PageError::invalid_input(format!("Throttle: {text} is not a valid rate, such as 50MB."));
    (!text.is_empty()).then(|| throttle::rate(text).ok_or_else(invalid)).transpose()
}

/// Parses a list such as `0, 4-7`. `label` is the field name for error messages.
fn numbers(text: &str, label: &str) -> Result<BTreeSet<i32>, PageError> {
    const NUMBERS_MAX: usize = 100_000;
    let mut numbers = BTreeSet::new();
    let mut remaining = NUMBERS_MAX;
    for item in text.split([',', ' ']).filter(|item| !item.is_empty()) {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        match (first.parse::<i32>(), last.parse::<i32>()) {
            (Ok(first), Ok(last))
                if first <= last && (last.abs_diff(first) as usize) < remaining =>
            {
                remaining -= last.abs_diff(first) as usize + 1;
                numbers.extend(first..=last);
            }
            _ => {
                return Err(PageError::invalid_input(format!(
                    "{label}: {item} is not a valid number or range."
                )));
            }
        }
    }
    Ok(numbers)
}

impl From<ReassignmentError> for PageError {
    fn from(error: ReassignmentError) -> Self {
        let hint = error.hint().replace('`', "");
        Self::invalid_input(format!("Cannot move replicas: {error}."))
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
        for invalid in ["a", "-1", "3-1", "1-", "0-2147483647"] {
            assert_eq!(read(invalid), None, "{invalid}");
        }
    }
}
