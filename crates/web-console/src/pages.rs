//! The pages and their router.
//!
//! Each page has a `show` function that renders it and a `change` function that handles its forms.
//! If `change` fails, `show` renders the page again with the error.

mod activity;
mod brokers;
mod connectors;
mod groups;
pub(crate) mod login;
mod overview;
mod queries;
mod schemas;
mod security;
mod topic;
mod topics;
mod transactions;

use axum::response::Response;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use maud::html;

use crate::audit;
use crate::parts::layout;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Responds with the requested page or an error page.
pub(crate) async fn answer(visit: &mut Visit) -> Response {
    if visit.asked.is_change {
        audit::change(visit);
        match change(visit).await {
            Ok(response) => return response,
            // Render the page again with status 200, because a form validation error is not an HTTP
            // error.
            Err(refusal) => visit.refusal = Some(refusal),
        }
    }
    let needs_login = visit.refusal.clone().filter(|refusal| refusal.login.is_some());
    let shown = match needs_login {
        Some(refusal) => Err(refusal),
        None => show(visit).await,
    };
    shown.unwrap_or_else(|refusal| refused(visit, &refusal))
}

/// Renders an error page.
pub(crate) fn refused(visit: &Visit, refusal: &Refusal) -> Response {
    let title = layout::section(&visit.asked.path).unwrap_or("Not found");
    let mut response = visit.framed(
        title,
        html! {
            @match refusal.login {
                Some(kind) => (login::service_form(visit, kind)),
                None => (refusal),
            }
        },
    );
    *response.status_mut() = refusal.status;
    response
}

fn show(visit: &Visit) -> BoxFuture<'_, Answer> {
    match steps(visit)[..] {
        [] => overview::show(visit).boxed(),
        ["topics"] => topics::show(visit).boxed(),
        ["topics", name] => topic::show(visit, name, "").boxed(),
        ["topics", name, page] => topic::show(visit, name, page).boxed(),
        ["groups"] => groups::show(visit).boxed(),
        ["schemas"] => schemas::show(visit).boxed(),
        ["connectors"] => connectors::show(visit).boxed(),
        ["queries"] => queries::show(visit).boxed(),
        ["brokers"] => brokers::show(visit).boxed(),
        ["transactions"] => transactions::show(visit).boxed(),
        ["security"] => security::show(visit).boxed(),
        ["activity"] => activity::show(visit).boxed(),
        ["login", ..] => ready(Ok(login::onward(visit.to(), visit.text("next")))).boxed(),
        _ => ready(Err(no_page())).boxed(),
    }
}

fn change(visit: &Visit) -> BoxFuture<'_, Answer> {
    match steps(visit)[..] {
        _ if visit.action() == login::SERVICE => login::to_service(visit).boxed(),
        ["topics"] => topics::change(visit).boxed(),
        ["topics", name] => topic::change(visit, name, "").boxed(),
        ["topics", name, page] => topic::change(visit, name, page).boxed(),
        ["groups"] => groups::change(visit).boxed(),
        ["schemas"] => schemas::change(visit).boxed(),
        ["connectors"] => connectors::change(visit).boxed(),
        ["queries"] => queries::change(visit).boxed(),
        ["brokers"] => brokers::change(visit).boxed(),
        ["transactions"] => transactions::change(visit).boxed(),
        ["security"] => security::change(visit).boxed(),
        _ => ready(Err(Refusal::no_action())).boxed(),
    }
}

fn steps(visit: &Visit) -> Vec<&str> {
    visit.asked.path.iter().map(String::as_str).collect()
}

fn no_page() -> Refusal {
    Refusal::not_found("There is no page at this address.")
}
