//! Checks a schema for compatibility with its subject, and registers it.

use maud::{Markup, html};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::registry::{self, Schema, TYPES};
use ottla_http_client::Method;

use super::SUBJECT;
use crate::parts::services::curl;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const REGISTER: &str = "register";
/// Form field with the name of a new subject.
const NEW_SUBJECT: &str = "new";
/// Name of the button that only checks compatibility.
const CHECK: &str = "check";

/// Renders the form, prefilled with `schema`.
pub(super) fn form(visit: &Visit, summary: &str, schema: &Schema) -> Markup {
    let mut types = TYPES.map(|kind| (kind, kind));
    types.sort_by_key(|(kind, _)| *kind != schema.kind);
    let references = if schema.references.is_empty() {
        String::new()
    } else {
        serde_json::json!(schema.references).to_string()
    };
    let fields = html! {
        @if visit.given(SUBJECT).is_none() { (visit.field("Subject", NEW_SUBJECT, "")) }
        (visit.select("Type", "type", &types))
        (visit.text_area("Schema", "schema", &schema.lines(), 16))
        (visit.text_area("References as JSON, if any", "references", &references, 1))
        button name=(CHECK) { "Check" }
        button.primary { "Register" }
    };
    // The page of a topic without schemas links here with a suggested subject name.
    match visit.given(NEW_SUBJECT) {
        Some(_) => html! { div.full { (visit.form(&visit.here(), REGISTER, fields)) } },
        None => visit.folded_form(summary, REGISTER, fields),
    }
}

pub(super) async fn register(visit: &Visit, service: &Service) -> Answer {
    let subject = visit.given(SUBJECT).unwrap_or_else(|| visit.text(NEW_SUBJECT).trim());
    if subject.is_empty() {
        return Err(Refusal::mistake(
            "Enter a subject, such as orders-value for the values of the topic orders.",
        ));
    }
    let schema = typed(visit)?;
    let reasons = registry::check(service, subject, &schema).await?;
    if !reasons.is_empty() {
        let sentence = format!(
            "Nothing was registered: the schema is invalid or not compatible.\n{}",
            reasons.join("\n")
        );
        return Err(Refusal::mistake(sentence));
    }
    if visit.given(CHECK).is_some() {
        let result = html! { div.notice role="status" { p { "The schema is compatible. It is not registered yet." } } };
        return super::page(visit, service, result).await;
    }
    let number = registry::register(service, subject, &schema).await?;
    let command =
        curl(service, &Method::POST, &registry::versions_path(subject), Some("@request.json"));
    let next = visit.to().subject(subject).with("version", number);
    visit.done(&next, format!("The schema is version {number} of {subject}."), Some(command))
}

fn typed(visit: &Visit) -> Result<Schema, Refusal> {
    let references = match visit.text("references").trim() {
        "" => Vec::new(),
        text => serde_json::from_str(text).map_err(|error| {
            Refusal::mistake(format!("References: {error}"))
                .hint(r#"Write them as [{"name": "shop.Item", "subject": "item", "version": 1}]."#)
        })?,
    };
    let kind = visit.given("type").unwrap_or(TYPES[0]).to_owned();
    Ok(Schema { kind, text: visit.text("schema").replace("\r\n", "\n"), references })
}
