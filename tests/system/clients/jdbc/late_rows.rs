//! Checks that the source reads rows that commit after later rows.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

use super::{TestDatabase, numbers};
use crate::clients::stores::{Platform, until};

const MODES: [(&str, &str); 3] =
    [("id", "incrementing"), ("time", "timestamp"), ("both", "timestamp+incrementing")];
pub const TOPICS: [&str; 6] =
    ["id-racing", "time-racing", "both-racing", "paid-paying", "plain", "clocked"];

/// Returns the statement that inserts a row. Rows 2 to 5 have the same time.
fn insert(id: u32) -> String {
    let second = if (2..=5).contains(&id) { 2 } else { id };
    format!("INSERT INTO racing VALUES ({id}, '2024-01-01 00:00:0{second}')")
}

fn commit(mut session: Child) {
    session.stdin.take().expect("stdin is piped").write_all(b"COMMIT;\n").expect("it is written");
    assert!(session.wait().expect("the client exits").success());
}

impl TestDatabase<'_> {
    pub(super) fn check_late_rows(&self, platform: &mut Platform) {
        let TestDatabase { sql, local, .. } = self;
        sql(&format!("CREATE TABLE racing (id int PRIMARY KEY, at {local} NOT NULL)"));
        let [second, fourth] = [2, 4].map(|id| self.begin(&insert(id)));
        sql(&[1, 3, 5, 6].map(insert).join("; "));
        for (name, mode) in MODES {
            let columns = "timestamp.column.name=at\nincrementing.column.name=id";
            self.source(platform, name, &format!("table.whitelist=racing\nmode={mode}\n{columns}"));
        }
        let expect = |platform: &Platform, ids: &[i64], allows_duplicates: bool| {
            for topic in &TOPICS[..MODES.len()] {
                let mut found = numbers(platform, topic, "id", ids.len());
                found.sort_unstable();
                assert_eq!(found, ids, "{topic}");
                let records = platform.read(topic, |records| records.len() >= ids.len());
                assert!(allows_duplicates || records.len() == ids.len(), "{topic}: {records:?}");
            }
        };
        // The open transactions delay no other row.
        expect(platform, &[1, 3, 5, 6], false);
        sql("UPDATE racing SET at = '2024-01-01 00:00:07' WHERE id = 6");
        commit(second);
        expect(platform, &[1, 2, 3, 5, 6], true);

        // The search that found row 2 has also seen the update, so a restart sends nothing again.
        platform.read("both-racing", |records| records.len() >= 6);
        assert_eq!(platform.worker().send("POST", "/connectors/both/tasks/0/restart", None).0, 204);
        sql(&insert(8));
        // In the modes with a timestamp, the update is a record too.
        for (topic, count) in TOPICS.into_iter().zip([6, 7, 7]) {
            numbers(platform, topic, "id", 6);
            assert_eq!(platform.read(topic, |all| all.len() >= count).len(), count, "{topic}");
        }

        for (name, _) in MODES {
            let path = format!("/connectors/{name}/offsets");
            until(|| platform.worker().send("GET", &path, None).1, |text| text.contains("digest"));
        }
        platform.kill_worker();
        commit(fourth);
        platform.start_worker();
        expect(platform, &[1, 2, 3, 4, 5, 6, 8], true);
        for (name, _) in MODES {
            platform.worker().send("DELETE", &format!("/connectors/{name}"), None);
        }
    }

    /// A late transaction updates row 2 within its second, and inserts row 3 as row 1 leaves it.
    pub(super) fn check_late_changes_within_a_second(&self, platform: &Platform) {
        let TestDatabase { sql, local, .. } = self;
        sql(&format!(
            "CREATE TABLE paying (id int PRIMARY KEY, n int, at {local}(0) NOT NULL);
            INSERT INTO paying VALUES (1, 1, '2024-01-01'), (2, 2, '2024-01-01')"
        ));
        let time = "timestamp.column.name=at";
        let both = format!("{time}\nmode=timestamp+incrementing\nincrementing.column.name=id");
        self.source(platform, "paid", &format!("table.whitelist=paying\n{both}"));
        for (name, columns) in [("plain", "*"), ("clocked", "paying.*, now() AS seen")] {
            let query = format!("query=SELECT {columns} FROM paying\ntopic.prefix={name}");
            self.source(platform, name, &format!("{time}\nmode=timestamp\n{query}"));
        }
        for topic in &TOPICS[MODES.len()..] {
            numbers(platform, topic, "n", 2);
        }
        sql("BEGIN; UPDATE paying SET n = 10, at = '2024-01-02' WHERE id = 1;
            UPDATE paying SET n = 20 WHERE id = 2; INSERT INTO paying VALUES (3, 3, '2024-01-01');
            COMMIT");
        for topic in ["paid-paying", "plain"] {
            let mut found = numbers(platform, topic, "n", 5);
            found.sort_unstable();
            assert_eq!(found, [1, 2, 3, 10, 20], "{topic}");
        }
        // The current time does not make a row look late in each search.
        let clocked = platform.read("clocked", |records| records.len() >= 3);
        assert!(clocked.len() <= 5, "{clocked:?}");
        for name in ["paid", "plain", "clocked"] {
            platform.worker().send("DELETE", &format!("/connectors/{name}"), None);
        }
    }

    /// Runs a statement in a transaction that stays open.
    fn begin(&self, statement: &str) -> Child {
        let mut client = (self.client)();
        let mut session =
            client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the client runs");
        let input = session.stdin.as_mut().expect("stdin is piped");
        writeln!(input, "BEGIN; {statement}; SELECT 'open';").expect("it is written");
        let mut line = String::new();
        let output = session.stdout.as_mut().expect("stdout is piped");
        BufReader::new(output).read_line(&mut line).expect("the client responds");
        assert_eq!(line.trim(), "open");
        session
    }
}
