//! Checks that the connectors fail or warn instead of losing, merging or altering data.

use super::{
    SINK, SOURCE, TestDatabase, assert_fails, assert_invalid, numbers, status, with_schema,
};
use crate::stores::{DEAD_LETTERS, Platform, headers, until};

pub const TOPICS: [&str; 4] = ["late-later", "prices", "other-prices", "dead"];

impl TestDatabase<'_> {
    pub(super) fn check_losses(&self, platform: &Platform) {
        self.tables_do_not_share_a_topic(platform);
        self.source_warnings_last_as_long_as_their_cause(platform);
        let price = |price: &str| {
            let fields = r#"{"field":"price","type":"double"}"#;
            (
                with_schema("Key", "", "{}"),
                with_schema("Value", fields, &format!(r#"{{"price":{price}}}"#)),
            )
        };
        platform.write("prices", ["1.25", "2.126"].map(price));
        platform.write("other-prices", ["3.5"].map(price));
        self.values_are_rounded_only_on_request(platform);
        self.reused_offsets_do_not_overwrite_rows(platform);
        self.a_running_sink_notices_a_wider_column(platform, price("4.125"));
    }

    fn a_running_sink_notices_a_wider_column(&self, platform: &Platform, record: (String, String)) {
        (self.sql)("CREATE TABLE wider (price decimal(5,2))");
        let sink =
            format!("{SINK}\n{}\ntopics=other-prices\ntable.name.format=wider", self.connection);
        platform.configure("wider", &sink);
        self.expect(platform, "wider", "SELECT price FROM wider", "3.50");
        (self.sql)("DROP TABLE wider; CREATE TABLE wider (price decimal(5,3))");
        platform.write("other-prices", [record]);
        self.expect(platform, "wider", "SELECT price FROM wider", "4.125");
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

    fn values_are_rounded_only_on_request(&self, platform: &Platform) {
        let sink = format!("{SINK}\n{}\ntopics=prices", self.connection);
        assert_invalid(platform, "no-table", &sink, "auto-creation is disabled");
        for (table, setting, expected) in
            [("exact", DEAD_LETTERS, "1.25"), ("rounded", "rounding.enabled=true", "1.25, 2.13")]
        {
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
