//! Form helpers. A form that makes a change posts to its own page, so that the input is preserved
//! after an error.

use std::fmt::Debug;
use std::time::Duration;

use maud::{Html, html};
use ottla_cluster_view::text::visible;
use tokio::time::{sleep, timeout};

use super::address::PageUrl;
use crate::error::PageError;
use crate::request_context::RequestContext;
use crate::sessions::random_id;
use crate::submissions::FORM_INSTANCE;

/// Field that identifies the form's action.
const ACTION: &str = "action";
/// Field in which the user types a name to confirm a deletion.
const CONFIRMATION: &str = "confirmation";
/// Field or parameter with the ID of the topic that a form or a link belongs to.
pub(crate) const TOPIC_ID: &str = "topic-id";
/// Field with a fingerprint of the state that a form replaces or deletes.
const SHOWN_STATE: &str = "shown-state";

/// Timeout and poll interval when waiting for a change to become visible.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl RequestContext {
    /// Returns the submitted form action, or an empty string for a page view.
    pub(crate) fn action(&self) -> &str {
        if self.request.is_post { self.text(ACTION) } else { "" }
    }

    /// Renders a form that posts `action` to the page at `to`, unless the console is read-only.
    pub(crate) fn form(&self, to: &PageUrl, action: &str, fields: Html) -> Html {
        html! { @if self.is_writable() { (self.read_only_form(to, action, fields)) } }
    }

    /// Renders a form that a read-only console also accepts.
    pub(crate) fn read_only_form(&self, to: &PageUrl, action: &str, fields: Html) -> Html {
        let fields = html! {
            input type="hidden" name=(FORM_INSTANCE) value=(random_id());
            @if let Some(id) = self.topic_id.get() { input type="hidden" name=(TOPIC_ID) value=(id.to_string()); }
            (fields)
        };
        post(to, &self.console.sessions.token(&self.request.browser_id), action, fields)
    }

    /// Renders the field that ties the form for `action` to the state that its page shows. After an
    /// error, the form keeps the user's input, so it stays tied to the state that the input is based on.
    pub(crate) fn shown_state(&self, action: &str, state: &dyn Debug) -> Html {
        let kept =
            self.parameter(SHOWN_STATE).filter(|_| self.action() == action && !self.is_stale());
        let value = kept.map_or_else(|| self.fingerprint(state), str::to_owned);
        html! { input type="hidden" name=(SHOWN_STATE) value=(value); }
    }

    /// Rejects a form whose [`RequestContext::shown_state`] differs from the current `state`.
    pub(crate) fn check_shown_state(&self, what: &str, state: &dyn Debug) -> Result<(), PageError> {
        match self.parameter(SHOWN_STATE) {
            Some(shown) if shown != self.fingerprint(state) => {
                Err(PageError::stale(format_args!("{what} has been changed")))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the page reports that the submitted form was out of date.
    pub(crate) fn is_stale(&self) -> bool {
        self.error.as_ref().is_some_and(|error| error.is_stale)
    }

    /// Returns a keyed hash, because the state can contain secrets. No browser ID starts with NUL.
    fn fingerprint(&self, state: &dyn Debug) -> String {
        self.console.sessions.token(&format!("\0{state:?}"))
    }

    /// Renders a form collapsed under `summary`, or expanded if its submission just failed.
    pub(crate) fn collapsed_form(&self, summary: &str, action: &str, fields: Html) -> Html {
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
    pub(crate) fn field(&self, label: &str, name: &str, value: &str) -> Html {
        let value = self.parameter(name).unwrap_or(value);
        html! { label.field { span { (label) } input name=(name) value=(value) autocomplete="off" spellcheck="false"; } }
    }

    /// Renders a multi-line input. Browsers submit its line breaks as CRLF.
    pub(crate) fn text_area(&self, label: &str, name: &str, value: &str, rows: u8) -> Html {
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
    ) -> Html {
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
    pub(crate) fn confirmation(&self, name: &str, button: &str) -> Html {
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
pub(crate) fn post(to: &PageUrl, token: &str, action: &str, fields: Html) -> Html {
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
