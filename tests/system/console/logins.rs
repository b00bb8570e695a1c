//! Console logins with OpenID Connect, bearer tokens and delegation tokens, and the console over
//! HTTPS.

use std::collections::BTreeMap;

use hyper::Method;
use ottla_http_server::tls_settings;
use ottla_tls::ClientTls;
use serde_json::Value;

use super::browser::{Browser, PASSWORD, Page, address, tools_for, with_console, with_logins};
use super::login_provider::{CLIENT_ID, CLIENT_SECRET, Provider, signed_token, unsigned_token};
use crate::harness::node::Setup;
use crate::harness::wait::until_true;
use crate::secured::CERTIFICATES;

const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer";
/// Prefix for the listener's OAUTHBEARER settings.
const OAUTH_PREFIX: &str = "listener.name.sasl_plaintext.oauthbearer";
const UNKNOWN_LOGIN_ERROR: &str = "This login is too old or was not started in this browser.";

/// Returns a node that accepts only OAUTHBEARER and has one super user.
fn with_tokens(super_user: &str) -> Setup {
    let setup = with_console(Setup::new());
    let listeners = format!("SASL_PLAINTEXT://{}", setup.address());
    let module = format!("{OAUTH}.OAuthBearerLoginModule required;");
    setup
        .set("listeners", listeners)
        .set("sasl.enabled.mechanisms", "OAUTHBEARER")
        .set(&format!("{OAUTH_PREFIX}.sasl.jaas.config"), module)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", format!("User:{super_user}"))
}

fn with_provider(provider: &Provider) -> Setup {
    with_tokens("alice")
        .set("ottla.console.openid.url", provider.url())
        .set("ottla.console.openid.client.id", CLIENT_ID)
        .set("ottla.console.openid.client.secret", CLIENT_SECRET)
}

fn header<'p>(page: &'p Page, name: &str) -> &'p str {
    let value = page.headers.get(name).unwrap_or_else(|| panic!("no {name}: {}", page.html));
    value.to_str().expect("valid text")
}

/// The provider's response to a login.
struct ProviderRedirect {
    to: String,
    state: String,
    code: String,
}

impl Browser {
    /// Follows the link to the provider and logs in, requesting a token valid for `seconds`.
    fn visit(&mut self, provider: &Provider, user: &str, seconds: i32) -> ProviderRedirect {
        let away = self.send(Method::GET, "/login/openid?next=/topics", &[], String::new());
        let page = header(&away, "Location")
            .strip_prefix(&provider.url())
            .expect("expected a redirect to the provider");
        let page = format!("{page}&user={user}&seconds={seconds}");
        let response = Browser::new(provider.address).send(Method::GET, &page, &[], String::new());
        let back: Value = serde_json::from_str(&response.html).expect("valid JSON");
        let text = |name: &str| back[name].as_str().expect(&response.html).to_owned();
        ProviderRedirect { to: text("to"), state: text("state"), code: text("code") }
    }

    /// Returns from the provider without the cookie, as in a cross-site request, and completes the
    /// login.
    fn complete_login(&mut self, state: &str, response: &str) -> Page {
        let cookie = std::mem::take(&mut self.cookie);
        let path = format!("/login/callback?state={state}&{response}");
        let page = self.send(Method::GET, &path, &[], String::new());
        assert_eq!(
            std::mem::replace(&mut self.cookie, cookie),
            "",
            "the cookie should not be replaced"
        );
        self.get(
            header(&page, "Refresh")
                .strip_prefix("0; url=")
                .expect("expected an immediate redirect"),
        )
    }

    fn log_in_at(&mut self, provider: &Provider, user: &str, seconds: i32) -> Page {
        let back = self.visit(provider, user, seconds);
        self.complete_login(&back.state, &format!("code={}", back.code))
    }
}

#[test]
fn users_log_in_at_the_provider_and_only_by_their_own_state_verifier_and_a_valid_token() {
    let provider = Provider::start();
    let setup = with_provider(&provider);
    let node = setup.start();
    let mut alice = Browser::new(address(&setup));
    let mut bob = Browser::new(address(&setup));
    let page = alice.get("/topics");
    page.assert_contains("Log in at 127.0.0.1")
        .assert_not_contains("Password")
        .assert_not_contains("Bearer token");
    assert!(page.html.contains("href=\"/login/openid?next=%2Ftopics\""), "{}", page.html);
    assert_eq!(provider.state().requests, 0);

    let first = alice.visit(&provider, "alice", 600);
    let second = alice.visit(&provider, "", 0);
    assert_eq!(first.to, format!("http://{}/login/callback", address(&setup)));
    let code = format!("code={}", first.code);
    bob.get("/login");
    alice.complete_login("wrong", &code).assert_contains(UNKNOWN_LOGIN_ERROR);
    bob.complete_login(&first.state, &code).assert_contains(UNKNOWN_LOGIN_ERROR);
    // Each login has a different PKCE verifier.
    let page = alice.complete_login(&second.state, &code);
    page.assert_contains(
        "The provider 127.0.0.1 has refused the login: invalid_grant. The code is of another",
    );
    assert!(page.html.contains("role=\"alert\""));
    alice
        .complete_login(&second.state, &format!("code={}", second.code))
        .assert_contains(UNKNOWN_LOGIN_ERROR);
    let denied = alice.visit(&provider, "alice", 600).state;
    let page =
        alice.complete_login(&denied, "error=access_denied&error_description=%3Cb%3ENot+today");
    page.assert_contains("access_denied. <b>Not today").assert_contains("Log in at");
    alice
        .log_in_at(&provider, "alice", -60)
        .assert_contains("has expired or was rejected by the cluster");

    let anonymous = alice.cookie.clone();
    alice
        .log_in_at(&provider, "alice", 600)
        .assert_contains("alice Log out")
        .assert_contains("No topics");
    assert_ne!(alice.cookie, anonymous);
    let created = alice.post("/topics", "create", &[("name", "orders")]);
    created.assert_contains("orders").assert_not_contains("FAILED");
    bob.log_in_at(&provider, "bob", 600)
        .assert_contains("bob Log out")
        .assert_not_contains("orders");
    bob.post("/topics", "create", &[("name", "x")]).assert_contains("TOPIC_AUTHORIZATION_FAILED");
    alice.post("/login", "out", &[]).assert_contains("Log in at");

    let secrets = [provider.state().tokens.clone(), vec![CLIENT_SECRET.to_owned()]].concat();
    drop(provider);
    alice
        .get("/login/openid")
        .assert_contains("The provider 127.0.0.1 cannot be used: could not connect");
    node.wait_for_output("User:bob is Allowed to log in to the console");
    for secret in secrets {
        created.assert_not_contains(&secret);
        assert!(!node.output().contains(&secret), "{secret}");
    }
}

#[test]
fn sessions_behind_a_proxy_end_with_their_token_unless_the_provider_renews_it() {
    let provider = Provider::start();
    let setup = with_provider(&provider).set("ottla.console.url", "https://tools.example.org/k");
    let node = setup.start();
    let mut alice = Browser::new(address(&setup));
    let mut bob = Browser::new(address(&setup));
    assert_eq!(alice.visit(&provider, "", 0).to, "https://tools.example.org/k/login/callback");
    alice.log_in_at(&provider, "alice", 8).assert_contains("alice Log out");
    bob.log_in_at(&provider, "bob", 8).assert_contains("bob Log out");

    let page = bob.await_text("/k/groups", "Log in at");
    assert!(page.html.contains("/k/login/openid?next=%2Fk%2Fgroups"), "{}", page.html);
    node.wait_for_output(
        "session of bob was not renewed: 127.0.0.1 has refused the login: invalid_grant",
    );
    assert!(!node.output().contains("refresh-bob"));
    // Alice's first token was older than the other user's token.
    alice
        .post("/k/topics", "create", &[("name", "orders")])
        .assert_contains("alice Log out")
        .assert_not_contains("FAILED");
    alice.await_text("/k/topics", "orders");
}

#[test]
fn pasted_tokens_log_in_under_the_name_that_brokers_read() {
    const ISSUER: &str = "https://issuer.example";
    let provider = Provider::start();
    let mut setup = with_tokens(ISSUER);
    let handler = format!("{OAUTH}.OAuthBearerValidatorCallbackHandler");
    for (key, value) in [
        ("server.callback.handler.class", handler.as_str()),
        ("oauthbearer.jwks.endpoint.url", &format!("{}/keys", provider.url())),
        ("oauthbearer.expected.issuer", ISSUER),
        ("oauthbearer.expected.audience", "kafka"),
        ("oauthbearer.sub.claim.name", "iss"),
    ] {
        setup.change(&format!("{OAUTH_PREFIX}.sasl.{key}"), value);
    }
    let node = setup.start();
    let mut browser = Browser::new(address(&setup));
    browser.get("/topics").assert_contains("Bearer token").assert_not_contains("Password");
    let mut paste = |token: &str| browser.post("/login", "bearer", &[("bearer", token)]);
    let signed = signed_token();
    let unsigned = unsigned_token("alice", 600.0);
    let pasted = format!("Bearer {signed}\n");
    for wrong in [unsigned.as_str(), "no\u{1}token", "a\"b\\;"] {
        paste(wrong)
            .assert_contains("The token is wrong, or has expired.")
            .assert_not_contains(wrong);
    }
    until_true("the node has the keys", || paste(&pasted).text().contains("Log out"));
    let page = browser.post("/topics", "create", &[("name", "orders")]);
    page.assert_contains(&format!("{ISSUER} Log out"))
        .assert_contains("orders")
        .assert_not_contains("FAILED")
        .assert_not_contains(&signed);
    assert!(!node.output().contains(&signed) && !node.output().contains(&unsigned));
}

#[test]
fn delegation_tokens_log_in_over_https_with_the_permissions_of_their_owner() {
    let setup = with_logins(with_console(Setup::new()));
    let at = address(&setup);
    let setup = setup
        .set("ottla.console.listener", format!("https://{at}"))
        .set("ssl.keystore.type", "PEM")
        .set("ssl.keystore.location", format!("{CERTIFICATES}/server.pem"))
        .set("ssl.client.auth", "required")
        .set("delegation.token.secret.key", "key of tokens");
    let node = setup.start();
    node.wait_for_output(&format!("https://{at}"));
    let create = ["--create", "--max-life-time-period", "-1"];
    let created = tools_for(&setup, "admin").run("delegation-tokens", &create).expect("a token");
    let row = created.lines().find(|line| line.contains("User:admin")).expect("a row");
    let mut words = row.split_whitespace();
    let id = words.next().expect("an id");
    let hmac = words.next().expect("a secret");

    let root = format!("{CERTIFICATES}/root.pem");
    // No certificate includes the nodes' addresses.
    let trust = [
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", root.as_str()),
        ("ssl.endpoint.identification.algorithm", ""),
    ];
    let trust = BTreeMap::from(trust.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let mut browser = Browser::new(at);
    browser.tls = Some(ClientTls::load(&tls_settings(trust)).expect("the config is valid"));
    let first = browser.send(Method::GET, "/", &[], String::new());
    assert!(header(&first, "Set-Cookie").ends_with("; Secure"));
    browser.log_in(id, hmac).assert_contains("The user or the password is wrong.");
    let mut log_in = |hmac: &str| {
        browser.post("/login", "in", &[("user", id), ("password", hmac), ("delegation", "on")])
    };
    let page = log_in(PASSWORD);
    assert!(
        page.assert_contains("The token is wrong").html.contains("name=\"delegation\" checked")
    );
    until_true("the token is known", || log_in(hmac).text().contains("Log out"));
    let page = browser.post("/topics", "create", &[("name", "orders")]);
    page.assert_contains(&format!("token {id} Log out"))
        .assert_contains("orders")
        .assert_not_contains("FAILED")
        .assert_not_contains(hmac);
    node.wait_for_output(&format!("DelegationToken:{id} is Allowed to log in to the console"));
    assert!(!node.output().contains(hmac));
}
