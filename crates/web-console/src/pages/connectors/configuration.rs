//! A connector's settings, and `/connectors?new=`. The worker validates a configuration before it
//! is saved. Stored secrets are never sent to the browser.

use futures_util::future::try_join;
use maud::{Markup, html};
use ottla_cluster_view::Properties;
use ottla_cluster_view::figures::counted;
use ottla_cluster_view::services::connect::configuration::{self, CLASS, Key};
use ottla_cluster_view::services::connect::secrets::HIDDEN;
use ottla_cluster_view::services::connect::{self, Connector, RUNNING};
use ottla_cluster_view::services::{Service, ServiceError};
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_http_client::Method;

use super::{WATCH, has_state};
use crate::parts::form::settle;
use crate::parts::services::curl;
use crate::parts::table::table;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const CREATE: &str = "create";
pub(super) const SAVE: &str = "save";
/// Field with the configuration as JSON.
const CONFIG: &str = "config";
const NAME: &str = "name";

pub(super) async fn show(
    visit: &Visit,
    service: &Service,
    connector: &Connector,
) -> Result<Markup, Refusal> {
    let stored = configuration::stored(service, &connector.name);
    let (stored, keys) = try_join(stored, configuration::keys(service, &connector.class)).await?;
    let shown = configuration::secrets(&keys).hide(&stored);
    let rows = html! {
        @for (key, value) in &shown { tr { th scope="row" { (visible(key)) } td { code { (visible_lines(value)) } } } }
    };
    let fields = html! {
        (editor(visit, &shown))
        button.primary { "Save" }
        span.soft { "Values with " (HIDDEN) " are kept unchanged. Saving restarts the tasks." }
    };
    Ok(html! {
        div.settings { (table("Settings", html! { th { "Setting" } th { "Value" } }, rows)) }
        (visit.folded_form("Edit", SAVE, fields))
    })
}

pub(super) async fn show_new(visit: &Visit, service: &Service, class: &str) -> Answer {
    let plugins = configuration::plugins(service).await?;
    let chosen = plugins
        .iter()
        .find(|plugin| plugin.class == class)
        .or(plugins.first())
        .ok_or_else(|| Refusal::not_found("The worker has no connector plugins."))?;
    let keys = configuration::keys(service, &chosen.class).await?;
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
        plugins.iter().map(|one| (&one.class, label(&one.class, &one.kind))).collect();
    visit.page(
        "New connector",
        html! {
            form { (visit.select("Plugin", "new", &options)) button { "Show its settings" } }
            (visit.form(&visit.here(), CREATE, html! {
                (editor(visit, &template))
                button.primary { "Create" }
                span.soft { "The worker validates the configuration first." }
            }))
            (documentation(&keys))
        },
    )
}

pub(super) async fn create(visit: &Visit, service: &Service) -> Answer {
    let config = checked(service, typed(visit)?, &Properties::new()).await?;
    let name = config.get(NAME).map_or("", |name| name.trim());
    configuration::create(service, name, &config).await?;
    settle(|| has_state(service, name, Some(RUNNING))).await;
    done(visit, service, name, format!("Created the connector {name}."))
}

pub(super) async fn save(visit: &Visit, service: &Service, name: &str) -> Answer {
    let mut typed = typed(visit)?;
    if *typed.entry(NAME.to_owned()).or_insert_with(|| name.to_owned()) != name {
        return Err(Refusal::mistake("A connector cannot be renamed.")
            .hint("Create a new connector with the new name."));
    }
    let config = checked(service, typed, &configuration::stored(service, name).await?).await?;
    configuration::save(service, name, &config).await?;
    done(visit, service, name, format!("Saved the configuration of {name}."))
}

fn typed(visit: &Visit) -> Result<Properties, Refusal> {
    configuration::parse(visit.text(CONFIG)).map_err(Refusal::mistake)
}

/// Restores the `stored` secrets, validates the configuration on the worker, and returns it.
async fn checked(
    service: &Service,
    typed: Properties,
    stored: &Properties,
) -> Result<Properties, Refusal> {
    // The form redacted passwords according to the plugin that it was rendered for.
    let class = stored.get(CLASS).or(typed.get(CLASS)).map_or("", |class| class.trim());
    let secrets = configuration::secrets(&configuration::keys(service, class).await?);
    let config = secrets.restore(typed, stored).map_err(Refusal::mistake)?;
    let mut checked = configuration::check(service, &config).await;
    if let Err(ServiceError::Refused { message, .. }) = &mut checked {
        *message = secrets.hide_in(message, &config);
    }
    let mistakes = checked?;
    if mistakes.is_empty() {
        return Ok(config);
    }
    let mut lines =
        vec![format!("Nothing was saved: the worker found {}.", counted(mistakes.len(), "error"))];
    lines.extend(
        mistakes
            .iter()
            .map(|(key, message)| format!("{key}: {}", secrets.hide_in(message, &config))),
    );
    Err(Refusal::mistake(lines.join("\n")))
}

fn done(visit: &Visit, service: &Service, name: &str, result: String) -> Answer {
    let command =
        curl(service, &Method::PUT, &connect::path(name, "/config"), Some("@config.json"));
    visit.done(&visit.to().connector(name).with(WATCH, ""), result, Some(command))
}

fn editor(visit: &Visit, config: &Properties) -> Markup {
    let rows = (config.len() + 4).clamp(10, 30) as u8;
    visit.text_area(
        "Configuration as JSON",
        CONFIG,
        &format!("{:#}", serde_json::json!(config)),
        rows,
    )
}

fn documentation(keys: &[Key]) -> Markup {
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
