//! SQL statements act with the ACLs of their caller, through every interface.

mod cases;
mod deployment;
mod generated;
pub mod interfaces;
mod oracle;

use std::fs;

use ottla_client::admin::{AclOperation, ResourceType};

use crate::console::browser::with_logins;
use crate::harness::node::Setup;
use crate::harness::service::Service;
use crate::harness::wait::{until, until_true};
use deployment::{Deployment, Kind, allow, kafka_login};
use interfaces::Interface;

#[test]
fn standalone_server_needs_to_describe_the_acls_and_applies_its_own_super_users() {
    let setup = with_logins(Setup::new());
    let _node = setup.start();
    let admin = crate::console::browser::tools_for(&setup, "admin");
    let grant = |arguments: &str| {
        let arguments = format!("--add --allow-principal {arguments}");
        admin.run("acls", &arguments.split(' ').collect::<Vec<_>>()).expect("the ACL is created");
    };
    grant("User:bob --operation All --topic * --group * --transactional-id *");
    admin.create_topic("payroll").expect("the topic is created");
    let start = |settings: &str| {
        let address = std::net::SocketAddrV4::new(*setup.address().ip(), 8088);
        let settings = format!(
            "bootstrap.servers={}\nksql.streams.state.dir=state\n{}{settings}",
            setup.address(),
            kafka_login("bob")
        );
        let mut server = Service::sql(&setup.directory().join("sql"), address, &settings);
        server.start();
        server
    };
    let sees_payroll =
        |server: &Service| server.run("SHOW TOPICS;").map(|topics| topics.contains("payroll"));

    let server = start("");
    let error = sees_payroll(&server).expect_err("the ACLs cannot be read");
    assert!(error.contains("needs Describe on the cluster"), "{error}");
    drop(server);
    assert_eq!(sees_payroll(&start("ottla.sql.run.as=server\n")), Ok(true));

    let server = start("");
    grant("User:bob --operation Describe --cluster");
    assert!(!until("the ACLs are read", || sees_payroll(&server).ok()));
    let error = server.run("PRINT payroll;").expect_err("an anonymous caller has no rights");
    assert!(error.contains("User:ANONYMOUS") && error.contains("ottla.sql.run.as"), "{error}");
    grant("User:ANONYMOUS --operation Describe --topic payroll");
    until_true("the grant applies", || sees_payroll(&server) == Ok(true));
    drop(server);

    let assertion = "ASSERT NOT EXISTS TOPIC bonuses;";
    start("super.users=User:ANONYMOUS\n").run(assertion).expect("a super user needs no ACL");
}

#[test]
fn denied_transactions_name_the_setting_that_avoids_them() {
    let setup = with_logins(Setup::new());
    let _node = setup.start();
    let admin = crate::console::browser::tools_for(&setup, "admin");
    let grant = "--add --allow-principal User:bob --operation All --topic * --group *";
    admin.run("acls", &grant.split(' ').collect::<Vec<_>>()).expect("the ACL is created");
    let start = |settings: &str| {
        let address = std::net::SocketAddrV4::new(*setup.address().ip(), 8088);
        let settings = format!(
            "bootstrap.servers={}\nksql.streams.state.dir=state\nottla.sql.run.as=server\n{}{settings}",
            setup.address(),
            kafka_login("bob")
        );
        let mut server = Service::sql(&setup.directory().join("sql"), address, &settings);
        server.start();
        server
    };
    let remedy = "processing.guarantee=at_least_once";
    let copy = |name: &str| format!("CREATE STREAM {name} AS SELECT * FROM s;");

    let mut server = start("");
    let source =
        "CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);";
    server.run(source).expect("a declaration needs no transactions");
    let error = server.run(&copy("denied")).expect_err("the transactions are denied");
    assert!(error.contains(remedy), "{error}");
    assert!(!server.run("SHOW TOPICS;").expect("the topics").contains("DENIED"));
    let setting = "SET 'processing.guarantee'='at_least_once';";
    server.run(&format!("{setting} {} INSERT INTO s VALUES (7);", copy("copied"))).expect("valid");
    until_true("the row is copied", || server.run("SELECT v FROM copied;") == Ok("v\n7\n".into()));
    server.process.stop();

    let server = start("ksql.access.validator.enable=off\n");
    server.run(&copy("unchecked")).expect("the statement is not checked");
    until_true("the query reports the denial", || {
        server.run("SHOW QUERIES;").is_ok_and(|queries| queries.contains(remedy))
    });
}

#[test]
fn server_does_not_lend_its_credentials_to_remote_callers() {
    let setup = Setup::new();
    let file = setup.directory().join("sql.properties");
    let common = format!("bootstrap.servers={}\n{}", setup.address(), kafka_login("bob"));
    let local = format!("listeners=http://{}:8088", setup.address().ip());
    // The server exits before it binds an address.
    for listeners in [
        "listeners=http://0.0.0.0:0".to_owned(),
        format!("{local}\nottla.sql.postgres.listener=0.0.0.0:0"),
    ] {
        fs::write(&file, format!("{common}{listeners}\n")).expect("the directory is writable");
        let output = setup.command().arg("sql-server").arg(&file).output().expect("a process");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && errors.contains("ottla.sql.run.as=server"), "{errors}");
    }
}

#[test]
fn errors_and_the_processing_log_show_nothing_of_a_hidden_topic() {
    let sql = Deployment::start(Kind::Embedded);
    sql.create_topic("salaries", r#"{"amount":"confidential"}"#);
    sql.create_topic("prices", r#"{"amount":1}"#);
    sql.as_admin(
        "CREATE STREAM salaries (amount INT) WITH (KAFKA_TOPIC='salaries', VALUE_FORMAT='JSON');
         CREATE STREAM prices (amount INT) WITH (KAFKA_TOPIC='prices', VALUE_FORMAT='JSON');
         CREATE VIEW margins AS SELECT amount FROM prices UNION ALL SELECT amount FROM salaries;",
    );
    let log = "default_ksql_processing_log";
    let read = |topic| allow("alice", AclOperation::Read, ResourceType::Topic, topic);
    let write = allow("alice", AclOperation::Write, ResourceType::Topic, "prices");
    sql.set_acls(vec![read("prices"), write, read(log)]);
    let error_of = |statement: &str| {
        let response = sql.run(Interface::Http, "alice", statement);
        assert!(!response.is_ok, "{statement}: {}", response.text);
        response.text
    };
    for statement in ["SELECT * FROM salarie;", "DESCRIBE margin;", "DROP STREAM prices;"] {
        let error = error_of(statement).to_lowercase();
        assert!(!error.contains("salaries") && !error.contains("margins"), "{error}");
    }
    let hidden = error_of("SELECT * FROM salaries;").replace("alaries", "").replace("ALARIES", "");
    let missing = error_of("SELECT * FROM sxxxxxxx;").replace("xxxxxxx", "").replace("XXXXXXX", "");
    assert_eq!(hidden, missing);
    let quoted = error_of(r#"SELECT * FROM "salaries";"#).replace("alaries", "");
    assert_eq!(quoted, error_of(r#"SELECT * FROM "sxxxxxxx";"#).replace("xxxxxxx", ""));
    assert!(error_of("SELECT * FROM price;").contains("Did you mean PRICES?"));

    sql.as_admin("INSERT INTO salaries WITH (QUERY_ID='raise') SELECT amount FROM prices;");
    let takeover =
        error_of("INSERT INTO prices WITH (QUERY_ID='raise') SELECT amount FROM prices;");
    assert!(takeover.contains("The query RAISE does not exist, or you are not"), "{takeover}");

    assert!(sql.as_admin("SELECT * FROM salaries;").contains("finalMessage"));
    let print = format!("PRINT {log} FROM BEGINNING LIMIT 1;");
    let entry = sql.as_admin(&print);
    assert!(entry.contains("record skipped") && !entry.contains("confidential"), "{entry}");
    assert!(error_of(&print).contains("Authorization denied to Alter"));
}

#[test]
fn lookup_in_a_failed_table_quotes_no_record_of_a_hidden_source() {
    let sql = Deployment::start(Kind::Embedded);
    sql.create_topic("salaries", r#"{"id":1,"amount":"confidential"}"#);
    sql.as_admin(
        "CREATE STREAM salaries (id INT, amount INT) WITH (KAFKA_TOPIC='salaries', VALUE_FORMAT='JSON');
         SET 'auto.offset.reset' = 'earliest';
         SET 'deserialization.exception.handler' = 'org.apache.kafka.streams.errors.LogAndFailExceptionHandler';
         CREATE TABLE totals AS SELECT id, SUM(amount) AS total FROM salaries GROUP BY id;",
    );
    sql.set_acls(vec![allow("alice", AclOperation::Read, ResourceType::Topic, "TOTALS")]);
    // A forwarded lookup fails at once, instead of waiting for the query to recover.
    let lookup = serde_json::json!({
        "ksql": "SELECT * FROM totals WHERE id = 1;",
        "requestProperties": { "request.ksql.query.pull.skip.forwarding": true },
    });
    let error_of = |user| {
        let client = sql.endpoints.connect(Interface::Http, user);
        client.request("POST", "/query", lookup.to_string()).text
    };
    until_true("the query fails", || error_of("admin").contains("confidential"));
    let error = error_of("alice");
    assert!(error.contains("may read its sources") && !error.contains("confidential"), "{error}");
}

#[test]
fn only_a_writer_of_a_view_changes_its_indexes() {
    let sql = Deployment::start(Kind::Embedded);
    sql.create_topic("prices", r#"{"amount":1}"#);
    let on_topic = |user, operation, topic| allow(user, operation, ResourceType::Topic, topic);
    sql.set_acls(vec![
        on_topic("bob", AclOperation::Read, "prices"),
        on_topic("bob", AclOperation::All, "totals"),
        on_topic("alice", AclOperation::Read, "totals"),
    ]);
    let run = |user, statement| sql.run(Interface::Http, user, statement);
    for statement in [
        "CREATE MATERIALIZED VIEW totals AS SELECT amount, COUNT(*) AS n FROM prices GROUP BY amount;",
        "CREATE INDEX by_n ON totals (n);",
    ] {
        let response = run("bob", statement);
        assert!(response.is_ok, "{statement}: {}", response.text);
    }
    assert!(run("alice", "CREATE INDEX ON totals (amount);").is_denied());
    assert!(run("alice", "DROP INDEX IF EXISTS by_n;").is_denied());
    sql.set_acls(vec![on_topic("bob", AclOperation::Write, "totals")]);
    let hidden = run("alice", "DROP INDEX IF EXISTS by_n;");
    assert!(!hidden.is_ok && !hidden.text.to_lowercase().contains("totals"), "{}", hidden.text);
    assert!(run("bob", "DROP INDEX by_n;").text.contains("was dropped"));
}

#[test]
fn reader_changes_only_its_own_definitions_and_hides_no_topic() {
    let sql = Deployment::start(Kind::Embedded);
    sql.create_topic("salaries", r#"{"amount":4711}"#);
    sql.create_topic("prices", r#"{"amount":1}"#);
    let read = |user| allow(user, AclOperation::Read, ResourceType::Topic, "prices");
    sql.set_acls(vec![read("alice"), read("bob")]);
    let succeeds = |user, statement: &str| {
        let response = sql.run(Interface::Http, user, statement);
        assert!(response.is_ok, "{user}: {statement}: {}", response.text);
    };
    let fails = |user, statement: &str, cause: &str| {
        let response = sql.run(Interface::Http, user, statement);
        let is_expected = response.is_denied() && response.text.contains(cause);
        assert!(is_expected, "{user}: {statement}: {}", response.text);
    };
    let on_prices = "(amount INT) WITH (KAFKA_TOPIC='prices', VALUE_FORMAT='JSON');";
    fails("alice", "CREATE VIEW salaries AS SELECT amount FROM prices;", "would hide");
    fails("alice", &format!("CREATE STREAM salaries {on_prices}"), "would hide");
    sql.create_topic("Salaries", r#"{"amount":4711}"#);
    fails("alice", "CREATE VIEW salaries AS SELECT amount FROM prices;", "would hide");
    fails("alice", r#"CREATE VIEW "SaLaries" AS SELECT amount FROM prices;"#, "would hide");
    succeeds("bob", r#"CREATE VIEW "Totals" AS SELECT amount FROM prices;"#);
    fails("alice", "CREATE VIEW totals AS SELECT amount FROM prices;", "would hide");
    succeeds("bob", "DROP VIEW totals;");
    fails("alice", "CREATE TABLE prices (amount INT);", "denied to Write");
    fails("alice", "INSERT INTO prices (amount) VALUES (2);", "declare it with CREATE STREAM");

    succeeds("bob", &format!("CREATE STREAM prices {on_prices}"));
    succeeds(
        "bob",
        "CREATE VIEW report AS SELECT amount FROM prices; CREATE VIEW one AS SELECT 1;",
    );
    for statement in [
        "CREATE OR REPLACE VIEW report AS SELECT 2 * amount AS amount FROM prices;",
        "DROP VIEW report;",
        "DROP VIEW one;",
        "ALTER STREAM prices ADD COLUMN note STRING;",
        "DROP STREAM prices;",
    ] {
        fails("alice", statement, "only its creator");
        succeeds("bob", statement);
    }
    // A dropped name belongs to its next creator.
    succeeds("alice", "CREATE VIEW one AS SELECT 1; CREATE OR REPLACE VIEW one AS SELECT 2;");
    fails("bob", "DROP VIEW one;", "only its creator");
}
