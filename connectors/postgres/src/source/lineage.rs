//! Remembers the names under which filters and masks have matched a column, so that they follow it
//! into partitions and through renames. A connector without such patterns keeps nothing here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::json::Json;
use ottla_connectors_cdc::aliases::Aliases;
use ottla_connectors_cdc::filters::KnownColumn;

use super::checks::Problem;
use super::config::SourceConfig;
use super::relations::{Relations, StoredTable, TableName, number};
use crate::connection::Connection;
use crate::error::PgError;

/// The names of a table, and of those of its columns that a pattern has matched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Names {
    tables: BTreeSet<TableName>,
    /// Names by column number.
    columns: BTreeMap<u16, BTreeSet<String>>,
}

/// The current tables, and the names that they and their ancestors have had.
#[derive(Default)]
pub struct Lineage {
    relations: Arc<Relations>,
    /// Names by table ID.
    history: BTreeMap<u32, Names>,
    /// Whether the history has changed since it was last serialized.
    pub is_unsaved: bool,
    /// A pattern that was meant to hide a column, but matches nothing.
    pub problem: Option<Problem>,
}

impl Lineage {
    /// Reads the result of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Lineage {
        let texts = |list: &Json| -> Vec<String> {
            list.elements().iter().filter_map(Json::as_str).map(str::to_owned).collect()
        };
        let table = |entry: &Json| {
            let [id, tables, columns] = entry.elements() else { return None };
            let name = |name: &Json| <[String; 2]>::try_from(texts(name)).ok().map(Into::into);
            let column = |(number, names): &(String, Json)| {
                Some((number.parse().ok()?, texts(names).into_iter().collect()))
            };
            let names = Names {
                tables: tables.elements().iter().filter_map(name).collect(),
                columns: columns.members().iter().filter_map(column).collect(),
            };
            Some((number(id)?, names))
        };
        Lineage {
            history: json.elements().iter().filter_map(table).collect(),
            ..Lineage::default()
        }
    }

    /// Serializes the history.
    pub fn to_json(&self) -> Json {
        let table = |(id, names): (&u32, &Names)| {
            let tables = names.tables.iter().map(|(schema, name)| {
                Json::Array(vec![schema.as_str().into(), name.as_str().into()])
            });
            let columns = names.columns.iter().map(|(number, names)| {
                let names = names.iter().map(|name| name.as_str().into());
                (number.to_string(), Json::Array(names.collect()))
            });
            Json::Array(vec![
                i64::from(*id).into(),
                Json::Array(tables.collect()),
                Json::object(columns),
            ])
        };
        Json::Array(self.history.iter().map(table).collect())
    }

    /// Reads all tables again if the table that meets a condition on `pg_class c` has changed.
    pub async fn refresh(
        &mut self,
        queries: &mut Connection,
        condition: &str,
        config: &SourceConfig,
    ) -> Result<(), PgError> {
        if !config.has_column_patterns {
            return Ok(());
        }
        let found = Relations::read(queries, condition).await?;
        if found.iter().any(|table| self.relations.get(table.id) != Some(table)) {
            self.update(&Arc::new(Relations::read(queries, "true").await?), config);
        }
        Ok(())
    }

    /// Records the current names, and checks the patterns against them.
    pub fn update(&mut self, relations: &Arc<Relations>, config: &SourceConfig) {
        if !config.has_column_patterns || (!relations.is_empty() && self.relations == *relations) {
            return;
        }
        self.relations = Arc::clone(relations);
        let filter = &config.cdc.filter;
        let is_captured = |table: &StoredTable| filter.has_table(&table.name.0, &table.name.1);
        let captured = relations.iter().filter(|table| is_captured(table));
        let family = captured.flat_map(|table| relations.with_ancestors(table));
        for table in family.map(|table| (table.id, table)).collect::<BTreeMap<_, _>>().values() {
            self.record(table.id, &table.name, &table.column_names(), config);
        }
        let tables: Vec<_> = relations
            .iter()
            .map(|table| (table, self.aliases(table.id, &table.column_names()), is_captured(table)))
            .collect();
        let columns = tables.iter().flat_map(|(table, aliases, is_captured)| {
            table.columns.iter().map(move |column| KnownColumn {
                schema: &table.name.0,
                table: &table.name.1,
                name: &column.name,
                aliases,
                is_table_captured: *is_captured,
            })
        });
        let checked = filter.check_hidden_columns(&config.cdc.masks, columns);
        self.problem =
            checked.err().map(|error| Problem::new("column.exclude.list", error.message));
    }

    /// Records names that a table and its columns have, or had when a change was written.
    pub fn record(&mut self, id: u32, name: &TableName, columns: &[&str], config: &SourceConfig) {
        let Some(table) = self.relations.get(id) else { return };
        let aliases = self.aliases(id, columns);
        let mut inherited = self.names(table);
        let mut names = self.history.get(&id).cloned().unwrap_or_default();
        for (index, column) in columns.iter().enumerate() {
            // A column that has since been renamed is found by its position.
            let at_index = table.columns.get(index).filter(|current| {
                columns.len() == table.columns.len() && !columns.contains(&current.name.as_str())
            });
            if let Some(current) = table.column(column).or(at_index)
                && config.cdc.has_column_pattern(&name.0, &name.1, column, &aliases)
            {
                let own = names.columns.entry(current.number).or_default();
                own.insert((*column).to_owned());
                own.extend(inherited.columns.remove(&current.number).unwrap_or_default());
            }
        }
        if names.columns.is_empty() {
            return;
        }
        names.tables.extend(inherited.tables.into_iter().chain([name.clone()]));
        self.is_unsaved |= self.history.get(&id) != Some(&names);
        self.history.insert(id, names);
    }

    /// Forgets the tables that no longer existed at a time that the stream has passed.
    pub fn prune(&mut self, earlier: &Relations) {
        let count = self.history.len();
        self.history.retain(|id, _| earlier.get(*id).or(self.relations.get(*id)).is_some());
        self.is_unsaved |= self.history.len() != count;
    }

    /// Returns the aliases of the table that now has this name.
    pub fn aliases_of(&self, schema: &str, name: &str) -> Aliases {
        let table = self.relations.named(&(schema.to_owned(), name.to_owned()));
        table.map(|table| self.aliases(table.id, &table.column_names())).unwrap_or_default()
    }

    /// Returns the aliases of a table at a time when it had these columns.
    pub fn aliases(&self, id: u32, columns: &[&str]) -> Aliases {
        let table = self.relations.get(id);
        let names = table.map(|table| self.names(table)).or_else(|| self.history.get(&id).cloned());
        let mut aliases = Aliases::default();
        let partitions = match (table, &names) {
            (Some(table), _) => self.relations.with_partitions(table),
            (None, Some(_)) => Vec::new(),
            // A table that was dropped before it was ever seen may have been anyone's partition.
            (None, None) => self.relations.iter().filter(|other| other.is_partitioned).collect(),
        };
        let names = names.unwrap_or_default();
        for (schema, name) in names.tables.iter().chain(partitions.iter().map(|part| &part.name)) {
            aliases.add_table(schema, name);
        }
        let is_present = |name: &String| columns.contains(&name.as_str());
        for column in columns {
            let current = table.and_then(|table| table.column(column));
            let is_recorded = names.columns.values().any(|former| former.contains(*column));
            let matching = names.columns.iter().filter(|(number, former)| match current {
                Some(current) => current.number == **number,
                None if is_recorded => former.contains(*column),
                // A name between two renames may belong to any column that seems to be missing.
                None => !former.iter().any(is_present),
            });
            for former in matching.flat_map(|(_, former)| former) {
                let mut rename = Aliases::default();
                rename.rename_columns(&[(former.as_str(), *column)]);
                aliases.inherit(&rename);
            }
        }
        aliases
    }

    /// Returns the current and former names of a table and of its ancestors.
    fn names(&self, table: &StoredTable) -> Names {
        let mut names = self.history.get(&table.id).cloned().unwrap_or_default();
        for relative in self.relations.with_ancestors(table) {
            names.tables.insert(relative.name.clone());
            let Some(history) = self.history.get(&relative.id) else { continue };
            names.tables.extend(history.tables.iter().cloned());
            for column in &relative.columns {
                if let Some(former) = history.columns.get(&column.number)
                    && let Some(own) = table.column(&column.name)
                {
                    names.columns.entry(own.number).or_default().extend(former.iter().cloned());
                }
            }
        }
        names
    }
}
