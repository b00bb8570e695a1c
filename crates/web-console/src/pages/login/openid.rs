//! OpenID Connect login, in three steps under `/login`.
//!
//! 1. `openid` redirects the browser to the provider. It is reached through a link, because the
//!    Content Security Policy does not let forms lead to other sites.
//! 2. `callback` receives the redirect from the provider. This cross-site request carries no
//!    cookie, so the page only forwards the browser to the next step.
//! 3. `finish` receives the cookie and exchanges the authorization code.

use std::sync::Arc;
use std::time::Instant;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};

use super::{UNKNOWN_BEARER, admit, page, record_token_login, start_session};
use crate::error::PageError;
use crate::parts::address::UrlBuilder;
use crate::parts::layout;
use crate::provider::{Attempt, Provider, ProviderError};
use crate::request_context::{PageRequest, PageResult};
use crate::server::Console;
use crate::sessions::bearer::{self, Renewal};
use crate::sessions::{Session, StartedLogin, random_id};

pub(super) const BEGIN: [&str; 2] = ["login", "openid"];
pub(crate) const CALLBACK: [&str; 2] = ["login", "callback"];
pub(super) const FINISH: [&str; 2] = ["login", "finish"];

/// Maximum length of a URL stored for an unauthenticated visitor.
const URL_BYTES_MAX: usize = 4096;

/// A login that is waiting for the user to return from the provider.
pub(crate) struct PendingAuthorization {
    attempt: Attempt,
    /// The page that the user originally requested.
    next: String,
}

/// Redirects the browser to the provider. `origin` is the console's origin as seen by browsers.
pub(super) async fn begin(
    console: &Console,
    provider: &Provider,
    request: &PageRequest,
    origin: &str,
) -> PageResult {
    let redirect_uri = format!("{origin}{}", console.urls.page(&CALLBACK));
    if redirect_uri.len() > URL_BYTES_MAX {
        return Err(PageError::invalid_input("The URL of this console is too long."));
    }
    let _permit = console.discoveries.try_acquire().map_err(|_| {
        PageError::new(
            StatusCode::TOO_MANY_REQUESTS,
            "Too many logins are waiting for the provider.",
        )
        .hint("Try again in a moment.")
    })?;
    let endpoints =
        provider.issuer.discover().await.map_err(|error| provider_error(provider, error))?;
    let attempt = Attempt { endpoints, state: random_id(), verifier: random_id(), redirect_uri };
    let response = Redirect::to(&provider.login_page(&attempt)).into_response();
    let next = Some(request.text("next")).filter(|next| next.len() <= URL_BYTES_MAX);
    console.pending.lock().add(StartedLogin {
        state: attempt.state.clone(),
        browser_id: request.browser_id.clone(),
        peer: request.peer,
        started_at: Instant::now(),
        details: PendingAuthorization { attempt, next: next.unwrap_or_default().to_owned() },
    });
    Ok(response)
}

/// Forwards the browser to the last step, passing the code along in the URL. If the code were
/// stored on the server under its `state`, an attacker could start a login, get a victim to follow
/// the link, and then finish the login as the victim.
pub(crate) fn callback(to: &UrlBuilder, request: &PageRequest) -> Response {
    let specified = ["state", "code", "error", "error_description"]
        .into_iter()
        .filter(|name| !request.text(name).is_empty());
    let finish =
        specified.fold(to.page(&FINISH), |finish, name| finish.with(name, request.text(name)));
    layout::redirect_page(to, "Logging in", &finish)
}

/// Completes a login that this browser started, by creating a session or showing an error.
pub(super) async fn finish(
    console: &Arc<Console>,
    provider: &Provider,
    request: &PageRequest,
) -> Response {
    let waiting =
        console.pending.lock().take(request.text("state"), &request.browser_id, Instant::now());
    let Some(PendingAuthorization { attempt, next }) = waiting else {
        let error =
            PageError::forbidden("This login is too old or was not started in this browser.");
        return page(console, request, "", Some(error.hint("Log in again.")));
    };
    match log_in(console, provider, request, attempt).await {
        Ok((session, renewal)) => start_session(console, session, renewal, &next),
        Err(error) => page(console, request, &next, Some(error)),
    }
}

async fn log_in(
    console: &Console,
    provider: &Provider,
    request: &PageRequest,
    attempt: Attempt,
) -> Result<(Session, Option<Renewal>), PageError> {
    if !request.text("error").is_empty() {
        let error =
            ProviderError::rejected(request.text("error"), request.text("error_description"));
        return Err(provider_error(provider, error));
    }
    let _pending = admit(console, &request.browser_id, UNKNOWN_BEARER, request).await?;
    let grant = provider
        .exchange(&attempt, request.text("code"))
        .await
        .map_err(|error| provider_error(provider, error))?;
    let session = bearer::log_in(console, &grant.access_token, grant.lifetime).await?;
    let session = record_token_login(console, request, session).ok_or_else(|| {
        let host = &provider.issuer.host;
        PageError::forbidden(format!(
            "The token from {host} has expired or was rejected by the cluster."
        ))
        .hint("Check the broker's log for the reason, such as an unexpected audience.")
    })?;
    let endpoints = attempt.endpoints;
    Ok((session, grant.refresh_token.map(|refresh_token| Renewal { endpoints, refresh_token })))
}

fn provider_error(provider: &Provider, error: ProviderError) -> PageError {
    let api_error = PageError::forbidden(format!("The provider {} {error}.", provider.issuer.host));
    match error {
        ProviderError::Rejected { description, .. } if description.is_empty() => api_error,
        ProviderError::Rejected { description, .. } => api_error.hint(description),
        ProviderError::Failed(_) => api_error.hint("Try again, or check ottla.console.openid.url."),
    }
}
