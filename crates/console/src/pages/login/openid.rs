//! A login at the provider of OpenID Connect, in three steps below `/login`.
//!
//! 1. `openid`, a link, sends the browser to the provider. The policy of all pages lets no form lead there.
//! 2. `callback` is where the provider sends it back. A request that another site has begun comes without the cookie, so
//!    this page only leads on.
//! 3. `finish` has the cookie, and exchanges the code.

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
use crate::sessions::{Begun, Session, random_id};
use crate::visit::{Answer, Asked};

pub(super) const BEGIN: [&str; 2] = ["login", "openid"];
pub(crate) const CALLBACK: [&str; 2] = ["login", "callback"];
pub(super) const FINISH: [&str; 2] = ["login", "finish"];

/// Longest address that is remembered for a visitor without a login.
const ADDRESS_BYTES_MAX: usize = 4096;

/// A login that waits for its user.
pub(crate) struct Waiting {
    attempt: Attempt,
    /// Page that the user has asked for.
    next: String,
}

/// Sends the browser to the provider. `origin` is that of the console, as browsers see it.
pub(super) async fn begin(
    console: &Console,
    provider: &Provider,
    asked: &Asked,
    origin: &str,
) -> Answer {
    let redirect_uri = format!("{origin}{}", console.addresses.page(&CALLBACK));
    if redirect_uri.len() > ADDRESS_BYTES_MAX {
        return Err(Refusal::mistake("The name of this console is too long."));
    }
    let _place = console.discoveries.try_acquire().map_err(|_| {
        Refusal::new(StatusCode::TOO_MANY_REQUESTS, "Too many logins wait for the provider.")
            .hint("Try again in a moment.")
    })?;
    let endpoints = provider.issuer.discover().await.map_err(|error| refusal(provider, error))?;
    let attempt = Attempt { endpoints, state: random_id(), verifier: random_id(), redirect_uri };
    let response = Redirect::to(&provider.login_page(&attempt)).into_response();
    let next = Some(asked.text("next")).filter(|next| next.len() <= ADDRESS_BYTES_MAX);
    console.pending.lock().add(Begun {
        state: attempt.state.clone(),
        browser_id: asked.browser_id.clone(),
        peer: asked.peer,
        at: Instant::now(),
        details: Waiting { attempt, next: next.unwrap_or_default().to_owned() },
    });
    Ok(response)
}

/// Leads on to the last step. The code travels with the browser: if it were kept here under its state, a visitor could
/// begin a login, have another user follow its link, and finish it as that user.
pub(crate) fn callback(to: &Addresses, asked: &Asked) -> Response {
    let given = ["state", "code", "error", "error_description"].into_iter();
    let given = given.filter(|name| !asked.text(name).is_empty());
    let finish = given.fold(to.page(&FINISH), |finish, name| finish.with(name, asked.text(name)));
    layout::leading_on(to, "Logging in", &finish)
}

/// Ends a login that this browser has begun, with a session or with the reason why there is none.
pub(super) async fn finish(console: &Arc<Console>, provider: &Provider, asked: &Asked) -> Response {
    let waiting =
        console.pending.lock().take(asked.text("state"), &asked.browser_id, Instant::now());
    let Some(Waiting { attempt, next }) = waiting else {
        let refusal =
            Refusal::forbidden("This login is too old, or was not begun in this browser.");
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
    let grant = provider.exchange(&attempt, asked.text("code")).await;
    let grant = grant.map_err(|error| refusal(provider, error))?;
    let session = bearer::log_in(console, &grant.access_token, grant.lifetime).await?;
    let session = settle(console, asked, session).ok_or_else(|| {
        let host = &provider.issuer.host;
        Refusal::forbidden(format!("The token of {host} has expired, or the cluster refuses it."))
            .hint("The broker's log has the reason, such as another audience than it expects.")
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
