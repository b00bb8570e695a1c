//! Checks the sink under Debezium's class name.

use ottla_client::producer::ProducerRecord;
use tokio::runtime::Runtime;

use super::{TestDatabase, assert_fails, status, with_schema};
use crate::clients::stores::{Platform, until};

const EVENTS: &str = "srv.shop.items";
const FLAT: &str = "flat";
const IDLE: &str = "idle";
pub const TOPICS: [&str; 3] = [EVENTS, FLAT, IDLE];

const ID: &str = r#"{"field":"ID","type":"int32"}"#;
const FIELDS: &str = r#"{"field":"ID","type":"int32"},
    {"field":"Note","type":"string","optional":true,"default":"none"},
    {"field":"secret","type":"string","optional":true},
    {"field":"mood","type":"string","name":"io.debezium.data.Enum","parameters":{"allowed":"calm,glad"},"default":"calm"},
    {"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}"#;

fn row(id: u32, note: &str) -> String {
    format!(r#"{{"ID":{id},"Note":{note},"secret":"s","mood":"glad","at":1000001}}"#)
}

fn key(id: u32) -> String {
    with_schema("Key", ID, &format!(r#"{{"ID":{id}}}"#))
}

fn event(operation: char, id: u32, note: &str) -> (String, String) {
    let image = format!(r#""type":"struct","optional":true,"fields":[{FIELDS}]"#);
    let fields = format!(
        r#"{{"field":"before",{image}}},{{"field":"after",{image}}},{{"field":"op","type":"string"}},
        {{"field":"source","type":"struct","fields":[{{"field":"table","type":"string"}}]}}"#
    );
    let side = if operation == 'd' { "before" } else { "after" };
    let row = if operation == 't' { "null".to_owned() } else { row(id, note) };
    let payload = format!(r#"{{"{side}":{row},"op":"{operation}","source":{{"table":"items"}}}}"#);
    (key(id), with_schema("srv.shop.items.Envelope", &fields, &payload))
}

impl TestDatabase<'_> {
    pub(super) fn check_debezium_sink(&self, platform: &Platform) {
        platform.write(
            EVENTS,
            [
                event('r', 1, r#""a""#),
                event('t', 0, ""),
                event('c', 2, r#""b""#),
                event('c', 3, r#""c""#),
                event('c', 4, "null"),
                event('u', 2, r#""new""#),
                event('u', 2, r#""__debezium_unavailable_value""#),
                event('d', 3, "null"),
                (key(3), String::new()),
            ],
        );
        let flat = with_schema("Value", FIELDS, &row(5, r#""e""#));
        platform.send([ProducerRecord::new(FLAT, flat).with_header("tenant", "acme")]);
        let sink = format!(
            "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector\n{}\ntopics={EVENTS}
            insert.mode=upsert\nschema.evolution=basic\nfield.exclude.list={EVENTS}:secret",
            self.connection.replace("connection.user", "connection.username")
        );
        let removes = "delete.enabled=true\ntruncate.enabled=true";
        let by_value =
            "record_value\nprimary.key.fields=ID\ncollection.name.format=by_${source.table}";
        // Each case has a table, a key mode with further settings, the number of columns, and the rows.
        let cases = [
            ("srv_shop_items", format!("record_key\n{removes}"), "4", "2 new, 4"),
            ("by_items", format!("{by_value}\n{removes}"), "4", "2 new, 4"),
            ("kept", "record_key\ntable.name.format=kept".to_owned(), "4", "1 a, 2 new, 3 c, 4"),
            (FLAT, format!("record_header\ntopics={FLAT}"), "6", "5 e"),
        ];
        for (table, mode, ..) in &cases {
            platform.configure(table, &format!("{sink}\nprimary.key.mode={mode}"));
        }
        for (table, _, columns, rows) in cases {
            let count = format!(
                "SELECT count(*) FROM information_schema.columns WHERE table_name = '{table}'"
            );
            self.expect(platform, table, &count, columns);
            let query = format!(
                "SELECT concat_ws(' ', id, note) FROM {table} WHERE mood = 'glad' AND at = '1970-01-01 00:00:01.000001' ORDER BY id"
            );
            self.expect(platform, table, &query, rows);
        }
        until(|| status(platform, "kept"), |status| status.contains("delete events are ignored"));
        assert!(!status(platform, "srv_shop_items").contains("message"), "there are no warnings");

        platform.configure(
            "history",
            &format!("{sink}\ninsert.mode=insert\ncollection.name.format=history"),
        );
        until(|| status(platform, "history"), |status| status.contains("lack large values"));

        let runtime = Runtime::new().expect("the runtime starts");
        runtime.block_on(platform.node.create("other.shop.items", 2));
        platform.write("other.shop.items", [event('c', 2, "null")]);
        let both = format!(
            "{sink}\nprimary.key.mode={by_value}\n{removes}\ntopics={EVENTS},other.shop.items"
        );
        assert_fails(platform, "both", &both, "would both be written to table by_items");
        assert!(status(platform, "both").contains("other.shop.items has several partitions"));
        platform.write("other.shop.items", [event('t', 0, "")]);
        let split =
            format!("{both}\ntopics=other.shop.items\ncollection.name.format=split\ntasks.max=2");
        assert_fails(platform, "split", &split, "truncate events are rejected");

        let merged =
            format!("{sink}\n{removes}\nprimary.key.mode=record_key\ntopics={EVENTS},{IDLE}");
        let merged = format!(
            "{merged}\ntransforms=route\ntransforms.route.type=RegexRouter
            transforms.route.regex=.+\ntransforms.route.replacement=merged"
        );
        assert_fails(platform, "merged", &merged, "would also delete another topic's rows");

        // Compaction or a transform can leave a tombstone without its delete event.
        let named = format!(
            "{sink}\nprimary.key.mode={by_value}\n{removes}\ncollection.name.format=by_items"
        );
        platform.write(EVENTS, [(key(2), String::new())]);
        let failed = platform.worker().wait_for_states("by_items", "RUNNING,FAILED");
        assert!(failed.contains("does not identify its table"), "{failed}");
        platform.configure("named", &named);
        self.expect(platform, "named", "SELECT id FROM by_items", "4");
    }
}
