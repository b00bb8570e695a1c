//! `/login`: logins to the cluster, and to servers that have users of their own.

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

/// Action of a login to Kafka Connect, the schema registry or SQL, on any page.
pub(crate) const SERVICE: &str = "log-in-to-service";
/// Action of a login by a pasted token, and its field.
const BEARER: &str = "bearer";
/// The principal of a bearer token that the cluster has not accepted.
const UNKNOWN_BEARER: &str = "BearerToken:unknown";
/// The console's name in the audit log.
pub(crate) const CONSOLE: &str = "the console";

/// Answers a browser that has not logged in, whatever it asks for. `origin` is that of the console, as browsers see it.
pub(crate) async fn answer(console: &Arc<Console>, asked: &Asked, origin: &str) -> Response {
    let (to, config, next) = (&console.addresses, &console.config, asked.text("next"));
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

/// The page with each way to log in that the cluster has.
fn page(console: &Console, asked: &Asked, next: &str, refusal: Option<Refusal>) -> Response {
    let (to, config) = (&console.addresses, &console.config);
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
                "These are id and HMAC of a delegation token"
            }
        }
        button.primary[config.provider.is_none()] { "Log in" }
    };
    let pasted = html! {
        label.field { span { "Bearer token" } input type="password" name=(BEARER) autocomplete="off" required; }
        button.primary[!has_passwords] { "Use the token" }
    };
    let content = html! {
        p.soft { "Your user of the Kafka cluster. Its permissions hold here." }
        @if let Some(refusal) = refusal { (refusal) }
        @if let Some(provider) = &config.provider {
            p { a.button.primary href=(step(&openid::BEGIN)) { "Log in at " (provider.issuer.host) } }
        }
        @if has_passwords { (form::post(&step(&["login"]), &token, "in", password)) }
        @if config.takes_pasted_tokens() { (form::post(&step(&["login"]), &token, BEARER, pasted)) }
    };
    layout::plain(to, StatusCode::OK, "Log in", content)
}

/// Stores the session of a login, and sends its browser on.
fn welcome(
    console: &Arc<Console>,
    session: Session,
    renewal: Option<Renewal>,
    next: &str,
) -> Response {
    // A new id, for the old one was known before the login.
    let id = sessions::random_id();
    let session = console.sessions.store(&id, session);
    let mut response = onward(&console.addresses, next);
    console.set_cookie(&mut response, &id);
    if let Some(renewal) = renewal {
        tokio::spawn(bearer::renew(Arc::clone(console), id, session, renewal));
    }
    response
}

/// Sends the browser to the page that it wanted before the login, if that is one of this console.
pub(crate) fn onward(to: &Addresses, next: &str) -> Response {
    let home = to.page(&[]).to_string();
    // Browsers read `//` and `/\` as the beginning of another host.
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

/// Asks for the login of a server with users of its own. The cluster's password never goes there.
pub(crate) fn service_form(visit: &Visit, kind: ServiceKind) -> Markup {
    let fields = html! {
        input type="hidden" name="service" value=(kind.name());
        (credentials(visit.text("user")))
        button.primary { "Log in" }
    };
    html! {
        p { "Log in to " (kind) ", which has users of its own." }
        (visit.form(&visit.here(), SERVICE, fields))
    }
}

/// Tries a login to such a server, and keeps it for the session.
pub(crate) async fn to_service(visit: &Visit) -> Answer {
    let kind = ServiceKind::ALL.into_iter().find(|kind| kind.name() == visit.text("service"));
    let kind = kind.ok_or_else(Refusal::no_action)?;
    let service = visit.config().services.get(kind).ok_or_else(|| Refusal::no_service(kind))?;
    let (user, peer) = (visit.text("user"), visit.asked.peer);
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
    let (user, peer) = (asked.text("user").trim(), asked.peer);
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
    // A token names its user only once it is taken, so the brake counts by browser and by address.
    let _pending = admit(console, &asked.browser_id, UNKNOWN_BEARER, asked).await?;
    let token = asked.text(BEARER).trim();
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    let session = bearer::log_in(console, token, None).await;
    let session =
        session.inspect_err(|_| console.brake.lock().withdraw(&asked.browser_id, asked.peer))?;
    settle(console, asked, session).ok_or_else(wrong_token)
}

/// Tells the audit log and the brake how a login by a bearer token has ended.
fn settle(console: &Console, asked: &Asked, session: Option<Session>) -> Option<Session> {
    match session.as_ref().and_then(|session| session.user.as_deref()) {
        Some(user) => audit::login(&format!("User:{user}"), Login::Allowed, CONSOLE, asked),
        None => audit::login(UNKNOWN_BEARER, Login::Denied, CONSOLE, asked),
    }
    session.inspect(|_| console.brake.lock().forgive(&asked.browser_id, asked.peer))
}

/// Counts an attempt of `source`, unless it is throttled. Keep the result until the brake has been told the outcome.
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
