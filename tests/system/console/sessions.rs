//! Logins, permissions and cross-site requests.

use std::fs;
use std::net::SocketAddrV4;

use hyper::Method;

use super::browser::{Browser, PASSWORD, address, tools_for, with_console, with_logins};
use crate::harness::node::Setup;
use crate::harness::process::Process;
use crate::harness::tools::Tools;

#[test]
fn users_see_and_change_only_what_is_theirs() {
    let setup = with_logins(with_console(Setup::new()));
    let node = setup.start();
    let admin = tools_for(&setup, "admin");
    for (user, operation) in [("alice", "All"), ("bob", "DescribeConfigs"), ("bob", "Describe")] {
        let topic = format!("of-{user}");
        let principal = format!("User:{user}");
        admin
            .run("topics", &["--create", "--if-not-exists", "--topic", &topic])
            .expect("creation succeeds");
        let acl =
            ["--add", "--allow-principal", &principal, "--operation", operation, "--topic", &topic];
        admin.run("acls", &acl).expect("added");
    }

    let mut stranger = Browser::new(address(&setup));
    stranger.get("/topics").assert_contains("Log in").assert_not_contains("of-alice");
    stranger.post("/topics", "create", &[("name", "x")]).assert_contains("Log in");
    stranger
        .log_in("alice", "wrong")
        .assert_contains("The user or the password is wrong")
        .assert_not_contains("wrong\"");

    let mut alice = Browser::logged_in(address(&setup), "alice");
    let mut bob = Browser::logged_in(address(&setup), "bob");
    alice.get("/topics").assert_contains("of-alice").assert_not_contains("of-bob");
    bob.get("/topics/of-alice/config")
        .assert_contains("TOPIC_AUTHORIZATION_FAILED")
        .assert_not_contains("retention.ms");
    bob.get("/topics/of-bob/config")
        .assert_contains("retention.ms")
        .assert_not_contains("Save")
        .assert_not_contains("Delete");
    let change = [("value.retention.ms", "60000"), ("shown.retention.ms", "604800000")];
    bob.post("/topics/of-bob/config", "save", &change)
        .assert_contains("TOPIC_AUTHORIZATION_FAILED");
    bob.post("/topics", "create", &[("name", "x")]).assert_contains("TOPIC_AUTHORIZATION_FAILED");
    alice.post("/topics/of-alice/config", "save", &change).assert_contains("retention.ms is 60000");

    // A request from a link on another site has no cookie, and must not replace the existing
    // cookie.
    let from_elsewhere = [("Sec-Fetch-Site", "cross-site")];
    let mut linked = Browser::new(address(&setup));
    let page = linked.send(Method::GET, "/topics?q=of", &from_elsewhere, String::new());
    assert_eq!(page.headers["Refresh"], "0; url=/topics?q=of");
    assert_eq!(linked.cookie, "");

    let cookie = alice.cookie.clone();
    alice.post("/login", "out", &[]).assert_contains("Log in");
    stranger.cookie = cookie;
    stranger.get("/topics").assert_contains("Log in").assert_not_contains("of-alice");
    node.wait_for_output("User:alice is Denied to log in to the console");
    assert!(!node.output().contains(PASSWORD));
}

#[test]
fn passwords_of_any_mechanism_and_with_any_signs_log_in_and_guesses_are_slowed() {
    let setup = with_logins(with_console(Setup::new()));
    let _node = setup.start();
    let password = r#"a"b\n;c'd"#;
    let credential = format!("SCRAM-SHA-512=[password={password}]");
    let user = ["--alter", "--user", "carol", "--add-config", &credential];
    tools_for(&setup, "admin").run("configs", &user).expect("a new user");
    let mut carol = Browser::new(address(&setup));
    let anonymous = (carol.get("/login"), carol.cookie.clone()).1;
    carol.log_in("carol", password).assert_contains("Log out");
    assert_ne!(carol.cookie, anonymous);
    carol.get("/login?next=//example.org/").assert_contains("Overview");

    let mut guesser = Browser::new(address(&setup));
    let is_slowed =
        (0..20).any(|_| guesser.log_in("bob", "guess").text().contains("Too many logins"));
    assert!(is_slowed);
}

#[test]
fn changes_need_the_origin_and_the_token_of_the_console() {
    let setup =
        with_console(Setup::new()).set("ottla.console.url", "https://tools.example.org/kafka");
    let _node = setup.start();
    let mut browser = Browser::new(address(&setup));
    let mut other = Browser::new(address(&setup));
    let page = browser.get("/kafka/topics");
    assert!(page.html.contains("href=\"/kafka/groups\""), "{}", page.html);
    let header = |name| page.headers[name].to_str().expect("valid text");
    assert!(header("Content-Security-Policy").starts_with("default-src 'none';"));
    assert!(header("Set-Cookie").ends_with("HttpOnly; SameSite=Strict; Secure"));
    other.get("/topics");

    let own = format!("http://{}", address(&setup));
    let (form, foreign_form) =
        [&browser, &other].map(|session| session.form("create", &[("name", "a")])).into();
    let mut send = |headers: &[(&str, &str)], form: &str| {
        browser.send(Method::POST, "/topics", headers, form.to_owned()).status
    };
    assert_eq!(send(&[("Origin", "http://localhost:1")], &form), 403);
    assert_eq!(send(&[("Origin", "null")], &form), 403);
    assert_eq!(send(&[], &form), 403);
    assert_eq!(send(&[("Origin", &own)], &foreign_form), 403);
    let tools = Tools::at(&setup, setup.address().port(), "");
    other.get(&format!("/topics?{form}"));
    assert_eq!(tools.run("topics", &["--list"]).expect("listing succeeds").trim(), "");
    assert_eq!(send(&[("Origin", "https://tools.example.org")], &form), 303);
    assert_eq!(tools.run("topics", &["--list"]).expect("listing succeeds").trim(), "a");
}

#[test]
fn standalone_console_never_uses_its_configured_credentials_and_survives_an_outage() {
    let setup = with_logins(Setup::new());
    let node = setup.start();
    // This leaves the administrator's properties file in the directory.
    tools_for(&setup, "admin").create_topic("orders").expect("creation succeeds");
    fs::copy(
        setup.directory().join("client.properties"),
        setup.directory().join("admin.properties"),
    )
    .expect("copied");
    let at = SocketAddrV4::new(*setup.address().ip(), 9022);
    let mut console =
        Process::new("console", setup.directory(), env!("CARGO_BIN_EXE_ottla").into());
    let line = format!(
        "console --bootstrap-server {} --command-config admin.properties --listener {at} --cluster-name staging",
        setup.address()
    );
    console.arguments = line.split(' ').map(str::to_owned).collect();
    console.start(|_| std::net::TcpStream::connect(at).is_ok());

    Browser::new(at)
        .get("/topics")
        .assert_contains("Log in · staging")
        .assert_not_contains("orders");
    Browser::logged_in(at, "bob").get("/topics").assert_not_contains("orders");
    let mut admin = Browser::logged_in(at, "admin");
    admin.get("/topics").assert_contains("orders");
    node.kill();
    let page = admin.get("/topics");
    assert_eq!(page.assert_contains("Log out").status, 503);
    let _node = setup.start();
    admin.await_text("/topics", "orders");
}
