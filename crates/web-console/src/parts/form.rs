//! Form helpers. A form that makes a change posts to its own page, so that the input is preserved
//! after an error.

use std::time::Duration;

use maud::{Markup, html};
use ottla_cluster_view::text::visible;
use tokio::time::{sleep, timeout};

use super::address::PageUrl;
use crate::error::PageError;
use crate::request_context::RequestContext;

/// Field that identifies the form's action.
const ACTION: &str = "action";
/// Field in which the user types a name to confirm a deletion.
const CONFIRMATION: &str = "confirmation";

/// Timeout and poll interval when waiting for a change to become visible.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl RequestContext {
    /// Returns the submitted form action, or an empty string for a page view.
    pub(crate) fn action(&self) -> &str {
        if self.request.is_post { self.text(ACTION) } else { "" }
    }

    /// Renders a form that posts `action` to the page at `to`, unless the console is read-only.
    pub(crate) fn form(&self, to: &PageUrl, action: &str, fields: Markup) -> Markup {
        html! { @if self.is_writable() { (self.read_only_form(to, action, fields)) } }
    }

    /// Renders a form that a read-only console also accepts.
    pub(crate) fn read_only_form(&self, to: &PageUrl, action: &str, fields: Markup) -> Markup {
        post(to, &self.console.sessions.token(&self.request.browser_id), action, fields)
    }

    /// Renders a form collapsed under `summary`, or expanded if its submission just failed.
    pub(crate) fn collapsed_form(&self, summary: &str, action: &str, fields: Markup) -> Markup {
        html! {
            @if self.is_writable() {
                details.action open[self.action() == action] {
                    summary { (summary) }
                    (self.form(&self.current_url(), action, fields))
                }
            }
        }
    }

    /// Renders a text input with the submitted value, or `value` by default.
    pub(crate) fn field(&self, label: &str, name: &str, value: &str) -> Markup {
        let value = self.parameter(name).unwrap_or(value);
        html! { label.field { span { (label) } input name=(name) value=(value) autocomplete="off" spellcheck="false"; } }
    }

    /// Renders a multi-line input. Browsers submit its line breaks as CRLF.
    pub(crate) fn text_area(&self, label: &str, name: &str, value: &str, rows: u8) -> Markup {
        let id = format!("field-{name}");
        let value = self.parameter(name).unwrap_or(value);
        html! {
            div.field.full {
                label for=(id) { (label) }
                // HTML drops a line feed that follows the tag.
                textarea id=(id) name=(name) rows=(rows) spellcheck="false" { "\n" (value) }
            }
        }
    }

    /// Renders a drop-down from value-label pairs. The first option is the default.
    pub(crate) fn select(
        &self,
        label: &str,
        name: &str,
        options: &[(impl AsRef<str>, impl AsRef<str>)],
    ) -> Markup {
        let id = format!("field-{name}");
        html! {
            div.field {
                label for=(id) { (label) }
                select id=(id) name=(name) {
                    @for (value, label) in options {
                        option value=(value.as_ref()) selected[self.text(name) == value.as_ref()] { (visible(label.as_ref())) }
                    }
                }
            }
        }
    }

    /// Renders a deletion form's type-to-confirm field and submit button.
    pub(crate) fn confirmation(&self, name: &str, button: &str) -> Markup {
        html! {
            (self.field(&format!("Type {} to confirm", visible(name)), CONFIRMATION, ""))
            button.danger { (button) }
        }
    }

    /// Rejects a deletion unless the user typed `name` to confirm it.
    pub(crate) fn check_confirmation(&self, name: &str) -> Result<(), PageError> {
        let submitted = self.text(CONFIRMATION);
        if submitted == name || submitted.trim() == visible(name) {
            Ok(())
        } else {
            Err(PageError::invalid_input(format!("Nothing was deleted: type {name} to confirm.")))
        }
    }
}

/// Renders a POST form with the browser's CSRF token.
pub(crate) fn post(to: &PageUrl, token: &str, action: &str, fields: Markup) -> Markup {
    html! {
        form method="post" action=(to) {
            input type="hidden" name="token" value=(token);
            input type="hidden" name=(ACTION) value=(action);
            (fields)
        }
    }
}

/// Waits briefly until `is_visible` reports that a change is visible. Brokers learn of a change after
/// the controller has responded, and the next page should reflect it.
pub(crate) async fn wait_until_visible<F: Future<Output = bool>>(is_visible: impl Fn() -> F) {
    let polling = async {
        while !is_visible().await {
            sleep(POLL_INTERVAL).await;
        }
    };
    // A timeout is harmless, because the change has been made either way.
    let _ = timeout(VISIBILITY_TIMEOUT, polling).await;
}
