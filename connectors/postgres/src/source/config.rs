//! Source settings, with Debezium's names and defaults. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings, invalid};
use ottla_connectors_cdc::config::CdcConfig;
use ottla_connectors_cdc::filters::{NameFilter, NamePatterns};
use ottla_connectors_cdc::keys::{CONVERTING_FAILURES, mode};
use ottla_connectors_cdc::representations::{BinaryMode, DecimalMode, TimeMode};
use ottla_connectors_common::placeholders;
use ottla_connectors_common::tolerance::Tolerance;
use ottla_connectors_common::transforms::Transforms;

use super::catalog::identifier;
use super::checks::TABLES_SETTING;
use super::keys::{self, BY_ROOT};
use super::publication::ListedTable;
use super::types::Modes;
use crate::encryption::Encryption;
use crate::settings::Server;

const TABLE_FILTERS: [&str; 4] =
    ["schema.include.list", "schema.exclude.list", TABLES_SETTING, "table.exclude.list"];

/// When to take a snapshot of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotMode {
    /// On the first start.
    Initial,
    /// On the first start, without streaming changes afterward.
    InitialOnly,
    /// On every start.
    Always,
    NoData,
    /// On the first start, and whenever changes were missed.
    WhenNeeded,
}

/// The kind of publication that the connector creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicationMode {
    AllTables,
    /// Only the tables that match the filters.
    Filtered,
    /// No tables; only logical decoding messages.
    NoTables,
    Disabled,
}

/// Task settings.
pub struct SourceConfig {
    pub server: Server,
    pub cdc: CdcConfig,
    pub transforms: Transforms,
    /// The text of the settings that select schemas and tables.
    pub table_filters: String,
    /// The entries of `table.include.list`, without escapes.
    listed_tables: Vec<String>,
    /// Whether a pattern selects columns or excludes tables, and must follow them to new names.
    pub follows_names: bool,
    /// The policy for a decimal NaN or infinity that null can replace.
    pub non_finite_tolerance: Tolerance,
    pub slot: String,
    pub publication: String,
    pub publication_mode: PublicationMode,
    pub snapshot_mode: SnapshotMode,
    pub fetch_rows: i64,
    /// Filters logical decoding messages by prefix.
    pub messages: NameFilter,
    pub modes: Modes,
    pub placeholder: String,
    /// `publish.via.partition.root`; if `None`, it is derived from the filters.
    pub via_partition_root: Option<bool>,
    pub checks_position: bool,
    /// Whether the connector confirms processed LSNs to the server.
    pub confirms: bool,
    pub slot_fails_over: bool,
    /// Options for the output plugin.
    pub stream_options: Vec<(String, String)>,
    /// Table name patterns and the replica identity to set, in SQL.
    identities: Vec<(NamePatterns, String)>,
    /// How long another client using the slot is assumed to be a stale connection.
    pub slot_busy_timeout: Duration,
    pub status_interval: Duration,
}

impl SourceConfig {
    /// Parses the connector's properties.
    pub fn new(properties: &Properties) -> Result<SourceConfig, ConnectError> {
        let settings = keys::definition().parse(properties)?;
        let number = |name: &str| settings.number(name).unwrap_or(0).max(0).unsigned_abs();
        let millis = |name: &str| Duration::from_millis(number(name));
        let port = u16::try_from(number("database.port"))
            .map_err(|_| ConnectError::config("database.port is not a port number"))?;
        let mut encryption = Encryption::default();
        for name in ["sslmode", "sslrootcert", "sslcert", "sslkey", "sslpassword", "sslfactory"] {
            if let Some(value) = settings.text(&format!("database.{name}")) {
                encryption.set(name, value)?;
            }
        }
        let server = Server {
            host: settings.string("database.hostname"),
            port,
            database: settings.string("database.dbname"),
            user: settings.string("database.user"),
            password: settings.secret("database.password"),
            encryption,
            session: Vec::new(),
        };
        Ok(SourceConfig {
            server,
            cdc: CdcConfig::new(&settings, properties, "schema")?,
            transforms: Transforms::new(properties)?,
            table_filters: TABLE_FILTERS.map(|key| settings.list(key).join(",")).join(";"),
            listed_tables: settings
                .list(TABLES_SETTING)
                .iter()
                .map(|item| item.replace('\\', ""))
                .collect(),
            follows_names: properties.iter().any(|(key, value)| {
                (key.starts_with("column.") || key == "table.exclude.list")
                    && !value.trim().is_empty()
            }),
            // Debezium also writes null for these values.
            non_finite_tolerance: Tolerance::new(properties, &[CONVERTING_FAILURES]).lenient(),
            slot: settings.string("slot.name"),
            publication: settings.string("publication.name"),
            publication_mode: match mode(&settings, "publication.autocreate.mode").as_str() {
                "filtered" => PublicationMode::Filtered,
                "no_tables" => PublicationMode::NoTables,
                "disabled" => PublicationMode::Disabled,
                _ => PublicationMode::AllTables,
            },
            snapshot_mode: match mode(&settings, "snapshot.mode").as_str() {
                "initial_only" => SnapshotMode::InitialOnly,
                "always" => SnapshotMode::Always,
                "no_data" | "never" => SnapshotMode::NoData,
                "when_needed" => SnapshotMode::WhenNeeded,
                _ => SnapshotMode::Initial,
            },
            fetch_rows: settings.number("snapshot.fetch.size").unwrap_or(1),
            messages: NameFilter::new(&settings, "message.prefix")?,
            modes: modes(&settings),
            placeholder: placeholders::placeholder(
                &settings.string("unavailable.value.placeholder"),
            )?,
            via_partition_root: properties.contains_key(BY_ROOT).then(|| settings.flag(BY_ROOT)),
            checks_position: settings.flag("log.position.check.enable")
                && !["trust_slot", "trust_greater_lsn"]
                    .contains(&mode(&settings, "offset.mismatch.strategy").as_str()),
            confirms: if properties.contains_key("lsn.flush.mode") {
                mode(&settings, "lsn.flush.mode") != "manual"
            } else {
                settings.flag("flush.lsn.source")
            },
            slot_fails_over: settings.flag("slot.failover"),
            stream_options: pairs(&settings, "slot.stream.params", ';', '=')?,
            identities: identities(&settings)?,
            slot_busy_timeout: Duration::from_millis(
                number("slot.max.retries").saturating_mul(number("slot.retry.delay.ms")),
            ),
            status_interval: millis("status.update.interval.ms"),
        })
    }

    /// Returns true if the connector streams changes.
    pub fn streams(&self) -> bool {
        self.snapshot_mode != SnapshotMode::InitialOnly
    }

    /// Returns true if the filters select the table.
    pub fn includes(&self, table: &ListedTable) -> bool {
        self.cdc.filter.has_table(&table.schema, &table.name)
    }

    /// Returns true if `table.include.list` has the table's own name rather than a wildcard.
    pub fn lists(&self, (schema, name): &(String, String)) -> bool {
        self.listed_tables.iter().any(|item| item.eq_ignore_ascii_case(&format!("{schema}.{name}")))
    }

    /// Returns true if the initial snapshot reads the captured table with this qualified name.
    pub fn snapshots(&self, table: &str) -> bool {
        let only = &self.cdc.snapshot_tables;
        self.snapshot_mode != SnapshotMode::NoData && (only.is_empty() || only.matches(table))
    }

    /// Returns the replica identity to set on the table with this qualified name, in SQL.
    pub fn identity_for(&self, table: &str) -> Option<&str> {
        let found = self.identities.iter().find(|(names, _)| names.matches(table));
        found.map(|(_, sql)| sql.as_str())
    }
}

/// Parses a setting that holds pairs, such as `NAME=VALUE;NAME=VALUE`.
fn pairs(
    settings: &Settings,
    key: &str,
    separator: char,
    equals: char,
) -> Result<Vec<(String, String)>, ConnectError> {
    let text = settings.string(key);
    let pair = |part: &str| {
        let pair = part
            .rsplit_once(equals)
            .map(|(name, value)| (name.trim(), value.trim()))
            .filter(|(name, value)| !name.is_empty() && !value.is_empty());
        let to_error = || {
            let reason = format!("each entry must have the form NAME{equals}VALUE");
            ConnectError::config(invalid(key, &text, &reason))
        };
        pair.map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or_else(to_error)
    };
    text.split(separator).map(str::trim).filter(|part| !part.is_empty()).map(pair).collect()
}

/// Parses the replica identity setting: `SCHEMA.TABLE:FULL,SCHEMA.TABLE:INDEX name`.
fn identities(settings: &Settings) -> Result<Vec<(NamePatterns, String)>, ConnectError> {
    const KEY: &str = "replica.identity.autoset.values";
    let identity = |(tables, identity): (String, String)| {
        let mut words = identity.split_whitespace();
        let kind = words.next().unwrap_or_default().to_ascii_uppercase();
        let sql = match (kind.as_str(), words.next(), words.next()) {
            ("FULL" | "DEFAULT" | "NOTHING", None, _) => kind,
            ("INDEX", Some(index), None) => format!("USING INDEX {}", identifier(index)),
            _ => {
                let reason = "the replica identity must be DEFAULT, FULL, NOTHING or INDEX name";
                return Err(ConnectError::config(invalid(KEY, &identity, reason)));
            }
        };
        Ok((NamePatterns::new(KEY, &tables)?, sql))
    };
    pairs(settings, KEY, ',', ':')?.into_iter().map(identity).collect()
}

fn modes(settings: &Settings) -> Modes {
    Modes {
        decimal: DecimalMode::from_settings(settings),
        time: TimeMode::from_settings(settings),
        binary: BinaryMode::from_settings(settings),
        text_intervals: mode(settings, "interval.handling.mode") == "string",
        maps_hstore: mode(settings, "hstore.handling.mode") == "map",
        money_digits: settings.number("money.fraction.digits").unwrap_or(2) as i32,
        with_unknown: settings.flag("include.unknown.datatypes"),
    }
}

#[cfg(test)]
mod tests {
    use crate::source::fixtures::config;

    #[test]
    fn filters_match_whole_names_in_any_case() {
        let config = config(&[
            ("table.include.list", "public.orders, Shop\\..*"),
            ("table.exclude.list", "shop.secret"),
            ("column.exclude.list", "public.orders.card"),
        ]);
        let filter = config.expect("valid").cdc.filter;
        assert!(filter.has_table("public", "orders") && filter.has_table("shop", "items"));
        assert!(!filter.has_table("public", "orders2") && !filter.has_table("shop", "secret"));
        assert!(!filter.has_column("public", "orders", "card", &Default::default()));
        assert!(filter.has_column("public", "orders", "id", &Default::default()));
        assert_eq!(
            filter.unmatched([("public", "orders")].into_iter()),
            ["table.include.list=Shop\\..*"]
        );
    }

    #[test]
    fn key_columns_follow_the_settings() {
        let config = config(&[("message.key.columns", "public.o.*:note,id;shop.items:sku")]);
        let keys = config.expect("valid").cdc.keys;
        let key = |schema: &str, name: &str| {
            let key = keys.for_table(schema, name, ["id", "note", "sku"].into_iter());
            key.map_or("id".to_owned(), |key| key.join(","))
        };
        assert_eq!(key("public", "orders"), "id,note");
        assert_eq!(key("shop", "items"), "sku");
        assert_eq!(key("public", "users"), "id");
    }

    #[test]
    fn compound_settings_are_parsed() {
        let config = config(&[
            ("replica.identity.autoset.values", "public.a.*:full, public.b:INDEX b_key"),
            ("slot.stream.params", "origin=none; binary=false"),
            ("database.initial.statements", "SET a = 'x;;y'; SET b = 1"),
            ("topic.heartbeat.name", "beats"),
            ("unavailable.value.placeholder", "hex:616263"),
            ("lsn.flush.mode", "manual"),
        ]);
        let config = config.expect("valid");
        assert_eq!(config.identity_for("public.a1"), Some("FULL"));
        assert_eq!(config.identity_for("public.b"), Some("USING INDEX \"b_key\""));
        assert_eq!(config.identity_for("public.c"), None);
        let options: Vec<_> = ["origin", "binary"]
            .into_iter()
            .zip(["none", "false"])
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        assert_eq!(config.stream_options, options);
        assert_eq!(config.cdc.initial_statements, "SET a = 'x;y'; SET b = 1");
        assert_eq!(
            (config.cdc.heartbeat_topic.as_str(), config.placeholder.as_str()),
            ("beats", "abc")
        );
        assert!(!config.confirms);
    }

    #[test]
    fn the_flush_mode_overrides_its_predecessor() {
        let former = ("flush.lsn.source", "false");
        assert!(!config(&[former]).expect("valid").confirms);
        assert!(config(&[former, ("lsn.flush.mode", "connector")]).expect("valid").confirms);
    }

    #[test]
    fn unsupported_settings_are_rejected() {
        for (key, value) in [
            ("plugin.name", "decoderbufs"),
            ("slot.name", "Slot"),
            ("database.hostname", "a,b"),
            ("slot.drop.on.stop", "true"),
            ("snapshot.mode", "custom"),
            ("database.sslmode", "maybe"),
            ("table.include.list", "a("),
            ("time.precision.mode", "nanoseconds"),
            ("message.key.columns", "public.orders"),
            ("snapshot.select.statement.overrides", "public.orders"),
            ("column.mask.with.x.chars", "public.orders.note"),
            ("converters", "isbn"),
            ("replica.identity.autoset.values", "public.a:ALL"),
            ("slot.stream.params", "origin"),
            ("snapshot.query.mode", "custom"),
            ("money.fraction.digits", "1"),
            ("topic.naming.strategy", "com.acme.Names"),
        ] {
            assert!(config(&[(key, value)]).is_err(), "{key}={value}");
        }
        assert!(config(&[]).is_ok());
    }
}
