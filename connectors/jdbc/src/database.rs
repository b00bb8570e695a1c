//! The database that a connector is configured for, and the settings shared by the sink and the
//! source. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigKey, ConfigType, Importance, Properties, Settings, checks, invalid,
};
use ottla_connect_warnings::warn;
use ottla_connectors_cdc::keys::no_classes;
use ottla_connectors_common::keys::is_set_to;
use ottla_connectors_common::zone::Zone;
use ottla_connectors_mysql as mysql;
use ottla_connectors_postgres as postgres;

/// Setting for the time zone of columns that do not store a zone.
pub const TIME_ZONE: &str = "db.timezone";

const CALENDAR: &str = "date.calendar.system";

const POSTGRES: &str = "PostgreSqlDatabaseDialect";
const MYSQL: &str = "MySqlDatabaseDialect";

/// Vendor of the emulated connector. Aiven's is a fork of Confluent's with some additional
/// settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vendor {
    Confluent,
    Aiven,
}

/// A database's address and credentials.
#[derive(Clone, Debug)]
pub enum Database {
    Postgres(postgres::settings::Server),
    MySql(mysql::client::Server),
}

/// Returns the connection settings.
pub fn keys() -> [ConfigKey; 7] {
    let text = |name, text| ConfigKey::new(name, ConfigType::String, text);
    [
        text(
            "connection.url",
            "JDBC URL: jdbc:postgresql://HOST:PORT/DATABASE, or the equivalent with mysql or \
             mariadb.",
        )
        .importance(Importance::High)
        .check(checks::non_empty),
        text("connection.user", "Database user.").importance(Importance::High).or_null(),
        text("connection.password", "Database password.").importance(Importance::High).or_null(),
        text("dialect.name", "Database dialect, which must match the URL.")
            .importance(Importance::Low)
            .or("")
            .check(|name, value| checks::one_of(name, value, &["", POSTGRES, MYSQL])),
        text(TIME_ZONE, "Time zone of the columns that store timestamps and times without a zone.")
            .or("UTC")
            .check(|name, value| {
                Zone::parse(name, &value.to_property().unwrap_or_default()).map(drop)
            }),
        text(
            CALENDAR,
            "Calendar of dates before 1582. LEGACY is not supported and causes a warning.",
        )
        .importance(Importance::Low)
        .or("PROLEPTIC_GREGORIAN")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["LEGACY", "PROLEPTIC_GREGORIAN"])
        }),
        text("jdbc.credentials.provider.class", "Java class that provides credentials.")
            .importance(Importance::Low)
            .or("")
            .check(no_classes),
    ]
}

/// Returns true if the setting passes a property to the JDBC driver, such as `connection.sslmode`.
pub fn is_driver_key(key: &str) -> bool {
    postgres::settings::is_driver_key(key) || mysql::client::is_driver_key(key)
}

impl Database {
    /// Reads the URL, the credentials and the driver properties.
    ///
    /// # Errors
    /// The database or a requested feature is not supported. The message omits the URL, which may
    /// contain a password.
    pub fn new(settings: &Settings, properties: &Properties) -> Result<Database, ConnectError> {
        let url = settings.string("connection.url");
        let (database, dialect) = if mysql::client::is_url(&url) {
            (Database::MySql(mysql::client::Server::from_properties(settings, properties)?), MYSQL)
        } else if postgres::settings::is_url(&url) {
            let server = postgres::settings::Server::from_properties(settings, properties)?;
            (Database::Postgres(server), POSTGRES)
        } else {
            return Err(ConnectError::config(
                "Invalid value for configuration connection.url: only PostgreSQL, MySQL and \
                 MariaDB are supported: jdbc:postgresql://HOST:PORT/DATABASE, \
                 jdbc:mysql://HOST:PORT/DATABASE, jdbc:mariadb://HOST:PORT/DATABASE",
            ));
        };
        let is_read: fn(&str) -> bool = match database {
            Database::Postgres(_) => postgres::settings::is_driver_key,
            Database::MySql(_) => mysql::client::is_driver_key,
        };
        for key in properties.keys().filter(|key| is_driver_key(key) && !is_read(key)) {
            warn(key, format_args!("{key} has no effect: it belongs to another database's driver"));
        }
        if is_set_to(settings, CALENDAR, "LEGACY") {
            warn(
                CALENDAR,
                format_args!(
                    "{CALENDAR}=LEGACY has no effect: dates before 1582 are Gregorian too"
                ),
            );
        }
        match settings.string("dialect.name") {
            named if named.is_empty() || named == dialect => Ok(database),
            named => {
                let reason = format!("the dialect of connection.url is {dialect}");
                Err(ConnectError::config(invalid("dialect.name", &named, &reason)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::ConfigDef;

    use super::*;

    #[test]
    fn urls_choose_the_dialect_and_other_databases_are_rejected() {
        let read = |url: &str, dialect: &str| {
            let pairs =
                [("connection.url", url), ("connection.user", "u"), ("dialect.name", dialect)];
            let properties = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            Database::new(&ConfigDef::new(keys()).parse(&properties)?, &properties)
        };
        assert!(matches!(read("jdbc:postgresql://h/d", POSTGRES), Ok(Database::Postgres(_))));
        assert!(matches!(read("jdbc:mysql://h/d", MYSQL), Ok(Database::MySql(_))));
        assert!(matches!(read("jdbc:mariadb://h/d", ""), Ok(Database::MySql(_))));
        assert!(read("jdbc:mysql://h/d", POSTGRES).is_err());
        let error = read("jdbc:sqlserver://h;password=secret", "")
            .expect_err("the database is not supported")
            .message;
        assert!(error.contains("only PostgreSQL, MySQL and MariaDB"), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}
