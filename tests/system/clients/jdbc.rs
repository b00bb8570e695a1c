//! JDBC connector checks that apply to every database. This file covers time zones and the columns
//! used by `mode`.
//!
//! The server's time zone is currently UTC-5. For MySQL and MariaDB, which convert instants to
//! local time and back, it was UTC-4 until 2024-11-03 06:00 UTC, like New York's.

mod copies;
mod debezium;
mod late_rows;
mod losses;

use std::process::Command;

use ottla_connect::api::json::Json;

use crate::clients::stores::{Platform, json, until};

pub const SOURCE: &str =
    "connector.class=io.confluent.connect.jdbc.JdbcSourceConnector\npoll.interval.ms=100";
pub const SINK: &str = "connector.class=io.confluent.connect.jdbc.JdbcSinkConnector";
const TOPICS: [&str; 10] = [
    "daily-dated",
    "limited-tied",
    "local-recent",
    "instant-recent",
    "query",
    "utc-past",
    "zoned-past",
    "auto-numbered",
    "lax-numbered",
    "times",
];
/// 2024-11-03 05:30 and 06:30 UTC, which are both 01:30 in New York.
const FIRST_PASS_MS: i64 = 1_730_611_800_000;
const SECOND_PASS_MS: i64 = 1_730_615_400_000;
const HOUR_MS: i64 = 3_600_000;

/// A database, and the parts of its SQL that differ between databases.
pub struct TestDatabase<'a> {
    /// Runs statements, and returns a line for each row.
    pub sql: &'a dyn Fn(&str) -> String,
    /// Returns a client that reads statements from its input, and prints each result at once.
    pub client: &'a dyn Fn() -> Command,
    /// The connector's connection settings.
    pub connection: String,
    /// The column types for a timestamp without a time zone, an instant, and a generated key.
    pub local: &'a str,
    pub instant: &'a str,
    pub generated: &'a str,
    /// A string type that ignores case.
    pub loose: &'a str,
    /// The timestamp that sorts before all valid times.
    pub no_time: &'a str,
    /// A statement that sets the session's zone to UTC.
    pub use_utc: &'a str,
}

impl TestDatabase<'_> {
    /// Runs all checks.
    pub fn check(&self) {
        let mut platform = Platform::start(&TOPICS);
        self.new_rows_are_found_on_the_clock_of_the_server(&platform);
        self.queries_run_in_the_zone_of_the_server(&platform);
        self.columns_of_the_mode_are_checked(&platform);
        self.a_row_limit_skips_no_rows_with_the_same_time(&platform);
        self.numbered_rows_with_todays_date_are_read_today(&platform);
        self.written_times_keep_their_meaning(&platform);
        self.read_times_keep_their_meaning_over_a_restart(&mut platform);
        // The sources above would keep polling and slow down the remaining checks.
        drop(platform);
        let topics = [&late_rows::TOPICS[..], &copies::TOPICS, &losses::TOPICS, &debezium::TOPICS];
        let mut platform = Platform::start(&topics.concat());
        self.check_late_rows(&mut platform);
        self.check_late_changes_within_a_second(&platform);
        self.check_copies(&platform);
        self.check_losses(&platform);
        self.check_debezium_sink(&platform);
    }

    fn source(&self, platform: &Platform, name: &str, extra: &str) {
        platform.configure(
            name,
            &format!("{SOURCE}\n{}\ntopic.prefix={name}-\n{extra}", self.connection),
        );
    }

    /// Waits until a query returns the expected rows, which are separated by commas.
    fn expect(&self, platform: &Platform, connector: &str, query: &str, expected: &str) {
        let rows = || {
            let status = status(platform, connector);
            assert!(!status.contains("FAILED"), "{status}");
            (self.sql)(query).replace('\n', ", ")
        };
        until(rows, |rows| rows == expected);
    }

    /// A row with a future timestamp would move the offset past rows inserted before that time.
    fn new_rows_are_found_on_the_clock_of_the_server(&self, platform: &Platform) {
        let TestDatabase { sql, local, instant, .. } = self;
        sql(&format!(
            "CREATE TABLE recent (id int PRIMARY KEY, wall {local} NOT NULL DEFAULT now(), moment {instant} NOT NULL DEFAULT now());
            INSERT INTO recent VALUES (1, now(), now()), (99, now() + interval '2' hour, now() + interval '2' hour)"
        ));
        for (name, column) in [("local", "wall"), ("instant", "moment")] {
            self.source(
                platform,
                name,
                &format!("table.whitelist=recent\nmode=timestamp\ntimestamp.column.name={column}"),
            );
        }
        for expected in [&[1][..], &[1, 2]] {
            for topic in ["local-recent", "instant-recent"] {
                assert_eq!(numbers(platform, topic, "id", expected.len()), expected, "{topic}");
            }
            if expected.len() == 1 {
                sql("INSERT INTO recent (id) VALUES (2)");
            }
        }
    }

    fn queries_run_in_the_zone_of_the_server(&self, platform: &Platform) {
        let query = "SELECT id FROM recent WHERE wall > localtimestamp";
        self.source(
            platform,
            "query",
            &format!(
                "mode=incrementing\nincrementing.column.name=id\ntopic.prefix=query\nquery={query}"
            ),
        );
        assert_eq!(numbers(platform, "query", "id", 1), [99]);
    }

    fn columns_of_the_mode_are_checked(&self, platform: &Platform) {
        let TestDatabase { sql, generated, local, .. } = self;
        sql(&format!(
            "CREATE TABLE numbered (millis bigint NOT NULL, id {generated} PRIMARY KEY, word char(9) NOT NULL, price decimal(5,2) NOT NULL, changed {local} NULL);
            INSERT INTO numbered (millis, word, price, changed) VALUES (1700000000000, '1a', 1.5, NULL), (1700000001000, '2b', 2.5, '2024-01-01')"
        ));
        let nullable = "mode=timestamp\ntimestamp.column.name=changed";
        let failing = [
            ("mode=timestamp\ntimestamp.column.name=millis", "timestamp column millis"),
            ("mode=incrementing\nincrementing.column.name=word", "incrementing column word"),
            ("mode=incrementing\nincrementing.column.name=price", "incrementing column price"),
            ("mode=incrementing\ntable.whitelist=recent", "no auto-incremented column"),
            (nullable, "validate.non.null=false"),
        ];
        for (index, (settings, reason)) in failing.iter().enumerate() {
            let name = format!("failing{index}");
            self.source(platform, &name, &format!("table.whitelist=numbered\n{settings}"));
            let status = platform.worker().wait_for_states(&name, "RUNNING,FAILED");
            assert!(status.contains(reason), "{status}");
        }
        self.source(platform, "auto", "table.whitelist=numbered\nmode=incrementing");
        self.source(
            platform,
            "lax",
            &format!("table.whitelist=numbered\n{nullable}\nvalidate.non.null=false"),
        );
        assert_eq!(numbers(platform, "auto-numbered", "id", 2), [1, 2]);
        assert_eq!(numbers(platform, "lax-numbered", "id", 1), [2]);
    }

    /// The first query's limit falls among the rows with the second timestamp, and the third
    /// timestamp has more rows than the limit.
    fn a_row_limit_skips_no_rows_with_the_same_time(&self, platform: &Platform) {
        let TestDatabase { sql, local, .. } = self;
        let seconds = [1, 1, 2, 2, 3, 3, 3, 3, 3, 4];
        let values: Vec<String> = seconds
            .iter()
            .enumerate()
            .map(|(id, second)| format!("({id}, '2024-01-01 00:00:0{second}')"))
            .collect();
        sql(&format!(
            "CREATE TABLE tied (id int PRIMARY KEY, wall {local} NOT NULL); INSERT INTO tied VALUES {}",
            values.join(", ")
        ));
        self.source(
            platform,
            "limited",
            "table.whitelist=tied\nmode=timestamp\ntimestamp.column.name=wall\nquery.suffix=LIMIT 3",
        );
        let mut ids = numbers(platform, "limited-tied", "id", seconds.len());
        ids.sort_unstable();
        assert_eq!(ids, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
        let records = platform.read("limited-tied", |records| records.len() >= seconds.len());
        assert_eq!(records.len(), seconds.len(), "no row is read twice");
    }

    fn numbered_rows_with_todays_date_are_read_today(&self, platform: &Platform) {
        let TestDatabase { sql, .. } = self;
        sql("CREATE TABLE dated (id int PRIMARY KEY, created date NOT NULL);
            INSERT INTO dated VALUES (1, '2024-01-01'), (2, current_date)");
        let columns = "timestamp.column.name=created\nincrementing.column.name=id";
        self.source(
            platform,
            "daily",
            &format!("table.whitelist=dated\nmode=timestamp+incrementing\n{columns}"),
        );
        assert_eq!(numbers(platform, "daily-dated", "id", 2), [1, 2]);
        sql("INSERT INTO dated VALUES (3, current_date)");
        assert_eq!(numbers(platform, "daily-dated", "id", 3), [1, 2, 3]);
    }

    fn written_times_keep_their_meaning(&self, platform: &Platform) {
        let TestDatabase { sql, local, instant, use_utc, .. } = self;
        let timestamp = r#""type":"int64","name":"org.apache.kafka.connect.data.Timestamp""#;
        let fields = format!(
            r#"{{"field":"id","type":"int32"}},{{"field":"wall",{timestamp}}},{{"field":"moment",{timestamp}}},{{"field":"parsed","type":"string"}}"#
        );
        let records = [(1, FIRST_PASS_MS), (2, SECOND_PASS_MS)].map(|(id, ms)| {
            let payload = format!(
                r#"{{"id":{id},"wall":{ms},"moment":{ms},"parsed":"2024-07-01 12:00:00"}}"#
            );
            let value = format!(
                r#"{{"schema":{{"type":"struct","fields":[{fields}]}},"payload":{payload}}}"#
            );
            (r#"{"schema":null,"payload":null}"#.to_owned(), value)
        });
        platform.write("times", records);
        for (table, zone, expected) in [
            ("in_utc", "UTC", "05:30 05:30 12:00, 06:30 06:30 12:00"),
            ("in_tokyo", "Asia/Tokyo", "14:30 05:30 03:00, 15:30 06:30 03:00"),
        ] {
            sql(&format!(
                "CREATE TABLE {table} (id int PRIMARY KEY, wall {local} NULL, moment {instant} NULL, parsed {instant} NULL, written {local} DEFAULT now())"
            ));
            let settings = format!(
                "topics=times\ntable.name.format={table}\ndb.timezone={zone}\ninsert.mode=upsert\npk.mode=record_value\npk.fields=id"
            );
            platform.configure(table, &format!("{SINK}\n{}\n{settings}", self.connection));
            let clocks = ["wall", "moment", "parsed"]
                .map(|column| format!("substr(concat({column}), 12, 5)"));
            let query = format!(
                "{use_utc}; SELECT concat_ws(' ', {}) FROM {table} ORDER BY id",
                clocks.join(", ")
            );
            let rows = || {
                let status =
                    platform.worker().send("GET", &format!("/connectors/{table}/status"), None).1;
                assert!(!status.contains("FAILED"), "{status}");
                sql(&query).replace('\n', ", ")
            };
            assert_eq!(until(rows, |rows| rows.contains(',')), expected);
            let on_time = "written BETWEEN localtimestamp - interval '1' hour AND localtimestamp + interval '1' hour";
            assert_eq!(
                sql(&format!("SELECT count(*) FROM {table} WHERE {on_time}")),
                "2",
                "defaults use the server's zone"
            );
        }
    }

    fn read_times_keep_their_meaning_over_a_restart(&self, platform: &mut Platform) {
        let TestDatabase { sql, local, instant, use_utc, .. } = self;
        sql(&format!(
            "CREATE TABLE past (id int PRIMARY KEY, wall {local}(3) NOT NULL, moment {instant}(3) NOT NULL)"
        ));
        let insert = |id: u32, time: &str| {
            sql(&format!(
                "{use_utc}; INSERT INTO past VALUES ({id}, '2024-11-03 {time}', '2024-11-03 {time}')"
            ));
        };
        insert(1, "05:30:00");
        let mode = "table.whitelist=past\nmode=timestamp+incrementing\nincrementing.column.name=id";
        self.source(platform, "utc", &format!("{mode}\ntimestamp.column.name=moment"));
        self.source(
            platform,
            "zoned",
            &format!("{mode}\ntimestamp.column.name=wall\ndb.timezone=America/Bogota"),
        );
        for (name, offset_ms) in [("utc", FIRST_PASS_MS), ("zoned", FIRST_PASS_MS + 5 * HOUR_MS)] {
            let offsets =
                || platform.worker().send("GET", &format!("/connectors/{name}/offsets"), None).1;
            until(offsets, |offsets| offsets.contains(&format!(r#""timestamp":{offset_ms}"#)));
        }
        platform.kill_worker();
        // In New York local time, this row is earlier than the first.
        insert(2, "06:15:00");
        insert(3, "06:30:00");
        platform.start_worker();
        let instants = [FIRST_PASS_MS, SECOND_PASS_MS - HOUR_MS / 4, SECOND_PASS_MS];
        assert_eq!(numbers(platform, "utc-past", "moment", 3), instants);
        assert_eq!(numbers(platform, "utc-past", "wall", 3), instants);
        assert_eq!(numbers(platform, "zoned-past", "moment", 3), instants);
        assert_eq!(numbers(platform, "zoned-past", "wall", 3), instants.map(|ms| ms + 5 * HOUR_MS));
    }
}

pub fn status(platform: &Platform, connector: &str) -> String {
    platform.worker().send("GET", &format!("/connectors/{connector}/status"), None).1
}

/// Checks that a new connector's task fails for this reason.
pub fn assert_fails(platform: &Platform, name: &str, settings: &str, reason: &str) {
    platform.configure(name, settings);
    let status = platform.worker().wait_for_states(name, "RUNNING,FAILED");
    assert!(status.contains(reason), "{status}");
}

/// Checks that validation reports the reason for which the task then fails.
pub fn assert_invalid(platform: &Platform, name: &str, settings: &str, reason: &str) {
    let class =
        settings.lines().find_map(|line| line.strip_prefix("connector.class=")).expect("a class");
    let path = format!("/connector-plugins/{class}/config/validate");
    let response = platform.worker().send("PUT", &path, Some(&json(name, settings))).1;
    assert!(response.contains(reason), "{response}");
    assert_fails(platform, name, settings, reason);
}

/// Formats a struct as `JsonConverter` does.
fn with_schema(name: &str, fields: &str, payload: &str) -> String {
    format!(
        r#"{{"schema":{{"type":"struct","name":"{name}","fields":[{fields}]}},"payload":{payload}}}"#
    )
}

/// Waits until a field has this many distinct values in a topic, and returns them in order of first
/// appearance.
pub fn numbers(platform: &Platform, topic: &str, field: &str, count: usize) -> Vec<i64> {
    let distinct = |records: &[ottla_client::ConsumerRecord]| {
        let mut numbers = Vec::new();
        for record in records {
            let value = Json::parse(record.value.as_ref().expect("a value")).expect("valid JSON");
            let number =
                value.get("payload").and_then(|row| row.get(field)?.as_i64()).expect("a number");
            if !numbers.contains(&number) {
                numbers.push(number);
            }
        }
        numbers
    };
    distinct(&platform.read(topic, |records| distinct(records).len() >= count))
}
