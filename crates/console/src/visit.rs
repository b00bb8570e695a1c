//! A request with its session: all that a page knows.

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

/// Time after which a page comes without its slow parts.
const PARTS_PATIENCE: Duration = Duration::from_millis(300);
/// Parameter of a request that waits for all parts.
pub(crate) const WHOLE: &str = "whole";

/// A page, or the reason why there is none.
pub(crate) type Answer = Result<Response, Refusal>;

/// A request, decoded.
pub(crate) struct Asked {
    pub(crate) path: Vec<String>,
    pub(crate) query: Vec<(String, String)>,
    /// Fields of a change; its token was right.
    pub(crate) form: Vec<(String, String)>,
    pub(crate) is_change: bool,
    pub(crate) browser_id: String,
    pub(crate) peer: IpAddr,
}

impl Asked {
    /// All values of a name: those of the form, then those of the address.
    pub(crate) fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        let named = self.form.iter().chain(&self.query).filter(move |(known, _)| known == name);
        named.map(|(_, value)| value.as_str())
    }

    /// A field of the form, or else a parameter of the address; empty if there is neither.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.values(name).next().unwrap_or_default()
    }
}

/// A request of a user who may use the console.
pub(crate) struct Visit {
    pub(crate) console: Arc<Console>,
    pub(crate) session: Arc<Session>,
    pub(crate) asked: Asked,
    /// Refusal of the change that was asked for. The page is then shown again, with what was typed.
    pub(crate) refusal: Option<Refusal>,
    begun: Instant,
}

impl Visit {
    pub(crate) fn new(console: Arc<Console>, session: Arc<Session>, asked: Asked) -> Self {
        Self { console, session, asked, refusal: None, begun: Instant::now() }
    }

    /// The user's admin client.
    pub(crate) fn admin(&self) -> &Admin {
        &self.session.admin
    }

    /// Settings for producers and consumers that act as the user.
    pub(crate) fn client(&self) -> &Properties {
        &self.session.client
    }

    pub(crate) fn config(&self) -> &ConsoleConfig {
        &self.console.config
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.admin().cluster().now_ms()
    }

    /// A field of the form, or else a parameter of the address; empty if there is neither.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.asked.text(name)
    }

    /// As [`Visit::text`], but tells an empty value from none.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.asked.values(name).next()
    }

    /// A number, which may have commas; `None` for an empty field. `label` names the field in a refusal.
    pub(crate) fn number<T: FromStr>(&self, name: &str, label: &str) -> Result<Option<T>, Refusal> {
        let text = self.text(name).trim();
        let number = (!text.is_empty()).then(|| text.replace(',', "").parse()).transpose();
        number
            .map_err(|_| Refusal::mistake(format!("{label}: {text} is no number that fits here.")))
    }

    /// Addresses of all pages.
    pub(crate) fn to(&self) -> &Addresses {
        &self.console.addresses
    }

    /// Address of this page, with its parameters.
    pub(crate) fn here(&self) -> Address {
        self.to().of_request(&self.asked).without(WHOLE)
    }

    /// Waits for a part of the page until the page is due. See [`crate::parts::layout::later`].
    pub(crate) async fn in_time<T>(&self, part: impl Future<Output = T>) -> Option<T> {
        // A change cannot be asked for again.
        if self.asked.is_change || self.given(WHOLE).is_some() {
            return Some(part.await);
        }
        timeout_at(self.begun + PARTS_PATIENCE, part).await.ok()
    }

    /// Ends a change: the browser goes to `next`, which tells the result and the command that does the same.
    pub(crate) fn done(
        &self,
        next: &Address,
        result: impl Into<String>,
        command: Option<String>,
    ) -> Answer {
        *self.session.notice.lock() = Some(Notice { result: result.into(), command });
        Ok(Redirect::to(&next.to_string()).into_response())
    }

    /// The command line of a verb of `ottla` for this cluster.
    pub(crate) fn command(&self, verb: &str, arguments: &[&str]) -> String {
        let servers = self.client().get("bootstrap.servers").map_or("", String::as_str);
        let mut words = vec!["--bootstrap-server", servers];
        if self.client().get("security.protocol").is_some_and(|name| name != "PLAINTEXT") {
            words.extend(["--command-config", "client.properties"]);
        }
        let words: Vec<_> = words.iter().chain(arguments).map(|word| shell_word(word)).collect();
        format!("ottla {verb} {}", words.join(" "))
    }

    /// A server in front of the cluster, asked with the user's login for it.
    ///
    /// Such a server acts in the cluster by a login of its own. So where the cluster has logins and the server has none, it
    /// is only for users who may alter the cluster.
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
                "This page is for users with Alter on the cluster, because {kind} has no logins of its own."
            ))),
        }
    }

    /// All servers that [`Visit::service`] lets the user ask.
    pub(crate) async fn services(&self) -> Services {
        let allowed = join_all(ServiceKind::ALL.map(|kind| self.service(kind))).await;
        allowed.into_iter().flatten().collect()
    }

    /// The schema registry, for the schemas of records that the user reads or writes, and for nothing else.
    pub(crate) fn registry_for_records(&self) -> Option<Service> {
        self.known_service(ServiceKind::Registry)
    }

    fn known_service(&self, kind: ServiceKind) -> Option<Service> {
        let login = self.session.service_logins.lock().get(&kind).cloned();
        Some(self.config().services.get(kind)?.with_login(login))
    }
}
