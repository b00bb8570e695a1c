//! The SQL server and schema registry embedded in a node: who may use them, their permissions in
//! the cluster, and that queries run whenever the node does.

use std::fs;
use std::net::{SocketAddrV4, TcpStream};
use std::process::Output;

use crate::harness::node::{Node, Setup};
use crate::harness::server;
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;
use crate::security_page::run_in_namespaces;

/// Server, client and CA certificates.
const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Returns a node whose only listener requires a password. The user `sql` may access the SQL topics
/// and `orders`.
fn secured() -> Setup {
    let setup = Setup::new();
    let listeners = format!("SASL_PLAINTEXT://{}", setup.address());
    let users = "user_admin=\"secret\" user_sql=\"secret\" user_registry=\"secret\"";
    let users = format!("{MODULE} username=\"admin\" password=\"secret\" {users};");
    setup
        .set("listeners", listeners)
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", users)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", "User:admin")
}

/// Returns the client properties that authenticate as `user`.
fn login(user: &str, prefix: &str) -> String {
    format!(
        "{prefix}security.protocol=SASL_PLAINTEXT\n{prefix}sasl.mechanism=PLAIN\n\
         {prefix}sasl.jaas.config={MODULE} username=\"{user}\" password=\"secret\";\n"
    )
}

fn admin(setup: &Setup) -> Tools<'_> {
    Tools::at(setup, setup.address().port(), login("admin", ""))
}

/// Writes an embedded server's configuration file.
fn write_service_config(setup: &mut Setup, part: &str, lines: &str) {
    let path = setup.directory().join(format!("{part}.properties"));
    fs::write(&path, lines).expect("the write succeeds");
    setup.change(&format!("ottla.{part}.config"), path.display());
}

/// Returns an embedded server's address.
fn service_address(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

/// Runs statements, as alice if the server requires authentication.
fn sql(setup: &Setup, statements: &str) -> Result<String, String> {
    let url = format!("http://{}", service_address(setup, 8088));
    let mut command = setup.command();
    command.args(["sql", &url, "-o", "csv", "-u", "alice", "-p", "secret", "-e", statements]);
    let Output { status, stdout, stderr } = command.output().expect("the SQL shell starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if status.success() { Ok(text(&stdout)) } else { Err(text(&stdout) + &text(&stderr)) }
}

#[test]
fn servers_beside_a_secured_node_stay_off_without_logins() {
    let mut setup = secured();
    for (part, port) in [("sql", 8088), ("registry", 8081)] {
        setup.change(&format!("ottla.{part}.listener"), service_address(&setup, port));
    }
    let is_off = |setup: &Setup, node: &Node, reason: &str| {
        for (title, port) in [("SQL", 8088), ("its schema registry", 8081)] {
            node.wait_for_output(&format!("the node runs without {title}"));
            assert!(
                TcpStream::connect(service_address(setup, port)).is_err(),
                "{title} should not be listening"
            );
        }
        node.wait_for_output(reason);
        assert!(node.output().contains("; hint: set") && !node.output().contains("\\n"));
        admin(setup).run("topics", &["--list"]).expect("the node serves requests");
    };
    let node = setup.start();
    is_off(&setup, &node, "ottla.sql.config");
    let create = ["--create", "--topic", "_confluent-ksql-default__command_topic"];
    admin(&setup).run("topics", &create).expect("the topic is created");
    node.stop();
    // With only Kafka credentials configured, every HTTP client would act with those credentials.
    for (part, prefix) in [("sql", ""), ("registry", "kafkastore.")] {
        write_service_config(&mut setup, part, &login(part, prefix));
    }
    let node = setup.start();
    is_off(&setup, &node, "authentication.method=BASIC");
    node.wait_for_output("SQL could not start on this node");
    assert!(!node.output().contains("SQL is off"), "{}", node.output());
}

#[test]
fn certificates_of_callers_are_a_login_at_every_address() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let mut setup = secured().set("allow.everyone.if.no.acl.found", true);
    for (key, value) in [
        ("ssl.keystore.type", "PEM".to_owned()),
        ("ssl.keystore.location", format!("{CERTIFICATES}/server.pem")),
        ("ssl.truststore.type", "PEM".to_owned()),
        ("ssl.truststore.location", format!("{CERTIFICATES}/root.pem")),
        ("ssl.client.auth", "required".to_owned()),
    ] {
        setup.change(&format!("listener.name.sql.{key}"), value);
    }
    write_service_config(&mut setup, "sql", &login("sql", ""));
    let secure = service_address(&setup, 8088);
    let open = service_address(&setup, 8089);
    setup.change("ottla.sql.listener", format!("https://{secure},http://{open}"));
    let node = setup.start();
    node.wait_for_output("the node runs without SQL");
    node.wait_for_output(&format!("callers of SQL at http://{open} would not be authenticated"));
    assert!(TcpStream::connect(open).is_err() && TcpStream::connect(secure).is_err());
    node.stop();

    setup.change("ottla.sql.listener", format!("https://{secure}"));
    let _node = setup.start();
    let ask = |certificate: &[&str]| {
        let mut command = std::process::Command::new("curl");
        // No certificate includes the node's address.
        command.args(["-s", "-k", &format!("https://{secure}/info")]).args(certificate);
        let response = command.output().expect("curl runs");
        String::from_utf8_lossy(&response.stdout).contains("KsqlServerInfo")
    };
    assert!(ask(&["--cert", &format!("{CERTIFICATES}/client.pem")]));
    assert!(!ask(&[]), "a caller without a certificate should be rejected");
}

#[test]
fn unauthenticated_use_of_server_credentials_is_logged() {
    let mut setup = secured().set("allow.everyone.if.no.acl.found", true);
    let closed = setup.address();
    let open = service_address(&setup, 9094);
    setup.change("listeners", format!("SASL_PLAINTEXT://{closed},PLAINTEXT://{open}"));
    setup.change("ottla.sql.listener", service_address(&setup, 8088));
    let node = setup.start();
    sql(&setup, "SHOW TOPICS;")
        .expect("SQL should use the unauthenticated listener, like any client");
    assert!(!node.output().contains("callers of SQL"), "{}", node.output());
    node.stop();
    write_service_config(&mut setup, "sql", &login("sql", ""));
    let node = setup.start();
    node.wait_for_output("need no login, and access Kafka with its credentials");
    sql(&setup, "SHOW TOPICS;").expect("an unauthenticated listener exists");
}

#[test]
fn super_user_of_sql_may_do_only_what_the_servers_login_may() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let mut setup = secured();
    setup.change("super.users", "User:admin;User:alice");
    let users = setup.directory().join("users");
    let logins = setup.directory().join("logins");
    fs::write(&users, "alice=secret\n").expect("the write succeeds");
    let class = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    let context = format!("Users {{ {class} required file=\"{}\"; }};", users.display());
    fs::write(&logins, context).expect("the write succeeds");
    let http = format!(
        "authentication.method=BASIC\nauthentication.realm=Users\nauthentication.roles=**\n\
         java.security.auth.login.config={}\n",
        logins.display()
    );
    let secrets = format!(
        "sasl.oauthbearer.assertion.private.key.passphrase=opensesame\n\
         ksql.schema.registry.url=http://alice:opensesame@{}\n",
        service_address(&setup, 8081)
    );
    write_service_config(&mut setup, "sql", &(login("sql", "") + &http + &secrets));
    setup.change("ottla.sql.listener", service_address(&setup, 8088));
    let _node = setup.start();
    let admin = admin(&setup);
    for topic in ["orders", "salaries"] {
        admin.create_topic(topic).expect("creation succeeds");
    }
    for (kind, name) in [("prefixed", "_confluent-ksql-"), ("literal", "orders")] {
        let resources = ["--topic", name, "--group", name, "--resource-pattern-type", kind];
        let entry = ["--add", "--allow-principal", "User:sql", "--operation", "All"];
        admin.run("acls", &[&entry[..], &resources].concat()).expect("added");
    }
    let describe = ["--add", "--allow-principal", "User:sql", "--operation", "Describe"];
    admin.run("acls", &[&describe[..], &["--topic", "salaries"]].concat()).expect("added");

    let url = format!("http://{}/info", service_address(&setup, 8088));
    let stranger =
        std::process::Command::new("curl").args(["-s", &url]).output().expect("curl runs");
    assert!(String::from_utf8_lossy(&stranger.stdout).contains("40100"), "{stranger:?}");
    sql(&setup, "CREATE STREAM orders (a INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');")
        .expect("access to the topic is allowed");
    sql(&setup, "INSERT INTO orders VALUES (7);").expect("access to the topic is allowed");
    let properties = sql(&setup, "SHOW PROPERTIES;").expect("the command succeeds");
    assert!(properties.contains("key.passphrase") && !properties.contains("opensesame"));
    assert!(properties.contains("http://[hidden]@"), "{properties}");
    for statement in [
        "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='salaries', VALUE_FORMAT='JSON');",
        "PRINT salaries FROM BEGINNING LIMIT 1;",
    ] {
        let output = sql(&setup, statement).unwrap_or_else(|error| error);
        assert!(output.to_lowercase().contains("authoriz"), "{statement}: {output}");
    }
}

#[test]
fn certificates_are_logins_of_the_servers_and_of_their_callers() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let store = |kind: &str, name: &str| {
        format!("ssl.{kind}store.type=PEM\nssl.{kind}store.location={CERTIFICATES}/{name}.pem\n")
    };
    let mut setup = Setup::new();
    setup.change("listeners", format!("SSL://{}", setup.address()));
    for line in (store("key", "server") + &store("trust", "root")).lines() {
        let (key, value) = line.split_once('=').expect("a setting");
        setup.change(key, value);
    }
    setup.change("ssl.client.auth", "required");
    // No certificate includes the test's address.
    setup.change("ssl.endpoint.identification.algorithm", "");
    for (part, port, prefix) in [("sql", 8088, ""), ("registry", 8081, "kafkastore.")] {
        setup.change(
            &format!("ottla.{part}.listener"),
            format!("https://{}", service_address(&setup, port)),
        );
        let login = "security.protocol=SSL\n".to_owned() + &store("key", "client");
        let lines = login.lines().map(|line| format!("{prefix}{line}\n"));
        write_service_config(&mut setup, part, &lines.collect::<String>());
    }
    let _node = setup.start();
    let ask = |port: u16, path: &str, options: &[&str]| {
        let mut curl = std::process::Command::new("curl");
        curl.args(["-sS", "--insecure"]).args(options);
        let output = curl.arg(format!("https://{}{path}", service_address(&setup, port))).output();
        let Output { status, stdout, stderr } = output.expect("curl runs");
        (status.success(), String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned())
    };
    let certificate = format!("{CERTIFICATES}/client.pem");
    let create = r#"{"ksql": "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='t', PARTITIONS=1, VALUE_FORMAT='AVRO');"}"#;
    let (_, created) = ask(8088, "/ksql", &["--cert", &certificate, "--data", create]);
    assert!(created.contains("SUCCESS"), "{created}");
    let (_, subjects) = ask(8081, "/subjects", &["--cert", &certificate]);
    assert_eq!(subjects, r#"["t-value"]"#);
    for (port, path) in [(8088, "/info"), (8081, "/subjects")] {
        let (is_responsive, output) = ask(port, path, &[]);
        assert!(!is_responsive, "{output}");
    }
}

/// Returns the log end offset of a single-partition topic.
fn end(tools: &Tools<'_>, topic: &str) -> u64 {
    let line = tools.run("get-offsets", &["--topic", topic]).unwrap_or_default();
    line.trim().rsplit(':').next().and_then(|end| end.parse().ok()).unwrap_or(0)
}

#[test]
fn queries_run_with_the_node_and_nobody_has_to_ask_for_them() {
    let mut setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    setup.change("ottla.sql.listener", service_address(&setup, 8088));
    let node = setup.start();
    sql(
        &setup,
        "SET 'auto.offset.reset'='earliest';
         CREATE STREAM orders (a INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE STREAM doubled AS SELECT a * 2 AS b FROM orders;
         INSERT INTO orders VALUES (1);",
    )
    .expect("the call succeeds");
    let tools = Tools::at(&setup, setup.address().port(), "");
    // Each result is followed by the marker of its transaction.
    until_true("a result", || end(&tools, "DOUBLED") == 2);
    node.stop();
    let node = setup.start();
    produce(&setup, "orders", "key\t{\"a\":2}\n");
    until_true("a result without a request to SQL", || end(&tools, "DOUBLED") == 4);
    node.stop();

    setup.unset("ottla.sql.listener");
    let node = setup.start();
    node.wait_for_output("SQL is off on this node");
    node.stop();
    // Another server may be running the queries.
    setup.change("ottla.sql.listener", "");
    let output = setup.start().stop().output;
    assert!(!output.contains("SQL is off on this node"), "{output}");
}

/// Writes a line with `console-producer`. A tab separates the key from the value.
fn produce(setup: &Setup, topic: &str, line: &str) {
    let path = setup.directory().join("line");
    fs::write(&path, line).expect("the write succeeds");
    let mut command = setup.command();
    command.args(["console-producer", "--bootstrap-server", &setup.address().to_string()]);
    command.args(["--topic", topic, "--reader-property", "parse.key=true"]);
    let written = command.stdin(fs::File::open(path).expect("the read succeeds")).status();
    assert!(written.expect("startup succeeds").success());
}

/// The previous release allowed requests to override any setting.
#[test]
fn settings_of_earlier_statements_that_belong_to_the_server_are_skipped() {
    let mut setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    setup.change("ottla.sql.listener", service_address(&setup, 8088));
    let node = setup.start();
    let topic = "_confluent-ksql-default__command_topic";
    Tools::at(&setup, setup.address().port(), "").create_topic(topic).expect("creation succeeds");
    for (key, value) in [
        ("producer.sasl.jaas.config", "x s3cret"),
        ("auto.offset.reset", "earliest"),
        ("acks", "all"),
    ] {
        let command = format!(
            r#"{{"statement":"ALTER SYSTEM '{key}'='{value}';","streamsProperties":{{}},"originalProperties":{{}}}}"#
        );
        produce(&setup, topic, &format!("\"cluster/ksql/alter\"\t{command}\n"));
    }
    let shown = sql(&setup, "SHOW PROPERTIES;").expect("the server responds");
    assert!(shown.contains("auto.offset.reset") && !shown.contains("producer.sasl"), "{shown}");
    assert!(shown.lines().any(|line| line.contains("acks")), "{shown}");
    let output = node.stop().output;
    let warning = "Cannot override property 'producer.sasl.jaas.config'";
    assert!(output.contains(warning) && !output.contains("s3cret"), "{output}");
}

#[test]
fn cluster_to_try_things_out_has_sql_and_schemas() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let directory = tempfile::tempdir().expect("temp dir is created");
    if !run_in_namespaces("ip link set lo up", directory.path()).status.success() {
        println!("skipped: this system allows no namespaces");
        return;
    }
    let script = r#"set -e
        ip link set lo up
        $OTTLA_BINARY dev > said &
        until grep -q Ctrl-C said; do sleep 0.1; done
        cat said
        $OTTLA_BINARY dev 2>&1 && exit 1
        $OTTLA_BINARY sql -e "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='t', PARTITIONS=1, VALUE_FORMAT='AVRO');"
        curl -s localhost:8081/subjects
        kill $!
        wait $!"#;
    let ended = run_in_namespaces(script, directory.path());
    let output = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success(), "{output}{}", String::from_utf8_lossy(&ended.stderr));
    assert!(output.contains("error: the cluster in ottla-dev is already running"), "{output}");
    let services = "also     schemas on http://127.0.0.1:8081, SQL on http://127.0.0.1:8088";
    assert!(output.contains(services) && output.contains(r#"["t-value"]"#), "{output}");
}
