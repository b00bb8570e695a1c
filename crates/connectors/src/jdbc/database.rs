//! The database that a connector's settings name, and the keys that sink and source share. Pure.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigKey, ConfigType, Importance, Properties, Settings, checks, invalid,
};

use crate::cdc::keys::no_classes;
use crate::zone::Zone;
use crate::{mysql, postgres};

/// Setting for the time zone of columns that have none.
pub const TIME_ZONE: &str = "db.timezone";

const POSTGRES: &str = "PostgreSqlDatabaseDialect";
const MYSQL: &str = "MySqlDatabaseDialect";

/// Maker of the connector that one stands for. Aiven's began as Confluent's, and has some keys more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maker {
    Confluent,
    Aiven,
}

/// A database with its user.
#[derive(Clone, Debug)]
pub enum Database {
    Postgres(postgres::settings::Server),
    MySql(mysql::client::Server),
}

/// Keys that say where the database is.
pub fn keys() -> [ConfigKey; 6] {
    let text = |name, text| ConfigKey::new(name, ConfigType::String, text);
    [
        text(
            "connection.url",
            "Database: jdbc:postgresql://HOST:PORT/DATABASE, or the same with mysql or mariadb.",
        )
        .importance(Importance::High)
        .check(checks::non_empty),
        text("connection.user", "User of the database.").importance(Importance::High).or_null(),
        text("connection.password", "Password of the user.").importance(Importance::High).or_null(),
        text("dialect.name", "Kind of database, which has to be that of the URL.")
            .importance(Importance::Low)
            .or("")
            .check(|name, value| checks::one_of(name, value, &["", POSTGRES, MYSQL])),
        text(TIME_ZONE, "Time zone of the columns that store timestamps and times without a zone.")
            .or("UTC")
            .check(|name, value| {
                Zone::parse(name, &value.to_property().unwrap_or_default()).map(drop)
            }),
        text("jdbc.credentials.provider.class", "Java class that logs in.")
            .importance(Importance::Low)
            .or("")
            .check(no_classes),
    ]
}

/// True for a key that hands a property to a JDBC driver: `connection.sslmode`.
pub fn is_driver_key(key: &str) -> bool {
    postgres::settings::is_driver_key(key) || mysql::client::is_driver_key(key)
}

impl Database {
    /// Reads the URL, the login beside it, and properties of the driver.
    ///
    /// # Errors
    /// The database is of another kind, or something is asked for that is not served. The message does not show the URL, which
    /// may hold a password.
    pub fn new(settings: &Settings, properties: &Properties) -> Result<Database, ConnectError> {
        let url = settings.string("connection.url");
        let (database, dialect) = if mysql::client::is_url(&url) {
            (Database::MySql(mysql::client::Server::from_properties(settings, properties)?), MYSQL)
        } else if postgres::settings::is_url(&url) {
            let server = postgres::settings::Server::from_properties(settings, properties)?;
            (Database::Postgres(server), POSTGRES)
        } else {
            return Err(ConnectError::config(
                "Invalid value for configuration connection.url: only PostgreSQL, MySQL and MariaDB are served: \
                 jdbc:postgresql://HOST:PORT/DATABASE, jdbc:mysql://HOST:PORT/DATABASE, jdbc:mariadb://HOST:PORT/DATABASE",
            ));
        };
        let is_read: fn(&str) -> bool = match database {
            Database::Postgres(_) => postgres::settings::is_driver_key,
            Database::MySql(_) => mysql::client::is_driver_key,
        };
        for key in properties.keys().filter(|key| is_driver_key(key) && !is_read(key)) {
            tracing::warn!(key, "property of another database's JDBC driver has no effect");
        }
        match settings.string("dialect.name") {
            named if named.is_empty() || named == dialect => Ok(database),
            named => {
                let reason = format!("that of connection.url is {dialect}");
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
    fn urls_choose_the_dialect_and_other_databases_are_refused() {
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
        let refusal =
            read("jdbc:sqlserver://h;password=secret", "").expect_err("not served").message;
        assert!(refusal.contains("only PostgreSQL, MySQL and MariaDB"), "{refusal}");
        assert!(!refusal.contains("secret"), "{refusal}");
    }
}
