//! Checks that the connectors fail or warn instead of losing, merging or altering data.

use tokio::runtime::Runtime;

use super::{
    SINK, SOURCE, TestDatabase, assert_fails, assert_invalid, numbers, status, with_schema,
};
use crate::clients::stores::{DEAD_LETTERS, Platform, headers, until};

pub const TOPICS: [&str; 8] = [
    "timeless-early",
    "ms-early",
    "us-early",
    "journal",
    "late-later",
    "prices",
    "other-prices",
    "dead",
];

impl TestDatabase<'_> {
    pub(super) fn check_losses(&self, platform: &Platform) {
        self.tables_do_not_share_a_topic(platform);
        self.source_warnings_last_as_long_as_their_cause(platform);
        self.early_and_precise_times_are_read(platform);
        let price = |price: &str| {
            let fields = r#"{"field":"price","type":"double"}"#;
            (
                with_schema("Key", "", "{}"),
                with_schema("Value", fields, &format!(r#"{{"price":{price}}}"#)),
            )
        };
        platform.write("prices", ["1.25", "2.126"].map(price));
        platform.write("other-prices", ["3.5"].map(price));
        self.values_are_rounded_unless_it_is_forbidden(platform);
        self.reused_offsets_do_not_overwrite_rows(platform);
        self.a_replay_replaces_rows_but_a_recreated_topic_does_not(platform, price("5.5"));
        self.a_running_sink_notices_changed_columns(platform, price("4.125"));
    }

    fn a_running_sink_notices_changed_columns(
        &self,
        platform: &Platform,
        record: (String, String),
    ) {
        (self.sql)("CREATE TABLE wider (price decimal(5,2))");
        let sink = format!(
            "{SINK}\n{}\ntopics=other-prices\ntable.name.format=wider\nauto.create=true",
            self.connection
        );
        platform.configure("wider", &sink);
        self.expect(platform, "wider", "SELECT price FROM wider", "3.50");
        (self.sql)("DROP TABLE wider; CREATE TABLE wider (price decimal(5,3))");
        platform.write("other-prices", [record.clone()]);
        self.expect(platform, "wider", "SELECT price FROM wider", "4.125");
        (self.sql)("DROP TABLE wider; CREATE TABLE wider (price decimal(5,1))");
        platform.write("other-prices", [record]);
        until(|| status(platform, "wider"), |status| status.contains("rounds values"));
        self.expect(platform, "wider", "SELECT price FROM wider", "4.1");
    }

    fn a_replay_replaces_rows_but_a_recreated_topic_does_not(
        &self,
        platform: &Platform,
        record: (String, String),
    ) {
        let sink = format!(
            "{SINK}\n{}\ntopics=journal\ninsert.mode=upsert\npk.mode=kafka\nauto.create=true",
            self.connection
        );
        platform.write("journal", vec![record.clone(); 12]);
        platform.configure("journal", &sink);
        let exists =
            "SELECT count(*) FROM information_schema.tables WHERE table_name = '__ottla_topic_ids'";
        self.expect(platform, "journal", exists, "1");
        self.expect(platform, "journal", "SELECT topic FROM __ottla_topic_ids", "journal");
        self.expect(platform, "journal", "SELECT count(*) FROM journal", "12");
        (self.sql)("UPDATE journal SET price = 0");
        platform.configure("replay", &sink);
        self.expect(platform, "replay", "SELECT min(price) FROM journal", "5.5");

        for name in ["journal", "replay"] {
            platform.worker().send("DELETE", &format!("/connectors/{name}"), None);
        }
        (self.sql)("UPDATE journal SET price = 0 WHERE __connect_offset = 11");
        let runtime = Runtime::new().expect("the runtime starts");
        runtime.block_on(platform.node.delete("journal"));
        runtime.block_on(platform.node.create("journal", 1));
        platform.write("journal", vec![record; 12]);
        assert_fails(platform, "recreated", &sink, "already has a different row");
    }

    fn early_and_precise_times_are_read(&self, platform: &Platform) {
        let TestDatabase { sql, local, no_time, connection, .. } = self;
        sql(&format!(
            "CREATE TABLE early (id int NOT NULL, at {local}(6) NOT NULL);
            INSERT INTO early VALUES (1, '1969-12-31 23:59:59.999950'), (2, '1970-01-01'), (3, '{no_time}')"
        ));
        let settings = "table.whitelist=early\nmode=timestamp\ntimestamp.column.name=at\npoll.interval.ms=60000";
        let timeless = format!("{SOURCE}\n{connection}\ntopic.prefix=timeless-\n{settings}");
        let strict = format!("{timeless}\nvalidate.non.null=true");
        assert_invalid(platform, "strict", &strict, "would not be read");
        platform.configure("timeless", &timeless);
        until(
            || status(platform, "timeless"),
            |status| status.contains("would not be read") && !status.contains("FAILED"),
        );
        let settings = format!("{settings}\nvalidate.non.null=false");
        // A connector whose offsets lack the mark of exact types keeps its milliseconds.
        self.source(platform, "ms", "table.whitelist=absent\nmode=bulk");
        let worker = platform.worker();
        worker.send("PUT", "/connectors/ms/stop", None);
        let offsets = r#"{"offsets":[{"partition":{"protocol":"1","table":"s.t"},"offset":{"incrementing":1}}]}"#;
        let patch =
            || format!("{:?}", worker.send("PATCH", "/connectors/ms/offsets", Some(offsets)));
        until(patch, |response| response.starts_with("(200"));
        self.source(platform, "ms", &settings);
        worker.send("PUT", "/connectors/ms/resume", None);
        let precise = "timestamp.granularity=micros_long\nmode=timestamp+incrementing\nincrementing.column.name=id";
        self.source(platform, "us", &format!("{settings}\n{precise}"));
        assert_eq!(numbers(platform, "ms-early", "at", 2), [-1, 0]);
        assert_eq!(numbers(platform, "us-early", "at", 2), [-50, 0]);
        until(|| status(platform, "ms"), |status| status.contains("early.at to milliseconds"));
        assert!(!status(platform, "us").contains("milliseconds"));
        assert_eq!(numbers(platform, "timeless-early", "at", 2), [-50, 0]);
    }

    fn tables_do_not_share_a_topic(&self, platform: &Platform) {
        (self.sql)("CREATE TABLE twin_a (id int); CREATE TABLE twin$a (id int)");
        let settings = format!(
            "{SOURCE}\n{}\nmode=bulk\ntopic.prefix=\ntable.include.list=.*twin.*",
            self.connection
        );
        assert_invalid(platform, "twins", &settings, "would both be written to topic twin_a");
    }

    fn source_warnings_last_as_long_as_their_cause(&self, platform: &Platform) {
        let settings =
            "table.whitelist=later\nmode=incrementing\nincrementing.column.mapping=.*later:n";
        self.source(platform, "late", settings);
        let status = || status(platform, "late");
        until(status, |status| status.contains("no table matches later"));
        (self.sql)("CREATE TABLE later (n int NOT NULL); INSERT INTO later VALUES (-5), (1)");
        assert_eq!(numbers(platform, "late-later", "n", 2), [-5, 1]);
        until(status, |status| status.contains("is not unique"));
        (self.sql)("CREATE UNIQUE INDEX later_n ON later (n)");
        until(status, |status| !status.contains("hint"));
    }

    fn values_are_rounded_unless_it_is_forbidden(&self, platform: &Platform) {
        let sink = format!("{SINK}\n{}\ntopics=prices", self.connection);
        assert_invalid(platform, "no-table", &sink, "auto-creation is disabled");
        let strict = format!("{DEAD_LETTERS}\nrounding.enabled=false");
        for (table, setting, expected) in [
            ("exact", strict.as_str(), "1.25"),
            ("rounded", DEAD_LETTERS, "1.25, 2.13"),
            ("warned", "auto.create=true", "1.25, 2.13"),
        ] {
            (self.sql)(&format!("CREATE TABLE {table} (price decimal(5,2))"));
            platform.configure(table, &format!("{sink}\ntable.name.format={table}\n{setting}"));
            self.expect(
                platform,
                table,
                &format!("SELECT price FROM {table} ORDER BY 1"),
                expected,
            );
        }
        let reason = headers(&platform.read("dead", |records| !records.is_empty())[0]);
        assert!(reason.contains("would round"), "{reason}");
        until(|| status(platform, "warned"), |status| status.contains("rounds values"));
        assert!(!status(platform, "rounded").contains("rounds values"));
    }

    /// To the table, another topic with the same routed name looks like a recreated topic.
    fn reused_offsets_do_not_overwrite_rows(&self, platform: &Platform) {
        (self.sql)("CREATE TABLE archive (t varchar(20), p int, o bigint, price decimal(5,3), PRIMARY KEY (t, p, o));
            INSERT INTO archive VALUES ('archive', 0, 0, 1.25)");
        let sink = format!(
            "{SINK}\n{}\ninsert.mode=upsert\npk.mode=kafka\npk.fields=t,p,o\ntransforms=route
            transforms.route.type=RegexRouter\ntransforms.route.regex=.+\ntransforms.route.replacement=archive",
            self.connection
        );
        assert_fails(
            platform,
            "reused",
            &format!("{sink}\ntopics=other-prices"),
            "already has a different row",
        );
        platform.configure("redelivered", &format!("{sink}\ntopics=prices"));
        self.expect(
            platform,
            "redelivered",
            "SELECT price FROM archive ORDER BY o",
            "1.250, 2.126",
        );
    }
}
