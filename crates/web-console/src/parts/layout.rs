//! The layout of every page: head, navigation, title, and the result of the last change.

use axum::http::StatusCode;
use axum::http::header::REFRESH;
use axum::response::{IntoResponse as _, Response};
use maud::{DOCTYPE, Html, html};
use ottla_cluster_view::text::visible;

use super::address::{PageUrl, UrlBuilder};
use crate::error::PageError;
use crate::request_context::{PageResult, RequestContext, WAIT_FOR_ALL};
use crate::streams::ALERTS;

/// Navigation links: label, path, and the shortcut key that follows `g`.
const SECTIONS: [(&str, &str, &str); 11] = [
    ("Overview", "", "o"),
    ("Topics", "topics", "t"),
    ("Groups", "groups", "g"),
    ("Schemas", "schemas", "s"),
    ("Connectors", "connectors", "c"),
    ("Queries", "queries", "q"),
    ("Brokers", "brokers", "b"),
    ("Mirrors", "mirrors", "m"),
    ("Transactions", "transactions", "x"),
    ("Security", "security", "u"),
    ("Activity", "activity", "a"),
];

/// Result of a change.
pub(crate) struct Notice {
    pub(crate) result: String,
    /// The equivalent command line.
    pub(crate) command: Option<String>,
}

impl RequestContext {
    /// Renders a complete page with `title` as its only `h1`.
    pub(crate) fn page(&self, title: &str, content: Html) -> PageResult {
        Ok(self.with_layout(title, content))
    }

    pub(crate) fn with_layout(&self, title: &str, content: Html) -> Response {
        // The script's background requests must not consume the notice.
        let notice = self
            .parameter(WAIT_FOR_ALL)
            .is_none()
            .then(|| self.session.notice.lock().take())
            .flatten();
        let body = html! {
            a.skip href="#main" { "Skip to content" }
            (self.navigation())
            main #main {
                h1 { (visible(title)) }
                div id=(ALERTS) { @if let Some(refusal) = &self.error { (refusal) } }
                @if let Some(Notice { result, command }) = notice {
                    div.notice role="status" {
                        p { (visible(&result)) }
                        @if let Some(command) = command { code { (visible(&command)) } }
                    }
                }
                (content)
            }
            (shortcut_help())
        };
        document(self.urls(), title, self.cluster_name().as_deref(), body)
    }

    fn navigation(&self) -> Html {
        let current = self.request.path.first().map_or("", String::as_str);
        let cluster = self.cluster_name();
        html! {
            nav.rail aria-label="Main" {
                div #cluster data-late[cluster.is_none() && !self.waits_for_all()] {
                    (brand(cluster.as_deref()))
                    @if !self.is_writable() { " " span.badge { "read-only" } }
                }
                ul {
                    @for (name, path, key) in SECTIONS {
                        li { a href=(self.urls().page(&[path])) data-go=(key) aria-current=[(path == current).then_some("page")] { (name) } }
                    }
                }
                div.foot {
                    @if let Some(user) = &self.session.user {
                        span { (visible(user)) }
                        (self.read_only_form(&self.urls().page(&["login"]), "out", html! { button { "Log out" } }))
                    }
                    button.wide type="button" popovertarget="keys" { "Shortcuts" }
                }
            }
        }
    }
}

/// Returns the name of the section that a path belongs to.
pub(crate) fn section(path: &[String]) -> Option<&'static str> {
    let first = path.first().map_or("", String::as_str);
    SECTIONS.iter().find(|(_, path, _)| *path == first).map(|(name, ..)| *name)
}

/// Renders a page without navigation.
pub(crate) fn plain(
    to: &UrlBuilder,
    status: StatusCode,
    title: &str,
    cluster: Option<&str>,
    content: Html,
) -> Response {
    let body =
        html! { main.alone #main { div #cluster { (brand(cluster)) } h1 { (title) } (content) } };
    (status, document(to, title, cluster, body)).into_response()
}

/// Renders a page that only redirects. A browser withholds its cookie on a cross-site navigation,
/// but sends it with this follow-up request.
pub(crate) fn redirect_page(to: &UrlBuilder, title: &str, next: &PageUrl) -> Response {
    let page = plain(to, StatusCode::OK, title, None, html! { p { a href=(next) { "Continue" } } });
    ([(REFRESH, format!("0; url={next}"))], page).into_response()
}

/// Renders the error page for a request that is rejected before it has a session.
pub(crate) fn error_page(to: &UrlBuilder, error: &PageError) -> Response {
    plain(to, error.status, "Request rejected", None, html! { (error) })
}

/// Renders a tab bar.
pub(crate) fn tabs(label: &str, tabs: &[(&str, PageUrl)], current: &str) -> Html {
    html! {
        nav.tabs aria-label=(label) {
            @for (name, address) in tabs {
                a href=(address) aria-current=[(*name == current).then_some("page")] { (name) }
            }
        }
    }
}

/// Renders a page fragment returned by [`RequestContext::with_deadline`]. If the fragment is late, renders a
/// placeholder that names what is `awaited`. The script then requests the complete page and swaps
/// in the element with this `id`.
pub(crate) fn deferred_fragment(
    context: &RequestContext,
    id: &str,
    awaited: &str,
    part: Option<Result<Html, PageError>>,
) -> Html {
    html! {
        div id=(id) data-late[part.is_none()] {
            @match part {
                Some(Ok(part)) => (part),
                Some(Err(refusal)) => (refusal),
                None => p.soft { "Waiting for " (awaited) ". " noscript { a href=(context.current_url().with(WAIT_FOR_ALL, "")) { "Show" } } },
            }
        }
    }
}

fn brand(cluster: Option<&str>) -> Html {
    html! {
        b.brand { "ottla" }
        @if let Some(cluster) = cluster { " " span.cluster-name title=(visible(cluster)) { span.unseen { "Cluster " } (visible(cluster)) } }
    }
}

fn document(to: &UrlBuilder, title: &str, cluster: Option<&str>, body: Html) -> Response {
    let asset = |name| to.page(&["assets", name]);
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (visible(title)) @if let Some(cluster) = cluster { " · " (visible(cluster)) } " · Ottla" }
                link rel="icon" href=(asset("icon.svg"));
                link rel="stylesheet" href=(asset("console.css"));
                script type="module" src=(asset("console.js")) {}
            }
            body { (body) }
        }
    };
    axum::response::Html(document.into_string()).into_response()
}

fn shortcut_help() -> Html {
    html! {
        section #keys popover aria-label="Shortcuts" {
            dl {
                dt { kbd { "/" } } dd { "filter" }
                dt { kbd { "j" } " " kbd { "k" } } dd { "next and previous row; Enter opens it" }
                dt { kbd { "e" } } dd { "expand or collapse the selected message" }
                dt { kbd { "l" } } dd { "live messages" }
                @for (name, _, key) in SECTIONS { dt { kbd { "g" } " " kbd { (key) } } dd { (name) } }
                dt { kbd { "?" } } dd { "this list; Esc closes it" }
            }
            label.choice { input type="checkbox" data-setting="no-keys"; "Switch shortcuts off" }
            label.choice { input type="checkbox" data-setting="local-time"; "Show times in this computer's time zone" }
        }
    }
}
