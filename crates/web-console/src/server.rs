//! The HTTP server. It checks each request's origin, finds its session and routes it to a page.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use ottla_cluster_view::logins::{LoginThrottle, Mechanism, PendingLogins};
use ottla_http_server::{
    BodyError, HttpListener, HttpServer, Peer, Quota, StartError, form_fields, is_loopback,
    machine_name, parameters, read_body,
};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;

use crate::error::PageError;
use crate::origin_policy::OriginPolicy;
use crate::pages::login::openid::{self, PendingAuthorization};
use crate::parts::address::UrlBuilder;
use crate::parts::layout;
use crate::redrives::Redrives;
use crate::request_context::{PageRequest, RequestContext};
use crate::scripts::RunningScripts;
use crate::sessions::{self, RECHECK_INTERVAL, Session, Sessions, StartedLogins};
use crate::streams::Owner;
use crate::submissions::Submissions;
use crate::{ConsoleConfig, assets, audit, pages};

/// Maximum form sizes for logged-in users and for visitors who have not logged in.
const FORM_BYTES_MAX: usize = 16 << 20;
const LOGIN_BYTES_MAX: usize = 64 << 10;
/// Maximum concurrent searches, live views and exports: in total, and per user across sessions.
const STREAMS_MAX: usize = 128;
const STREAMS_PER_OWNER_MAX: usize = 32;
/// Maximum number of pages that read records concurrently. Each holds several megabytes, so further
/// requests wait.
const RECORD_PAGES_MAX: usize = 4;
/// Maximum concurrent discovery requests to the provider, which unauthenticated visitors can
/// trigger.
const DISCOVERIES_MAX: usize = 32;
/// Grace period for in-flight requests at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Headers sent with every response.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
         trusted-types parts",
    ),
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    // With `no-referrer`, browsers would submit forms with `Origin: null`.
    (header::REFERRER_POLICY, "same-origin"),
];

/// A running console server.
pub struct ConsoleServer {
    console: Arc<Console>,
    http: HttpServer,
}

/// State shared by all requests.
pub(crate) struct Console {
    pub(crate) config: ConsoleConfig,
    pub(crate) sessions: Sessions,
    pub(crate) login_throttle: Mutex<LoginThrottle>,
    pub(crate) pending_logins: PendingLogins,
    /// The mechanism used by the last successful login.
    pub(crate) last_mechanism: Mutex<Option<Mechanism>>,
    pub(crate) pending: Mutex<StartedLogins<PendingAuthorization>>,
    pub(crate) discoveries: Semaphore,
    pub(crate) streams: Arc<Semaphore>,
    pub(crate) streams_by_owner: Quota<Owner>,
    pub(crate) record_pages: Semaphore,
    pub(crate) redrives: Redrives,
    pub(crate) scripts: RunningScripts,
    pub(crate) submissions: Submissions,
    pub(crate) urls: UrlBuilder,
    origin_policy: OriginPolicy,
    /// The cookie name. It includes the port, because cookies are not isolated by port.
    cookie: String,
}

impl ConsoleServer {
    /// Starts listening. No broker is contacted until a page is requested.
    ///
    /// # Errors
    /// Fails if the address is in use or does not belong to this machine.
    pub async fn start(config: ConsoleConfig) -> Result<Self, StartError> {
        let address = &config.listener;
        let listener =
            HttpListener::bind(address, config.https.as_ref()).await.map_err(|error| {
                StartError::new(format!("cannot listen on {address}"), error)
                    .hint("set ottla.console.listener to another address")
            })?;
        let public = config.public_url.clone();
        let (origin, prefix) = public.map(|url| (url.origin, url.prefix)).unzip();
        if config.requires_login() && !is_loopback(&address.authority) && !is_secure(&config) {
            tracing::warn!(
                "credentials reach the console at {address} unencrypted; hint: listen on \
                 https://, or set ottla.console.url to the address of an HTTPS proxy"
            );
        }
        let is_protected = config.requires_login() || address.is_secure;
        let names = (!is_protected).then(|| vec![address.host(), machine_name()]);
        let console = Arc::new(Console {
            sessions: Sessions::new(),
            login_throttle: Mutex::default(),
            pending_logins: PendingLogins::default(),
            last_mechanism: Mutex::default(),
            pending: Mutex::new(StartedLogins::new()),
            discoveries: Semaphore::new(DISCOVERIES_MAX),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            streams_by_owner: Quota::new(STREAMS_PER_OWNER_MAX),
            record_pages: Semaphore::new(RECORD_PAGES_MAX),
            redrives: Redrives::default(),
            scripts: RunningScripts::default(),
            submissions: Submissions::default(),
            urls: UrlBuilder::new(prefix.unwrap_or_default()),
            origin_policy: OriginPolicy {
                protocol: address.protocol(),
                public_origin: origin,
                names,
            },
            cookie: format!("ottla-console-{}", listener.address().port()),
            config,
        });
        let state = Arc::clone(&console);
        let http = HttpServer::start(listener, || Router::new().fallback(serve).with_state(state));
        Ok(Self { console, http })
    }

    /// Returns the URL that the console listens on.
    #[must_use]
    pub fn url(&self) -> String {
        let listener = &self.console.config.listener;
        format!("{}://{}:{}", listener.protocol(), listener.host(), self.http.address.port())
    }

    /// Returns true if users have to log in.
    #[must_use]
    pub fn requires_login(&self) -> bool {
        self.console.config.requires_login()
    }

    /// Ends all sessions, and stops listening.
    pub async fn stop(self) {
        self.console.sessions.end_all();
        self.http.stop(SHUTDOWN_TIMEOUT).await;
    }
}

impl Console {
    /// Sets the session cookie to `id`.
    pub(crate) fn set_cookie(&self, response: &mut Response, id: &str) {
        let secure = if is_secure(&self.config) { "; Secure" } else { "" };
        let path = self.urls.root();
        let cookie =
            format!("{}={id}; Path={path}; HttpOnly; SameSite=Strict{secure}", self.cookie);
        let cookie = HeaderValue::from_bytes(cookie.as_bytes())
            .expect("IDs are Base64, and the path is part of a URI");
        response.headers_mut().entry(header::SET_COOKIE).or_insert(cookie);
    }

    /// Returns the scheme and host that browsers use to reach the console.
    fn origin(&self, host: &str) -> String {
        let OriginPolicy { public_origin, protocol, .. } = &self.origin_policy;
        public_origin.clone().unwrap_or_else(|| format!("{protocol}://{host}"))
    }

    /// Returns the ID in the browser's cookie.
    fn browser_id(&self, head: &Parts) -> Option<String> {
        let lines =
            head.headers.get_all(header::COOKIE).iter().filter_map(|line| line.to_str().ok());
        let mut cookies =
            lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.split_once('='));
        let (_, id) = cookies.find(|(name, _)| name.trim() == self.cookie)?;
        (1..=64).contains(&id.len()).then(|| id.to_owned())
    }

    /// Returns the request's session, or `None` if the user must log in first.
    fn session(&self, request: &PageRequest) -> Result<Option<Arc<Session>>, PageError> {
        let found = self.sessions.find(&request.browser_id);
        if found.is_some() || self.config.requires_login() {
            return Ok(found);
        }
        let id = if request.is_post { &request.browser_id } else { sessions::SHARED };
        if let Some(shared) = self.sessions.find(id) {
            return Ok(Some(shared));
        }
        Ok(Some(self.sessions.store(id, Session::new(None, self.config.client.clone())?)))
    }
}

/// Returns whether browsers reach the console over HTTPS.
pub(crate) fn is_secure(config: &ConsoleConfig) -> bool {
    let is_proxy_secure = config.public_url.as_ref().map(|url| url.origin.starts_with("https:"));
    is_proxy_secure.unwrap_or(config.listener.is_secure)
}

async fn serve(State(console): State<Arc<Console>>, request: Request) -> Response {
    let result = handle(&console, request).await;
    let mut response = result.unwrap_or_else(|error| layout::error_page(&console.urls, &error));
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn handle(console: &Arc<Console>, request: Request) -> Result<Response, PageError> {
    let (head, body) = request.into_parts();
    let is_post = match head.method {
        Method::GET | Method::HEAD => false,
        Method::POST => true,
        _ => {
            return Ok((StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD, POST")])
                .into_response());
        }
    };
    let text =
        |name| head.headers.get(name).map(|value: &HeaderValue| value.to_str().unwrap_or("?"));
    // In HTTP/2, the host is part of the URI.
    let host = text(header::HOST)
        .or(head.uri.authority().map(|authority| authority.as_str()))
        .unwrap_or_default();
    let origin = text(header::ORIGIN);
    console.origin_policy.check(host, origin, is_post).map_err(PageError::forbidden)?;

    let path: Vec<String> = console
        .urls
        .without_prefix(head.uri.path())
        .split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| percent_decode_str(segment).decode_utf8_lossy().into())
        .collect();
    if let Some(asset) = assets::find(&path) {
        return Ok(asset);
    }
    let known_id = console.browser_id(&head);
    let peer = head.extensions.get::<Peer>().map(|peer| peer.address.ip());
    let peer = peer.map(|peer| console.config.trusted_proxies.client(peer, &head.headers));
    let mut page_request = PageRequest {
        path,
        query: parameters(head.uri.query().unwrap_or_default()),
        form: Vec::new(),
        is_post,
        browser_id: known_id.clone().unwrap_or_else(sessions::random_id),
        peer: peer.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)),
    };
    if page_request.path == openid::CALLBACK && console.config.provider.is_some() {
        // The browser withheld its cookie, which must not be overwritten with a new one.
        return Ok(openid::callback(&console.urls, &page_request));
    }
    let is_linked = head.headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site");
    if is_linked && !is_post && known_id.is_none() && console.config.requires_login() {
        // A new cookie would overwrite the withheld cookie and log the user out.
        let to = &console.urls;
        return Ok(layout::redirect_page(to, "Opening", &to.for_request(&page_request)));
    }
    // The body counts against the shared memory budget until its fields have been used.
    let body = if is_post { read_form(console, &page_request, body).await? } else { Bytes::new() };
    if is_post {
        page_request.form = checked_fields(console, &page_request, &body)?;
    }
    let browser_id = page_request.browser_id.clone();
    let origin = console.origin(host);
    let mut response = match console.session(&page_request)? {
        Some(session) => {
            handle_in_session(
                RequestContext::new(Arc::clone(console), session, page_request),
                &origin,
            )
            .await
        }
        None => pages::login::handle(console, &page_request, &origin).await,
    };
    if known_id.is_none() {
        console.set_cookie(&mut response, &browser_id);
    }
    Ok(response)
}

/// Handles a request in a session, provided that the cluster still accepts the session's
/// credentials.
async fn handle_in_session(mut context: RequestContext, origin: &str) -> Response {
    if pages::login::is_logout(&context.request) {
        return pages::login::log_out(&context);
    }
    let age_max = if context.request.is_post { Duration::ZERO } else { RECHECK_INTERVAL };
    match context.session.recheck(age_max).await {
        Ok(true) => pages::handle(&mut context).await,
        Ok(false) => {
            let principal = format!("User:{}", context.session.user.as_deref().unwrap_or_default());
            audit::log_login(
                &context.console,
                &principal,
                audit::LoginOutcome::Revoked,
                pages::login::CONSOLE,
                &context.request,
            );
            pages::login::handle(&context.console, &context.request, origin).await
        }
        Err(error) => pages::error_page(&context, &error.into()),
    }
}

async fn read_form(
    console: &Console,
    request: &PageRequest,
    body: axum::body::Body,
) -> Result<Bytes, PageError> {
    let is_unauthenticated =
        console.config.requires_login() && console.sessions.find(&request.browser_id).is_none();
    read_body(body, if is_unauthenticated { LOGIN_BYTES_MAX } else { FORM_BYTES_MAX })
        .await
        .map_err(body_error)
}

fn body_error(error: BodyError) -> PageError {
    PageError::new(error.status(), format!("The form could not be read: {error}."))
}

/// Parses a form and verifies its CSRF token.
fn checked_fields(
    console: &Console,
    request: &PageRequest,
    body: &[u8],
) -> Result<Vec<(String, String)>, PageError> {
    let fields = form_fields(body).map_err(body_error)?;
    let token = fields.iter().find(|(name, _)| name == "token").map_or("", |(_, token)| token);
    let expected = console.sessions.token(&request.browser_id);
    if !bool::from(token.as_bytes().ct_eq(expected.as_bytes())) {
        return Err(PageError::forbidden(
            "Nothing was changed: the form is from before the last login or restart.",
        )
        .hint("Go back, load the page again and repeat the change."));
    }
    Ok(fields)
}
