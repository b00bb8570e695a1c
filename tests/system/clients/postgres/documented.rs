//! Runs the examples from Debezium's and Confluent's manuals, changing only the connection details,
//! and checks the effect of their settings.

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, PASSWORD, events, json, read};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

#[test]
fn examples_run_with_other_addresses_and_passwords() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE inventory (id int PRIMARY KEY, name text); INSERT INTO inventory VALUES (1, 'x'); \
         CREATE TABLE accounts (id int PRIMARY KEY, amount numeric(9,0)); INSERT INTO accounts VALUES (1, 5)",
    );
    let host = database.directory.path().display().to_string();
    let url = format!("jdbc:postgresql://localhost:5432/postgres?host={host}");
    let debezium = format!(
        r#"{{"name": "fulfillment-connector", "config": {{
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "{host}", "database.port": "5432", "database.user": "admin",
            "database.password": "{PASSWORD}", "database.dbname" : "postgres", "topic.prefix": "fulfillment",
            "table.include.list": "public.inventory"}}}}"#
    );
    let source = format!(
        r#"{{"name": "jdbc_source", "config": {{
            "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "connection.url": "{url}",
            "connection.user": "admin", "connection.password": "{PASSWORD}", "topic.prefix": "postgres-",
            "mode": "incrementing", "incrementing.column.name": "id",
            "table.whitelist": "accounts", "numeric.mapping": "best_fit", "validate.non.null": "false"}}}}"#
    );
    let sink = format!(
        r#"{{"name": "jdbc_sink", "config": {{
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "tasks.max": "1",
            "topics": "postgres-accounts", "connection.url": "{url}", "connection.user": "admin",
            "connection.password": "{PASSWORD}", "insert.mode": "upsert", "table.name.format": "kafka_${{topic}}",
            "pk.mode": "record_value", "pk.fields": "id", "auto.create": "true"}}}}"#
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&debezium, &source, &sink]);
    for (name, topic) in [
        ("fulfillment-connector", "fulfillment.public.inventory"),
        ("jdbc_source", "postgres-accounts"),
    ] {
        let path = format!("/connectors/{name}/topics");
        wait(|| worker.send("GET", &path, None).1.contains(topic).then_some(()));
    }
    wait(|| {
        let sql = r#"SELECT id, amount, pg_typeof(amount) FROM "kafka_postgres-accounts""#;
        (database.try_query("postgres", sql).stdout == b"1|5|integer\n").then_some(())
    });
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_narrow_what_is_copied() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE a (id int PRIMARY KEY, v text, hidden int); CREATE TABLE b (id int PRIMARY KEY); \
         CREATE SCHEMA shop; CREATE TABLE shop.b (id int PRIMARY KEY); INSERT INTO shop.b VALUES (5); \
         INSERT INTO a VALUES (1, 'old', 1); INSERT INTO b VALUES (1)",
    );
    let source = database.source(
        "postgres",
        "table.include.list=public.a,public.b\nsnapshot.include.collection.list=public.a\n\
         column.exclude.list=public.a.hidden\nskip.messages.without.change=true\n\
         replica.identity.autoset.values=public.a:FULL\n\
         database.initial.statements=SET application_name = 'first;;statement'",
    );
    let query = format!(
        "name=query\nconnector.class=JdbcSource\nconnection.url=jdbc:postgresql:///postgres?host={}\n\
         connection.user=admin\nconnection.password={PASSWORD}\nconnection.currentSchema=shop\nmode=incrementing\n\
         incrementing.column.name=id\ntopic.prefix=srv.query\nquery.masked=SELECT id FROM b\n",
        database.directory.path().display()
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 1).await;
    let first = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'first;statement'";
    assert_eq!(database.query("postgres", first), "1");
    database.query(
        "postgres",
        "UPDATE a SET hidden = 2; UPDATE a SET v = 'new'; INSERT INTO b VALUES (2)",
    );
    read(&mut consumer, &mut records, 3).await;
    let (status, response) = worker.send("PUT", "/connectors/query/config", Some(&json(&query)));
    assert_eq!(status, 201, "{response}");
    read(&mut consumer, &mut records, 4).await;
    let mut shown: Vec<String> = records
        .iter()
        .map(|record| {
            let value = Json::parse(record.value.as_ref().expect("a value")).expect("valid JSON");
            let payload = value.get("payload").expect("a payload");
            let part = |name: &str| payload.get(name).map(Json::to_string).unwrap_or_default();
            format!(
                "{} {}{}{}{}",
                record.topic,
                part("op"),
                part("before"),
                part("after"),
                part("id")
            )
        })
        .collect();
    shown.sort_unstable();
    assert_eq!(
        shown,
        [
            r#"srv.public.a "r"null{"id":1,"v":"old"}"#,
            r#"srv.public.a "u"{"id":1,"v":"old"}{"id":1,"v":"new"}"#,
            r#"srv.public.b "c"null{"id":2}"#,
            "srv.query 5",
        ]
    );
    worker.stop();
}
