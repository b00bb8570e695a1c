//! The pages and their router.
//!
//! Each page has a `show` function that renders it and a `submit` function that handles its forms.
//! If `submit` fails, `show` renders the page again with the error. `show` never changes anything.

mod activity;
mod brokers;
mod connectors;
mod groups;
pub(crate) mod login;
mod mirrors;
mod overview;
mod queries;
mod read_only;
mod schemas;
mod security;
mod topic;
mod topics;
mod transactions;

use axum::http::StatusCode;
use axum::response::Response;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use maud::html;
use ottla_client::cluster::Topics;
use ottla_cluster_view::timeouts::with_timeout;

use crate::audit;
use crate::error::PageError;
use crate::parts::layout;
use crate::request_context::{PageResult, RequestContext};

/// Responds with the requested page or an error page.
pub(crate) async fn handle(context: &mut RequestContext) -> Response {
    if !context.request.is_post {
        return render(context).await;
    }
    let allowed = read_only::check_submission(context);
    let is_rejected = allowed.is_err();
    let result = match allowed {
        Ok(()) if is_preview(context) => submit(context).await,
        Ok(()) if is_repeat(context) => Err(repeated()),
        Ok(()) => audit::record_change(context, submit(context)).await,
        Err(error) => audit::record_change(context, ready(Err(error))).await,
    };
    let error = match result {
        Ok(response) => return response,
        Err(error) => error,
    };
    let rejection_status =
        (is_rejected || error.status == StatusCode::CONFLICT).then_some(error.status);
    context.error = Some(error);
    // Other errors keep the page's status, because a form validation error is not an HTTP error.
    let mut response = render(context).await;
    if let Some(status) = rejection_status {
        *response.status_mut() = status;
    }
    response
}

/// Returns whether a form was submitted with the button that only shows what it would do.
fn is_preview(context: &RequestContext) -> bool {
    let button = match (&path_segments(context)[..], context.action()) {
        (["groups"], "reset") | (["topics", _, "delete"], "delete") => "preview",
        (["schemas"], "register") => "check",
        _ => return false,
    };
    context.parameter(button).is_some()
}

/// Records a submission, and returns whether it would make the same change for the second time.
fn is_repeat(context: &RequestContext) -> bool {
    !context.console.submissions.insert(&context.request)
        && read_only::check_changes_nothing(context).is_err()
}

fn repeated() -> PageError {
    PageError::new(StatusCode::CONFLICT, "This form was already submitted, so it was not repeated.")
        .hint("Check the result. To do the same again, submit the form on this page.")
}

async fn render(context: &RequestContext) -> Response {
    if context.cluster_name().is_none() {
        // Some pages send no separate request to the brokers. The others report any failure.
        let metadata = with_timeout("Metadata", context.admin().cluster().refresh(Topics::None));
        let _ = context.with_deadline(metadata).await;
    }
    let needs_login = context.error.clone().filter(|error| error.login.is_some());
    let shown = match needs_login {
        Some(error) => Err(error),
        None => show(context).await,
    };
    shown.unwrap_or_else(|error| error_page(context, &error))
}

/// Renders an error page.
pub(crate) fn error_page(context: &RequestContext, error: &PageError) -> Response {
    let title = layout::section(&context.request.path).unwrap_or("Not found");
    let mut response = context.with_layout(
        title,
        html! {
            @match error.login {
                Some(kind) => (login::service_form(context, kind)),
                None => (error),
            }
        },
    );
    *response.status_mut() = error.status;
    response
}

fn show(context: &RequestContext) -> BoxFuture<'_, PageResult> {
    match path_segments(context)[..] {
        [] => overview::show(context).boxed(),
        ["topics"] => topics::show(context).boxed(),
        ["topics", name] => topic::show(context, name, "").boxed(),
        ["topics", name, page] => topic::show(context, name, page).boxed(),
        ["groups"] => groups::show(context).boxed(),
        ["schemas"] => schemas::show(context).boxed(),
        ["connectors"] => connectors::show(context).boxed(),
        ["queries"] => queries::show(context).boxed(),
        ["brokers"] => brokers::show(context).boxed(),
        ["brokers", "balancing"] => brokers::balancing::show(context).boxed(),
        ["mirrors"] => mirrors::show(context).boxed(),
        ["transactions"] => transactions::show(context).boxed(),
        ["security"] => security::show(context).boxed(),
        ["activity"] => activity::show(context).boxed(),
        ["login", ..] => {
            ready(Ok(login::redirect_after_login(context.urls(), context.text("next")))).boxed()
        }
        _ => ready(Err(page_not_found())).boxed(),
    }
}

fn submit(context: &RequestContext) -> BoxFuture<'_, PageResult> {
    match path_segments(context)[..] {
        _ if context.action() == login::SERVICE => login::log_in_to_service(context).boxed(),
        ["topics"] => topics::submit(context).boxed(),
        ["topics", name] => topic::submit(context, name, "").boxed(),
        ["topics", name, page] => topic::submit(context, name, page).boxed(),
        ["groups"] => groups::submit(context).boxed(),
        ["schemas"] => schemas::submit(context).boxed(),
        ["connectors"] => connectors::submit(context).boxed(),
        ["queries"] => queries::submit(context).boxed(),
        ["brokers"] => brokers::submit(context).boxed(),
        ["transactions"] => transactions::submit(context).boxed(),
        ["security"] => security::submit(context).boxed(),
        _ => ready(Err(PageError::unknown_action())).boxed(),
    }
}

fn path_segments(context: &RequestContext) -> Vec<&str> {
    context.request.path.iter().map(String::as_str).collect()
}

fn page_not_found() -> PageError {
    PageError::not_found("There is no page at this address.")
}
