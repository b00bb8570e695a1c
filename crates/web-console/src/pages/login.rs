//! `/login`: logging in to the cluster, and to services that have separate user accounts.

pub(crate) mod openid;

use std::sync::Arc;
use std::time::Instant;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Markup, html};
use ottla_cluster_view::figures::counted;
use ottla_cluster_view::logins::{Mechanism, PendingLogin};
use ottla_cluster_view::services::{ServiceError, ServiceKind};

use crate::audit::{self, Login};
use crate::parts::address::Addresses;
use crate::parts::{form, layout};
use crate::refusal::Refusal;
use crate::server::Console;
use crate::sessions::bearer::{self, Renewal};
use crate::sessions::{self, Credentials, Session};
use crate::visit::{Answer, Asked, Visit, WHOLE};

/// Form action for logging in to Kafka Connect, the schema registry or SQL. Valid on any page.
pub(crate) const SERVICE: &str = "log-in-to-service";
/// Form action and field name for logging in with a pasted token.
const BEARER: &str = "bearer";
/// The principal of a bearer token that the cluster has not accepted.
const UNKNOWN_BEARER: &str = "BearerToken:unknown";
/// The console's name in the audit log.
pub(crate) const CONSOLE: &str = "the console";

/// Handles every request from a browser that is not logged in. `origin` is the console's origin as
/// seen by browsers.
pub(crate) async fn answer(console: &Arc<Console>, asked: &Asked, origin: &str) -> Response {
    let to = &console.addresses;
    let config = &console.config;
    let next = asked.text("next");
    if let Some(provider) = &config.provider {
        if asked.path == openid::BEGIN {
            let begun = openid::begin(console, provider, asked, origin).await;
            return begun.unwrap_or_else(|refusal| page(console, asked, next, Some(refusal)));
        }
        if asked.path == openid::FINISH {
            return openid::finish(console, provider, asked).await;
        }
    }
    if asked.path != ["login"] {
        let next = to.of_request(asked).without(WHOLE);
        return Redirect::to(&to.page(&["login"]).with("next", next).to_string()).into_response();
    }
    let outcome = match asked.text("action") {
        "in" if asked.is_change => by_password(console, asked).await,
        BEARER if asked.is_change && config.takes_pasted_tokens() => by_token(console, asked).await,
        _ => return page(console, asked, next, None),
    };
    match outcome {
        Ok(session) => welcome(console, session, None, next),
        Err(refusal) => page(console, asked, next, Some(refusal)),
    }
}

/// Renders the login page with every configured login method.
fn page(console: &Console, asked: &Asked, next: &str, refusal: Option<Refusal>) -> Response {
    let to = &console.addresses;
    let config = &console.config;
    let step = |steps: &[&str]| match next {
        "" => to.page(steps),
        next => to.page(steps).with("next", next),
    };
    let token = console.sessions.token(&asked.browser_id);
    let has_passwords = !config.mechanisms.is_empty();
    let password = html! {
        (credentials(asked.text("user")))
        @if config.mechanisms.iter().any(|mechanism| *mechanism != Mechanism::Plain) {
            label.choice {
                input type="checkbox" name="delegation" checked[!asked.text("delegation").is_empty()];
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
        @if let Some(refusal) = refusal { (refusal) }
        @if let Some(provider) = &config.provider {
            p { a.button.primary href=(step(&openid::BEGIN)) { "Log in at " (provider.issuer.host) } }
        }
        @if has_passwords { (form::post(&step(&["login"]), &token, "in", password)) }
        @if config.takes_pasted_tokens() { (form::post(&step(&["login"]), &token, BEARER, pasted)) }
    };
    layout::plain(to, StatusCode::OK, "Log in", content)
}

/// Stores a new session and redirects the browser.
fn welcome(
    console: &Arc<Console>,
    session: Session,
    renewal: Option<Renewal>,
    next: &str,
) -> Response {
    // Issue a new ID to prevent session fixation.
    let id = sessions::random_id();
    let session = console.sessions.store(&id, session);
    let mut response = onward(&console.addresses, next);
    console.set_cookie(&mut response, &id);
    if let Some(renewal) = renewal {
        tokio::spawn(bearer::renew(Arc::clone(console), id, session, renewal));
    }
    response
}

/// Redirects to the page requested before the login, provided that it belongs to this console.
pub(crate) fn onward(to: &Addresses, next: &str) -> Response {
    let home = to.page(&[]).to_string();
    // Browsers interpret a leading `//` or `/\` as a URL on another host.
    let is_own = next.strip_prefix(&home).is_some_and(|rest| {
        !rest.starts_with('/') && rest.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
    });
    Redirect::to(if is_own { next } else { &home }).into_response()
}

pub(crate) fn is_logout(asked: &Asked) -> bool {
    asked.is_change && asked.path == ["login"] && asked.text("action") == "out"
}

pub(crate) fn out(visit: &Visit) -> Response {
    visit.console.sessions.end(&visit.asked.browser_id);
    Redirect::to(&visit.to().page(&["login"]).to_string()).into_response()
}

/// Renders the login form for a service with separate user accounts. The cluster password is never
/// sent to such a service.
pub(crate) fn service_form(visit: &Visit, kind: ServiceKind) -> Markup {
    let fields = html! {
        input type="hidden" name="service" value=(kind.name());
        (credentials(visit.text("user")))
        button.primary { "Log in" }
    };
    html! {
        p { "Log in to " (kind) ", which has its own user accounts." }
        (visit.form(&visit.here(), SERVICE, fields))
    }
}

/// Verifies credentials against a service and stores them in the session.
pub(crate) async fn to_service(visit: &Visit) -> Answer {
    let kind = ServiceKind::ALL
        .into_iter()
        .find(|kind| kind.name() == visit.text("service"))
        .ok_or_else(Refusal::no_action)?;
    let service = visit.config().services.get(kind).ok_or_else(|| Refusal::no_service(kind))?;
    let user = visit.text("user");
    let peer = visit.asked.peer;
    let source = format!("{}/{user}", kind.name());
    let principal = format!("User:{user}");
    let _pending = admit(&visit.console, &source, &principal, &visit.asked).await?;
    let user_info = format!("{user}:{}", visit.text("password"));
    match service.with_login(Some(user_info.clone())).check_login().await {
        Ok(()) => {}
        Err(ServiceError::LoginNeeded { .. }) => {
            audit::login(&principal, Login::Denied, &kind.to_string(), &visit.asked);
            let mut refusal = wrong_login();
            refusal.login = Some(kind);
            return Err(refusal);
        }
        Err(error) => {
            visit.console.brake.lock().withdraw(&source, peer);
            return Err(error.into());
        }
    }
    visit.console.brake.lock().forgive(&source, peer);
    visit.session.service_logins.lock().insert(kind, user_info);
    visit.done(&visit.here(), format!("Logged in to {kind} as {user}."), None)
}

async fn by_password(console: &Console, asked: &Asked) -> Result<Session, Refusal> {
    let user = asked.text("user").trim();
    let peer = asked.peer;
    let is_token = !asked.text("delegation").is_empty();
    let (kind, wrong) =
        if is_token { ("DelegationToken", wrong_token()) } else { ("User", wrong_login()) };
    let principal = format!("{kind}:{user}");
    let _pending = admit(console, user, &principal, asked).await?;
    let credentials = Credentials { user, password: asked.text("password"), is_token };
    let session = sessions::log_in(console, credentials).await;
    let session = session.inspect_err(|_| console.brake.lock().withdraw(user, peer))?;
    let outcome = if session.is_some() { Login::Allowed } else { Login::Denied };
    audit::login(&principal, outcome, CONSOLE, asked);
    session.ok_or(wrong).inspect(|_| console.brake.lock().forgive(user, peer))
}

async fn by_token(console: &Console, asked: &Asked) -> Result<Session, Refusal> {
    // A token's user is known only once the token is accepted, so throttle by browser and address.
    let _pending = admit(console, &asked.browser_id, UNKNOWN_BEARER, asked).await?;
    let token = asked.text(BEARER).trim();
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    let session = bearer::log_in(console, token, None).await;
    let session =
        session.inspect_err(|_| console.brake.lock().withdraw(&asked.browser_id, asked.peer))?;
    settle(console, asked, session).ok_or_else(wrong_token)
}

/// Reports the outcome of a bearer token login to the audit log and the login throttle.
fn settle(console: &Console, asked: &Asked, session: Option<Session>) -> Option<Session> {
    match session.as_ref().and_then(|session| session.user.as_deref()) {
        Some(user) => audit::login(&format!("User:{user}"), Login::Allowed, CONSOLE, asked),
        None => audit::login(UNKNOWN_BEARER, Login::Denied, CONSOLE, asked),
    }
    session.inspect(|_| console.brake.lock().forgive(&asked.browser_id, asked.peer))
}

/// Counts a login attempt by `source`, unless it is throttled. Hold the returned guard until the
/// outcome has been reported to the throttle.
async fn admit<'c>(
    console: &'c Console,
    source: &str,
    principal: &str,
    asked: &Asked,
) -> Result<PendingLogin<'c>, Refusal> {
    let ask_brake = || console.brake.lock().admit(source, asked.peer, Instant::now());
    let admitted = console.pending_logins.begin(source, asked.peer, ask_brake).await;
    admitted.map(|(pending, ())| pending).map_err(|pause| {
        audit::login(principal, Login::Throttled, CONSOLE, asked);
        Refusal::new(StatusCode::TOO_MANY_REQUESTS, "Too many logins have failed.")
            .hint(format!("Try again in {}.", counted(pause.as_secs() + 1, "second")))
    })
}

fn wrong_login() -> Refusal {
    Refusal::new(StatusCode::OK, "The user or the password is wrong.")
}

fn wrong_token() -> Refusal {
    Refusal::new(StatusCode::OK, "The token is wrong, or has expired.")
}

fn credentials(user: &str) -> Markup {
    html! {
        label.field { span { "User" } input name="user" value=(user) autocomplete="username" autocapitalize="none" required; }
        label.field { span { "Password" } input type="password" name="password" autocomplete="current-password" required; }
    }
}
