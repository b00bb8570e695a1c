//! When the console and the Iceberg catalog require authentication, how long a login is valid, and
//! the limits per user and address.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, SocketAddrV4, TcpStream};

use hyper::Method;
use ottla_http_client::authorization;
use socket2::{Domain, Socket, Type};

use super::browser::{Browser, PASSWORD, Page, address, tools_for, with_console, with_logins};
use crate::harness::client::Client;
use crate::harness::node::{Setup, unique_host};
use crate::harness::wait::until_true;
use crate::workers::worker;

fn catalog(setup: &Setup) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), 8181)
}

/// Returns a node with a console and a catalog. It uses SASL between brokers, and also has an
/// unauthenticated listener.
fn with_open_listener() -> Setup {
    let setup = with_logins(with_console(Setup::new()));
    let listeners =
        format!("SASL_PLAINTEXT://{},PLAINTEXT://{}:9094", setup.address(), setup.address().ip());
    let store = format!("file://{}", setup.directory().join("store").display());
    let catalog = catalog(&setup);
    let mut setup = setup
        .set("inter.broker.listener.name", "SASL_PLAINTEXT")
        .set("ottla.iceberg.listener", catalog)
        .set("ottla.remote.storage.url", store);
    setup.change("listeners", listeners);
    setup.change("super.users", "User:admin;User:ANONYMOUS");
    setup
}

fn catalog_status(setup: &Setup, password: &str) -> u16 {
    let login = authorization(&format!("admin:{password}"));
    let headers = [("Authorization", login.to_str().expect("Base64"))];
    Browser::new(catalog(setup)).send(Method::GET, "/v1/config", &headers, String::new()).status
}

/// Sends a request for `path` and returns the open connection and the response status.
fn open_request(mut stream: TcpStream, path: &str, cookie: &str) -> Option<(TcpStream, u16)> {
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nCookie: {cookie}\r\n\r\n").ok()?;
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).ok()?;
    let status = String::from_utf8_lossy(&start[9..]).parse().expect("a status");
    Some((stream, status))
}

#[test]
fn open_listener_does_not_switch_off_the_logins_of_console_and_catalog() {
    let setup = with_open_listener();
    let node = setup.start();
    Browser::new(address(&setup))
        .get("/security")
        .assert_contains("Log in")
        .assert_not_contains("set-user");
    let anonymous =
        Browser::new(catalog(&setup)).send(Method::GET, "/v1/config", &[], String::new());
    assert_eq!(anonymous.status, 401);
    assert_eq!(catalog_status(&setup, PASSWORD), 200);
    node.wait_for_output(":9021 (login required)");
}

#[test]
fn catalog_rejects_a_known_password_too_while_guesses_have_to_wait() {
    let mut setup = with_open_listener();
    setup.unset("inter.broker.listener.name");
    let node = setup.start();
    assert_eq!(catalog_status(&setup, PASSWORD), 200);
    // A pause can end between two requests, and the next guess then starts a longer one.
    until_true("the correct password is rejected during a pause", || {
        catalog_status(&setup, "guess") == 429 && catalog_status(&setup, PASSWORD) == 429
    });
    node.wait_for_output(
        "User:admin is Denied (too many failed logins) to log in to the Iceberg catalog",
    );
}

#[test]
fn session_of_a_removed_user_ends_before_its_next_change() {
    let setup = with_logins(with_console(Setup::new()));
    let _node = setup.start();
    let admin = tools_for(&setup, "admin");
    let credential = format!("SCRAM-SHA-512=[password={PASSWORD}]");
    admin
        .run("configs", &["--alter", "--user", "ann", "--add-config", &credential])
        .expect("added");
    let acl = ["--add", "--allow-principal", "User:ann", "--operation", "Alter", "--cluster"];
    admin.run("acls", &acl).expect("added");
    let mut ann = Browser::logged_in(address(&setup), "ann");
    ann.get("/security");
    let removal = ["--alter", "--user", "ann", "--delete-config", "SCRAM-SHA-512"];
    admin.run("configs", &removal).expect("the removal succeeds");

    let fields = [("user", "ann"), ("password", "back-again"), ("mechanism", "SCRAM-SHA-512")];
    ann.post("/security", "set-user", &fields)
        .assert_contains("Log in")
        .assert_not_contains("Log out");
    ann.get("/topics").assert_not_contains("Log out");
    let users = admin
        .run("configs", &["--describe", "--entity-type", "users"])
        .expect("the describe request succeeds");
    assert!(!users.contains("'ann'"), "{users}");
}

#[test]
fn changes_are_audited_with_the_user_and_connector_secrets_stay_hidden() {
    let mut setup = with_open_listener();
    setup.unset("inter.broker.listener.name");
    let host = *setup.address().ip();
    setup.change("ottla.console.connect.url", format!("{host}:8083"));
    let node = setup.start();
    let mut worker = worker(&setup, &format!("bootstrap.servers={host}:9094\n"));
    worker.start();
    let connector = r#"{"name": "out", "initial_state": "STOPPED", "config": {"connector.class": "FileStreamSink",
        "topics": "orders", "http.headers.additional": "X-Auth-Token:xyzzy,Cookie:session=xyzzy"}}"#;
    worker.request_ok("POST", "/connectors", connector);

    let mut admin = Browser::logged_in(address(&setup), "admin");
    admin
        .await_text("/connectors?name=out", "http.headers.additional")
        .assert_not_contains("xyzzy");
    admin.post("/connectors?name=out", "pause", &[]);
    node.wait_for_output(
        "User:admin requests pause on the console's page /connectors name=\"out\" from host = 127.",
    );
    let fields = [("user", "dan"), ("password", "xyzzy"), ("mechanism", "SCRAM-SHA-512")];
    admin.post("/security", "set-user", &fields);
    node.wait_for_output(
        "User:admin requests set-user on the console's page /security user=\"dan\"",
    );
    assert!(!node.output().contains("xyzzy"));
}

#[test]
fn behind_a_proxy_the_cookie_has_its_path_and_clients_have_their_own_addresses() {
    let setup = with_logins(with_console(Setup::new()))
        .set("ottla.console.url", "https://tools.example.org/kafka")
        .set("ottla.console.trusted.proxies", "127.0.0.0/8");
    let node = setup.start();
    let mut browser = Browser::new(address(&setup));
    let Page { headers, .. } = browser.get("/kafka/login");
    let cookie = headers["Set-Cookie"].to_str().expect("valid text");
    assert!(cookie.contains("; Path=/kafka;"), "{cookie}");

    let headers =
        [("Origin", "https://tools.example.org"), ("X-Forwarded-For", "192.0.2.9, 192.0.2.1")];
    let form = browser.form("in", &[("user", "alice"), ("password", "guess")]);
    browser.send(Method::POST, "/kafka/login", &headers, form);
    node.wait_for_output("User:alice is Denied to log in to the console from host = 192.0.2.1");
}

#[test]
fn live_views_are_limited_for_each_user_across_sessions() {
    const LIVE: &str = "/topics/orders/events?live=on";
    let setup = with_logins(with_console(Setup::new()));
    let _node = setup.start();
    let admin = tools_for(&setup, "admin");
    admin.create_topic("orders").expect("creation succeeds");
    let acl =
        ["--add", "--allow-principal", "User:bob", "--operation", "Read", "--topic", "orders"];
    admin.run("acls", &acl).expect("added");
    let open = |browser: &Browser| {
        let stream = TcpStream::connect(address(&setup)).expect("a connection");
        open_request(stream, LIVE, &browser.cookie).expect("the server responds")
    };
    let first = Browser::logged_in(address(&setup), "admin");
    let mut held: Vec<_> = (0..32).map(|_| open(&first)).collect();
    assert!(held.iter().all(|(_, status)| *status == 200));
    // Open several, in case one of the first session's streams has ended in the meantime.
    let second = Browser::logged_in(address(&setup), "admin");
    held.extend((0..16).map(|_| open(&second)));
    assert!(held.iter().any(|(_, status)| *status == 429));
    assert_eq!(open(&Browser::logged_in(address(&setup), "bob")).1, 200);
}

#[test]
fn one_address_cannot_take_all_http_connections() {
    let setup = with_console(Setup::new()).shell("ulimit -n 400");
    let node = setup.start();
    let connect_from = |source| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        socket.bind(&SocketAddr::from((source, 0)).into()).expect("a loopback address");
        socket.connect(&address(&setup).into()).expect("a connection");
        open_request(socket.into(), "/login", "")
    };
    let greedy = unique_host();
    let _held: Vec<_> = (0..400).map_while(|_| connect_from(greedy)).collect();
    assert!(connect_from(unique_host()).is_some(), "other addresses should still be served");
    node.wait_for_output("its address has too many open connections");
}

#[test]
fn masks_apply_inside_the_envelopes_of_connect_and_debezium() {
    let setup = with_console(Setup::new()).set("ottla.console.masks", "people:email");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("people", 1, &[]);
    let value =
        br#"{"payload":{"before":{"email":"xyzzy"},"after":{"email":"xyzzy","city":"Graz"}}}"#;
    client.produce("people", &[value]).expect("the server responds").expect("the write succeeds");
    let mut browser = Browser::new(address(&setup));
    browser
        .await_text("/topics/people/record?partition=0&offset=0", "Graz")
        .assert_not_contains("xyzzy");
}
