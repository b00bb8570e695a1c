//! Topic and broker configuration: values, their sources, and a form that applies only the changed
//! settings.

use maud::{Markup, html};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource,
    DescribeConfigsOptions,
};
use ottla_cluster_view::format::{bytes, duration};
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

/// Renders a resource's settings, overrides first. If `is_editable`, each writable setting gets an
/// input.
pub(crate) async fn show(
    context: &RequestContext,
    resource: &ConfigResource,
    is_editable: bool,
) -> Result<Markup, PageError> {
    let mut entries = describe(context, resource).await?;
    entries.sort_by_key(|entry| {
        (!is_override(entry.source), entry.source == ConfigSource::Default, entry.name.clone())
    });
    let head =
        html! { th { "Setting" } th { "Value" } th.wide { "Source" } th.wide { "Overrides" } };
    let rows = html! { @for entry in &entries { (row(context, entry, is_editable)) } };
    let entries = html! { div.settings { (table("Configuration", head, rows)) } };
    if !is_editable {
        return Ok(entries);
    }
    let fields = html! {
        div.bar.sticky {
            button.primary { "Save" }
            span.soft { "Only values that you change are sent. Clear a field to restore the default." }
        }
        (entries)
    };
    Ok(html! { div.block-form { (context.form(&context.current_url(), SAVE, fields)) } })
}

/// Applies the changed fields and reports the new values.
pub(crate) async fn save(context: &RequestContext, resource: ConfigResource) -> PageResult {
    let changes = changes(&context.request.form);
    if changes.is_empty() {
        return context.redirect_with_notice(&context.current_url(), "Nothing was changed.", None);
    }
    let before = describe(context, &resource).await?;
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
        ConfigResourceKind::BrokerLogger => "--broker-logger",
        _ => "--broker",
    };
    let mut arguments = vec!["--alter", entity, &resource.name];
    let lists = [("--add-config", added.join(",")), ("--delete-config", deleted.join(","))];
    for (option, list) in lists.iter().filter(|(_, list)| !list.is_empty()) {
        arguments.extend([*option, list]);
    }
    wait_until_visible(|| async {
        describe(context, &resource).await.is_ok_and(|now| now != before)
    })
    .await;
    let command = context.command("configs", &arguments);
    context.redirect_with_notice(
        &context.current_url(),
        format!("Saved: {}.", summaries.join(", ")),
        Some(command),
    )
}

async fn describe(
    context: &RequestContext,
    resource: &ConfigResource,
) -> Result<Vec<ConfigEntry>, PageError> {
    let options =
        DescribeConfigsOptions { include_synonyms: true, include_documentation: true, keys: None };
    let described =
        context.admin().describe_configs(std::slice::from_ref(resource), &options).await?;
    Ok(described.into_iter().next().map(|(_, entries)| entries).transpose()?.unwrap_or_default())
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

fn row(context: &RequestContext, entry: &ConfigEntry, is_editable: bool) -> Markup {
    let key = &entry.name;
    let value = entry.value.as_deref().unwrap_or_default();
    let submitted = format!("{SUBMITTED_PREFIX}{key}");
    let shown = format!("{ORIGINAL_PREFIX}{key}");
    // A single-line input would drop the line breaks, making the value look edited.
    let has_field = is_editable && !entry.is_read_only && !value.contains(['\n', '\r']);
    let fallback = entry
        .synonyms
        .iter()
        .find(|synonym| !is_override(synonym.source))
        .filter(|_| is_override(entry.source))
        .and_then(|synonym| synonym.value.as_ref());
    html! {
        tr.own[is_override(entry.source)] {
            th.mono scope="row" title=[&entry.documentation] { (visible(key)) }
            td {
                @if has_field && entry.is_sensitive {
                    input type="password" name=(submitted) aria-label=(key) autocomplete="new-password" placeholder="hidden";
                } @else if has_field {
                    input.mono name=(submitted) aria-label=(key) value=(context.parameter(&submitted).unwrap_or(value)) autocomplete="off" spellcheck="false";
                    input type="hidden" name=(shown) value=(context.parameter(&shown).unwrap_or(value));
                } @else if entry.is_sensitive {
                    span.soft { "hidden" }
                } @else {
                    span.mono { (visible(value)) }
                }
                @if let Some(meaning) = human_readable(key, value) { " " span.soft { (meaning) } }
            }
            td.wide.soft[!is_override(entry.source)] { (source(entry.source)) }
            td.wide.mono.soft { @if let Some(fallback) = fallback { (visible(fallback)) } }
        }
    }
}

/// Returns whether a value was set on the resource itself.
fn is_override(source: ConfigSource) -> bool {
    use ConfigSource::{DynamicBroker, DynamicTopic};
    matches!(source, DynamicTopic | DynamicBroker)
}

fn source(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::DynamicTopic => "this topic",
        ConfigSource::DynamicBroker | ConfigSource::DynamicBrokerLogger => "the broker",
        ConfigSource::DynamicDefaultBroker => "all brokers",
        ConfigSource::StaticBroker => "the broker's config file",
        ConfigSource::Default => "default",
        ConfigSource::ClientMetrics | ConfigSource::Group | ConfigSource::Unknown => "",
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
