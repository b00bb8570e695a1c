//! The context passed to every page: a request and its session.

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse as _, Redirect, Response};
use futures_util::future::join_all;
use ottla_client::Admin;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::Properties;
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::services::{Service, ServiceError, ServiceKind, Services};
use ottla_cluster_view::text::shell_word;
use tokio::time::{Instant, timeout_at};

use crate::ConsoleConfig;
use crate::parts::address::{Address, Addresses};
use crate::parts::layout::Notice;
use crate::refusal::Refusal;
use crate::server::Console;
use crate::sessions::Session;

/// Time after which a page is sent without its slow fragments.
const FRAGMENT_TIMEOUT: Duration = Duration::from_millis(300);
/// Query parameter that makes a request wait for all fragments.
pub(crate) const WHOLE: &str = "whole";

/// A page response or an error.
pub(crate) type Answer = Result<Response, Refusal>;

/// A decoded request.
pub(crate) struct Asked {
    pub(crate) path: Vec<String>,
    pub(crate) query: Vec<(String, String)>,
    /// Submitted form fields. The CSRF token has already been verified.
    pub(crate) form: Vec<(String, String)>,
    pub(crate) is_change: bool,
    pub(crate) browser_id: String,
    pub(crate) peer: IpAddr,
}

impl Asked {
    /// Returns all values for `name`, form fields first and then query parameters.
    pub(crate) fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        let named = self.form.iter().chain(&self.query).filter(move |(known, _)| known == name);
        named.map(|(_, value)| value.as_str())
    }

    /// Returns a form field or query parameter, or an empty string if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.values(name).next().unwrap_or_default()
    }
}

/// A request from a user who has access to the console.
pub(crate) struct Visit {
    pub(crate) console: Arc<Console>,
    pub(crate) session: Arc<Session>,
    pub(crate) asked: Asked,
    /// The error from a failed change. The page is then rendered again with the submitted input.
    pub(crate) refusal: Option<Refusal>,
    begun: Instant,
}

impl Visit {
    pub(crate) fn new(console: Arc<Console>, session: Arc<Session>, asked: Asked) -> Self {
        Self { console, session, asked, refusal: None, begun: Instant::now() }
    }

    /// Returns the user's admin client.
    pub(crate) fn admin(&self) -> &Admin {
        &self.session.admin
    }

    /// Returns the settings for producers and consumers that act as the user.
    pub(crate) fn client(&self) -> &Properties {
        &self.session.client
    }

    pub(crate) fn config(&self) -> &ConsoleConfig {
        &self.console.config
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.admin().cluster().now_ms()
    }

    /// Returns a form field or query parameter, or an empty string if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.asked.text(name)
    }

    /// Like [`Visit::text`], but distinguishes an empty value from an absent value.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.asked.values(name).next()
    }

    /// Parses a number, ignoring commas. Returns `None` for an empty field. `label` is the field
    /// name for error messages.
    pub(crate) fn number<T: FromStr>(&self, name: &str, label: &str) -> Result<Option<T>, Refusal> {
        let text = self.text(name).trim();
        let number = (!text.is_empty()).then(|| text.replace(',', "").parse()).transpose();
        number.map_err(|_| Refusal::mistake(format!("{label}: {text} is not a valid number.")))
    }

    /// Returns the URL builder.
    pub(crate) fn to(&self) -> &Addresses {
        &self.console.addresses
    }

    /// Returns this page's URL, including its parameters.
    pub(crate) fn here(&self) -> Address {
        self.to().of_request(&self.asked).without(WHOLE)
    }

    /// Awaits a page fragment until the page's deadline. See [`crate::parts::layout::later`].
    pub(crate) async fn in_time<T>(&self, part: impl Future<Output = T>) -> Option<T> {
        // A form submission cannot be repeated to fetch late fragments.
        if self.asked.is_change || self.given(WHOLE).is_some() {
            return Some(part.await);
        }
        timeout_at(self.begun + FRAGMENT_TIMEOUT, part).await.ok()
    }

    /// Completes a change by redirecting to `next`, which shows the result and the equivalent
    /// command.
    pub(crate) fn done(
        &self,
        next: &Address,
        result: impl Into<String>,
        command: Option<String>,
    ) -> Answer {
        *self.session.notice.lock() = Some(Notice { result: result.into(), command });
        Ok(Redirect::to(&next.to_string()).into_response())
    }

    /// Builds the command line of an `ottla` subcommand for this cluster.
    pub(crate) fn command(&self, verb: &str, arguments: &[&str]) -> String {
        let servers = self.client().get("bootstrap.servers").map_or("", String::as_str);
        let mut words = vec!["--bootstrap-server", servers];
        if self.client().get("security.protocol").is_some_and(|name| name != "PLAINTEXT") {
            words.extend(["--command-config", "client.properties"]);
        }
        let words: Vec<_> = words.iter().chain(arguments).map(|word| shell_word(word)).collect();
        format!("ottla {verb} {}", words.join(" "))
    }

    /// Returns a client for a service, with the user's credentials for that service.
    ///
    /// A service accesses the cluster with its own credentials. If the cluster requires
    /// authentication but the service does not, the service is therefore restricted to users with
    /// Alter on the cluster.
    pub(crate) async fn service(&self, kind: ServiceKind) -> Result<Service, Refusal> {
        let service = self.known_service(kind).ok_or_else(|| Refusal::no_service(kind))?;
        if self.session.user.is_none()
            || Rights::on_cluster(self.admin()).await?.grants(AclOperation::Alter)
        {
            return Ok(service);
        }
        match service.with_login(None).check_login().await {
            Err(ServiceError::LoginNeeded { .. }) => Ok(service),
            Err(away @ ServiceError::Away { .. }) => Err(away.into()),
            _ => Err(Refusal::forbidden(format!(
                "This page is for users with Alter on the cluster, because {kind} does not \
                 authenticate users."
            ))),
        }
    }

    /// Returns all services that [`Visit::service`] allows the user to access.
    pub(crate) async fn services(&self) -> Services {
        let allowed = join_all(ServiceKind::ALL.map(|kind| self.service(kind))).await;
        allowed.into_iter().flatten().collect()
    }

    /// Returns the schema registry without the access check. Use it only for the schemas of records
    /// that the user reads or writes.
    pub(crate) fn registry_for_records(&self) -> Option<Service> {
        self.known_service(ServiceKind::Registry)
    }

    fn known_service(&self, kind: ServiceKind) -> Option<Service> {
        let login = self.session.service_logins.lock().get(&kind).cloned();
        Some(self.config().services.get(kind)?.with_login(login))
    }
}
