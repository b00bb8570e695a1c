//! The sink's settings, with the names and defaults of ClickHouse's official connector. Performs no
//! I/O.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, Properties, Settings, checks, invalid,
};
use ottla_connectors_common::keys::{
    flag, invalid_setting, is_set_to, non_empty_text, number, required, text, unsupported,
};

use crate::text_rows::TextFormat;

/// Left out of the definition on purpose, because validation responses would expose any password in
/// it.
pub const CONNECTION_PROPERTIES: &str = "jdbcConnectionProperties";

pub const REPLACE_NULL: &str = "replace.null.with.default";

/// The server setting that identifies an insert.
pub const TOKEN: &str = "insert_deduplication_token";
/// The server setting that decides whether fields without a column are dropped or rejected.
pub const SKIP_UNKNOWN: &str = "input_format_skip_unknown_fields";

pub fn definition() -> ConfigDef {
    ConfigDef::new([
        required("hostname", "Server hostname."),
        number("port", "HTTP port: usually 8443 with TLS, 8123 without.").or("8443"),
        ConfigKey::new(
            "ssl",
            ConfigType::Boolean,
            "Whether to use TLS. By default, TLS is used on ports 8443 and 443.",
        )
        .or_null(),
        text("username", "Username for authentication.").or("default"),
        text("password", "Password for authentication.").or(""),
        text("database", "Database that contains the tables.")
            .or("default")
            .check(checks::non_empty),
        text(
            "topic2TableMap",
            "Table names that differ from their topic names: TOPIC=TABLE,TOPIC=TABLE.",
        ),
        flag(
            "enableDbTopicSplit",
            "Split a topic name that contains dbTopicSplitChar exactly once into database and \
             table.",
        ),
        text("dbTopicSplitChar", "Separator between the database and table in a topic name."),
        flag(
            "suppressTableExistenceException",
            "Skip records for a table that does not exist, instead of waiting for it to be \
             created.",
        ),
        text(
            "clickhouseSettings",
            "ClickHouse settings to apply to each insert: NAME=VALUE,NAME=VALUE.",
        ),
        text("insertFormat", "Format of string values: json, csv or tsv.").or("json").check(
            |name, value| checks::one_of_any_case(name, value, &["json", "csv", "tsv", "none"]),
        ),
        flag(
            "bypassSchemaValidation",
            "Write a struct even if it lacks a value for a non-nullable column that has no \
             default.",
        ),
        ConfigKey::new(
            REPLACE_NULL,
            ConfigType::Boolean,
            "If true, null becomes its field's default. If false, null is rejected in a column \
             that is not Nullable. By default, only such a column replaces null, with its own \
             default.",
        )
        .or_null(),
        flag(
            "ignorePartitionsWhenBatching",
            "Write the records of all partitions of a topic in one insert.",
        ),
        number("timeoutSeconds", "Query timeout, in seconds.").or("30").check(checks::at_least_one),
        number("clickhouseClientInsertTimeoutMs", "Insert timeout, in milliseconds.")
            .or("240000")
            .check(checks::at_least_one),
        unsupported!(
            "exactlyOnce",
            "no state is kept in KeeperMap; an insert that a crash interrupts is duplicated unless \
             the table is replicated or has non_replicated_deduplication_window"
        ),
        unsupported!(
            "auto.evolve",
            "columns are not added automatically; columns that you add are used starting with \
             the next batch"
        ),
        unsupported!(
            "debeziumCDCEnabled",
            "use the transform ExtractNewRecordState with delete.tombstone.handling.mode=rewrite"
        ),
        unsupported!(
            "dateTimeFormats",
            "the server parses common time formats; use the TimestampConverter transform for \
             others"
        ),
        unsupported!("proxyHost", "proxies are not supported"),
        unsupported!("ssl_socket_sni", "the TLS server name is always taken from hostname"),
    ])
}

/// A table's database and name.
pub type Table = (String, String);

/// Task settings.
pub struct SinkConfig {
    pub settings: Settings,
    pub is_encrypted: bool,
    pub verifies_server: bool,
    /// Whether the user has forbidden the server to replace null with a column's default.
    pub rejects_nulls: bool,
    /// The path of a PEM file with trusted certificates.
    pub root_certificates: Option<String>,
    pub server_settings: BTreeMap<String, String>,
    tables: BTreeMap<String, String>,
}

impl SinkConfig {
    /// Parses the settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid or unsupported.
    pub fn new(properties: &Properties) -> Result<SinkConfig, ConnectError> {
        let settings = definition().parse(properties)?;
        let has_secure_port = matches!(settings.number("port"), Some(443 | 8443));
        let mut config = SinkConfig {
            is_encrypted: settings.flag("ssl")
                || has_secure_port && !properties.contains_key("ssl"),
            verifies_server: true,
            rejects_nulls: properties.contains_key(REPLACE_NULL) && !settings.flag(REPLACE_NULL),
            root_certificates: None,
            server_settings: pairs(&settings, "clickhouseSettings")?,
            tables: pairs(&settings, "topic2TableMap")?,
            settings,
        };
        let waits = config.server_settings.get("wait_for_async_insert");
        if waits.is_some_and(|waits| waits == "0" || waits.eq_ignore_ascii_case("false")) {
            let reason = "With wait_for_async_insert=0 records would be lost unnoticed";
            return Err(invalid_setting("clickhouseSettings", reason));
        }
        if config.server_settings.remove(TOKEN).is_some_and(|token| !token.is_empty()) {
            let message = format!(
                "{TOKEN} in clickhouseSettings has no effect: the server would keep only one \
                 insert, so each insert has its own token"
            );
            ottla_connect_warnings::warn(TOKEN, message);
        }
        config.read_connection(
            properties.get(CONNECTION_PROPERTIES).map_or("", |text| text.trim()),
        )?;
        Ok(config)
    }

    fn read_connection(&mut self, text: &str) -> Result<(), ConnectError> {
        for pair in text.split(['?', '&']).filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or_default();
            match (name, value.to_ascii_lowercase().as_str()) {
                ("ssl", "true") => self.is_encrypted = true,
                ("ssl", "false") | ("sslmode", "strict") => {}
                ("sslmode", "none") => self.verifies_server = false,
                ("sslrootcert", _) => self.root_certificates = Some(value.to_owned()),
                _ => {
                    return Err(invalid_setting(
                        CONNECTION_PROPERTIES,
                        "Only ssl, sslmode and sslrootcert are supported",
                    ));
                }
            }
        }
        if self.root_certificates.is_some() && !self.is_encrypted {
            Err(invalid_setting(CONNECTION_PROPERTIES, "sslrootcert needs ssl=true"))
        } else {
            Ok(())
        }
    }

    /// Returns the table for a topic.
    pub fn table(&self, topic: &str) -> Table {
        let separator = non_empty_text(&self.settings, "dbTopicSplitChar")
            .filter(|_| self.settings.flag("enableDbTopicSplit"));
        let split =
            separator.and_then(|at| topic.split_once(at).filter(|parts| !parts.1.contains(at)));
        let (database, name) =
            split.unwrap_or((self.settings.text("database").unwrap_or_default(), topic));
        (database.to_owned(), self.tables.get(name).map_or(name, String::as_str).replace('`', ""))
    }

    /// Returns the format of string values.
    pub fn text_format(&self) -> TextFormat {
        if is_set_to(&self.settings, "insertFormat", "csv") {
            let delimiter = self.server_settings.get("format_csv_delimiter");
            TextFormat::Csv {
                delimiter: delimiter.and_then(|text| text.parse().ok()).unwrap_or(','),
            }
        } else if is_set_to(&self.settings, "insertFormat", "tsv") {
            TextFormat::Tsv
        } else {
            TextFormat::Json
        }
    }
}

/// Reads `NAME=VALUE,NAME=VALUE`.
fn pairs(settings: &Settings, key: &str) -> Result<BTreeMap<String, String>, ConnectError> {
    let items = settings.text(key).unwrap_or_default().split(',');
    let pairs =
        items.filter(|item| !item.trim().is_empty()).map(|item| match item.split_once('=') {
            Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
            None => Err(ConnectError::config(invalid(key, item, "Expected NAME=VALUE"))),
        });
    pairs.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(lines: &str) -> Result<SinkConfig, ConnectError> {
        let pairs = lines.split(' ').chain(["hostname=h"]).filter_map(|line| line.split_once('='));
        SinkConfig::new(&pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn topics_name_tables_and_ports_imply_tls() {
        let split = config("enableDbTopicSplit=true dbTopicSplitChar=. topic2TableMap=b=`c`");
        let tables = ["a.b", "b", "a.b.c"].map(|topic| split.as_ref().expect("valid").table(topic));
        let names = tables.map(|(database, table)| format!("{database}/{table}"));
        assert_eq!(names, ["a/c", "default/c", "default/a.b.c"]);
        let lines = ["", "ssl=false", "port=8123", "port=1 jdbcConnectionProperties=?ssl=true"];
        let encrypted = lines.map(|lines| config(lines).expect(lines).is_encrypted);
        assert_eq!(encrypted, [true, false, false, true]);
    }

    #[test]
    fn unsupported_guarantees_are_rejected() {
        for (line, reason) in [
            ("exactlyOnce=true", "duplicated"),
            ("clickhouseSettings=async_insert=1,wait_for_async_insert=0", "lost"),
            ("jdbcConnectionProperties=?password=xyzzy", "sslmode"),
        ] {
            let message = config(line).err().expect(line).message;
            assert!(message.contains(reason) && !message.contains("xyzzy"), "{message}");
        }
    }
}
