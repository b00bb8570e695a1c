//! Forms. Those that change something go to the page on which they stand, so that a refusal finds what was typed.

use std::time::Duration;

use maud::{Markup, html};
use ottla_cluster_view::text::visible;
use tokio::time::{sleep, timeout};

use super::address::Address;
use crate::refusal::Refusal;
use crate::visit::Visit;

/// Field that names the change which a form asks for.
const ACTION: &str = "action";
/// Field in which the name of a thing is typed to delete it.
const CONFIRMATION: &str = "confirmation";

/// Longest wait for a change to show, and the time between two looks.
const SETTLING_MAX: Duration = Duration::from_secs(2);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

impl Visit {
    /// The change that is asked for; empty in a request for a page.
    pub(crate) fn action(&self) -> &str {
        if self.asked.is_change { self.text(ACTION) } else { "" }
    }

    /// A form that asks the page at `to` for a change.
    pub(crate) fn form(&self, to: &Address, action: &str, fields: Markup) -> Markup {
        post(to, &self.console.sessions.token(&self.asked.browser_id), action, fields)
    }

    /// A form of this page that is folded away under `summary`, unless its change was just refused.
    pub(crate) fn folded_form(&self, summary: &str, action: &str, fields: Markup) -> Markup {
        html! {
            details.action open[self.action() == action] {
                summary { (summary) }
                (self.form(&self.here(), action, fields))
            }
        }
    }

    /// A field for a line of text, with what was typed into it or else `value`.
    pub(crate) fn field(&self, label: &str, name: &str, value: &str) -> Markup {
        let value = self.given(name).unwrap_or(value);
        html! { label.field { span { (label) } input name=(name) value=(value) autocomplete="off" spellcheck="false"; } }
    }

    /// A field for several lines. Browsers send their ends as CR LF.
    pub(crate) fn text_area(&self, label: &str, name: &str, value: &str, rows: u8) -> Markup {
        let (id, value) = (format!("field-{name}"), self.given(name).unwrap_or(value));
        html! {
            div.field.full {
                label for=(id) { (label) }
                // HTML drops a line feed that follows the tag.
                textarea id=(id) name=(name) rows=(rows) spellcheck="false" { "\n" (value) }
            }
        }
    }

    /// A choice among values with their labels; the first is the default.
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

    /// The fields that end a form which deletes the thing of this name.
    pub(crate) fn confirmation(&self, name: &str, button: &str) -> Markup {
        html! {
            (self.field(&format!("Type {} to confirm", visible(name)), CONFIRMATION, ""))
            button.danger { (button) }
        }
    }

    /// Refuses a deletion whose name was not typed.
    pub(crate) fn confirmed(&self, name: &str) -> Result<(), Refusal> {
        let typed = self.text(CONFIRMATION);
        match typed == name || typed.trim() == visible(name) {
            true => Ok(()),
            false => Err(Refusal::mistake(format!("Nothing was deleted: type {name} to confirm."))),
        }
    }
}

/// A form with the token of a browser.
pub(crate) fn post(to: &Address, token: &str, action: &str, fields: Markup) -> Markup {
    html! {
        form method="post" action=(to) {
            input type="hidden" name="token" value=(token);
            input type="hidden" name=(ACTION) value=(action);
            (fields)
        }
    }
}

/// Waits a moment until a change `shows`: brokers hear of it after the controller has answered, and the next page should
/// have it.
pub(crate) async fn settle<F: Future<Output = bool>>(shows: impl Fn() -> F) {
    let looking = async {
        while !shows().await {
            sleep(LOOK_INTERVAL).await;
        }
    };
    // The change is made even if it does not show yet.
    let _ = timeout(SETTLING_MAX, looking).await;
}
