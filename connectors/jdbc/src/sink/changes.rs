//! Determines each record's operation and table, and rejects topics that would share a table by
//! accident. Performs no I/O.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::data::Schema;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::{
    OUTDATED, REKEYED, RENAMED, former_key_reason, is_superseded_key,
};
use ottla_connect_api::{ConnectError, RecordPosition, SinkPartition};
use ottla_connectors_common::routing::{Sharing, TopicRouting};

use super::config::SinkConfig;
use super::debezium::events::fill_in_source;
use super::debezium::partitions::Partitions;
use super::dialect::{SinkDialect, WriteError};
use super::fields;
use crate::TableName;

const SOURCE_TABLE: &str = "${source.table}";

/// The change that a record requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Write,
    Delete,
    Truncate,
}

/// A record that is ready to be written.
#[derive(Clone)]
pub struct Change<'a> {
    /// The record's index in its batch.
    pub index: usize,
    pub operation: Operation,
    pub table: TableName,
    /// The key and the row.
    pub record: Cow<'a, ConnectRecord>,
    pub position: &'a RecordPosition,
    /// Whether another of the connector's topics can reach the table.
    pub is_table_shared: bool,
}

impl Change<'_> {
    /// Returns true for the delete of a former key whose row remains. It applies only to a row that
    /// has not received its [new key](super::keys::PendingKey), which another row then has.
    pub fn is_for_keyless_row(&self) -> bool {
        matches!(former_key_reason(&self.record), Some(RENAMED | REKEYED))
    }
}

/// Returns the indexes of the changes that may give their table another key. The earlier changes must
/// be written before the table is altered.
pub fn key_changes(changes: &[Change<'_>]) -> Vec<usize> {
    fn names(schema: &Schema) -> impl Iterator<Item = &String> {
        schema.fields.iter().map(|field| &field.name)
    }
    // `None` stands for a table that has had only deletes of former keys.
    let mut keys: BTreeMap<_, Option<&Arc<Schema>>> = BTreeMap::new();
    let mut indexes = Vec::new();
    for (index, Change { table, record, position, .. }) in changes.iter().enumerate() {
        let Some(key) = &record.key.schema else { continue };
        let origin = (table, &position.topic);
        if former_key_reason(record).is_some() {
            keys.entry(origin).or_insert(None);
        } else if let Some(earlier) = keys.insert(origin, Some(key))
            && earlier.is_none_or(|earlier| !names(earlier).eq(names(key)))
        {
            indexes.push(index);
        }
    }
    indexes
}

/// The records that the worker delivers at once, each with its position.
#[derive(Clone, Copy)]
pub struct Batch<'a> {
    pub records: &'a [ConnectRecord],
    pub positions: &'a [RecordPosition],
}

/// Returns the partition that a record is from.
pub fn partition_of(position: &RecordPosition) -> SinkPartition {
    SinkPartition { topic: Arc::clone(&position.topic), partition: position.partition }
}

/// The tables of the topics that a task has seen.
#[derive(Default)]
pub struct Routes {
    by_topic: BTreeMap<String, TableName>,
    /// The topic or event source that each table is named after.
    owners: BTreeMap<TableName, String>,
    /// Whether several topics can reach a table.
    shared: BTreeMap<TableName, bool>,
}

impl Routes {
    /// Resolves the topics that are known in advance.
    ///
    /// # Errors
    /// Two topics would share a table by accident.
    pub fn new<D: SinkDialect>(config: &SinkConfig) -> Result<Routes, ConnectError> {
        let mut routes = Routes::default();
        if !config.names_tables_by_source() {
            for topic in &config.topics {
                routes.table::<D>(config, topic)?;
            }
        }
        Ok(routes)
    }

    /// Returns the tables that have been resolved.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.by_topic.values()
    }

    /// Notes that the connector has further topics.
    pub fn topics_added(&mut self) {
        self.shared.clear();
    }

    /// Converts a record to a change, or to `None` if there is nothing to write.
    pub fn change<'a, D: SinkDialect>(
        &mut self,
        config: &SinkConfig,
        partitions: &Partitions,
        routing: &TopicRouting,
        batch: Batch<'a>,
        index: usize,
    ) -> Result<Option<Change<'a>>, WriteError> {
        let original = &batch.records[index];
        // A table has one row for all encodings of a key, and a delete could cascade.
        let follows_new_key = config.deletes
            && config.uses_whole_key()
            && matches!(former_key_reason(original), Some(RENAMED | REKEYED | OUTDATED));
        if is_superseded_key(original) && !follows_new_key {
            return Ok(None);
        }
        let position = &batch.positions[index];
        let (operation, record) = match config.debezium {
            Some(reader) => {
                match reader.read(config, original, || partitions.follows_delete(batch, index))? {
                    Some((operation, row)) => (operation, Cow::Owned(row)),
                    None => return Ok(None),
                }
            }
            None if original.value.value.is_null() => (Operation::Delete, Cow::Borrowed(original)),
            None => (Operation::Write, Cow::Borrowed(original)),
        };
        if operation == Operation::Truncate {
            partitions.check_truncate(&position.topic)?;
            check_table_is_own::<D>(config, routing, &record, &position.topic)?;
        } else {
            fields::check(config, &record)?;
        }
        let table = if config.names_tables_by_source() {
            let format = config.table(&record.topic);
            let mut name = fill_in_source(&format, original)?;
            let table = D::table(&name, config.folds_case);
            // Tables in different schemas or servers may have the same name.
            if format.contains(SOURCE_TABLE) {
                name.extend([" in topic ", record.topic.as_str()]);
            }
            self.claim(&table, &name).map(|()| table)
        } else {
            self.table::<D>(config, &record.topic)
        };
        let table = table.map_err(WriteError::from_task_error)?;
        let is_table_shared = self.shared.get(&table).copied().unwrap_or_else(|| {
            let is_shared = config.upserts_by_fields()
                && is_shared::<D>(config, routing, &record, &position.topic);
            self.shared.insert(table.clone(), is_shared);
            is_shared
        });
        Ok(Some(Change { index, operation, table, record, position, is_table_shared }))
    }

    fn table<D: SinkDialect>(
        &mut self,
        config: &SinkConfig,
        topic: &str,
    ) -> Result<TableName, ConnectError> {
        if let Some(table) = self.by_topic.get(topic) {
            return Ok(table.clone());
        }
        let table = D::table(&config.table(topic), config.folds_case);
        if config.names_table_after(topic) {
            self.claim(&table, topic)?;
        }
        self.by_topic.insert(topic.to_owned(), table.clone());
        Ok(table)
    }

    /// Records what a table is named after, and fails if it is also named after something else.
    fn claim(&mut self, table: &TableName, name: &str) -> Result<(), ConnectError> {
        let owner = self.owners.entry(table.clone()).or_insert_with(|| name.to_owned());
        if owner == name {
            return Ok(());
        }
        Err(ConnectError::connect(format!(
            "{owner} and {name} would both be written to table {}; hint: give the topics \
             distinct table names, or use RegexRouter to give them one name and merge them",
            table.full_name()
        )))
    }
}

/// Returns true if a topic other than `topic` can reach a record's table.
fn is_shared<D: SinkDialect>(
    config: &SinkConfig,
    routing: &TopicRouting,
    record: &ConnectRecord,
    topic: &str,
) -> bool {
    let own = config.table(&record.topic);
    let is_same_table = |routed: &str| {
        // Only topics with one name may share a table that is named after its source.
        if own.contains(SOURCE_TABLE) {
            return routed == record.topic;
        }
        D::table(&config.table(routed), config.folds_case) == D::table(&own, config.folds_case)
    };
    routing.sharing(topic, record.timestamp, is_same_table) != Sharing::Never
}

/// Rejects a truncate in `topic` that could delete another topic's rows.
fn check_table_is_own<D: SinkDialect>(
    config: &SinkConfig,
    routing: &TopicRouting,
    record: &ConnectRecord,
    topic: &str,
) -> Result<(), ConnectError> {
    if !is_shared::<D>(config, routing, record, topic) {
        return Ok(());
    }
    let own = config.table(&record.topic);
    Err(ConnectError::data(format!(
        "a truncate event in {topic} would also delete another topic's rows from {own}; hint: \
         remove skipped.operations from the source, so that it deletes each row instead"
    )))
}

#[cfg(test)]
mod tests {
    use super::super::config::config;
    use super::*;
    use crate::postgres::Postgres;

    #[test]
    fn topics_share_a_table_only_on_request() {
        let long = format!("{0}1,{0}2", "x".repeat(63));
        for (topics, setting, is_accepted) in [
            ("a,A", ("", ""), true),
            ("a,A", ("quote.sql.identifiers", "never"), false),
            ("a-b,a.b", ("table.name.normalize", "true"), false),
            ("eu.public.a,us.public.a", ("", ""), false),
            (&long, ("", ""), false),
            ("a,b", ("table.name.format", "merged"), true),
            ("a,b", ("topics.to.tables.mapping", "a:b"), true),
        ] {
            let config = config(&[("topics", topics), setting]).expect("valid");
            assert_eq!(Routes::new::<Postgres>(&config).is_ok(), is_accepted, "{topics}");
        }
    }
}
