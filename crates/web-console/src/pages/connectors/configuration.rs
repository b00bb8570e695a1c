//! A connector's settings, and `/connectors?new=`. The worker validates a configuration before it
//! is saved. Stored secrets are never sent to the browser.

use futures_util::future::try_join;
use maud::{Html, html};
use ottla_cluster_view::Properties;
use ottla_cluster_view::format::pluralize;
use ottla_cluster_view::services::connect::configuration::{self, CLASS, SettingDefinition};
use ottla_cluster_view::services::connect::secrets::{HIDDEN, Secrets};
use ottla_cluster_view::services::connect::{self, Connector, RUNNING};
use ottla_cluster_view::services::{Service, ServiceError};
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_http_client::Method;

use super::{WATCH, has_state};
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::services::curl;
use crate::parts::table::table;
use crate::request_context::{PageResult, RequestContext};

pub(super) const CREATE: &str = "create";
pub(super) const SAVE: &str = "save";
/// Field with the configuration as JSON.
const CONFIG: &str = "config";
/// Field that skips validation, so that a connector can be saved while its external system is down.
/// The worker still rejects invalid settings.
const UNCHECKED: &str = "unchecked";
const NAME: &str = "name";

pub(super) async fn show(
    context: &RequestContext,
    service: &Service,
    connector: &Connector,
) -> Result<Html, PageError> {
    let stored = configuration::stored(service, &connector.name);
    let (stored, keys) =
        try_join(stored, configuration::setting_definitions(service, &connector.class)).await?;
    let shown = configuration::secrets(&keys).redact(&stored);
    let rows = html! {
        @for (key, value) in &shown { tr { th scope="row" { (visible(key)) } td { code { (visible_lines(value)) } } } }
    };
    let fields = html! {
        (context.shown_state(SAVE, &stored))
        (editor(context, &shown))
        button.primary { "Save" }
        span.soft { "Values with " (HIDDEN) " are kept unchanged. Saving restarts the tasks." }
    };
    Ok(html! {
        div.settings { (table("Settings", html! { th { "Setting" } th { "Value" } }, rows)) }
        (context.collapsed_form("Edit", SAVE, fields))
    })
}

pub(super) async fn show_new(
    context: &RequestContext,
    service: &Service,
    class: &str,
) -> PageResult {
    let plugins = configuration::plugins(service).await?;
    let chosen = plugins
        .iter()
        .find(|plugin| plugin.class == class)
        .or(plugins.first())
        .ok_or_else(|| PageError::not_found("The worker has no connector plugins."))?;
    let keys = configuration::setting_definitions(service, &chosen.class).await?;
    let needed = keys
        .iter()
        .filter(|key| key.is_required)
        .map(|key| key.name.as_str())
        .chain([NAME])
        .chain((chosen.kind == "sink").then_some("topics"));
    let mut template: Properties = needed.map(|key| (key.to_owned(), String::new())).collect();
    template.insert(CLASS.to_owned(), chosen.class.clone());
    let label = |class: &str, kind: &str| {
        format!("{} ({kind})", class.rsplit('.').next().unwrap_or_default())
    };
    let options: Vec<_> =
        plugins.iter().map(|item| (&item.class, label(&item.class, &item.kind))).collect();
    context.page(
        "New connector",
        html! {
            form { (context.select("Plugin", "new", &options)) button { "Show its settings" } }
            (context.form(&context.current_url(), CREATE, html! {
                (editor(context, &template))
                button.primary { "Create" }
                span.soft { "The worker validates the configuration first." }
            }))
            (documentation(&keys))
        },
    )
}

pub(super) async fn create(context: &RequestContext, service: &Service) -> PageResult {
    let (config, secrets) =
        validate(context, service, parse_form(context)?, &Properties::new()).await?;
    let name = config.get(NAME).map_or("", |name| name.trim());
    redacted(configuration::create(service, name, &config).await, &secrets, &config)?;
    wait_until_visible(|| has_state(service, name, Some(RUNNING))).await;
    done(context, service, name, format!("Created the connector {name}."))
}

pub(super) async fn save(context: &RequestContext, service: &Service, name: &str) -> PageResult {
    let mut submitted = parse_form(context)?;
    if *submitted.entry(NAME.to_owned()).or_insert_with(|| name.to_owned()) != name {
        return Err(PageError::invalid_input("A connector cannot be renamed.")
            .hint("Create a new connector with the new name."));
    }
    let stored = configuration::stored(service, name).await?;
    context.check_shown_state("the configuration", &stored)?;
    let (config, secrets) = validate(context, service, submitted, &stored).await?;
    // The worker's checks can take a long time.
    context.check_shown_state("the configuration", &configuration::stored(service, name).await?)?;
    redacted(configuration::save(service, name, &config).await, &secrets, &config)?;
    done(context, service, name, format!("Saved the configuration of {name}."))
}

fn parse_form(context: &RequestContext) -> Result<Properties, PageError> {
    configuration::parse(context.text(CONFIG)).map_err(PageError::invalid_input)
}

/// Restores the `stored` secrets, validates the configuration on the worker, and returns it with
/// the names of its secrets.
async fn validate(
    context: &RequestContext,
    service: &Service,
    submitted: Properties,
    stored: &Properties,
) -> Result<(Properties, Secrets), PageError> {
    // The form redacted passwords according to the plugin that it was rendered for.
    let class = stored.get(CLASS).or(submitted.get(CLASS)).map_or("", |class| class.trim());
    let secrets =
        configuration::secrets(&configuration::setting_definitions(service, class).await?);
    let config = secrets.restore(submitted, stored).map_err(PageError::invalid_input)?;
    if context.parameter(UNCHECKED).is_some() {
        return Ok((config, secrets));
    }
    let errors = redacted(configuration::check(service, &config).await, &secrets, &config)?;
    if errors.is_empty() {
        return Ok((config, secrets));
    }
    let mut lines =
        vec![format!("Nothing was saved: the worker found {}.", pluralize(errors.len(), "error"))];
    lines.extend(
        errors
            .iter()
            .map(|(key, message)| format!("{key}: {}", secrets.redact_message(message, &config))),
    );
    Err(PageError::invalid_input(lines.join("\n")))
}

/// Hides a configuration's secrets in the worker's rejection of that configuration.
fn redacted<T>(
    mut result: Result<T, ServiceError>,
    secrets: &Secrets,
    config: &Properties,
) -> Result<T, ServiceError> {
    if let Err(ServiceError::Rejected { message, .. }) = &mut result {
        *message = secrets.redact_message(message, config);
    }
    result
}

fn done(context: &RequestContext, service: &Service, name: &str, result: String) -> PageResult {
    let command =
        curl(service, &Method::PUT, &connect::path(name, "/config"), Some("@config.json"));
    context.redirect_with_notice(
        &context.urls().connector(name).with(WATCH, ""),
        result,
        Some(command),
    )
}

fn editor(context: &RequestContext, config: &Properties) -> Html {
    let rows = (config.len() + 4).clamp(10, 30) as u8;
    let json = format!("{:#}", serde_json::json!(config));
    html! {
        (context.text_area("Configuration as JSON", CONFIG, &json, rows))
        label.choice { input type="checkbox" name=(UNCHECKED); "Skip the checks of the external system" }
    }
}

fn documentation(keys: &[SettingDefinition]) -> Html {
    let head = html! { th { "Setting" } th.wide { "Default" } th { "Description" } };
    let rows = html! {
        @for key in keys {
            tr {
                td.name { (visible(&key.name)) @if key.is_required { " " b { "required" } } }
                td.name.wide { (visible(&key.default)) }
                td.name { (visible_lines(&key.documentation)) }
            }
        }
    };
    html! { @if !keys.is_empty() { h2 { "Plugin settings" } (table("Plugin settings", head, rows)) } }
}
