//! Actions on an inactive group: previewing and resetting offsets, deleting offsets, and deleting
//! the group.

use std::collections::BTreeSet;

use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::format::{format_timestamp, pluralize};
use ottla_cluster_view::groups::reset::{self, ResetPlan, ResetTarget};
use ottla_cluster_view::groups::{Group, GroupKind, Position};

use super::group::page;
use crate::error::PageError;
use crate::request_context::{PageResult, RequestContext};

const RESET: &str = "reset";
const DELETE_OFFSETS: &str = "delete-offsets";
const DELETE: &str = "delete";

/// Radio button values and labels.
const RESET_TARGETS: [(&str, &str); 4] =
    [("oldest", "Oldest"), ("newest", "Newest"), ("time", "Time"), ("offset", "Offset")];

/// Renders the forms that the user is authorized to submit.
pub(super) async fn forms(
    context: &RequestContext,
    group: &Group,
    preview: Option<&ResetPlan>,
) -> Html {
    if !context.is_writable() {
        return html! {};
    }
    let with_offset = group.positions.iter().filter(|position| position.committed.is_some());
    let topics: BTreeSet<&str> = with_offset.map(|position| &*position.partition.topic).collect();
    let preview = match preview {
        Some(plan) => effect(plan),
        None => first_preview(context, group).await,
    };
    let may_read = group.authorized_operations.may_allow(AclOperation::Read);
    let may_delete = context.may_change(group.authorized_operations, AclOperation::Delete);
    let deletion = html! {
        p.full { "This deletes the group and its offsets. A consumer that joins later starts according \
             to " (reset_setting(group)) "." }
        (context.confirmation(&group.id, "Delete the group"))
    };
    html! {
        @if may_read && !topics.is_empty() {
            h2 { "Reset offsets" }
            div.reset { (context.form(&context.current_url(), RESET, reset_fields(context, group, &topics, &preview))) }
        }
        @if may_delete && !group.is_active() {
            div.bar {
                @if !topics.is_empty() {
                    (context.collapsed_form("Delete offsets", DELETE_OFFSETS, offsets_fields(context, group, &topics)))
                }
                (context.collapsed_form("Delete", DELETE, deletion))
            }
        }
    }
}

fn reset_fields(
    context: &RequestContext,
    group: &Group,
    topics: &BTreeSet<&str>,
    preview: &str,
) -> Html {
    let options: Vec<_> =
        [("", "All topics")].into_iter().chain(topics.iter().map(|name| (*name, *name))).collect();
    html! {
        fieldset {
            legend { "Reset to" }
            @for (value, name) in RESET_TARGETS {
                label.choice {
                    input type="radio" name="to" value=(value) checked[context.text("to") == value] required;
                    (name)
                }
            }
        }
        label.field.of-time {
            span { "Date and time in UTC" }
            input name="time" value=(context.text("time")) placeholder="2026-03-01 14:30"
                autocomplete="off";
        }
        div.of-offset { (context.field("Next offset to read", "offset", "")) }
        (context.select("Topic", "topic", &options))
        (context.field("Partitions, such as 0,2; empty for all", "partitions", ""))
        // Pressing Enter in a field triggers the first button.
        button name="preview" value="" { "Preview" }
        button.primary disabled[group.is_active()] { "Reset offsets" }
        p.preview.soft role="status" data-preview=[context.request.is_post.then_some("to time offset topic partitions")] { (preview) }
        @if group.is_active() { p.preview { (active_members_message(group)) } }
    }
}

fn offsets_fields(context: &RequestContext, group: &Group, topics: &BTreeSet<&str>) -> Html {
    let options: Vec<_> = topics.iter().map(|name| (*name, *name)).collect();
    html! {
        p.full { "This deletes the group's offsets for a topic. A consumer that reads the topic later \
             starts according to " (reset_setting(group)) "." }
        (context.select("Offsets in", "offsets-topic", &options))
        (context.confirmation(&group.id, "Delete the offsets"))
    }
}

/// Describes the effects of Oldest and Newest, which need no further input.
async fn first_preview(context: &RequestContext, group: &Group) -> String {
    let positions = reset::scope(context.admin(), group, None).await;
    let oldest = reset::plan(context.admin(), &positions, ResetTarget::Oldest).await;
    match oldest.ok().zip(reset::plan(context.admin(), &positions, ResetTarget::Newest).await.ok())
    {
        Some((oldest, newest)) => format!(
            "In all topics, Oldest reads {} again, and Newest skips {}.",
            pluralize(oldest.reprocessed, "record"),
            pluralize(newest.skipped, "record")
        ),
        None => "The leader of a partition does not answer.".to_owned(),
    }
}

fn effect(plan: &ResetPlan) -> String {
    let reprocessed = pluralize(plan.reprocessed, "record");
    let skipped = pluralize(plan.skipped, "record");
    let bound = if plan.is_upper_bound { "up to " } else { "" };
    format!(
        "{}: {bound}{reprocessed} to read again, {bound}{skipped} skipped.",
        pluralize(plan.offsets.len(), "partition")
    )
}

fn active_members_message(group: &Group) -> String {
    let members = match group.members.len() {
        0 => "members".to_owned(),
        members => pluralize(members, "member"),
    };
    format!(
        "The group has {members}. Stop its consumers first: Kafka rejects this change while a \
         group is active."
    )
}

pub(super) async fn submit(context: &RequestContext, group: &Group) -> PageResult {
    match context.action() {
        RESET if context.parameter("preview").is_some() => {
            page(context, group, Some(&plan_reset(context, group).await?.1)).await
        }
        RESET | DELETE_OFFSETS | DELETE if group.is_active() => {
            Err(PageError::invalid_input(active_members_message(group)))
        }
        RESET => reset(context, group).await,
        DELETE_OFFSETS => delete_offsets(context, group).await,
        DELETE => delete(context, group).await,
        _ => Err(PageError::unknown_action()),
    }
}

async fn plan_reset(
    context: &RequestContext,
    group: &Group,
) -> Result<(ResetTarget, ResetPlan), PageError> {
    let target = match context.text("to") {
        "oldest" => ResetTarget::Oldest,
        "newest" => ResetTarget::Newest,
        "time" => ResetTarget::parse_time(context.text("time"))
            .ok_or_else(|| PageError::invalid_input("Enter a time such as 2026-03-01 14:30."))?,
        "offset" => {
            let offset = context.number("offset", "Offset")?.filter(|offset| *offset >= 0);
            ResetTarget::Offset(
                offset
                    .ok_or_else(|| PageError::invalid_input("Enter an offset of 0 or greater."))?,
            )
        }
        _ => return Err(PageError::invalid_input("Choose what to reset the offsets to.")),
    };
    let topic = Some(context.text("topic")).filter(|topic| !topic.is_empty());
    let positions = select_positions(
        reset::scope(context.admin(), group, topic).await,
        context.text("partitions"),
    )?;
    Ok((target, reset::plan(context.admin(), &positions, target).await?))
}

/// Returns the positions in the listed partitions, or all positions if the list is empty.
fn select_positions(
    mut positions: Vec<Position>,
    numbers: &str,
) -> Result<Vec<Position>, PageError> {
    let mut requested = BTreeSet::new();
    for number in numbers.split([',', ' ']).filter(|number| !number.is_empty()) {
        let exists =
            |index: &i32| positions.iter().any(|position| position.partition.partition == *index);
        let index = number.parse().ok().filter(exists);
        requested.insert(index.ok_or_else(|| {
            PageError::invalid_input(format!("Partitions: there is no partition {number}."))
        })?);
    }
    positions.retain(|position| {
        requested.is_empty() || requested.contains(&position.partition.partition)
    });
    if positions.is_empty() {
        return Err(PageError::invalid_input("The group has no offsets there."));
    }
    Ok(positions)
}

async fn reset(context: &RequestContext, group: &Group) -> PageResult {
    let (target, plan) = plan_reset(context, group).await?;
    reset::apply(context.admin(), group, &plan).await?;
    let mut arguments = vec!["--reset-offsets".to_owned()];
    let option = topic_option(group);
    // The tool's `--all-topics` would omit the partitions without a committed offset.
    for same in plan.offsets.chunk_by(|left, right| left.0.topic == right.0.topic) {
        let mut selection = same[0].0.topic.to_string();
        if !context.text("partitions").trim().is_empty() {
            let indexes: Vec<String> =
                same.iter().map(|(key, _)| key.partition.to_string()).collect();
            selection += &format!(":{}", indexes.join(","));
        }
        arguments.extend([format!("--{option}"), selection]);
    }
    arguments.extend(match target {
        ResetTarget::Oldest => vec!["--to-earliest".to_owned()],
        ResetTarget::Newest => vec!["--to-latest".to_owned()],
        ResetTarget::Time(time_ms) => {
            vec!["--to-datetime".to_owned(), format_timestamp(time_ms).unwrap_or_default()]
        }
        ResetTarget::Offset(offset) => vec!["--to-offset".to_owned(), offset.to_string()],
    });
    arguments.push("--execute".to_owned());
    let result = format!("Reset the offsets of {}", effect(&plan));
    context.redirect_with_notice(
        &context.urls().group(&group.id),
        result,
        Some(command(context, group, &arguments)),
    )
}

async fn delete_offsets(context: &RequestContext, group: &Group) -> PageResult {
    let topic = context.text("offsets-topic");
    if !group.positions.iter().any(|position| *position.partition.topic == *topic) {
        return Err(PageError::invalid_input("The group has no offsets there."));
    }
    context.check_confirmation(&group.id)?;
    reset::delete_offsets(context.admin(), group, topic).await?;
    let arguments =
        ["--delete-offsets".to_owned(), format!("--{}", topic_option(group)), topic.to_owned()];
    let result = format!("Deleted the offsets of {} in {topic}.", group.id);
    context.redirect_with_notice(
        &context.urls().group(&group.id),
        result,
        Some(command(context, group, &arguments)),
    )
}

async fn delete(context: &RequestContext, group: &Group) -> PageResult {
    context.check_confirmation(&group.id)?;
    for (_, deleted) in context.admin().delete_groups(std::slice::from_ref(&group.id)).await? {
        deleted?;
    }
    context.console.redrives.forget(&group.id);
    let command = command(context, group, &["--delete".to_owned()]);
    context.redirect_with_notice(
        &context.urls().page(&["groups"]),
        format!("Deleted the group {}.", group.id),
        Some(command),
    )
}

fn reset_setting(group: &Group) -> &'static str {
    if group.kind == GroupKind::Share { "share.auto.offset.reset" } else { "auto.offset.reset" }
}

fn topic_option(group: &Group) -> &'static str {
    if group.kind == GroupKind::Streams { "input-topic" } else { "topic" }
}

pub(super) fn command(context: &RequestContext, group: &Group, arguments: &[String]) -> String {
    // The `=` keeps an ID that starts with a dash from being parsed as an option.
    let named = format!("--group={}", group.id);
    let words: Vec<&str> = arguments.iter().chain([&named]).map(String::as_str).collect();
    context.command(group.kind.subcommand(), &words)
}
