//! Tests the JDBC connectors with a server whose time zone is not UTC, and with columns that do not
//! suit the `mode`.

use super::Database;
use crate::clients::jdbc::TestDatabase;

/// A time zone that matches New York's from November 2023, and stays on standard time after
/// November 2024.
const ZONE: &str = "
    INSERT INTO mysql.time_zone VALUES (1, 'N');
    INSERT INTO mysql.time_zone_name VALUES ('Test/Eastern', 1);
    INSERT INTO mysql.time_zone_transition_type VALUES (1, 0, -18000, 0, 'EST'), (1, 1, -14400, 1, 'EDT');
    INSERT INTO mysql.time_zone_transition VALUES (1, 1699164000, 0), (1, 1710054000, 1), (1, 1730613600, 0);
    SET GLOBAL time_zone = 'Test/Eastern'";

#[test]
fn mariadb_keeps_the_meaning_of_times_and_checks_the_columns_of_the_mode() {
    if let Some(database) = Database::mariadb(&[]) {
        check(&database);
    }
}

#[test]
fn mysql_keeps_the_meaning_of_times_and_checks_the_columns_of_the_mode() {
    if let Some(database) = Database::mysql(&[]) {
        check(&database);
    }
}

fn check(database: &Database) {
    database.sql(ZONE);
    let subject = TestDatabase {
        sql: &|sql| database.sql(&format!("SET sql_mode = 'STRICT_ALL_TABLES'; {sql}")),
        client: &|| {
            let mut client = database.client("inventory");
            client.arg("--unbuffered");
            client
        },
        connection: format!(
            "connection.url={}\nconnection.user=mysqluser\nconnection.password=mysqlpw",
            database.url()
        ),
        local: "datetime",
        instant: "timestamp",
        generated: "int AUTO_INCREMENT",
        loose: "varchar(9)",
        no_time: "0000-00-00",
        use_utc: "SET time_zone = '+00:00'",
    };
    subject.check();
}
