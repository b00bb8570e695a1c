//! `/schemas?subject=`: one version of a subject, and its diff against another version.

use futures_util::future::{join, try_join};
use maud::{Html, html};
use ottla_client::cluster::Topics;
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::registry::diff::{self, Line};
use ottla_cluster_view::services::registry::{self, CompatibilityLevel, LEVELS, Version, naming};
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_http_client::Method;

use super::{SUBJECT, registration};
use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::parts::services::{curl, topic_links};
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

/// Form actions.
pub(super) const LEVEL: &str = "level";
pub(super) const DELETE: &str = "delete";

/// Maximum number of lines shown for a diff. Also applies to a schema, unless the URL has
/// [`ALL_LINES`].
const LINES_MAX: usize = 1000;
const ALL_LINES: &str = "all";
/// Maximum number of versions offered, newest first.
const VERSIONS_MAX: usize = 500;

pub(super) async fn show(
    context: &RequestContext,
    service: &Service,
    subject: &str,
    result: Html,
) -> PageResult {
    let (numbers, level) =
        try_join(registry::versions(service, subject), registry::level(service, subject)).await?;
    let version =
        registry::version(service, subject, context.number("version", "Version")?).await?;
    let before = numbers.iter().copied().rfind(|number| *number < version.number);
    let other = async {
        match context.number("against", "Compare with")?.or(before) {
            Some(number) => Ok(Some(registry::version(service, subject, Some(number)).await?)),
            None => Ok::<_, PageError>(None),
        }
    };
    let (other, topics) =
        join(other, context.with_deadline(topics(context, service, subject))).await;
    let other = other?;
    context.page(subject, html! {
        p.facts {
            span { (visible(&version.schema.kind)) } span { (pluralize(numbers.len(), "version")) }
            span { "compatibility " b { (visible(&level.name)) } @if !level.is_override { ", inherited" } }
        }
        (result)
        (deferred_fragment(context, "topics", "its topics", topics))
        div.bar {
            (registration::form(context, "New version", &version.schema, &numbers))
            (level_form(context, &level))
            (deletion_form(context, subject, version.number, &numbers))
        }
        @if numbers.len() > 1 { (choice(context, subject, &numbers)) }
        @if let Some(other) = &other { (changes(other, &version)) }
        h2 { "Version " (version.number) " " span.soft { "id " (version.id) } }
        (text(context, &version))
    })
}

pub(super) async fn set_level(context: &RequestContext, service: &Service) -> PageResult {
    let subject = context.text(SUBJECT);
    let level = context.text("compatibility");
    // Check that the subject exists, because an empty subject would set the global level.
    registry::versions(service, subject).await?;
    context.check_shown_state("the level", &registry::level(service, subject).await?.name)?;
    registry::set_level(service, subject, level).await?;
    let body = serde_json::json!({ "compatibility": level }).to_string();
    let command = curl(service, &Method::PUT, &registry::level_path(subject), Some(&body));
    context.redirect_with_notice(
        &context.current_url(),
        format!("The compatibility of {subject} is {level}."),
        Some(command),
    )
}

pub(super) async fn delete(context: &RequestContext, service: &Service) -> PageResult {
    let subject = context.text(SUBJECT);
    let number = context.number::<i64>("only", "Version")?;
    context.check_confirmation(subject)?;
    context.check_shown_state("the subject", &registry::versions(service, subject).await?)?;
    registry::delete(service, subject, number).await?;
    let next = match registry::versions(service, subject).await {
        Ok(_) => context.urls().subject(subject),
        Err(_) => context.urls().page(&["schemas"]),
    };
    let deleted =
        number.map_or_else(|| "all versions".to_owned(), |number| format!("version {number}"));
    let command = curl(service, &Method::DELETE, &registry::path(subject, number), None);
    context.redirect_with_notice(&next, format!("Deleted {deleted} of {subject}."), Some(command))
}

/// Renders a version's schema with links to its references.
pub(in crate::pages) fn text(context: &RequestContext, version: &Version) -> Html {
    let text = version.schema.lines();
    let end = text
        .match_indices('\n')
        .nth(LINES_MAX - 1)
        .map(|(end, _)| end)
        .filter(|_| context.parameter(ALL_LINES).is_none());
    html! {
        @for reference in &version.schema.references {
            @let subject = reference["subject"].as_str().unwrap_or_default();
            p {
                "Refers to " (link(&context.urls().subject(subject).with("version", &reference["version"]), subject))
                ", version " (reference["version"].to_string())
            }
        }
        pre data-syntax=(version.schema.syntax()) { (visible_lines(&text[..end.unwrap_or(text.len())])) }
        @if end.is_some() {
            p { a href=(context.current_url().with(ALL_LINES, "")) { "Show all " (count(text.lines().count())) " lines" } }
        }
    }
}

async fn topics(
    context: &RequestContext,
    service: &Service,
    subject: &str,
) -> Result<Html, PageError> {
    let named = naming::topics_of(service, subject).await;
    let names: Vec<&str> = named.iter().map(String::as_str).collect();
    let refreshed =
        context.admin().cluster().refresh(Topics::Named { names: &names, create: false });
    let image = with_timeout("Metadata", refreshed).await?;
    let topics: Vec<_> = named.iter().filter(|name| image.topic(name).is_some()).cloned().collect();
    Ok(html! {
        @if topics.is_empty() { p.soft { "No topic that you can see matches this subject by name or association." } }
        @else { p { "Used by " (topic_links(context, &topics, "")) } }
    })
}

fn choice(context: &RequestContext, subject: &str, numbers: &[i64]) -> Html {
    let latest = numbers.iter().rev().take(VERSIONS_MAX);
    let versions: Vec<_> = latest.map(|number| (number.to_string(), number.to_string())).collect();
    let others =
        [&[(String::new(), "the previous version".to_owned())][..], &versions[..]].concat();
    html! {
        form {
            input type="hidden" name=(SUBJECT) value=(subject);
            (context.select("Version", "version", &versions))
            (context.select("Compare with", "against", &others))
            button { "Show" }
        }
    }
}

fn changes(old: &Version, new: &Version) -> Html {
    let texts = [old, new].map(|version| version.schema.lines());
    let lines = diff::diff(&texts[0], &texts[1]);
    let added = lines.iter().filter(|line| matches!(line, Line::Added(_))).count();
    let [old_syntax, new_syntax] = [old, new].map(|version| version.schema.syntax());
    let removed = lines.iter().filter(|line| matches!(line, Line::Removed(_))).count();
    html! {
        h2 {
            "Difference from version " (old.number) " to " (new.number) " "
            span.soft { (pluralize(added, "line")) " added, " (count(removed)) " removed" }
        }
        @if lines.is_empty() { p.soft { "The schemas are the same." } } @else {
            pre.difference {
                @for line in lines.iter().take(LINES_MAX) {
                    @match line {
                        Line::Same(text) => { span data-syntax=(new_syntax) { "  " (visible_lines(text)) } },
                        Line::Removed(text) => { del data-syntax=(old_syntax) { "- " (visible_lines(text)) } },
                        Line::Added(text) => { ins data-syntax=(new_syntax) { "+ " (visible_lines(text)) } },
                        Line::Skipped(same) => { span.soft { "  … " (pluralize(*same, "line")) } },
                    }
                }
            }
        }
        @if lines.len() > LINES_MAX { p.soft { (pluralize(lines.len() - LINES_MAX, "more line")) " not shown." } }
    }
}

fn level_form(context: &RequestContext, level: &CompatibilityLevel) -> Html {
    let mut levels = LEVELS.map(|name| (name, name));
    levels.sort_by_key(|(name, _)| *name != level.name);
    context.collapsed_form(
        "Compatibility",
        LEVEL,
        html! {
            p.full {
                "BACKWARD: the new version can read records of the previous version. FORWARD: the \
                 previous version can read records of the "
                "new version. FULL: both. TRANSITIVE: checked against all earlier versions."
            }
            (context.shown_state(LEVEL, &level.name))
            (context.select("Level", "compatibility", &levels))
            button.primary { "Save" }
        },
    )
}

fn deletion_form(context: &RequestContext, subject: &str, number: i64, versions: &[i64]) -> Html {
    let options = [
        (number.to_string(), format!("Version {number}")),
        (String::new(), format!("The subject with {}", pluralize(versions.len(), "version"))),
    ];
    let fields = html! {
        (context.shown_state(DELETE, &versions))
        p.full { "Records that were written with a deleted version can still be read, because its \
             schema ID is kept." }
        fieldset.full {
            legend { "Delete" }
            @for (index, (value, label)) in options.iter().enumerate() {
                label.choice {
                    input type="radio" name="only" value=(value)
                        checked[context.parameter("only").map_or(index == 0, |given| given == value.as_str())];
                    (label)
                }
            }
        }
        (context.confirmation(subject, "Delete it"))
    };
    context.collapsed_form("Delete", DELETE, fields)
}
