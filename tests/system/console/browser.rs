//! A minimal browser without JavaScript. It stores its cookie, follows redirects and submits forms.

use std::net::SocketAddrV4;
use std::time::Duration;

use hyper::header::HeaderMap;
use hyper::{Method, Request};
use ottla_http_client::escaped;
use ottla_registry_client::http::exchange_over;
use ottla_tls::ClientTls;
use regex::Regex;
use tokio::runtime;

use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until;

/// Request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";

/// The password for every user created by [`with_logins`].
pub const PASSWORD: &str = "secret";

/// Returns the address of a node's console.
pub fn address(setup: &Setup) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), 9021)
}

/// Enables the console on a node, without a Connect worker.
pub fn with_console(setup: Setup) -> Setup {
    let address = address(&setup);
    setup.set("ottla.console.listener", address).set("ottla.console.connect.url", "")
}

/// Enables authentication and ACLs. `admin` is a super user, and `alice` and `bob` have no
/// permissions yet.
pub fn with_logins(setup: Setup) -> Setup {
    let users =
        ["admin", "alice", "bob"].map(|user| format!("user_{user}=\"{PASSWORD}\"")).join(" ");
    let users = format!("{PLAIN} username=\"admin\" password=\"{PASSWORD}\" {users};");
    let listeners = format!("SASL_PLAINTEXT://{}", setup.address());
    setup
        .set("listeners", listeners)
        .set("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512")
        .set("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", users)
        .set("listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", SCRAM)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", "User:admin")
}

/// Returns the tools, authenticated as one of the users from [`with_logins`].
pub fn tools_for<'s>(setup: &'s Setup, user: &str) -> Tools<'s> {
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={PLAIN} username=\"{user}\" password=\"{PASSWORD}\";\n"
    );
    Tools::at(setup, setup.address().port(), properties)
}

/// An HTTP response.
pub struct Page {
    pub status: u16,
    pub headers: HeaderMap,
    pub html: String,
}

impl Page {
    /// Returns the page's visible text, without tags and with whitespace collapsed.
    pub fn text(&self) -> String {
        let text = Regex::new("<[^>]*>").expect("the regex is valid").replace_all(&self.html, " ");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
    }

    /// Returns the value of the first input with this name.
    #[track_caller]
    pub fn field(&self, name: &str) -> String {
        let input =
            Regex::new(&format!(r#"name="{name}" value="([^"]*)""#)).expect("the regex is valid");
        let found = input.captures(&self.html);
        found.unwrap_or_else(|| panic!("no field {name} on the page: {}", self.text()))[1]
            .to_owned()
    }

    /// Asserts that the visible text contains `expected`.
    #[track_caller]
    pub fn assert_contains(&self, expected: &str) -> &Self {
        let text = self.text();
        assert!(text.contains(expected), "no {expected:?} on the page ({}): {text}", self.status);
        self
    }

    /// Asserts that neither the visible text nor the markup contains `unexpected`.
    #[track_caller]
    pub fn assert_not_contains(&self, unexpected: &str) -> &Self {
        let has_it = self.html.contains(unexpected) || self.text().contains(unexpected);
        assert!(!has_it, "{unexpected:?} is on the page: {}", self.html);
        self
    }
}

/// A user's browser.
pub struct Browser {
    address: SocketAddrV4,
    pub cookie: String,
    /// The token from the last form seen.
    pub token: String,
    /// TLS settings that trust the console's certificate, for HTTPS.
    pub tls: Option<ClientTls>,
}

impl Browser {
    pub fn new(address: SocketAddrV4) -> Browser {
        Browser { address, cookie: String::new(), token: String::new(), tls: None }
    }

    /// Returns a browser logged in as one of the users from [`with_logins`].
    #[track_caller]
    pub fn logged_in(address: SocketAddrV4, user: &str) -> Browser {
        let mut browser = Browser::new(address);
        browser.log_in(user, PASSWORD).assert_contains("Log out");
        browser
    }

    /// Submits the login form.
    #[track_caller]
    pub fn log_in(&mut self, user: &str, password: &str) -> Page {
        self.get("/login");
        self.post("/login?next=/topics", "in", &[("user", user), ("password", password)])
    }

    /// Loads a page with all its parts. An event stream must end on its own.
    #[track_caller]
    pub fn get(&mut self, path: &str) -> Page {
        let separator = if path.contains('?') { '&' } else { '?' };
        let page = self.send(Method::GET, &format!("{path}{separator}whole="), &[], String::new());
        self.follow(page)
    }

    /// Reloads a page until it contains `expected`.
    #[track_caller]
    pub fn await_text(&mut self, path: &str, expected: &str) -> Page {
        let what = format!("{path} says {expected}");
        until(&what, || Some(self.get(path)).filter(|page| page.text().contains(expected)))
    }

    /// Submits a form and returns the resulting page, which shows the result or the error.
    #[track_caller]
    pub fn post(&mut self, path: &str, action: &str, fields: &[(&str, &str)]) -> Page {
        if self.token.is_empty() {
            self.get("/topics");
        }
        let protocol = if self.tls.is_some() { "https" } else { "http" };
        let origin = format!("{protocol}://{}", self.address);
        let page = self.send(Method::POST, path, &[("Origin", &origin)], self.form(action, fields));
        self.follow(page)
    }

    /// Encodes a form body with this browser's token.
    pub fn form(&self, action: &str, fields: &[(&str, &str)]) -> String {
        let own = [("token", self.token.as_str()), ("action", action)];
        let fields = own.iter().chain(fields);
        let pairs = fields.map(|(name, value)| format!("{}={}", escaped(name), escaped(value)));
        pairs.collect::<Vec<_>>().join("&")
    }

    /// Sends a single request, adding only the cookie.
    #[track_caller]
    pub fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Page {
        let mut request =
            Request::builder().method(method).uri(path).header("Cookie", &self.cookie);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body.into()).expect("a valid request");
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("the runtime starts");
        let tls = self.tls.as_ref();
        let authority = self.address.to_string();
        let response = runtime.block_on(exchange_over(tls, &authority, request, REQUEST_TIMEOUT));
        let (head, body) = response.expect("the server responds").into_parts();
        if let Some(cookie) = head.headers.get("Set-Cookie").and_then(|line| line.to_str().ok()) {
            cookie.split(';').next().unwrap_or_default().clone_into(&mut self.cookie);
        }
        let html = String::from_utf8_lossy(&body).into_owned();
        if let Some((_, rest)) = html.split_once("name=\"token\" value=\"") {
            rest.split('"').next().unwrap_or_default().clone_into(&mut self.token);
        }
        Page { status: head.status.as_u16(), headers: head.headers, html }
    }

    #[track_caller]
    fn follow(&mut self, mut page: Page) -> Page {
        while let Some(next) = page.headers.get("Location") {
            let next = next.to_str().expect("an address").to_owned();
            page = self.send(Method::GET, &next, &[], String::new());
        }
        page
    }
}
