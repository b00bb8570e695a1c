//! Tests that a running connector's subjects accept the schemas of Debezium's messages and rows.

use ottla_client::ConsumerRecord;

use super::{Database, PASSWORD};
use crate::clients::node::Node;
use crate::clients::stores::{Platform, until};
use crate::harness::address::free_address;

const CONVERTERS: [(&str, &str); 4] = [
    ("avro", "io.confluent.connect.avro.AvroConverter"),
    ("protobuf", "io.confluent.connect.protobuf.ProtobufConverter"),
    ("schema", "io.confluent.connect.json.JsonSchemaConverter"),
    ("json", "JsonConverter"),
];

fn has_text(records: &[ConsumerRecord], text: &str) -> bool {
    let mut values = records.iter().filter_map(|record| record.value.as_deref());
    values.any(|value| String::from_utf8_lossy(value).contains(text))
}

#[test]
fn subjects_accept_encoded_messages_and_required_rows() {
    let Some(database) = Database::start() else { return };
    let address = free_address();
    let _registry = Node::start_with(&[&format!("ottla.registry.listener={address}")]);
    let topics =
        CONVERTERS.map(|(name, _)| [format!("{name}.message"), format!("{name}.public.t")]);
    let platform =
        Platform::start(&topics.iter().flatten().map(String::as_str).collect::<Vec<_>>());
    let sql = |statements: &str| database.query("postgres", statements);
    sql("CREATE TABLE t (id int PRIMARY KEY, note text); INSERT INTO t VALUES (1, 'first');
        CREATE PUBLICATION dbz_publication FOR ALL TABLES");
    let configure = |extra: &str| {
        for (name, converter) in CONVERTERS {
            let settings = format!(
                "topic.prefix={name}\nslot.name={name}\nvalue.converter={converter}
                value.converter.schema.registry.url=http://{address}
                transforms=row\ntransforms.row.type=io.debezium.transforms.ExtractNewRecordState\n{extra}"
            );
            platform.configure(name, &database.source("postgres", &settings));
        }
    };
    let expect = |topic: &str, text: &str| {
        for (name, _) in CONVERTERS {
            platform.read(&format!("{name}.{topic}"), |all| has_text(all, text));
        }
    };

    // These settings register an optional row, and bytes as a message's content.
    configure("");
    expect("public.t", "first");
    sql("SELECT pg_logical_emit_message(true, 'p', 'one')");
    for [messages, _] in &topics {
        platform.read(messages, |all| !all.is_empty());
    }

    configure("binary.handling.mode=hex\ntransforms.row.add.fields=table:origin");
    // A task may still run with the former settings.
    for (name, _) in CONVERTERS {
        let path = format!("/connectors/{name}/restart?includeTasks=true");
        assert!(platform.worker().send("POST", &path, None).0 < 300);
    }
    sql("INSERT INTO t VALUES (2, 'second'); SELECT pg_logical_emit_message(false, 'p', 'two')");
    expect("public.t", "second");
    expect("message", "74776f");
    platform.read("json.message", |all| has_text(all, r#""txId":null"#));
    platform.read("json.public.t", |all| has_text(all, r#""__origin"}],"optional":false"#));
}

#[test]
fn a_null_in_an_outbox_payload_clears_the_column_of_a_sink() {
    let Some(database) = Database::start() else { return };
    let address = free_address();
    let _registry = Node::start_with(&[&format!("ottla.registry.listener={address}")]);
    let platform = Platform::start(&["avro", "protobuf", "schema"]);
    let sql = |statements: &str| database.query("postgres", statements);
    sql("CREATE TABLE outbox (id serial PRIMARY KEY, aggregatetype text, aggregateid text, payload text);
        CREATE PUBLICATION dbz_publication FOR TABLE outbox");
    // The first null has no known type, and the subject's latest version lacks it at the last null.
    for payload in [
        r#"{"n":1,"note":null,"part":{"a":null}}"#,
        r#"{"n":1,"note":7,"part":{"a":"x"}}"#,
        r#"{"n":2,"note":8,"part":{"a":"y"}}"#,
        r#"{"n":3,"note":9,"part":{"a":"z"}}"#,
        r#"{"n":2,"note":null,"part":null}"#,
        r#"{"n":4}"#,
        r#"{"n":1,"note":null,"part":{"a":null}}"#,
    ] {
        sql(&format!("INSERT INTO outbox VALUES (DEFAULT, 'order', 'k', '{payload}')"));
    }
    let host = database.directory.path().display();
    for (name, converter) in &CONVERTERS[..3] {
        sql(&format!("CREATE TABLE copy_{name} (n int PRIMARY KEY, note int, part_a text)"));
        let converter = format!(
            "value.converter={converter}\nvalue.converter.schema.registry.url=http://{address}"
        );
        let source = format!(
            "topic.prefix={name}\nslot.name={name}\ntable.include.list=public.outbox\n{converter}
            transforms=r\ntransforms.r.type=io.debezium.transforms.outbox.EventRouter
            transforms.r.table.expand.json.payload=true\ntransforms.r.route.topic.replacement={name}"
        );
        platform.configure(name, &database.source("postgres", &source));
        let sink = format!(
            "connector.class=io.confluent.connect.jdbc.JdbcSinkConnector\ntopics={name}\n{converter}
            connection.url=jdbc:postgresql://localhost:5432/postgres?host={host}
            connection.user=admin\nconnection.password={PASSWORD}\ntable.name.format=copy_{name}
            insert.mode=upsert\npk.mode=record_value\npk.fields=n
            transforms=f\ntransforms.f.type=org.apache.kafka.connect.transforms.Flatten$Value
            transforms.f.delimiter=_"
        );
        platform.configure(&format!("{name}-sink"), &sink);
    }
    for (name, _) in &CONVERTERS[..3] {
        let state = || {
            let rows = format!("SELECT string_agg(c::text, '' ORDER BY n) FROM copy_{name} c");
            let statuses = platform.worker().send("GET", "/connectors?expand=status", None).1;
            format!("{} in {name}: {statuses}", sql(&rows))
        };
        until(state, |state| state.starts_with("(1,,)(2,,)(3,9,z)(4,,) in"));
    }
}
