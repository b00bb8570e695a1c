//! Topic and broker configuration: values, their sources, and a form that applies only the changed
//! settings.

use maud::{Markup, html};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource,
    DescribeConfigsOptions,
};
use ottla_cluster_view::figures::{bytes, duration};
use ottla_cluster_view::text::visible;

use super::form::settle;
use super::table::table;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// The action of the form.
pub(crate) const SAVE: &str = "save";
/// Field name prefixes for the submitted value and for the value that the form originally showed.
const TYPED: &str = "value.";
const SHOWN: &str = "shown.";

/// Renders a resource's settings, overrides first. If `is_editable`, each writable setting gets an
/// input.
pub(crate) async fn show(
    visit: &Visit,
    resource: &ConfigResource,
    is_editable: bool,
) -> Result<Markup, Refusal> {
    let mut entries = describe(visit, resource).await?;
    entries.sort_by_key(|entry| {
        (!is_own(entry.source), entry.source == ConfigSource::Default, entry.name.clone())
    });
    let head =
        html! { th { "Setting" } th { "Value" } th.wide { "Source" } th.wide { "Overrides" } };
    let rows = html! { @for entry in &entries { (row(visit, entry, is_editable)) } };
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
    Ok(html! { div.block-form { (visit.form(&visit.here(), SAVE, fields)) } })
}

/// Applies the changed fields and reports the new values.
pub(crate) async fn save(visit: &Visit, resource: ConfigResource) -> Answer {
    let changes = changes(&visit.asked.form);
    if changes.is_empty() {
        return visit.done(&visit.here(), "Nothing was changed.", None);
    }
    let before = describe(visit, &resource).await?;
    let alteration = ConfigAlteration { resource: resource.clone(), changes: changes.clone() };
    for (_, outcome) in visit.admin().alter_configs(&[alteration], false).await? {
        outcome?;
    }
    let entry = |key: &str| before.iter().find(|entry| entry.name == key);
    let is_secret = |key: &str| entry(key).is_some_and(|entry| entry.is_sensitive);
    let mut summaries = Vec::new();
    let mut added = Vec::new();
    let mut deleted = Vec::new();
    for (key, change) in &changes {
        let was = entry(key)
            .and_then(|entry| entry.value.as_ref())
            .map(|value| format!(" (was {value})"))
            .unwrap_or_default();
        if let AlterConfigOp::Set(value) = change {
            let value = if is_secret(key) { "…" } else { value };
            summaries.push(format!("{key} is {value}{was}"));
            added.push(if value.contains(',') {
                format!("{key}=[{value}]")
            } else {
                format!("{key}={value}")
            });
        } else {
            summaries.push(format!("{key} is reset to its default{was}"));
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
    settle(|| async { describe(visit, &resource).await.is_ok_and(|now| now != before) }).await;
    let command = visit.command("configs", &arguments);
    visit.done(&visit.here(), format!("Saved: {}.", summaries.join(", ")), Some(command))
}

async fn describe(visit: &Visit, resource: &ConfigResource) -> Result<Vec<ConfigEntry>, Refusal> {
    let options =
        DescribeConfigsOptions { include_synonyms: true, include_documentation: true, keys: None };
    let described =
        visit.admin().describe_configs(std::slice::from_ref(resource), &options).await?;
    Ok(described.into_iter().next().map(|(_, entries)| entries).transpose()?.unwrap_or_default())
}

/// Returns the fields that differ from what the form originally showed. This preserves concurrent
/// changes to other settings.
fn changes(form: &[(String, String)]) -> Vec<(String, AlterConfigOp)> {
    let shown = |key: &str| {
        let field = form.iter().find(|(name, _)| name.strip_prefix(SHOWN) == Some(key));
        field.map_or("", |(_, value)| value)
    };
    let typed =
        form.iter().filter_map(|(name, value)| Some((name.strip_prefix(TYPED)?, value.trim())));
    let changed = typed.filter(|(key, value)| *value != shown(key).trim());
    let change = |value: &str| match value {
        "" => AlterConfigOp::Delete,
        value => AlterConfigOp::Set(value.to_owned()),
    };
    changed.map(|(key, value)| (key.to_owned(), change(value))).collect()
}

fn row(visit: &Visit, entry: &ConfigEntry, is_editable: bool) -> Markup {
    let key = &entry.name;
    let value = entry.value.as_deref().unwrap_or_default();
    let typed = format!("{TYPED}{key}");
    let shown = format!("{SHOWN}{key}");
    // A single-line input would drop the line breaks, making the value look edited.
    let has_field = is_editable && !entry.is_read_only && !value.contains(['\n', '\r']);
    let fallback = entry
        .synonyms
        .iter()
        .find(|synonym| !is_own(synonym.source))
        .filter(|_| is_own(entry.source))
        .and_then(|synonym| synonym.value.as_ref());
    html! {
        tr.own[is_own(entry.source)] {
            th.mono scope="row" title=[&entry.documentation] { (visible(key)) }
            td {
                @if has_field && entry.is_sensitive {
                    input type="password" name=(typed) aria-label=(key) autocomplete="new-password" placeholder="hidden";
                } @else if has_field {
                    input.mono name=(typed) aria-label=(key) value=(visit.given(&typed).unwrap_or(value)) autocomplete="off" spellcheck="false";
                    input type="hidden" name=(shown) value=(visit.given(&shown).unwrap_or(value));
                } @else if entry.is_sensitive {
                    span.soft { "hidden" }
                } @else {
                    span.mono { (visible(value)) }
                }
                @if let Some(meaning) = meaning(key, value) { " " span.soft { (meaning) } }
            }
            td.wide.soft[!is_own(entry.source)] { (source(entry.source)) }
            td.wide.mono.soft { @if let Some(fallback) = fallback { (visible(fallback)) } }
        }
    }
}

/// Returns whether a value was set on the resource itself.
fn is_own(source: ConfigSource) -> bool {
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
fn meaning(key: &str, value: &str) -> Option<String> {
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
