//! Tests that a running connector's subjects accept the schemas of Debezium's messages and rows.

use ottla_client::ConsumerRecord;

use super::Database;
use crate::clients::node::Node;
use crate::clients::stores::Platform;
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
