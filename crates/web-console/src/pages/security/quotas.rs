//! Quotas for users, client IDs and IP addresses.

use maud::{Html, html};
use ottla_client::admin::{AclOperation, QuotaAlteration, QuotaEntity, QuotaFilter};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{bytes, rate};
use ottla_cluster_view::moves::throttle;
use ottla_cluster_view::text::visible;

use super::first_rows;
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::table::table;
use crate::request_context::{PageResult, RequestContext};

pub(super) const SET: &str = "set-quota";
pub(super) const REMOVE: &str = "remove-quota";

/// Each entity type's Kafka name, field label and command-line name.
const TYPES: [(&str, &str, &str); 3] = [
    ("user", "For the user", "users"),
    ("client-id", "For the client id", "clients"),
    ("ip", "For the IP address", "ips"),
];
const KEYS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];
/// The name of the default entity, which covers entities that have no quota of their own.
const DEFAULT: &str = "<default>";

/// A single limit on an entity.
type Quota = (QuotaEntity, String, f64);

pub(super) async fn show(
    context: &RequestContext,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    if !authorized.may_allow(AclOperation::DescribeConfigs) {
        return Ok(html! { p.soft { "Quotas need DescribeConfigs on the cluster." } });
    }
    let mut quotas = read(context).await?;
    let is_empty = quotas.is_empty();
    quotas.retain(|(entity, ..)| context.passes_filter(&describe(entity)));
    let (shown, more) = first_rows(&quotas);
    let may_alter = context.may_change(authorized, AclOperation::AlterConfigs);
    let head = html! {
        th { "For" } th { "Quota" } th.number { "Limit" } @if may_alter { th { span.unseen { "Action" } } }
    };
    let rows = html! {
        @for (entity, key, value) in shown {
            tr {
                td.name { (visible(&describe(entity))) }
                td.name.mono { (visible(key)) }
                td.number { (limit(key, *value)) }
                @if may_alter { td { (context.form(&context.current_url(), REMOVE, removal_form(entity, key))) } }
            }
        }
    };
    let fields = html! {
        @for (kind, label, _) in TYPES { (context.field(label, &format!("for-{kind}"), "")) }
        (context.select("Quota", "quota", &KEYS.map(|key| (key, key))))
        (context.field("Limit", "limit", ""))
        button.primary { "Set the quota" }
        p.full.soft {
            "Enter a user, a client ID, both, or an IP address. " code { (DEFAULT) } " applies to each entity without a quota "
            "of its own. Limits apply per broker, and byte rates may have a unit, such as 10MB."
        }
    };
    Ok(html! {
        @if is_empty { p.soft { "No quotas are set." } }
        @else if shown.is_empty() { p.soft { "No quota matches the filter." } }
        @else { div.rows-with-buttons { (table("Quotas", head, rows)) } (more) }
        @if may_alter { (context.collapsed_form("New quota", SET, fields)) }
    })
}

pub(super) async fn set(context: &RequestContext) -> PageResult {
    let named = |(kind, ..): (&str, &str, &str)| match context.text(&format!("for-{kind}")).trim() {
        "" => None,
        name => Some((kind.to_owned(), (name != DEFAULT).then(|| name.to_owned()))),
    };
    let entity: QuotaEntity = TYPES.into_iter().filter_map(named).collect();
    if entity.is_empty() {
        return Err(PageError::invalid_input(
            "A quota needs a user, a client id or an IP address.",
        ));
    }
    let key = context.text("quota");
    let submitted = context.text("limit").trim();
    let value = if key.ends_with("byte_rate") {
        throttle::rate(submitted).map(|rate| rate as f64)
    } else {
        submitted.parse().ok().filter(|value: &f64| value.is_finite())
    };
    let value = value.ok_or_else(|| {
        PageError::invalid_input(format!("Limit: {submitted} is not a valid number."))
    })?;
    alter(context, entity, key, Some(value)).await
}

pub(super) async fn remove(context: &RequestContext) -> PageResult {
    let part = |part: &str| match part.split_once('=') {
        Some((kind, name)) => (kind.to_owned(), Some(name.to_owned())),
        None => (part.to_owned(), None),
    };
    let entity = context.request.values("old.entity").map(part).collect();
    alter(context, entity, context.text("old.quota"), None).await
}

async fn alter(
    context: &RequestContext,
    entity: QuotaEntity,
    key: &str,
    value: Option<f64>,
) -> PageResult {
    let alteration =
        QuotaAlteration { entity: entity.clone(), changes: vec![(key.to_owned(), value)] };
    for (_, outcome) in context.admin().alter_client_quotas(&[alteration], false).await? {
        outcome?;
    }
    let is_visible = |quotas: Vec<Quota>| {
        quotas.iter().find(|quota| quota.0 == entity && quota.1 == key).map(|quota| quota.2)
            == value
    };
    wait_until_visible(|| async { read(context).await.is_ok_and(is_visible) }).await;
    let (result, option, config) = match value {
        Some(value) => (
            format!("Set {key} of {} to {}.", describe(&entity), limit(key, value)),
            "--add-config",
            format!("{key}={value}"),
        ),
        None => {
            (format!("Removed {key} of {}.", describe(&entity)), "--delete-config", key.to_owned())
        }
    };
    let mut arguments = vec!["--alter", option, &config];
    for (kind, name) in &entity {
        let known = TYPES.iter().find(|(known, ..)| known == kind);
        arguments.extend(["--entity-type", known.map_or(kind.as_str(), |(.., plural)| *plural)]);
        match name {
            Some(name) => arguments.extend(["--entity-name", name.as_str()]),
            None => arguments.push("--entity-default"),
        }
    }
    context.redirect_with_notice(
        &context.current_url(),
        result,
        Some(context.command("configs", &arguments)),
    )
}

/// Fetches all quotas, sorted by entity. An entity's components are in [`TYPES`] order.
async fn read(context: &RequestContext) -> Result<Vec<Quota>, PageError> {
    let mut quotas = Vec::new();
    for mut found in context.admin().describe_client_quotas(&QuotaFilter::default()).await? {
        found.entity.sort_by_key(|(kind, _)| TYPES.iter().position(|(known, ..)| known == kind));
        quotas.extend(
            found.values.into_iter().map(|(key, value)| (found.entity.clone(), key, value)),
        );
    }
    quotas.sort_by(|left, right| (&left.0, &left.1).cmp(&(&right.0, &right.1)));
    Ok(quotas)
}

fn removal_form(entity: &QuotaEntity, key: &str) -> Html {
    html! {
        @for (kind, name) in entity {
            input type="hidden" name="old.entity" value={ (kind) @if let Some(name) = name { "=" (name) } };
        }
        input type="hidden" name="old.quota" value=(key);
        button aria-label={ "Remove " (visible(key)) " of " (visible(&describe(entity))) } { "Remove" }
    }
}

/// Describes an entity: `user bob, client-id <default>`.
fn describe(entity: &QuotaEntity) -> String {
    let parts =
        entity.iter().map(|(kind, name)| format!("{kind} {}", name.as_deref().unwrap_or(DEFAULT)));
    parts.collect::<Vec<_>>().join(", ")
}

fn limit(key: &str, value: f64) -> String {
    match key {
        "request_percentage" => format!("{value}%"),
        _ if key.ends_with("byte_rate") => format!("{}/s", bytes(value as i64)),
        _ => format!("{}/s", rate(value)),
    }
}
