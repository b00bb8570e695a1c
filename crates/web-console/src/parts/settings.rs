//! The settings of a topic, share group or broker: values, descriptions, sources, and a form that
//! applies only the changed settings.

use maud::{Html, html};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource,
};
use ottla_cluster_view::format::{bytes, duration};
use ottla_cluster_view::settings::{Setting, describe, entries, is_override};
use ottla_cluster_view::text::visible;

use super::form::wait_until_visible;
use super::table::table;
use crate::error::PageError;
use crate::request_context::{PageResult, RequestContext};

/// The form action.
pub(crate) const SAVE: &str = "save";
/// Field name prefixes for the submitted value and for the value that the form originally showed.
const SUBMITTED_PREFIX: &str = "value.";
const ORIGINAL_PREFIX: &str = "shown.";
/// ID of the element whose rows the search box hides.
const ROWS: &str = "setting-rows";

/// Renders all of a resource's settings. See [`render`].
pub(crate) async fn show(
    context: &RequestContext,
    resource: &ConfigResource,
    is_editable: bool,
) -> Result<Html, PageError> {
    Ok(render(context, &describe(context.admin(), resource).await?, is_editable))
}

/// Renders settings with a search box. If `is_editable`, each writable setting gets an input.
pub(crate) fn render(context: &RequestContext, settings: &[Setting], is_editable: bool) -> Html {
    let (overridden, inherited): (Vec<_>, Vec<_>) =
        settings.iter().partition(|setting| is_override(setting.entry.source));
    let (common, other): (Vec<_>, Vec<_>) =
        inherited.into_iter().partition(|setting| setting.is_common);
    let groups = [
        ("Overridden settings", &overridden),
        ("Common settings", &common),
        ("Other settings", &other),
    ];
    let has_match = settings.iter().any(|setting| matches_filter(context, setting));
    let sections = html! {
        div.settings id=(ROWS) {
            @if other.len() == settings.len() { section { (setting_table(context, "Configuration", &other, is_editable)) } } @else {
                @for (title, settings) in groups {
                    @if !settings.is_empty() { section { h2 { (title) } (setting_table(context, title, settings, is_editable)) } }
                }
            }
            div role="status" { p.empty hidden[has_match] { "No setting matches the filter." } }
        }
    };
    let fields = html! {
        div.bar.sticky {
            button.primary { "Save" }
            span.soft { "Only values that you change are sent. Clear a field to restore the default." }
        }
        (sections)
    };
    html! {
        div.bar { (context.row_filter_box("Filter settings", ROWS, &["id", "show"])) }
        @if is_editable { div.block-form { (context.form(&context.current_url(), SAVE, fields)) } }
        @else { (sections) }
    }
}

/// Applies the changed fields and reports the new values.
pub(crate) async fn save(context: &RequestContext, resource: ConfigResource) -> PageResult {
    let changes = changes(&context.request.form);
    if changes.is_empty() {
        return context.redirect_with_notice(&context.current_url(), "Nothing was changed.", None);
    }
    let before = entries(context.admin(), &resource).await?;
    for entry in before.iter().filter(|entry| changes.iter().any(|(key, _)| *key == entry.name)) {
        let current = entry.value.as_deref().unwrap_or_default();
        let shown = context.parameter(&format!("{ORIGINAL_PREFIX}{}", entry.name));
        if shown.is_some_and(|shown| shown != current) {
            let name = &entry.name;
            return Err(PageError::stale(format_args!("{name} has been changed to \"{current}\"")));
        }
    }
    let alteration = ConfigAlteration { resource: resource.clone(), changes: changes.clone() };
    for (_, outcome) in context.admin().alter_configs(&[alteration], false).await? {
        outcome?;
    }
    let entry = |key: &str| before.iter().find(|entry| entry.name == key);
    let is_secret = |key: &str| entry(key).is_some_and(|entry| entry.is_sensitive);
    let mut summaries = Vec::new();
    let mut added = Vec::new();
    let mut deleted = Vec::new();
    for (key, change) in &changes {
        let previous = entry(key)
            .and_then(|entry| entry.value.as_ref())
            .map(|value| format!(" (was {value})"))
            .unwrap_or_default();
        if let AlterConfigOp::Set(value) = change {
            let value = if is_secret(key) { "…" } else { value };
            summaries.push(format!("{key} is {value}{previous}"));
            added.push(if value.contains(',') {
                format!("{key}=[{value}]")
            } else {
                format!("{key}={value}")
            });
        } else {
            summaries.push(format!("{key} is reset to its default{previous}"));
            deleted.push(key.clone());
        }
    }
    let entity = match resource.kind {
        ConfigResourceKind::Topic => "--topic",
        ConfigResourceKind::Group => "--group",
        ConfigResourceKind::BrokerLogger => "--broker-logger",
        _ => "--broker",
    };
    // The `=` keeps a name that starts with a dash from being parsed as an option.
    let joined = format!("{entity}={}", resource.name);
    let mut arguments = if resource.name.starts_with('-') {
        vec!["--alter", &joined]
    } else {
        vec!["--alter", entity, &resource.name]
    };
    let lists = [("--add-config", added.join(",")), ("--delete-config", deleted.join(","))];
    for (option, list) in lists.iter().filter(|(_, list)| !list.is_empty()) {
        arguments.extend([*option, list]);
    }
    wait_until_visible(|| async {
        entries(context.admin(), &resource).await.is_ok_and(|now| now != before)
    })
    .await;
    let command = context.command("configs", &arguments);
    context.redirect_with_notice(
        &context.current_url(),
        format!("Saved: {}.", summaries.join(", ")),
        Some(command),
    )
}

/// Returns the fields that differ from what the form originally showed. This preserves concurrent
/// changes to other settings.
fn changes(form: &[(String, String)]) -> Vec<(String, AlterConfigOp)> {
    let shown = |key: &str| {
        let field = form.iter().find(|(name, _)| name.strip_prefix(ORIGINAL_PREFIX) == Some(key));
        field.map_or("", |(_, value)| value)
    };
    let submitted = form
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(SUBMITTED_PREFIX)?, value.trim())));
    let changed = submitted.filter(|(key, value)| *value != shown(key).trim());
    let change = |value: &str| match value {
        "" => AlterConfigOp::Delete,
        value => AlterConfigOp::Set(value.to_owned()),
    };
    changed.map(|(key, value)| (key.to_owned(), change(value))).collect()
}

fn matches_filter(context: &RequestContext, setting: &Setting) -> bool {
    context.passes_filter(&format!("{} {}", setting.entry.name, setting.description))
}

fn setting_table(
    context: &RequestContext,
    label: &str,
    settings: &[&Setting],
    is_editable: bool,
) -> Html {
    let head =
        html! { th { "Setting" } th { "Value" } th.wide { "Source" } th.wide { "Overrides" } };
    table(label, head, html! { @for setting in settings { (row(context, setting, is_editable)) } })
}

fn row(context: &RequestContext, setting: &Setting, is_editable: bool) -> Html {
    let entry = &setting.entry;
    let value = entry.value.as_deref().unwrap_or_default();
    // A single-line input would drop the line breaks, making the value look edited.
    let has_field = is_editable && !entry.is_read_only && !value.contains(['\n', '\r']);
    html! {
        tr.own[is_override(entry.source)] hidden[!matches_filter(context, setting)] {
            th scope="row" {
                span.mono { (visible(&entry.name)) }
                " " small id=(description_id(entry)) { (visible(&setting.description)) }
            }
            td {
                @if has_field { (field(context, setting)) }
                @else if entry.is_sensitive { span.soft { "hidden" } }
                @else { span.mono { (visible(value)) } }
                @if let Some(meaning) = human_readable(&entry.name, value) { " " span.soft.meaning { (meaning) } }
            }
            td.wide.soft[!is_override(entry.source)] { (source(entry.source)) }
            td.wide.mono.soft { @if let Some(fallback) = fallback(entry) { (visible(fallback)) } }
        }
    }
}

fn field(context: &RequestContext, setting: &Setting) -> Html {
    let entry = &setting.entry;
    let key = &entry.name;
    let name = format!("{SUBMITTED_PREFIX}{key}");
    let described_by = description_id(entry);
    if entry.is_sensitive {
        return html! {
            input type="password" name=(name) aria-label=(key) aria-describedby=(described_by)
                autocomplete="new-password" placeholder="hidden";
        };
    }
    let stored = entry.value.as_deref().unwrap_or_default();
    let original = format!("{ORIGINAL_PREFIX}{key}");
    // After an error, only edited fields keep their input. An edit stays based on the value that the
    // user saw, until the page has reported the conflict.
    let shown = context.parameter(&original);
    let edited = context.parameter(&name).filter(|value| Some(*value) != shown);
    let value = edited.unwrap_or(stored);
    let shown = shown.filter(|_| edited.is_some() && !context.is_stale()).unwrap_or(stored);
    html! {
        @if setting.choices.is_empty() {
            input.mono name=(name) aria-label=(key) aria-describedby=(described_by) value=(value)
                autocomplete="off" spellcheck="false";
        } @else {
            select.mono name=(name) aria-label=(key) aria-describedby=(described_by) autocomplete="off" {
                (options(setting, value))
            }
        }
        input type="hidden" name=(original) value=(shown);
    }
}

/// Renders a setting's choices. They always include `value`, so that an untouched field is never
/// submitted as a change.
fn options(setting: &Setting, value: &str) -> Html {
    let is_listed = setting.choices.iter().any(|choice| choice == value);
    html! {
        @if value.is_empty() { option value="" selected { "(not set)" } }
        @else if !is_listed { option value=(value) selected { (visible(value)) } }
        @for choice in &setting.choices { option value=(choice) selected[choice == value] { (choice) } }
        @if is_override(setting.entry.source) && !value.is_empty() { option value="" { "(restore the default)" } }
    }
}

fn description_id(entry: &ConfigEntry) -> String {
    format!("about-{}", entry.name)
}

/// Returns the value that an override replaces.
fn fallback(entry: &ConfigEntry) -> Option<&str> {
    let replaced = entry.synonyms.iter().find(|synonym| !is_override(synonym.source));
    replaced.filter(|_| is_override(entry.source))?.value.as_deref()
}

fn source(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::DynamicTopic => "this topic",
        ConfigSource::DynamicBroker | ConfigSource::DynamicBrokerLogger => "the broker",
        ConfigSource::DynamicDefaultBroker => "all brokers",
        ConfigSource::StaticBroker => "the broker's config file",
        ConfigSource::Default => "default",
        ConfigSource::Group => "this group",
        ConfigSource::ClientMetrics | ConfigSource::Unknown => "",
    }
}

/// Formats a large millisecond or byte value in readable units.
fn human_readable(key: &str, value: &str) -> Option<String> {
    match (value.parse::<i64>().ok()?, key.rsplit('.').next()?) {
        (i64::MAX, _) => Some("no limit".to_owned()),
        (-1, _) if key.contains("retention.") => Some("no limit".to_owned()),
        (number @ 10_000.., "ms") => Some(duration(number)),
        (number @ 10_000.., "bytes") => Some(bytes(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_that_were_edited_are_changes() {
        let form = ottla_http_server::parameters(
            "value.a=1&shown.a=1&value.b=+3&shown.b=2&value.c=&shown.c=4&value.secret=&token=x",
        );
        let expected =
            [("b".into(), AlterConfigOp::Set("3".into())), ("c".into(), AlterConfigOp::Delete)];
        assert_eq!(changes(&form), expected);
    }
}
