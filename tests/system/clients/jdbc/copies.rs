//! Checks that the sink keeps keys apart, and that its tables follow migrations.

use ottla_client::ProducerRecord;

use super::{SINK, TestDatabase, assert_fails, status, with_schema};
use crate::clients::stores::{DEAD_LETTERS, Platform, headers, until};

pub const TOPICS: [&str; 10] = [
    "rekeyed",
    "exact-precise",
    "untyped",
    "moved",
    "letters",
    "renamed",
    "seconds",
    "migrated",
    "collided",
    "rescaled",
];

const TEXT: &str = r#""type":"string""#;
const TIMESTAMP: &str = r#""type":"int64","name":"org.apache.kafka.connect.data.Timestamp""#;

/// Builds a record with the key `k`, and the unique value `u` unless it is a tombstone.
fn keyed(kind: &str, key: &str, unique: Option<u32>) -> (String, String) {
    let key = if kind == TEXT { format!("\"{key}\"") } else { key.to_owned() };
    let field = r#"{"field":"u","type":"int32"}"#;
    (
        with_schema("Key", &format!(r#"{{"field":"k",{kind}}}"#), &format!(r#"{{"k":{key}}}"#)),
        unique.map(|u| with_schema("Value", field, &format!(r#"{{"u":{u}}}"#))).unwrap_or_default(),
    )
}

impl TestDatabase<'_> {
    pub(super) fn check_copies(&self, platform: &Platform) {
        let sink = format!("{SINK}\n{}\ninsert.mode=upsert\npk.mode=record_key", self.connection);
        let TestDatabase { sql, loose, local, .. } = self;
        sql(&format!(
            "CREATE TABLE letters (k {loose} PRIMARY KEY, u int UNIQUE);
            CREATE TABLE renamed (k {loose} PRIMARY KEY, u int UNIQUE);
            CREATE TABLE seconds (k {local}(0) PRIMARY KEY, u int)"
        ));
        self.only_colliding_records_are_rejected(platform, &sink);
        self.a_key_may_change_its_case_in_any_order(platform, &sink);
        self.a_unique_value_may_move_without_deletes(platform, &sink);
        self.a_key_may_change_without_deletes(platform, &sink);
        self.a_null_of_unknown_type_creates_no_column(platform, &sink);
        self.a_polled_copy_keeps_microseconds(platform);
        self.created_tables_follow_migrations(platform, &sink);
        self.created_decimals_follow_a_larger_scale(platform);
    }

    fn only_colliding_records_are_rejected(&self, platform: &Platform, sink: &str) {
        let letters = [("aB3", 1), ("Ab3", 2), ("aB3", 7654321), ("c", 7654321), ("d", 4)];
        platform.write("letters", letters.map(|(key, u)| keyed(TEXT, key, Some(u))));
        let times = [("1000", 1), ("1200", 2), ("5100", 3), ("5100", 4), ("5200", 5)];
        platform.write("seconds", times.map(|(key, u)| keyed(TIMESTAMP, key, Some(u))));
        let dead_letters = format!("{DEAD_LETTERS}\nerrors.deadletterqueue.topic.name=collided");
        let settings = "topics=letters,seconds\nrounding.enabled=true";
        platform.configure("keys", &format!("{sink}\n{settings}\n{dead_letters}"));
        let rows = "SELECT concat(k, u) FROM letters ORDER BY k";
        self.expect(platform, "keys", rows, "aB37654321, d4");
        self.expect(platform, "keys", "SELECT u FROM seconds ORDER BY k", "1, 4");
        let rejected = platform.read("collided", |records| records.len() >= 4);
        let reasons: String = rejected.iter().map(headers).collect();
        assert_eq!(rejected.len(), 4, "{reasons}");
        assert!(reasons.contains("different key") && reasons.contains("round"), "{reasons}");

        (self.sql)(
            "CREATE TABLE hidden (k varchar(9), u int UNIQUE); INSERT INTO hidden VALUES ('', 7654321)",
        );
        let settings =
            format!("{sink}\ntopics=letters\ninsert.mode=insert\ntable.name.format=hidden");
        assert_fails(platform, "hidden", &settings, "may quote a row");
        assert!(!status(platform, "hidden").contains("7654321"), "the status shows no values");
    }

    /// The source has changed `a` to `A`, and `b` to `B`.
    fn a_key_may_change_its_case_in_any_order(&self, platform: &Platform, sink: &str) {
        (self.sql)("INSERT INTO renamed VALUES ('A', 1), ('b', 2)");
        // The changes of `a` are replayed, and `B` overtakes the delete of `b`.
        let records = [("a", Some(1)), ("a", None), ("B", Some(3)), ("c", Some(4))];
        platform.write("renamed", records.map(|(key, u)| keyed(TEXT, key, u)));
        platform.configure("renamed", &format!("{sink}\ntopics=renamed\ndelete.enabled=true"));
        let rows = "SELECT concat(k, u) FROM renamed ORDER BY k";
        self.expect(platform, "renamed", rows, "A1, b2, c4");
        until(|| status(platform, "renamed"), |status| status.contains("offset 2 of renamed-0"));
        let offsets = || platform.worker().send("GET", "/connectors/renamed/offsets", None).1;
        until(offsets, |offsets| offsets.contains(r#""kafka_offset":2"#));
        platform.write("renamed", [keyed(TEXT, "b", None)]);
        self.expect(platform, "renamed", rows, "A1, B3, c4");
        until(offsets, |offsets| offsets.contains(r#""kafka_offset":5"#));
        self.deletes_follow_a_renamed_key(platform);
    }

    /// Continues with the sink `renamed`, which has cached the key column `k`.
    fn deletes_follow_a_renamed_key(&self, platform: &Platform) {
        let delete = |field: &str, key: &str| {
            let schema = format!(r#"{{"field":"{field}",{TEXT}}}"#);
            let key = with_schema("Key", &schema, &format!(r#"{{"{field}":"{key}"}}"#));
            ProducerRecord { value: None, ..ProducerRecord::new("renamed", "").with_key(key) }
        };
        let rows = "SELECT concat(id, u) FROM renamed ORDER BY id";
        (self.sql)(
            "ALTER TABLE renamed RENAME COLUMN k TO id; INSERT INTO renamed VALUES ('d', 5)",
        );
        platform.send([delete("id", "c")]);
        self.expect(platform, "renamed", rows, "A1, B3, d5");
        // A delete from before the rename applies, but not one that only removes a former key.
        let former = |field| delete(field, "A").with_header("__ottla.former.key", "renamed");
        platform.send([former("k"), delete("k", "B"), former("id"), delete("k", "d")]);
        self.expect(platform, "renamed", rows, "A1");
        // The delete of a redefined key applies only if it is the table's key.
        (self.sql)("INSERT INTO renamed VALUES ('e', 6)");
        let redefined =
            |field, key| delete(field, key).with_header("__ottla.former.key", "redefined");
        platform.send([redefined("k", "A"), redefined("id", "e")]);
        self.expect(platform, "renamed", rows, "A1");
    }

    /// The first record of `b` collides, and the second lacks its large value.
    fn a_unique_value_may_move_without_deletes(&self, platform: &Platform, sink: &str) {
        (self.sql)(
            "CREATE TABLE moved (k varchar(9) PRIMARY KEY, u int UNIQUE, big text NOT NULL)",
        );
        let record = |(key, u, big)| {
            let fields = r#"{"field":"u","type":"int32"},{"field":"big","type":"string"}"#;
            let row = format!(r#"{{"u":{u},"big":"{big}"}}"#);
            (keyed(TEXT, key, None).0, with_schema("Value", fields, &row))
        };
        let unchanged = "__debezium_unavailable_value";
        let records = [("a", 1, "x"), ("b", 1, "y"), ("b", 3, unchanged), ("a", 2, "x")];
        platform.write("moved", records.map(record));
        platform.configure("moved", &format!("{sink}\ntopics=moved"));
        let rows = "SELECT concat(k, u, big) FROM moved ORDER BY k";
        self.expect(platform, "moved", rows, "a2x, b3y");
    }

    /// The source has changed `a` to `A` and `b` to `c`. The changes of `x` to `X` are replayed.
    fn a_key_may_change_without_deletes(&self, platform: &Platform, sink: &str) {
        (self.sql)(&format!(
            "CREATE TABLE rekeyed (k {} PRIMARY KEY, u int UNIQUE);
            INSERT INTO rekeyed VALUES ('a', 1), ('b', 2), ('X', 3)",
            self.loose
        ));
        let record = |(key, u, old): (&str, u32, &str)| {
            let (key, value) = keyed(TEXT, key, Some(u));
            let record = ProducerRecord::new("rekeyed", value).with_key(key);
            if old.is_empty() {
                return record;
            }
            record.with_header("__debezium.oldkey", format!(r#"{{"k":"{old}"}}"#))
        };
        platform.send([("A", 5, "a"), ("c", 2, "b"), ("x", 3, ""), ("X", 4, "x")].map(record));
        platform.configure("rekeyed", &format!("{sink}\ntopics=rekeyed"));
        let rows = "SELECT concat(k, u) FROM rekeyed ORDER BY k";
        self.expect(platform, "rekeyed", rows, "A5, c2, X4");
        let offsets = || platform.worker().send("GET", "/connectors/rekeyed/offsets", None).1;
        until(offsets, |offsets| offsets.contains(r#""kafka_offset":4"#));

        // The row of `c` is not the earlier row of this record.
        platform.send([record(("C", 6, "d"))]);
        until(|| status(platform, "rekeyed"), |status| status.contains("offset 4 of rekeyed-0"));
        assert_eq!((self.sql)(rows).replace('\n', ", "), "A5, c2, X4");
    }

    fn a_null_of_unknown_type_creates_no_column(&self, platform: &Platform, sink: &str) {
        let untyped = r#"{"field":"u","type":"bytes","optional":true,
            "parameters":{"ottla.connect.untyped":"true"}}"#;
        let null = |key| (keyed(TEXT, key, None).0, with_schema("Value", untyped, r#"{"u":null}"#));
        let number = |key| keyed(TEXT, key, Some(7));
        platform.write("untyped", [null("a"), number("b"), number("c"), null("c"), null("d")]);
        let settings = "topics=untyped\nauto.create=true\nauto.evolve=true";
        platform.configure("untyped", &format!("{sink}\n{settings}"));
        let columns =
            "SELECT count(*) FROM information_schema.columns WHERE table_name = 'untyped'";
        self.expect(platform, "untyped", columns, "2");
        let rows = "SELECT concat_ws(' ', k, u + 1) FROM untyped ORDER BY k";
        self.expect(platform, "untyped", rows, "a, b 8, c, d");
    }

    fn a_polled_copy_keeps_microseconds(&self, platform: &Platform) {
        let TestDatabase { sql, local, instant, connection, .. } = self;
        let columns = format!("id int, wall {local}(6), moment {instant}(6) NULL, clock time(6)");
        let time = "'2024-02-29 12:34:56.123456'";
        sql(&format!(
            "CREATE TABLE precise ({columns}); CREATE TABLE polled ({columns});
            INSERT INTO precise VALUES (1, {time}, {time}, '23:59:59.999999')"
        ));
        let mode = "mode=incrementing\nincrementing.column.name=id\npoll.interval.ms=60000";
        self.source(platform, "exact", &format!("table.whitelist=precise\n{mode}"));
        let settings = "topics=exact-precise\ntable.name.format=polled";
        platform.configure("polled", &format!("{SINK}\n{connection}\n{settings}"));
        self.expect(platform, "polled", "SELECT count(*) FROM precise NATURAL JOIN polled", "1");
    }

    fn created_tables_follow_migrations(&self, platform: &Platform, sink: &str) {
        let first = r#"{"field":"n","type":"int32"},{"field":"old","type":"string"},
            {"field":"state","type":"string","optional":true,"default":"open"}"#;
        let second = format!(
            r#"{{"field":"n","type":"int64","optional":true}},{{"field":"fresh","type":"string"}},
            {{"field":"state","type":"string","optional":true,"default":"open"}},
            {{"field":"since",{TIMESTAMP},"default":0}}"#
        );
        let records = [
            ("a", first, r#"{"n":1,"old":"x","state":null}"#),
            ("b", &second, r#"{"n":2,"fresh":"y","state":"done","since":1000}"#),
            ("c", &second, r#"{"n":null,"fresh":"y","state":null,"since":1000}"#),
            ("d", &second, r#"{"n":3000000000,"fresh":"y","state":null,"since":1000}"#),
        ];
        let record =
            |(key, fields, row)| (keyed(TEXT, key, None).0, with_schema("Value", fields, row));
        platform.write("migrated", records.map(record));
        let settings = "topics=migrated\nauto.create=true\nauto.evolve=true";
        platform.configure("migrated", &format!("{sink}\n{settings}"));
        let columns =
            "SELECT count(*) FROM information_schema.columns WHERE table_name = 'migrated'";
        self.expect(platform, "migrated", columns, "6");
        let rows = "SELECT concat_ws(' ', k, n, old, fresh, state) FROM migrated ORDER BY k";
        self.expect(platform, "migrated", rows, "a 1 x, b 2 y done, c y, d 3000000000 y");
        assert_eq!((self.sql)("SELECT k FROM migrated WHERE since IS NULL"), "a");
    }

    fn created_decimals_follow_a_larger_scale(&self, platform: &Platform) {
        let record = |scale: u32| {
            let field = format!(
                r#"{{"field":"n","type":"bytes","name":"org.apache.kafka.connect.data.Decimal",
                "parameters":{{"scale":"{scale}","connect.decimal.precision":"9"}}}}"#
            );
            (keyed(TEXT, "a", None).0, with_schema("Value", &field, r#"{"n":"BNI="}"#))
        };
        platform.write("rescaled", [2, 4].map(record));
        let sink = format!(
            "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector\n{}
            topics=rescaled\nschema.evolution=basic",
            self.connection.replace("connection.user", "connection.username")
        );
        platform.configure("rescaled", &sink);
        let exists = "SELECT count(*) FROM information_schema.tables WHERE table_name = 'rescaled'";
        self.expect(platform, "rescaled", exists, "1");
        self.expect(platform, "rescaled", "SELECT sum(n) FROM rescaled", "12.4634");

        // PostgreSQL refuses to alter a column that a view uses, so the value is rounded.
        (self.sql)(
            "CREATE TABLE viewed (n decimal(9,2)); CREATE VIEW report AS SELECT n FROM viewed",
        );
        platform.configure("viewed", &format!("{sink}\ncollection.name.format=viewed"));
        self.expect(platform, "viewed", "SELECT round(sum(n), 2) FROM viewed", "12.46");
    }
}
