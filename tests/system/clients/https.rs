//! Tests HTTPS and authentication on all servers, using curl and the certificates in
//! `crates/security/fixtures`.

use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::clients::connect::{Worker, wait};
use crate::clients::node::{Node, ottla};
use crate::harness::address::free_address;
use crate::harness::child::ChildProcess;
use crate::harness::server;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/fixtures");
const ALICE: [&str; 2] = ["-u", "alice:secret"];

/// Returns key store and trust store settings with the given prefix.
fn stores(prefix: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (store, file) in [("keystore", "keystore.p12"), ("truststore", "truststore.p12")] {
        lines.push(format!("{prefix}ssl.{store}.type=PKCS12"));
        lines.push(format!("{prefix}ssl.{store}.location={FIXTURES}/{file}"));
        lines.push(format!("{prefix}ssl.{store}.password=secret"));
    }
    lines
}

/// Returns the status, lowercased headers and body of a response, or curl's error message.
fn curl(url: &str, options: &[&str]) -> Result<(u16, String, String), String> {
    let mut curl = Command::new("curl");
    curl.args(["-sSi", "--max-time", "30", "--cacert", &format!("{FIXTURES}/root.pem")]);
    let output = curl.args(options).arg(url).output().expect("curl runs");
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    let response = String::from_utf8(output.stdout).expect("valid text");
    let (head, body) = response.split_once("\r\n\r\n").expect("the server responds");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    Ok((status.expect("a status"), head.to_lowercase(), body.to_owned()))
}

fn status(url: &str, options: &[&str]) -> Result<u16, String> {
    curl(url, options).map(|(status, _, _)| status)
}

/// Returns the options that make curl present a client certificate.
fn certificate() -> [String; 4] {
    let path = |name: &str| format!("{FIXTURES}/{name}");
    ["--cert".to_owned(), path("chain.pem"), "--key".to_owned(), path("key.pem")]
}

/// Writes a JAAS file whose context has one module with these users.
fn login_file(directory: &Path, context: &str, class: &str, users: &str) -> String {
    let jaas = directory.join("jaas.conf");
    let file = directory.join("users");
    std::fs::write(&file, users).expect("the write succeeds");
    let text = format!("{context} {{ {class} required file=\"{}\"; }};", file.display());
    std::fs::write(&jaas, text).expect("the write succeeds");
    format!("java.security.auth.login.config={}", jaas.display())
}

/// Starts a server that must announce an HTTPS listener.
fn start_server(subcommand: &str, directory: &Path, lines: &[String]) -> ChildProcess {
    let file = directory.join(format!("{subcommand}.properties"));
    std::fs::write(&file, lines.join("\n")).expect("the write succeeds");
    let mut child =
        ChildProcess::spawn(ottla().arg(subcommand).arg(file)).expect("the binary starts");
    child.wait_until_ready().expect("the server starts");
    assert!(
        child
            .output()
            .lines()
            .any(|line| line.starts_with("Ottla ") && line.contains(" on https://"))
    );
    child
}

#[test]
fn metrics_are_served_over_https() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let address = free_address().to_string();
    let mut settings = stores("");
    settings.push(format!("ottla.http.listener=https://{address}"));
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let _node = Node::start_with(&settings);
    let (status, _, body) =
        curl(&format!("https://{address}/healthz"), &[]).expect("the server responds");
    assert_eq!((status, body.as_str()), (200, "ok\n"));
    let stranger = curl(&format!("https://{address}/healthz"), &["--cacert", "/dev/null"]);
    assert!(stranger.is_err(), "{stranger:?}");
    assert!(curl(&format!("http://{address}/healthz"), &[]).is_err());
}

/// The expected responses come from the Apache Kafka 4.4.0 worker with its authentication
/// extension.
#[test]
fn workers_of_connect_know_users_and_certificates() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let public = free_address().to_string();
    let admin = free_address().to_string();
    let class = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    let mut settings = stores("listeners.https.");
    settings.extend([
        login_file(directory.path(), "KafkaConnect", class, "alice=secret\n"),
        "rest.extension.classes=org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension"
            .to_owned(),
        format!("listeners=https://{public}"),
        format!("admin.listeners=http://{admin}"),
        "listeners.https.ssl.client.auth=required".to_owned(),
        "response.http.headers.config=set X-Frame-Options: DENY".to_owned(),
    ]);
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let _worker = Worker::launch(&node, directory.path(), &settings, &[]);
    let url = |path: &str| format!("https://{public}{path}");
    let certificate = certificate();
    let own: Vec<&str> = certificate.iter().map(String::as_str).collect();
    let known = [&own[..], &ALICE].concat();
    wait(|| (status(&url("/health"), &known) == Ok(200)).then_some(()));
    assert!(curl(&url("/connectors"), &ALICE).is_err(), "a certificate is required");

    let (status, head, body) = curl(&url("/connectors"), &own).expect("the server responds");
    assert_eq!((status, body.as_str()), (401, "User cannot access the resource."));
    assert!(head.contains("content-type: application/json"), "{head}");
    assert!(head.contains("x-frame-options: deny"), "{head}");
    let wrong = [&own[..], &["-u", "alice:wrong"]].concat();
    for (path, options, expected) in [
        ("/connectors", &known, 200),
        ("/connectors", &wrong, 401),
        ("/health", &own, 401),
        ("/nothing", &own, 404),
        ("/admin/loggers", &known, 404),
    ] {
        assert_eq!(self::status(&url(path), options), Ok(expected), "{path} {options:?}");
    }
    let admin = |path: &str| format!("http://{admin}{path}");
    let (status, head, _) =
        curl(&admin("/admin/loggers/root"), &ALICE).expect("the server responds");
    assert!(status == 200 && !head.contains("x-frame-options"), "{head}");
    assert_eq!(self::status(&admin("/admin/loggers"), &[]), Ok(401));
    assert_eq!(self::status(&admin("/connectors"), &ALICE), Ok(404));

    let connector = r#"{"name":"d","config":{"connector.class":"Datagen","kafka.topic":"t","quickstart":"orders"}}"#;
    let create = [&known[..], &["-H", "Content-Type: application/json", "-d", connector]].concat();
    let (status, head, body) = curl(&url("/connectors"), &create).expect("the server responds");
    assert_eq!(status, 201, "{body}");
    assert!(head.contains(&format!("location: {}", url("/connectors/d"))), "{head}");
}

#[test]
fn workers_of_a_group_hand_requests_on_over_https() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let join = |name: &str| {
        let mut settings = stores("listeners.https.");
        let plain = free_address().to_string();
        let secure = free_address().to_string();
        settings.push(format!("listeners=http://{plain},https://{secure}"));
        settings.push("rest.advertised.listener=https".to_owned());
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        let worker = Worker::join_at(&node, directory.path(), name, &settings, &plain);
        (worker, secure)
    };
    let workers = [join("one"), join("two")];
    for (number, (_, address)) in workers.iter().enumerate() {
        let config = r#"{"connector.class":"Datagen","kafka.topic":"t","quickstart":"orders","iterations":"1"}"#;
        let put = ["-X", "PUT", "-H", "Content-Type: application/json", "-d", config];
        let url = format!("https://{address}/connectors/c{number}/config");
        // Requests are briefly rejected during a rebalance.
        let head = wait(|| match curl(&url, &put).expect("the server responds") {
            (201, head, _) => Some(head),
            (200, ..) => Some(String::new()),
            _ => None,
        });
        assert!(
            head.is_empty() || head.contains(&format!("location: https://{address}/")),
            "{head}"
        );
    }
}

#[test]
fn registries_know_users_and_hand_changes_on_over_https() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let users = "alice: secret,admin\nbob: MD5:5ebe2294ecd0e0f08eab7690d2a6ee69,guest\n";
    let class = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    let login = login_file(directory.path(), "Registry", class, users);
    let start = |name: &str| {
        let address = free_address().to_string();
        let mut lines = stores("");
        lines.extend([
            login.clone(),
            format!("listeners=https://{address}"),
            format!("kafkastore.bootstrap.servers=PLAINTEXT://{}", node.address),
            "inter.instance.protocol=https".to_owned(),
            "authentication.method=BASIC".to_owned(),
            "authentication.realm=Registry".to_owned(),
            "authentication.roles=admin,developer".to_owned(),
        ]);
        let own = directory.path().join(name);
        std::fs::create_dir(&own).expect("creation succeeds");
        (start_server("registry", &own, &lines), format!("https://{address}"))
    };
    let instances = [start("one"), start("two")];
    for (number, (_, url)) in instances.iter().enumerate() {
        let (status, head, body) =
            curl(&format!("{url}/subjects"), &[]).expect("the server responds");
        assert_eq!(
            (status, body.as_str()),
            (401, r#"{"error_code":401,"message":"Unauthorized"}"#)
        );
        assert!(head.contains("www-authenticate: basic realm=\"registry\""), "{head}");
        assert_eq!(self::status(&format!("{url}/subjects"), &["-u", "bob:secret"]), Ok(403));
        // One of the two instances has to forward the request, including its credentials.
        let schema =
            format!(r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"F{number}\",\"size\":1}}"}}"#);
        let json = "Content-Type: application/vnd.schemaregistry.v1+json";
        let register = [&ALICE[..], &["-H", json, "-d", &schema]].concat();
        let (status, _, body) = curl(&format!("{url}/subjects/s{number}/versions"), &register)
            .expect("the server responds");
        let id = format!(r#""id":{},"#, number + 1);
        assert!(status == 200 && body.contains(&id), "{status} {body}");
    }

    // The console tools are configured with Confluent's setting names.
    let mut producer = ottla();
    producer.args(["avro-console-producer", "--bootstrap-server", &node.address, "--topic", "t"]);
    let url = &instances[0].1;
    let registry = [
        format!("schema.registry.url={url}"),
        format!("schema.registry.ssl.truststore.location={FIXTURES}/truststore.p12"),
        "schema.registry.ssl.truststore.type=PKCS12".to_owned(),
        "schema.registry.ssl.truststore.password=secret".to_owned(),
        "basic.auth.credentials.source=USER_INFO".to_owned(),
        "basic.auth.user.info=alice:secret".to_owned(),
        r#"value.schema="int""#.to_owned(),
    ];
    producer.args(registry.iter().flat_map(|property| ["--property", property]));
    let mut producer = producer.stdin(Stdio::piped()).spawn().expect("the binary starts");
    let mut input = producer.stdin.take().expect("stdio is piped");
    std::io::Write::write_all(&mut input, b"7\n").expect("the write succeeds");
    drop(input);
    assert!(producer.wait().expect("the process exits").success());
    let (_, _, body) = curl(&format!("{url}/subjects"), &ALICE).expect("the server responds");
    assert_eq!(body, r#"["s0","s1","t-value"]"#);
}

#[test]
fn sql_is_served_over_https_to_users() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let class = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    let address = free_address().to_string();
    let mut lines = stores("");
    lines.extend([
        login_file(directory.path(), "KsqlServer-Props", class, "alice: secret,user\n"),
        format!("listeners=https://{address}"),
        format!("bootstrap.servers={}", node.address),
        format!("ksql.streams.state.dir={}", directory.path().join("state").display()),
        "authentication.method=BASIC".to_owned(),
        "authentication.realm=KsqlServer-Props".to_owned(),
        "authentication.roles=user".to_owned(),
    ]);
    let _server = start_server("sql-server", directory.path(), &lines);
    let url = |path: &str| format!("https://{address}{path}");
    let (status, head, body) = curl(&url("/info"), &ALICE).expect("the server responds");
    assert!(
        status == 200 && head.starts_with("http/2") && body.contains("KsqlServerInfo"),
        "{head}"
    );
    let (status, _, body) = curl(&url("/info"), &[]).expect("the server responds");
    assert!(status == 401 && body.contains(r#""error_code":40100"#), "{body}");
    assert_eq!(self::status(&url("/healthcheck"), &[]), Ok(200));

    let config = directory.path().join("prompt.properties");
    std::fs::write(&config, stores("").join("\n")).expect("the write succeeds");
    let prompt = |user: &str| {
        let mut prompt = ottla();
        prompt.args(["sql", &url(""), "-u", user, "-e", "SHOW STREAMS;", "--config-file"]);
        let output = prompt.arg(&config).env("OTTLA_SQL_PASSWORD", "secret").output();
        output.expect("the binary starts")
    };
    let shown = prompt("alice");
    assert!(shown.status.success(), "{}", String::from_utf8_lossy(&shown.stderr));
    assert!(!prompt("bob").status.success());
}
