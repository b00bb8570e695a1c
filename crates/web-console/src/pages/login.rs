//! `/login`: logging in to the cluster, and to services that have separate user accounts.

pub(crate) mod openid;

use std::sync::Arc;
use std::time::Instant;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Html, html};
use ottla_cluster_view::format::pluralize;
use ottla_cluster_view::logins::{Mechanism, PendingLogin};
use ottla_cluster_view::services::{ServiceError, ServiceKind};

use crate::audit::{self, LoginOutcome};
use crate::error::PageError;
use crate::parts::address::UrlBuilder;
use crate::parts::{form, layout};
use crate::request_context::{PageRequest, PageResult, RequestContext, WAIT_FOR_ALL};
use crate::server::Console;
use crate::sessions::bearer::{self, Renewal};
use crate::sessions::{self, Credentials, Session};

/// Form action for logging in to Kafka Connect, the schema registry or SQL. Valid on any page.
pub(crate) const SERVICE: &str = "log-in-to-service";
/// Form action and field name for logging in with a pasted token.
const BEARER: &str = "bearer";
/// The principal used for a bearer token that the cluster has not accepted.
const UNKNOWN_BEARER: &str = "BearerToken:unknown";
/// The console's name in the audit log.
pub(crate) const CONSOLE: &str = "the console";

/// Handles every request from a browser that is not logged in. `origin` is the console's origin as
/// seen by browsers.
pub(crate) async fn handle(
    console: &Arc<Console>,
    request: &PageRequest,
    origin: &str,
) -> Response {
    let to = &console.urls;
    let config = &console.config;
    let next = request.text("next");
    if let Some(provider) = &config.provider {
        if request.path == openid::BEGIN {
            let result = openid::begin(console, provider, request, origin).await;
            return result.unwrap_or_else(|error| page(console, request, next, Some(error)));
        }
        if request.path == openid::FINISH {
            return openid::finish(console, provider, request).await;
        }
    }
    if request.path != ["login"] {
        let next = to.for_request(request).without(WAIT_FOR_ALL);
        return Redirect::to(&to.page(&["login"]).with("next", next).to_string()).into_response();
    }
    let outcome = match request.text("action") {
        "in" if request.is_post => log_in_with_password(console, request).await,
        BEARER if request.is_post && config.accepts_pasted_tokens() => {
            log_in_with_token(console, request).await
        }
        _ => return page(console, request, next, None),
    };
    match outcome {
        Ok(session) => start_session(console, session, None, next),
        Err(error) => page(console, request, next, Some(error)),
    }
}

/// Renders the login page with every configured login method.
fn page(
    console: &Console,
    request: &PageRequest,
    next: &str,
    error: Option<PageError>,
) -> Response {
    let to = &console.urls;
    let config = &console.config;
    let step = |steps: &[&str]| match next {
        "" => to.page(steps),
        next => to.page(steps).with("next", next),
    };
    let token = console.sessions.token(&request.browser_id);
    let has_passwords = !config.mechanisms.is_empty();
    let password = html! {
        (credential_fields(request.text("user")))
        @if config.mechanisms.iter().any(|mechanism| *mechanism != Mechanism::Plain) {
            label.choice {
                input type="checkbox" name="delegation" checked[!request.text("delegation").is_empty()];
                "These are the ID and HMAC of a delegation token"
            }
        }
        button.primary[config.provider.is_none()] { "Log in" }
    };
    let pasted = html! {
        label.field { span { "Bearer token" } input type="password" name=(BEARER) autocomplete="off" required; }
        button.primary[!has_passwords] { "Use the token" }
    };
    let content = html! {
        p.soft { "Use your Kafka credentials. Your Kafka permissions apply here." }
        @if let Some(error) = error { (error) }
        @if let Some(provider) = &config.provider {
            p { a.button.primary href=(step(&openid::BEGIN)) { "Log in at " (provider.issuer.host) } }
        }
        @if has_passwords { (form::post(&step(&["login"]), &token, "in", password)) }
        @if config.accepts_pasted_tokens() { (form::post(&step(&["login"]), &token, BEARER, pasted)) }
    };
    layout::plain(to, StatusCode::OK, "Log in", config.cluster_name.as_deref(), content)
}

/// Stores a new session and redirects the browser.
fn start_session(
    console: &Arc<Console>,
    session: Session,
    renewal: Option<Renewal>,
    next: &str,
) -> Response {
    // Issue a new ID to prevent session fixation.
    let id = sessions::random_id();
    let session = console.sessions.store(&id, session);
    let mut response = redirect_after_login(&console.urls, next);
    console.set_cookie(&mut response, &id);
    if let Some(renewal) = renewal {
        tokio::spawn(bearer::renew(Arc::clone(console), id, session, renewal));
    }
    response
}

/// Redirects to the page requested before the login, provided that it belongs to this console.
pub(crate) fn redirect_after_login(to: &UrlBuilder, next: &str) -> Response {
    let home = to.page(&[]).to_string();
    // Browsers interpret a leading `//` or `/\` as a URL on another host.
    let is_own = next.strip_prefix(&home).is_some_and(|rest| {
        !rest.starts_with('/') && rest.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
    });
    Redirect::to(if is_own { next } else { &home }).into_response()
}

pub(crate) fn is_logout(request: &PageRequest) -> bool {
    request.is_post && request.path == ["login"] && request.text("action") == "out"
}

pub(crate) fn log_out(context: &RequestContext) -> Response {
    context.console.sessions.end(&context.request.browser_id);
    Redirect::to(&context.urls().page(&["login"]).to_string()).into_response()
}

/// Renders the login form for a service with separate user accounts. The cluster password is never
/// sent to such a service.
pub(crate) fn service_form(context: &RequestContext, kind: ServiceKind) -> Html {
    let fields = html! {
        input type="hidden" name="service" value=(kind.name());
        (credential_fields(context.text("user")))
        button.primary { "Log in" }
    };
    html! {
        p { "Log in to " (kind) ", which has its own user accounts." }
        (context.read_only_form(&context.current_url(), SERVICE, fields))
    }
}

/// Verifies credentials against a service and stores them in the session.
pub(crate) async fn log_in_to_service(context: &RequestContext) -> PageResult {
    let kind = ServiceKind::ALL
        .into_iter()
        .find(|kind| kind.name() == context.text("service"))
        .ok_or_else(PageError::unknown_action)?;
    let service = context
        .config()
        .services
        .get(kind)
        .ok_or_else(|| PageError::service_not_configured(kind))?;
    let user = context.text("user");
    let peer = context.request.peer;
    let source = format!("{}/{user}", kind.name());
    let principal = format!("User:{user}");
    let _pending = admit(&context.console, &source, &principal, &context.request).await?;
    let user_info = format!("{user}:{}", context.text("password"));
    match service.with_credentials(Some(user_info.clone())).check_credentials().await {
        Ok(()) => {}
        Err(ServiceError::AuthenticationRequired { .. }) => {
            audit::log_login(
                &context.console,
                &principal,
                LoginOutcome::Denied,
                &kind.to_string(),
                &context.request,
            );
            let mut error = invalid_credentials();
            error.login = Some(kind);
            return Err(error);
        }
        Err(error) => {
            context.console.login_throttle.lock().cancel_attempt(&source, peer);
            return Err(error.into());
        }
    }
    context.console.login_throttle.lock().record_success(&source, peer);
    context.session.service_credentials.lock().insert(kind, user_info);
    context.redirect_with_notice(
        &context.current_url(),
        format!("Logged in to {kind} as {user}."),
        None,
    )
}

async fn log_in_with_password(
    console: &Console,
    request: &PageRequest,
) -> Result<Session, PageError> {
    let user = request.text("user").trim();
    let peer = request.peer;
    let is_token = !request.text("delegation").is_empty();
    let (kind, invalid) = if is_token {
        ("DelegationToken", invalid_token())
    } else {
        ("User", invalid_credentials())
    };
    let principal = format!("{kind}:{user}");
    let _pending = admit(console, user, &principal, request).await?;
    let credentials = Credentials { user, password: request.text("password"), is_token };
    let session = sessions::log_in(console, credentials).await;
    let session =
        session.inspect_err(|_| console.login_throttle.lock().cancel_attempt(user, peer))?;
    let outcome = if session.is_some() { LoginOutcome::Allowed } else { LoginOutcome::Denied };
    audit::log_login(console, &principal, outcome, CONSOLE, request);
    session.ok_or(invalid).inspect(|_| console.login_throttle.lock().record_success(user, peer))
}

async fn log_in_with_token(console: &Console, request: &PageRequest) -> Result<Session, PageError> {
    // A token's user is known only once the token is accepted, so throttle by browser and address.
    let _pending = admit(console, &request.browser_id, UNKNOWN_BEARER, request).await?;
    let token = request.text(BEARER).trim();
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    let session = bearer::log_in(console, token, None).await;
    let session = session.inspect_err(|_| {
        console.login_throttle.lock().cancel_attempt(&request.browser_id, request.peer)
    })?;
    record_token_login(console, request, session).ok_or_else(invalid_token)
}

/// Reports the outcome of a bearer token login to the audit log and the login throttle.
fn record_token_login(
    console: &Console,
    request: &PageRequest,
    session: Option<Session>,
) -> Option<Session> {
    match session.as_ref().and_then(|session| session.user.as_deref()) {
        Some(user) => audit::log_login(
            console,
            &format!("User:{user}"),
            LoginOutcome::Allowed,
            CONSOLE,
            request,
        ),
        None => audit::log_login(console, UNKNOWN_BEARER, LoginOutcome::Denied, CONSOLE, request),
    }
    session.inspect(|_| {
        console.login_throttle.lock().record_success(&request.browser_id, request.peer)
    })
}

/// Counts a login attempt by `source`, unless it is throttled. Hold the returned guard until the
/// outcome has been reported to the throttle.
async fn admit<'c>(
    console: &'c Console,
    source: &str,
    principal: &str,
    request: &PageRequest,
) -> Result<PendingLogin<'c>, PageError> {
    let check_throttle =
        || console.login_throttle.lock().admit(source, request.peer, Instant::now());
    let admitted = console.pending_logins.begin(source, request.peer, check_throttle).await;
    admitted.map(|(pending, ())| pending).map_err(|delay| {
        audit::log_login(console, principal, LoginOutcome::Throttled, CONSOLE, request);
        PageError::new(StatusCode::TOO_MANY_REQUESTS, "Too many logins have failed.")
            .hint(format!("Try again in {}.", pluralize(delay.as_secs() + 1, "second")))
    })
}

fn invalid_credentials() -> PageError {
    PageError::new(StatusCode::OK, "The user or the password is wrong.")
}

fn invalid_token() -> PageError {
    PageError::new(StatusCode::OK, "The token is wrong, or has expired.")
}

fn credential_fields(user: &str) -> Html {
    html! {
        label.field { span { "User" } input name="user" value=(user) autocomplete="username" autocapitalize="none" required; }
        label.field { span { "Password" } input type="password" name="password" autocomplete="current-password" required; }
    }
}
