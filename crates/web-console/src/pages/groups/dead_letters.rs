//! A share group's dead-letter topic, with a preview of its redrive.
//!
//! The form carries the end offsets that the preview saw, and a redrive stops at those offsets. So
//! submitting the same form again sends nothing, even if the records have failed again since.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::join;
use maud::{Html, html};
use ottla_client::Uuid;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{count, join_truncated, pluralize};
use ottla_cluster_view::groups::Group;
use ottla_cluster_view::queues::redrive::{Counts, Mode, Redrive, Scope, compaction_warnings};
use ottla_cluster_view::queues::{DEAD_LETTER_TOPIC, dead_letter_topic, describe_topic};
use ottla_cluster_view::text::visible;
use tokio::time::{Instant, timeout, timeout_at};

use super::changes::command;
use super::queue::{self, DEAD_LETTERS, SETTINGS, TAB, tab_url};
use crate::error::{PageError, sentence};
use crate::parts::layout::deferred_fragment;
use crate::parts::table::table;
use crate::parts::values::{link, time};
use crate::redrives::{State, separate_client};
use crate::request_context::{PageResult, RequestContext};

pub(super) const REDRIVE: &str = "redrive";

/// The parameter that names the dead-letter topic, like the tool's `--topic`.
const TOPIC: &str = "topic";
/// The form fields that hold the rest of the previewed scope.
const TOPIC_ID: &str = "topic-id";
const ENDS: &str = "ends";

/// Time after which a preview shows what it has counted so far.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(8);
/// Time after which a submission leaves its redrive running in the background.
const RESULT_TIMEOUT: Duration = Duration::from_secs(10);
const REFRESH_SECONDS: u8 = 2;

pub(super) async fn show(context: &RequestContext, group: &Group) -> PageResult {
    let topic = match context.text(TOPIC).trim() {
        "" => dead_letter_topic(context.admin(), &group.id).await,
        topic => Ok(Some(topic.to_owned())),
    };
    let content = match topic {
        Ok(Some(topic)) => topic_section(context, group, &topic).await,
        Ok(None) => html! {
            p.empty {
                "The group has no dead-letter topic, so records that are rejected or reach the delivery \
                 limit are dropped. Set " code { (DEAD_LETTER_TOPIC) } " in "
                a href=(tab_url(context, group, SETTINGS)) { "its settings" } "."
            }
        },
        Err(error) => html! { (PageError::from(error)) },
    };
    queue::page(
        context,
        group,
        html! {
            (content)
            details.action {
                summary { "Use another topic" }
                form {
                    input type="hidden" name="id" value=(group.id);
                    input type="hidden" name=(TAB) value=(DEAD_LETTERS);
                    p.full { "Choose another topic if the group used to write its dead-letter records there." }
                    (context.field("Dead-letter topic", TOPIC, ""))
                    button { "Preview" }
                }
            }
        },
    )
}

pub(super) async fn redrive(context: &RequestContext, group: &Group) -> PageResult {
    if !group.authorized_operations.may_allow(AclOperation::Read) {
        return Err(PageError::forbidden("Nothing was sent: a redrive needs Read on the group."));
    }
    let scope = submitted_scope(context).await?;
    let arguments = ["--redrive", "--topic", &scope.topic, "--execute"].map(str::to_owned);
    let mut state = context.console.redrives.start(&context.session, &group.id, scope)?;
    let finished = state.wait_for(|state| !matches!(state, State::Running(_)));
    // The state shows whether the redrive finished in time.
    drop(timeout(RESULT_TIMEOUT, finished).await);
    let state = state.borrow().clone();
    let result = match state {
        State::Running(_) => {
            "The redrive has started. It continues if you leave this page, until your session ends."
                .to_owned()
        }
        State::Finished { counts, .. } if counts == Counts::default() => {
            "Nothing was sent: these records have already been redriven.".to_owned()
        }
        State::Finished { counts, .. } => format!("The redrive {}.", outcome(counts)),
        State::Failed { error, .. } => return Err(error),
    };
    let command = command(context, group, &arguments);
    context.redirect_with_notice(&context.current_url(), result, Some(command))
}

/// Returns the scope that the user confirmed, if the topic still has those offsets.
async fn submitted_scope(context: &RequestContext) -> Result<Scope, PageError> {
    let outdated = || {
        PageError::invalid_input("Nothing was sent: the form does not match the dead-letter topic.")
            .hint("Review the records again.")
    };
    let ends: Result<Vec<i64>, _> = context.text(ENDS).split(',').map(str::parse).collect();
    let ends = ends.map_err(|_| outdated())?;
    let current = Scope::current(context.admin(), context.text(TOPIC).trim()).await?;
    let is_within_topic = current.topic_id.to_string() == context.text(TOPIC_ID)
        && ends.len() <= current.ends.len()
        && ends.iter().zip(&current.ends).all(|(end, current_end)| end <= current_end);
    if is_within_topic { Ok(Scope { ends, ..current }) } else { Err(outdated()) }
}

async fn topic_section(context: &RequestContext, group: &Group, topic: &str) -> Html {
    let is_configured = context.text(TOPIC).trim().is_empty();
    let run = context.console.redrives.latest(&group.id);
    let is_running = matches!(run, Some((_, State::Running(_))));
    let warning = queue::unusable_topic_warning(context, if is_configured { topic } else { "" });
    let pending = context.with_deadline(pending_records(context, group, topic, run));
    let (warning, pending) = join(warning, pending).await;
    html! {
        (warning)
        p {
            @if is_configured { "Records that are rejected or reach the delivery limit are written to " }
            @else { "This page looks for the group's dead-letter records in " }
            (link(&context.urls().topic(topic), topic)) "."
        }
        h2 { "Records to redrive" }
        div #redrive data-refresh=[is_running.then_some(REFRESH_SECONDS)] {
            (deferred_fragment(context, "preview", "the dead-letter records", pending))
        }
    }
}

/// Renders the group's latest redrive from this topic, and a preview unless a redrive is running.
async fn pending_records(
    context: &RequestContext,
    group: &Group,
    topic: &str,
    run: Option<(Uuid, State)>,
) -> Result<Html, PageError> {
    let described = describe_topic(context.admin(), topic).await?;
    if !AuthorizedOperations(described.authorized_operations).may_allow(AclOperation::Read) {
        return Ok(
            html! { p.soft { "Counting and redriving these records needs Read on " (visible(topic)) "." } },
        );
    }
    let is_running = matches!(run, Some((_, State::Running(_))));
    let run = run.filter(|(topic_id, _)| *topic_id == described.topic_id);
    let preview = if is_running { None } else { Some(preview(context, group, topic).await) };
    Ok(html! {
        @if let Some((_, state)) = run.as_ref().filter(|_| context.error.is_none()) { (last_run(state)) }
        @match preview {
            Some(Ok(preview)) => { (preview) }
            Some(Err(error)) => { (error) }
            None => { @if run.is_none() { p { "A redrive of this group from another topic is running." } } }
        }
    })
}

fn last_run(state: &State) -> Html {
    html! {
        @match state {
            State::Running(counts) => { p { b { "A redrive is running." } " It has " (outcome(*counts)) " so far." } }
            State::Finished { counts, at_ms } => {
                @if *counts != Counts::default() {
                    p.soft { "The last redrive from this console, at " (time(*at_ms)) ", " (outcome(*counts)) "." }
                }
            }
            State::Failed { error, at_ms } => { p.bad { "The last redrive failed at " (time(*at_ms)) "." } (error) }
        }
    }
}

fn outcome(Counts { sent, skipped }: Counts) -> String {
    let skipped =
        if skipped > 0 { format!(" and skipped {}", count(skipped)) } else { String::new() };
    format!("sent {}{skipped}", pluralize(sent, "record"))
}

/// Counts the records that a redrive would send, like the tool's `--dry-run`.
async fn preview(context: &RequestContext, group: &Group, topic: &str) -> Result<Html, PageError> {
    let _permit = context.console.record_pages.acquire().await;
    let deadline = Instant::now() + PREVIEW_TIMEOUT;
    let admin = separate_client(&context.session)?;
    let opening = async {
        let scope = Scope::current(&admin, topic).await?;
        let dry_run = Redrive::open(&admin, &group.id, &scope, Mode::DryRun).await?;
        Ok::<_, PageError>((scope, dry_run))
    };
    let (scope, mut dry_run) = timeout_at(deadline, opening).await.map_err(|_| {
        let message =
            "The offsets of the dead-letter topic or of earlier redrives are unavailable.";
        PageError::new(StatusCode::SERVICE_UNAVAILABLE, message)
            .hint("Reload the page in a moment.")
    })??;
    while !dry_run.is_done() {
        let Ok(step) = timeout_at(deadline, dry_run.step()).await else { break };
        step?;
    }
    if dry_run.is_done() && dry_run.counts_by_partition().is_empty() {
        return Ok(html! { p.empty { "There are no new dead-letter records for this group." } });
    }
    let denied = unwritable_topics(context, dry_run.destinations()).await?;
    let warnings = compaction_warnings(&admin, dry_run.destinations()).await;
    Ok(html! {
        (counts_table(context, &dry_run))
        @for warning in &warnings { p.warn { (visible(&sentence(warning))) } }
        @if !group.authorized_operations.may_allow(AclOperation::Read) { p.soft { "A redrive needs Read on the group." } }
        @else if !denied.is_empty() { p.soft { "A redrive needs Write on " (join_truncated(&denied, 10)) "." } }
        @else { (confirmation(context, &scope, &dry_run)) }
    })
}

/// Returns the topics on which the user lacks Write.
async fn unwritable_topics(
    context: &RequestContext,
    topics: BTreeSet<&str>,
) -> Result<Vec<String>, PageError> {
    let mut denied = Vec::new();
    for topic in topics {
        let described = describe_topic(context.admin(), topic).await?;
        if !AuthorizedOperations(described.authorized_operations).may_allow(AclOperation::Write) {
            denied.push(described.name);
        }
    }
    Ok(denied)
}

fn counts_table(context: &RequestContext, dry_run: &Redrive) -> Html {
    let partitions: Vec<_> = dry_run.counts_by_partition().iter().collect();
    let (shown, pager) = context.paged(&partitions);
    let head = html! {
        th { "Original topic" } th.number { "Partition" } th.number { "To send" } th.number { "To skip" }
    };
    let rows = html! {
        @for (key, counts) in shown {
            tr {
                td.name { (link(&context.urls().topic(&key.topic), &key.topic)) }
                td.number { (key.partition) }
                td.number { (count(counts.sent)) }
                td.number.warn[counts.skipped > 0] { (count(counts.skipped)) }
            }
        }
    };
    html! {
        @if !shown.is_empty() { (table("Records to redrive", head, rows)) (pager) }
        @if !dry_run.is_done() {
            p.warn { "The preview did not reach the end of the topic in time. A redrive also sends the remaining records." }
        }
        @if dry_run.total().skipped > 0 {
            p.soft {
                "A record is skipped if its original has been deleted and the dead-letter record has no \
                 copy, if its transaction was aborted, or if the group does not read its partition."
            }
        }
    }
}

fn confirmation(context: &RequestContext, scope: &Scope, dry_run: &Redrive) -> Html {
    let ends: Vec<String> = scope.ends.iter().map(i64::to_string).collect();
    let bound = if dry_run.is_done() { "" } else { "at least " };
    let Counts { sent, skipped } = dry_run.total();
    let sends = sent > 0 || !dry_run.is_done();
    context.collapsed_form(
        "Redrive",
        REDRIVE,
        html! {
            input type="hidden" name=(TOPIC) value=(scope.topic);
            input type="hidden" name=(TOPIC_ID) value=(scope.topic_id);
            input type="hidden" name=(ENDS) value=(ends.join(","));
            @if sends {
                p.full {
                    "This appends the records to their original partitions as new records, so "
                    b { "every group that consumes those topics receives them again" }
                    ". They also stay in the dead-letter topic. It cannot be undone."
                }
            }
            @if skipped > 0 { p.full { "Skipped records are marked as done, so later redrives do not offer them again." } }
            @if sends { button.primary { "Send " (bound) (pluralize(sent, "record")) } }
            @else { button.danger { "Skip " (pluralize(skipped, "record")) } }
        },
    )
}
