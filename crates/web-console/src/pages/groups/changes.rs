//! Actions on an inactive group: previewing and resetting offsets, deleting offsets, and deleting
//! the group.

use std::collections::BTreeSet;

use maud::{Markup, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::figures::{counted, moment};
use ottla_cluster_view::groups::reset::{self, Place, Plan};
use ottla_cluster_view::groups::{Group, GroupKind, Position};

use super::group::page;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const RESET: &str = "reset";
const DELETE_OFFSETS: &str = "delete-offsets";
const DELETE: &str = "delete";

/// Values and labels of the radio buttons.
const PLACES: [(&str, &str); 4] =
    [("oldest", "Oldest"), ("newest", "Newest"), ("time", "Time"), ("offset", "Offset")];

/// Renders the forms that the user is authorized to submit.
pub(super) async fn forms(visit: &Visit, group: &Group, preview: Option<&Plan>) -> Markup {
    let with_offset = group.positions.iter().filter(|position| position.committed.is_some());
    let topics: BTreeSet<&str> = with_offset.map(|position| &*position.partition.topic).collect();
    let preview = match preview {
        Some(plan) => effect(plan),
        None => first_preview(visit, group).await,
    };
    let may_read = group.rights.offers(AclOperation::Read);
    let may_delete = group.rights.offers(AclOperation::Delete);
    let deletion = html! {
        p.full { "This deletes the group and its offsets. A consumer that joins later starts according \
             to auto.offset.reset." }
        (visit.confirmation(&group.id, "Delete the group"))
    };
    html! {
        @if may_read && !topics.is_empty() {
            h2 { "Reset offsets" }
            div.reset { (visit.form(&visit.here(), RESET, reset_fields(visit, group, &topics, &preview))) }
        }
        @if may_delete && !group.is_active() {
            div.bar {
                @if !topics.is_empty() {
                    (visit.folded_form("Delete offsets", DELETE_OFFSETS, offsets_fields(visit, group, &topics)))
                }
                (visit.folded_form("Delete", DELETE, deletion))
            }
        }
    }
}

fn reset_fields(visit: &Visit, group: &Group, topics: &BTreeSet<&str>, preview: &str) -> Markup {
    let options: Vec<_> =
        [("", "All topics")].into_iter().chain(topics.iter().map(|name| (*name, *name))).collect();
    html! {
        fieldset {
            legend { "Reset to" }
            @for (value, name) in PLACES {
                label.choice {
                    input type="radio" name="to" value=(value) checked[visit.text("to") == value] required;
                    (name)
                }
            }
        }
        label.field.of-time {
            span { "Date and time" }
            input name="time" value=(visit.text("time")) placeholder="2026-03-01 14:30"
                autocomplete="off" data-local-time;
        }
        div.of-offset { (visit.field("Next offset to read", "offset", "")) }
        (visit.select("Topic", "topic", &options))
        (visit.field("Partitions, such as 0,2; empty for all", "partitions", ""))
        // Pressing Enter in a field triggers the first button.
        button name="preview" value="" { "Preview" }
        button.primary disabled[group.is_active()] { "Reset offsets" }
        p.preview.soft role="status" { (preview) }
        @if group.is_active() { p.preview { (has_members(group)) } }
    }
}

fn offsets_fields(visit: &Visit, group: &Group, topics: &BTreeSet<&str>) -> Markup {
    let options: Vec<_> = topics.iter().map(|name| (*name, *name)).collect();
    html! {
        p.full { "This deletes the group's offsets for a topic. A consumer that reads the topic later \
             starts according to auto.offset.reset." }
        (visit.select("Offsets in", "offsets-topic", &options))
        (visit.confirmation(&group.id, "Delete the offsets"))
    }
}

/// Describes the effects of Oldest and Newest, which need no further input.
async fn first_preview(visit: &Visit, group: &Group) -> String {
    let positions = reset::scope(visit.admin(), group, None).await;
    let oldest = reset::plan(visit.admin(), &positions, Place::Oldest).await;
    match oldest.ok().zip(reset::plan(visit.admin(), &positions, Place::Newest).await.ok()) {
        Some((oldest, newest)) => format!(
            "In all topics, Oldest reads {} again, and Newest skips {}.",
            counted(oldest.again, "record"),
            counted(newest.skipped, "record")
        ),
        None => "The leader of a partition does not answer.".to_owned(),
    }
}

fn effect(plan: &Plan) -> String {
    let again = counted(plan.again, "record");
    let skipped = counted(plan.skipped, "record");
    format!(
        "{}: {again} to read again, {skipped} skipped.",
        counted(plan.offsets.len(), "partition")
    )
}

fn has_members(group: &Group) -> String {
    let members = match group.members.len() {
        0 => "members".to_owned(),
        members => counted(members, "member"),
    };
    format!(
        "The group has {members}. Stop its consumers first: Kafka rejects this change while a \
         group is active."
    )
}

pub(super) async fn change(visit: &Visit, group: &Group) -> Answer {
    match visit.action() {
        RESET if visit.given("preview").is_some() => {
            page(visit, group, Some(&planned(visit, group).await?.1)).await
        }
        RESET | DELETE_OFFSETS | DELETE if group.is_active() => {
            Err(Refusal::mistake(has_members(group)))
        }
        RESET => reset(visit, group).await,
        DELETE_OFFSETS => delete_offsets(visit, group).await,
        DELETE => delete(visit, group).await,
        _ => Err(Refusal::no_action()),
    }
}

async fn planned(visit: &Visit, group: &Group) -> Result<(Place, Plan), Refusal> {
    let place = match visit.text("to") {
        "oldest" => Place::Oldest,
        "newest" => Place::Newest,
        "time" => Place::at(visit.text("time"))
            .ok_or_else(|| Refusal::mistake("Enter a time such as 2026-03-01 14:30."))?,
        "offset" => {
            let offset = visit.number("offset", "Offset")?.filter(|offset| *offset >= 0);
            Place::Offset(
                offset.ok_or_else(|| Refusal::mistake("Enter an offset of 0 or greater."))?,
            )
        }
        _ => return Err(Refusal::mistake("Choose what to reset the offsets to.")),
    };
    let topic = Some(visit.text("topic")).filter(|topic| !topic.is_empty());
    let positions =
        chosen(reset::scope(visit.admin(), group, topic).await, visit.text("partitions"))?;
    Ok((place, reset::plan(visit.admin(), &positions, place).await?))
}

/// Returns the positions in the listed partitions, or all positions if the list is empty.
fn chosen(mut positions: Vec<Position>, numbers: &str) -> Result<Vec<Position>, Refusal> {
    let mut wanted = BTreeSet::new();
    for number in numbers.split([',', ' ']).filter(|number| !number.is_empty()) {
        let is_there =
            |index: &i32| positions.iter().any(|position| position.partition.partition == *index);
        let index = number.parse().ok().filter(is_there);
        wanted.insert(index.ok_or_else(|| {
            Refusal::mistake(format!("Partitions: there is no partition {number}."))
        })?);
    }
    positions
        .retain(|position| wanted.is_empty() || wanted.contains(&position.partition.partition));
    if positions.is_empty() {
        return Err(Refusal::mistake("The group has no offsets there."));
    }
    Ok(positions)
}

async fn reset(visit: &Visit, group: &Group) -> Answer {
    let (place, plan) = planned(visit, group).await?;
    reset::apply(visit.admin(), group, &plan).await?;
    let mut arguments = vec!["--reset-offsets".to_owned()];
    let option = topic_option(group);
    match (visit.text("topic"), visit.text("partitions").trim()) {
        ("", "") => arguments.push(format!("--all-{option}s")),
        (topic, "") => arguments.extend([format!("--{option}"), topic.to_owned()]),
        _ => {
            for same in plan.offsets.chunk_by(|left, right| left.0.topic == right.0.topic) {
                let indexes: Vec<String> =
                    same.iter().map(|(key, _)| key.partition.to_string()).collect();
                arguments.extend([
                    format!("--{option}"),
                    format!("{}:{}", same[0].0.topic, indexes.join(",")),
                ]);
            }
        }
    }
    arguments.extend(match place {
        Place::Oldest => vec!["--to-earliest".to_owned()],
        Place::Newest => vec!["--to-latest".to_owned()],
        Place::Time(time_ms) => {
            vec!["--to-datetime".to_owned(), moment(time_ms).unwrap_or_default()]
        }
        Place::Offset(offset) => vec!["--to-offset".to_owned(), offset.to_string()],
    });
    arguments.push("--execute".to_owned());
    let result = format!("Reset the offsets of {}", effect(&plan));
    visit.done(&visit.to().group(&group.id), result, Some(command(visit, group, &arguments)))
}

async fn delete_offsets(visit: &Visit, group: &Group) -> Answer {
    let topic = visit.text("offsets-topic");
    if !group.positions.iter().any(|position| *position.partition.topic == *topic) {
        return Err(Refusal::mistake("The group has no offsets there."));
    }
    visit.confirmed(&group.id)?;
    reset::delete_offsets(visit.admin(), group, topic).await?;
    let arguments =
        ["--delete-offsets".to_owned(), format!("--{}", topic_option(group)), topic.to_owned()];
    let result = format!("Deleted the offsets of {} in {topic}.", group.id);
    visit.done(&visit.to().group(&group.id), result, Some(command(visit, group, &arguments)))
}

async fn delete(visit: &Visit, group: &Group) -> Answer {
    visit.confirmed(&group.id)?;
    for (_, deleted) in visit.admin().delete_groups(std::slice::from_ref(&group.id)).await? {
        deleted?;
    }
    let command = command(visit, group, &["--delete".to_owned()]);
    visit.done(
        &visit.to().page(&["groups"]),
        format!("Deleted the group {}.", group.id),
        Some(command),
    )
}

fn topic_option(group: &Group) -> &'static str {
    if group.kind == GroupKind::Streams { "input-topic" } else { "topic" }
}

fn command(visit: &Visit, group: &Group, arguments: &[String]) -> String {
    // The `=` keeps an ID that starts with a dash from being parsed as an option.
    let named = format!("--group={}", group.id);
    let words: Vec<&str> = arguments.iter().chain([&named]).map(String::as_str).collect();
    visit.command(group.kind.verb(), &words)
}
