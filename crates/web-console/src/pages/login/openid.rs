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

use super::{UNKNOWN_BEARER, admit, page, settle, welcome};
use crate::parts::address::Addresses;
use crate::parts::layout;
use crate::provider::{Attempt, Provider, ProviderError};
use crate::refusal::Refusal;
use crate::server::Console;
use crate::sessions::bearer::{self, Renewal};
use crate::sessions::{Session, StartedLogin, random_id};
use crate::visit::{Answer, Asked};

pub(super) const BEGIN: [&str; 2] = ["login", "openid"];
pub(crate) const CALLBACK: [&str; 2] = ["login", "callback"];
pub(super) const FINISH: [&str; 2] = ["login", "finish"];

/// Maximum length of a URL that is stored for an unauthenticated visitor.
const ADDRESS_BYTES_MAX: usize = 4096;

/// A login that is waiting for the user to return from the provider.
pub(crate) struct Waiting {
    attempt: Attempt,
    /// The page that the user originally requested.
    next: String,
}

/// Redirects the browser to the provider. `origin` is the console's origin as seen by browsers.
pub(super) async fn begin(
    console: &Console,
    provider: &Provider,
    asked: &Asked,
    origin: &str,
) -> Answer {
    let redirect_uri = format!("{origin}{}", console.addresses.page(&CALLBACK));
    if redirect_uri.len() > ADDRESS_BYTES_MAX {
        return Err(Refusal::mistake("The URL of this console is too long."));
    }
    let _place = console.discoveries.try_acquire().map_err(|_| {
        Refusal::new(StatusCode::TOO_MANY_REQUESTS, "Too many logins are waiting for the provider.")
            .hint("Try again in a moment.")
    })?;
    let endpoints = provider.issuer.discover().await.map_err(|error| refusal(provider, error))?;
    let attempt = Attempt { endpoints, state: random_id(), verifier: random_id(), redirect_uri };
    let response = Redirect::to(&provider.login_page(&attempt)).into_response();
    let next = Some(asked.text("next")).filter(|next| next.len() <= ADDRESS_BYTES_MAX);
    console.pending.lock().add(StartedLogin {
        state: attempt.state.clone(),
        browser_id: asked.browser_id.clone(),
        peer: asked.peer,
        at: Instant::now(),
        details: Waiting { attempt, next: next.unwrap_or_default().to_owned() },
    });
    Ok(response)
}

/// Forwards the browser to the last step, passing the code along in the URL. If the code were
/// stored on the server under its `state`, an attacker could start a login, get a victim to follow
/// the link, and then finish the login as the victim.
pub(crate) fn callback(to: &Addresses, asked: &Asked) -> Response {
    let given = ["state", "code", "error", "error_description"]
        .into_iter()
        .filter(|name| !asked.text(name).is_empty());
    let finish = given.fold(to.page(&FINISH), |finish, name| finish.with(name, asked.text(name)));
    layout::redirect_page(to, "Logging in", &finish)
}

/// Completes a login that this browser started, by creating a session or showing an error.
pub(super) async fn finish(console: &Arc<Console>, provider: &Provider, asked: &Asked) -> Response {
    let waiting =
        console.pending.lock().take(asked.text("state"), &asked.browser_id, Instant::now());
    let Some(Waiting { attempt, next }) = waiting else {
        let refusal =
            Refusal::forbidden("This login is too old or was not started in this browser.");
        return page(console, asked, "", Some(refusal.hint("Log in again.")));
    };
    match log_in(console, provider, asked, attempt).await {
        Ok((session, renewal)) => welcome(console, session, renewal, &next),
        Err(refusal) => page(console, asked, &next, Some(refusal)),
    }
}

async fn log_in(
    console: &Console,
    provider: &Provider,
    asked: &Asked,
    attempt: Attempt,
) -> Result<(Session, Option<Renewal>), Refusal> {
    if !asked.text("error").is_empty() {
        let error = ProviderError::refused(asked.text("error"), asked.text("error_description"));
        return Err(refusal(provider, error));
    }
    let _pending = admit(console, &asked.browser_id, UNKNOWN_BEARER, asked).await?;
    let grant = provider
        .exchange(&attempt, asked.text("code"))
        .await
        .map_err(|error| refusal(provider, error))?;
    let session = bearer::log_in(console, &grant.access_token, grant.lifetime).await?;
    let session = settle(console, asked, session).ok_or_else(|| {
        let host = &provider.issuer.host;
        Refusal::forbidden(format!(
            "The token from {host} has expired or was rejected by the cluster."
        ))
        .hint("Check the broker's log for the reason, such as an unexpected audience.")
    })?;
    let endpoints = attempt.endpoints;
    Ok((session, grant.refresh_token.map(|refresh_token| Renewal { endpoints, refresh_token })))
}

fn refusal(provider: &Provider, error: ProviderError) -> Refusal {
    let refusal = Refusal::forbidden(format!("The provider {} {error}.", provider.issuer.host));
    match error {
        ProviderError::Refused { description, .. } if description.is_empty() => refusal,
        ProviderError::Refused { description, .. } => refusal.hint(description),
        ProviderError::Failed(_) => refusal.hint("Try again, or check ottla.console.openid.url."),
    }
}
