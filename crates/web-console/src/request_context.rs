//! The context passed to every page: a request and its session.

use std::net::IpAddr;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::response::{IntoResponse as _, Redirect, Response};
use futures_util::future::join_all;
use ottla_client::admin::AclOperation;
use ottla_client::{Admin, Uuid};
use ottla_cluster_view::Properties;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::parse_count;
use ottla_cluster_view::services::{Service, ServiceError, ServiceKind, Services};
use ottla_cluster_view::text::shell_quote;
use tokio::time::{Instant, timeout_at};

use crate::ConsoleConfig;
use crate::error::PageError;
use crate::parts::address::{PageUrl, UrlBuilder};
use crate::parts::layout::Notice;
use crate::server::Console;
use crate::sessions::Session;

/// Time after which a page is sent without its slow fragments.
const FRAGMENT_TIMEOUT: Duration = Duration::from_millis(300);
/// Query parameter that makes a request wait for all fragments.
pub(crate) const WAIT_FOR_ALL: &str = "whole";

/// A page response or an error.
pub(crate) type PageResult = Result<Response, PageError>;

/// A decoded request.
pub(crate) struct PageRequest {
    pub(crate) path: Vec<String>,
    pub(crate) query: Vec<(String, String)>,
    /// Submitted form fields. The CSRF token has already been verified.
    pub(crate) form: Vec<(String, String)>,
    pub(crate) is_post: bool,
    pub(crate) browser_id: String,
    pub(crate) peer: IpAddr,
}

impl PageRequest {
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
pub(crate) struct RequestContext {
    pub(crate) console: Arc<Console>,
    pub(crate) session: Arc<Session>,
    pub(crate) request: PageRequest,
    /// The error from a failed change. The page is then rendered again with the submitted input.
    pub(crate) error: Option<PageError>,
    /// The topic whose page is being rendered. Its forms apply only to the topic with this ID.
    pub(crate) topic_id: OnceLock<Uuid>,
    started_at: Instant,
}

impl RequestContext {
    pub(crate) fn new(console: Arc<Console>, session: Arc<Session>, request: PageRequest) -> Self {
        Self {
            console,
            session,
            request,
            error: None,
            topic_id: OnceLock::new(),
            started_at: Instant::now(),
        }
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

    /// Returns the configured cluster name, or else the cluster ID once a broker has reported it.
    pub(crate) fn cluster_name(&self) -> Option<String> {
        let cluster_id = || self.admin().cluster().metadata().cluster_id.clone();
        self.config().cluster_name.clone().or_else(cluster_id)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.admin().cluster().now_ms()
    }

    /// Returns a form field or query parameter, or an empty string if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.request.text(name)
    }

    /// Like [`RequestContext::text`], but distinguishes an empty value from an absent value.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.request.values(name).next()
    }

    /// Parses a whole number, which may have commas between thousands. Returns `None` for an empty
    /// field. `label` is the field name for error messages.
    pub(crate) fn number<T: FromStr>(
        &self,
        name: &str,
        label: &str,
    ) -> Result<Option<T>, PageError> {
        let text = self.text(name).trim();
        let number = (!text.is_empty()).then(|| parse_count(text).ok_or(())).transpose();
        number.map_err(|()| {
            PageError::invalid_input(format!("{label}: {text} is not a valid number."))
        })
    }

    /// Returns the URL builder.
    pub(crate) fn urls(&self) -> &UrlBuilder {
        &self.console.urls
    }

    /// Returns this page's URL, including its parameters.
    pub(crate) fn current_url(&self) -> PageUrl {
        self.urls().for_request(&self.request).without(WAIT_FOR_ALL)
    }

    /// Awaits a page fragment until the page's deadline. See [`crate::parts::layout::deferred_fragment`].
    pub(crate) async fn with_deadline<T>(&self, part: impl Future<Output = T>) -> Option<T> {
        if self.waits_for_all() {
            return Some(part.await);
        }
        timeout_at(self.started_at + FRAGMENT_TIMEOUT, part).await.ok()
    }

    /// Returns whether the page must be complete, rather than leave slow fragments to the script.
    pub(crate) fn waits_for_all(&self) -> bool {
        // A form submission cannot be repeated to fetch late fragments.
        self.request.is_post || self.parameter(WAIT_FOR_ALL).is_some()
    }

    /// Completes a change by redirecting to `next`, which shows the result and the equivalent
    /// command.
    pub(crate) fn redirect_with_notice(
        &self,
        next: &PageUrl,
        result: impl Into<String>,
        command: Option<String>,
    ) -> PageResult {
        *self.session.notice.lock() = Some(Notice { result: result.into(), command });
        Ok(Redirect::to(&next.to_string()).into_response())
    }

    /// Builds an `ottla` command line that targets this cluster.
    pub(crate) fn command(&self, subcommand: &str, arguments: &[&str]) -> String {
        let servers = self.client().get("bootstrap.servers").map_or("", String::as_str);
        let mut words = vec!["--bootstrap-server", servers];
        if self.client().get("security.protocol").is_some_and(|name| name != "PLAINTEXT") {
            words.extend(["--command-config", "client.properties"]);
        }
        let words: Vec<_> = words.iter().chain(arguments).map(|word| shell_quote(word)).collect();
        format!("ottla {subcommand} {}", words.join(" "))
    }

    /// Returns a client for a service, with the user's credentials for that service.
    ///
    /// A service accesses the cluster with its own credentials. So if the cluster requires
    /// authentication but the service does not, the service is restricted to users with Alter
    /// permission on the cluster.
    pub(crate) async fn service(&self, kind: ServiceKind) -> Result<Service, PageError> {
        let service =
            self.configured_service(kind).ok_or_else(|| PageError::service_not_configured(kind))?;
        if self.session.user.is_none()
            || AuthorizedOperations::for_cluster(self.admin()).await?.allows(AclOperation::Alter)
        {
            return Ok(service);
        }
        match service.with_credentials(None).check_credentials().await {
            Err(ServiceError::AuthenticationRequired { .. }) => Ok(service),
            Err(away @ ServiceError::Unavailable { .. }) => Err(away.into()),
            _ => Err(PageError::forbidden(format!(
                "This page is for users with Alter on the cluster, because {kind} does not \
                 authenticate users."
            ))),
        }
    }

    /// Returns all services that [`RequestContext::service`] allows the user to access.
    pub(crate) async fn services(&self) -> Services {
        let allowed = join_all(ServiceKind::ALL.map(|kind| self.service(kind))).await;
        allowed.into_iter().flatten().collect()
    }

    /// Returns the schema registry without the access check. Use it only for the schemas of records
    /// that the user reads or writes.
    pub(crate) fn registry_for_records(&self) -> Option<Service> {
        self.configured_service(ServiceKind::Registry)
    }

    fn configured_service(&self, kind: ServiceKind) -> Option<Service> {
        let login = self.session.service_credentials.lock().get(&kind).cloned();
        Some(self.config().services.get(kind)?.with_credentials(login))
    }
}
