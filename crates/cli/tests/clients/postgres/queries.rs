//! Tests the JDBC connectors with a database whose time zone is not UTC, and with columns that do
//! not suit the `mode`.

use super::{Database, PASSWORD};
use crate::jdbc::TestDatabase;

#[test]
fn times_keep_their_meaning_and_the_columns_of_the_mode_are_checked() {
    let Some(database) = Database::start() else { return };
    // The zone has no daylight saving time, so the test cannot run into a clock change.
    database.query("postgres", "ALTER DATABASE postgres SET timezone = 'America/Bogota'");
    let url = format!("jdbc:postgresql:///postgres?host={}", database.directory.path().display());
    let subject = TestDatabase {
        sql: &|sql| database.query("postgres", sql),
        connection: format!(
            "connection.url={url}\nconnection.user=admin\nconnection.password={PASSWORD}"
        ),
        local: "timestamp",
        instant: "timestamptz",
        generated: "int GENERATED ALWAYS AS IDENTITY",
        use_utc: "SET timezone = 'UTC'",
    };
    subject.check();
}
