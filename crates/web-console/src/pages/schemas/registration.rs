//! Checks a schema for compatibility with its subject, and registers it.

use maud::{Html, html};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::registry::{self, Schema, TYPES};
use ottla_http_client::Method;

use super::SUBJECT;
use crate::error::PageError;
use crate::parts::services::curl;
use crate::request_context::{PageResult, RequestContext};

pub(super) const REGISTER: &str = "register";
/// Form field with the name of a new subject.
const NEW_SUBJECT: &str = "new";
/// Name of the button that only checks compatibility.
const CHECK: &str = "check";

/// Renders the form, prefilled with `schema`, for a subject that has these `versions`.
pub(super) fn form(
    context: &RequestContext,
    summary: &str,
    schema: &Schema,
    versions: &[i64],
) -> Html {
    let mut types = TYPES.map(|kind| (kind, kind));
    types.sort_by_key(|(kind, _)| *kind != schema.kind);
    let references = if schema.references.is_empty() {
        String::new()
    } else {
        serde_json::json!(schema.references).to_string()
    };
    let fields = html! {
        @if context.parameter(SUBJECT).is_none() { (context.field("Subject", NEW_SUBJECT, "")) }
        @else { (context.shown_state(REGISTER, &versions)) }
        (context.select("Type", "type", &types))
        (context.text_area("Schema", "schema", &schema.lines(), 16))
        (context.text_area("References as JSON, if any", "references", &references, 1))
        button name=(CHECK) { "Check" }
        button.primary { "Register" }
    };
    // If a topic has no schemas, its page links here with a suggested subject name.
    match context.parameter(NEW_SUBJECT) {
        Some(_) => html! { div.full { (context.form(&context.current_url(), REGISTER, fields)) } },
        None => context.collapsed_form(summary, REGISTER, fields),
    }
}

pub(super) async fn register(context: &RequestContext, service: &Service) -> PageResult {
    let subject = context.parameter(SUBJECT).unwrap_or_else(|| context.text(NEW_SUBJECT).trim());
    if subject.is_empty() {
        return Err(PageError::invalid_input(
            "Enter a subject, such as orders-value for the values of the topic orders.",
        ));
    }
    let schema = parse_form(context)?;
    if context.parameter(SUBJECT).is_some() {
        context.check_shown_state("the subject", &registry::versions(service, subject).await?)?;
    } else if registry::subjects(service).await?.iter().any(|known| known == subject) {
        let message = format!("Nothing was registered: the subject {subject} already exists.");
        return Err(PageError::invalid_input(message).hint("Add a new version on its page."));
    }
    let reasons = registry::check(service, subject, &schema).await?;
    if !reasons.is_empty() {
        let message = format!(
            "Nothing was registered: the schema is invalid or not compatible.\n{}",
            reasons.join("\n")
        );
        return Err(PageError::invalid_input(message));
    }
    if context.parameter(CHECK).is_some() {
        let result = html! { div.notice role="status" { p { "The schema is compatible. It is not registered yet." } } };
        return super::page(context, service, result).await;
    }
    let number = registry::register(service, subject, &schema).await?;
    let command =
        curl(service, &Method::POST, &registry::versions_path(subject), Some("@request.json"));
    let next = context.urls().subject(subject).with("version", number);
    context.redirect_with_notice(
        &next,
        format!("The schema is version {number} of {subject}."),
        Some(command),
    )
}

fn parse_form(context: &RequestContext) -> Result<Schema, PageError> {
    let references = match context.text("references").trim() {
        "" => Vec::new(),
        text => serde_json::from_str(text).map_err(|error| {
            PageError::invalid_input(format!("References: {error}"))
                .hint(r#"Write them as [{"name": "shop.Item", "subject": "item", "version": 1}]."#)
        })?,
    };
    let kind = context.parameter("type").unwrap_or(TYPES[0]).to_owned();
    Ok(Schema { kind, text: context.text("schema").replace("\r\n", "\n"), references })
}
