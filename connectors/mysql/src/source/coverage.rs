//! Checks whether the server's binlog will contain the changes to the captured tables.
//!
//! A table that changes without being logged looks like an idle table, and only a new snapshot
//! repairs its topic. The task therefore warns, or fails if no captured database is logged. A table
//! that replication does not reach still matches its topic and may be written locally, so it only
//! causes a warning.
//!
//! The active side of a primary-primary pair is a replica too, but it loses nothing while its peer
//! is passive. The server's GTIDs reveal the first transaction that the peer sends. The offset keeps
//! the earlier ones, so that a restart does not hide such a transaction. MySQL without GTIDs reveals
//! nothing, so the task only warns.

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;

use super::config::{SnapshotMode, SourceConfig};
use super::definition::{TableName, is_same};
use super::server::{self, Values};
use crate::binlog::GtidSet;
use crate::client::{Connection, Flavor, MySqlError, failed};

const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name RLIKE \
    '^(log_(slave|replica)_updates|replicate_.*|gtid_(slave|binlog)_pos|server_(uu)?id|read_only|\
    wsrep_on|lower_case_table_names)$'";
/// The settings that select what a replica applies.
const REPLICATION_FILTERS: [&str; 6] = [
    "replicate_do_db",
    "replicate_ignore_db",
    "replicate_do_table",
    "replicate_ignore_table",
    "replicate_wild_do_table",
    "replicate_wild_ignore_table",
];
const REPAIR: &str = "If the connector has already run, take a new snapshot";

/// The server state that decides which changes are logged.
#[derive(Default)]
pub struct Coverage {
    variables: Values,
    /// The binlog's status, or `None` if the user may not read it.
    log: Option<Values>,
    /// The filters of each replication channel that applies changes.
    applying: Vec<Values>,
    has_stopped_channel: bool,
    /// Whether the server is known to have received no transactions from its primaries.
    has_passive_peers: bool,
}

/// Checks the captured tables once. Takes and returns the offset's [`Coverage::replicated`], which
/// only the offsets of a replica that does not log its changes have.
///
/// # Errors
/// The changes to a table are not logged, or the server cannot be queried.
pub async fn check(
    queries: &mut Connection,
    config: &SourceConfig,
    previous: Option<&str>,
) -> Result<Option<String>, ConnectError> {
    if config.snapshot_mode == SnapshotMode::InitialOnly {
        return Ok(None);
    }
    let action = "cannot check what the server logs";
    let coverage = Coverage::read(queries, config, previous).await.map_err(failed(action))?;
    let mut tables = Vec::new();
    if coverage.depends_on_tables() {
        tables = server::tables(queries).await.map_err(failed(action))?;
        tables.retain(|name| config.has_table(name));
    }
    coverage.check(&tables)?;
    let is_watched = coverage.has_passive_peers
        && !coverage.logs_replicated_changes()
        && (previous.is_some() || !coverage.applying.is_empty());
    Ok(is_watched.then(|| coverage.replicated()))
}

impl Coverage {
    /// Queries the server. `previous` is what it had [replicated](Self::replicated) at the last check.
    pub async fn read(
        queries: &mut Connection,
        config: &SourceConfig,
        previous: Option<&str>,
    ) -> Result<Coverage, MySqlError> {
        let variables = server::by_name(queries, VARIABLES).await?;
        let log = if_permitted(server::log_status(queries).await)?;
        let mut applying = if_permitted(server::channels(queries).await)?.unwrap_or_default();
        let is_running = |channel: &Values, thread: &str| {
            ["slave", "replica"]
                .iter()
                .any(|role| value(channel, &format!("{role}_{thread}_running")) == "Yes")
        };
        let has_stopped_channel = applying
            .iter()
            .any(|channel| !is_running(channel, "io") || !is_running(channel, "sql"));
        applying.retain(|channel| is_running(channel, "sql"));
        let receiving: Vec<_> =
            applying.iter().filter(|channel| is_running(channel, "io")).cloned().collect();
        let mut coverage =
            Coverage { variables, log, applying, has_stopped_channel, has_passive_peers: false };
        let is_mariadb = queries.flavor() == Flavor::MariaDb;
        let has_received = previous.map(|previous| coverage.has_received_since(previous));
        coverage.has_passive_peers = match has_received {
            Some(has_received) => !has_received,
            None if is_mariadb => coverage.may_be_the_writer()?,
            None if coverage.logs_replicated_changes() || coverage.applying.is_empty() => false,
            None => {
                let replicas = if_permitted(server::replicas(queries).await)?.unwrap_or_default();
                coverage.is_writable()
                    && receiving.iter().all(|channel| is_mutual(channel, &replicas))
            }
        };
        coverage.has_passive_peers |= config.tolerates_peers && coverage.is_writable();
        // MariaDB hides its channels from most users, but shows the filters as variables.
        if is_mariadb
            && coverage.applying.is_empty()
            && (has_received == Some(true) || server::is_replica(queries).await?)
        {
            coverage.applying.push(coverage.variables.clone());
        }
        Ok(coverage)
    }

    /// Returns the GTIDs that the server has received, which for MariaDB is the last of each domain.
    /// The server's own transactions, which a peer may send back, are left out.
    pub fn replicated(&self) -> String {
        let (gtids, own) = match (&self.log, self.variables.get("server_uuid")) {
            (Some(log), Some(uuid)) => (value(log, "executed_gtid_set"), uuid.clone()),
            _ => (
                value(&self.variables, "gtid_slave_pos"),
                format!("-{}-", value(&self.variables, "server_id")),
            ),
        };
        let gtids = gtids.split(',').map(str::trim);
        gtids.filter(|gtid| !gtid.contains(&own)).collect::<Vec<_>>().join(",")
    }

    fn is_writable(&self) -> bool {
        value(&self.variables, "read_only") == "OFF"
    }

    fn has_received_since(&self, previous: &str) -> bool {
        self.replicated()
            .split_terminator(',')
            .any(|gtid| previous.split(',').all(|known| known != gtid))
    }

    /// Returns false if the server is read-only, or if its last transaction came from a primary.
    fn may_be_the_writer(&self) -> Result<bool, MySqlError> {
        let logged = GtidSet::parse(value(&self.variables, "gtid_binlog_pos"))?;
        let mut received = GtidSet::parse(&self.replicated())?;
        // Transactions of different domains have no order.
        received.retain(|domain| logged.is_empty() || logged.has_domain(domain));
        Ok(self.is_writable() && logged.contains_all(&received))
    }

    /// Returns false if every table would pass the [check](Self::check).
    pub fn depends_on_tables(&self) -> bool {
        let has_any = |values: &Values, names: &[&str]| {
            names.iter().any(|name| !value(values, name).is_empty())
        };
        self.log.iter().any(|log| has_any(log, &["binlog_do_db", "binlog_ignore_db"]))
            || self.applying.iter().any(|channel| {
                !self.logs_replicated_changes() || has_any(channel, &REPLICATION_FILTERS)
            })
    }

    /// Checks the captured tables, and updates the warnings about the server.
    ///
    /// # Errors
    /// The changes to a table are not logged.
    pub fn check(&self, tables: &[TableName]) -> Result<(), ConnectError> {
        let is_ignored = |table: &&TableName| {
            self.log.as_ref().is_some_and(|log| !self.has_database(log, "binlog", table))
        };
        let ignored = tables.iter().find(is_ignored).map(|table| {
            format!(
                "the server does not log changes to table {table} because of binlog_do_db or \
                 binlog_ignore_db; hint: change that option, or exclude the database from the \
                 connector. {REPAIR}"
            )
        });
        if let Some(message) = &ignored
            && tables.iter().all(|table| is_ignored(&table))
        {
            return Err(ConnectError::connect(message));
        }
        set_warning("ignored databases", ignored);
        let unlogged = tables
            .iter()
            .find(|table| !self.logs_replicated_changes() && self.is_replicated(table));
        if let Some(table) = unlogged.filter(|_| !self.has_passive_peers) {
            return Err(ConnectError::connect(format!(
                "the server is a replica that does not log the changes it applies to table \
                 {table}; hint: enable log_slave_updates (log_replica_updates on MySQL), or \
                 connect to the primary. {REPAIR}. If its peer changes no captured table, set \
                 event.processing.failure.handling.mode=warn instead"
            )));
        }
        set_warning(
            "unlogged replication",
            unlogged.map(|_| {
                "the server does not log the changes that it replicates, so they have no events. With \
                 GTIDs and the default settings, the task fails when one arrives; hint: enable log_slave_updates"
            }),
        );
        self.update_warnings(tables);
        Ok(())
    }

    fn update_warnings(&self, tables: &[TableName]) {
        let filtered =
            tables.iter().find(|table| !self.applying.is_empty() && !self.is_replicated(table));
        set_warning(
            "replication filters",
            filtered.map(|table| {
                format!(
                    "the replica's filters exclude table {table}, so changes made to it on the \
             primary have no events"
                )
            }),
        );
        set_warning(
            "stopped replication",
            self.has_stopped_channel.then_some(
                "the server is a replica whose replication is not running, so changes made on the \
             primary are delayed; hint: restart replication, or run RESET REPLICA ALL if the \
             server was promoted",
            ),
        );
        let is_galera = value(&self.variables, "wsrep_on") == "ON";
        set_warning(
            "Galera",
            (is_galera && !self.logs_replicated_changes()).then_some(
                "changes made on other Galera nodes have no events; hint: enable log_slave_updates",
            ),
        );
        set_warning(
            "binlog filters",
            self.log.is_none().then_some(
                "cannot check whether the server logs the captured databases; hint: grant the \
             connector's user REPLICATION CLIENT",
            ),
        );
    }

    fn logs_replicated_changes(&self) -> bool {
        ["log_slave_updates", "log_replica_updates"]
            .iter()
            .any(|name| value(&self.variables, name) == "ON")
    }

    /// Evaluates the replication filters in the server's order.
    fn is_replicated(&self, table: &TableName) -> bool {
        let name = table.to_string();
        self.applying.iter().any(|channel| {
            let lists = |filter| self.lists(channel, filter, &name);
            let matches = |filter| {
                value(channel, filter)
                    .split(',')
                    .any(|pattern| is_like(&name.to_lowercase(), &pattern.to_lowercase()))
            };
            let has_table = if lists("replicate_do_table") {
                true
            } else if lists("replicate_ignore_table") {
                false
            } else {
                matches("replicate_wild_do_table")
                    || (!matches("replicate_wild_ignore_table")
                        && value(channel, "replicate_do_table").is_empty()
                        && value(channel, "replicate_wild_do_table").is_empty())
            };
            has_table && self.has_database(channel, "replicate", table)
        })
    }

    /// Evaluates `PREFIX_do_db` or, if that is empty, `PREFIX_ignore_db`.
    fn has_database(&self, filters: &Values, prefix: &str, table: &TableName) -> bool {
        let included = format!("{prefix}_do_db");
        if value(filters, &included).is_empty() {
            !self.lists(filters, &format!("{prefix}_ignore_db"), &table.database)
        } else {
            self.lists(filters, &included, &table.database)
        }
    }

    fn lists(&self, filters: &Values, filter: &str, name: &str) -> bool {
        let folds_case = value(&self.variables, "lower_case_table_names") != "0";
        value(filters, filter)
            .split(',')
            .any(|item| item == name || (folds_case && is_same(item, name)))
    }
}

/// Reports a condition, or resolves it if there is no message.
pub fn set_warning(subject: &str, message: Option<impl std::fmt::Display>) {
    match message {
        Some(message) => warnings::warn(subject, message),
        None => warnings::resolve(subject),
    }
}

/// Returns true if a channel's primary is also among the server's replicas.
fn is_mutual(channel: &Values, replicas: &[Values]) -> bool {
    let primary = channel.get("source_server_id").or(channel.get("master_server_id"));
    replicas.iter().any(|replica| replica.get("server_id") == primary)
}

fn value<'a>(values: &'a Values, name: &str) -> &'a str {
    values.get(name).map_or("", String::as_str)
}

fn if_permitted<T>(result: Result<T, MySqlError>) -> Result<Option<T>, MySqlError> {
    match result {
        Err(error) if server::is_denied(&error) => Ok(None),
        result => result.map(Some),
    }
}

/// Matches a pattern of SQL's `LIKE` operator.
fn is_like(text: &str, pattern: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    // The lengths of the prefixes that match the pattern so far, in ascending order.
    let mut ends = vec![0];
    let mut symbols = pattern.chars();
    while let (Some(symbol), Some(&shortest)) = (symbols.next(), ends.first()) {
        if symbol == '%' {
            ends = (shortest..=text.len()).collect();
            continue;
        }
        let literal = if symbol == '\\' { symbols.next().unwrap_or(symbol) } else { symbol };
        ends.retain(|end| text.get(*end).is_some_and(|next| symbol == '_' || *next == literal));
        ends.iter_mut().for_each(|end| *end += 1);
    }
    ends.contains(&text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &str) -> Values {
        let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn binlog_filters_must_include_the_captured_databases() {
        for (filters, is_logged) in [
            ("", true),
            ("binlog_do_db=a,d binlog_ignore_db=d", true),
            ("binlog_do_db=a", false),
            ("binlog_ignore_db=a,d", false),
        ] {
            let coverage = Coverage { log: Some(values(filters)), ..Coverage::default() };
            assert_eq!(coverage.check(&[TableName::new("d", "t")]).is_ok(), is_logged, "{filters}");
        }
    }

    #[test]
    fn a_database_that_is_not_logged_does_not_stop_the_others() {
        let coverage = Coverage { log: Some(values("binlog_ignore_db=a")), ..Coverage::default() };
        assert!(coverage.check(&[TableName::new("a", "t"), TableName::new("d", "t")]).is_ok());
    }

    #[test]
    fn a_replica_must_log_only_the_tables_that_it_replicates() {
        let tables = [TableName::new("d", "t1")];
        for (filters, is_replicated) in [
            ("", true),
            ("replicate_do_db=a", false),
            ("replicate_do_table=d.u", false),
            ("replicate_do_table=d.t1 replicate_wild_ignore_table=%.%", true),
            ("replicate_ignore_table=d.t1 replicate_wild_do_table=d.%", false),
            ("replicate_wild_ignore_table=%.t_", false),
            (r"replicate_wild_ignore_table=%.t\_", true),
        ] {
            let mut coverage = Coverage { applying: vec![values(filters)], ..Coverage::default() };
            assert_eq!(coverage.check(&tables).is_err(), is_replicated, "{filters}");
            coverage.variables = values("log_replica_updates=ON");
            assert!(coverage.check(&tables).is_ok());
        }
    }

    #[test]
    fn only_transactions_of_other_servers_make_a_peer_active() {
        for (variables, may_be_the_writer, has_received) in [
            ("", true, false),
            ("read_only=ON", false, false),
            ("gtid_slave_pos=0-2-5", false, false),
            ("gtid_slave_pos=0-2-5 gtid_binlog_pos=0-1-6", true, false),
            ("gtid_slave_pos=0-2-5,1-1-3 gtid_binlog_pos=1-1-3", true, false),
            ("gtid_slave_pos=0-1-6 gtid_binlog_pos=0-1-6", true, false),
            ("gtid_slave_pos=0-2-7 gtid_binlog_pos=0-1-6", false, true),
        ] {
            let all = values(&format!("server_id=1 read_only=OFF {variables}"));
            let coverage = Coverage { variables: all, ..Coverage::default() };
            assert_eq!(coverage.may_be_the_writer().unwrap(), may_be_the_writer, "{variables}");
            assert_eq!(coverage.has_received_since("0-2-5"), has_received, "{variables}");
        }
    }
}
