//! Remembers the names under which filters and masks have matched a column, so that they follow it
//! into partitions, copies and rebuilt tables, and through renames.
//! A connector without such patterns keeps nothing here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::json::Json;
use ottla_connectors_cdc::aliases::Aliases;
use ottla_connectors_cdc::filters::KnownColumn;

use super::checks::Problem;
use super::config::SourceConfig;
use super::exclusions::Exclusions;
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
    exclusions: Exclusions,
    /// The highest table ID when the history began. Only later tables can be copies.
    first_id: Option<u32>,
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
        let tables = json.get("tables").map(Json::elements).unwrap_or_default();
        Lineage {
            history: tables.iter().filter_map(table).collect(),
            exclusions: json.get("excluded").map(Exclusions::from_json).unwrap_or_default(),
            first_id: json.get("first_id").and_then(number),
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
        Json::object([
            ("tables", Json::Array(self.history.iter().map(table).collect())),
            ("excluded", self.exclusions.to_json()),
            ("first_id", self.first_id.map_or(Json::Null, |id| i64::from(id).into())),
        ])
    }

    /// Reads all tables again if the table that meets a condition on `pg_class c` has changed.
    pub async fn refresh(
        &mut self,
        queries: &mut Connection,
        condition: &str,
        config: &SourceConfig,
    ) -> Result<(), PgError> {
        if !config.follows_names {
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
        if !config.follows_names || (!relations.is_empty() && self.relations == *relations) {
            return;
        }
        self.relations = Arc::clone(relations);
        let before = self.exclusions.clone();
        self.exclusions.update(relations, config);
        self.is_unsaved |= self.exclusions != before || self.first_id.is_none();
        self.first_id
            .get_or_insert_with(|| relations.iter().map(|table| table.id).max().unwrap_or(0));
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

    /// Records a name that the filters exclude, which the table may have given up since.
    pub fn record_excluded(&mut self, id: u32, name: &TableName, config: &SourceConfig) {
        self.is_unsaved |= self.exclusions.record(id, name, config);
        self.exclusions.release_if_swapped_in(id, &self.relations, config);
    }

    /// Forgets the tables that no longer existed at a time that the stream has passed. The renames of
    /// a dropped table are kept until another table has taken its name and its history.
    pub fn prune(&mut self, earlier: &Relations) {
        let relations = &self.relations;
        let exists = |id: u32| earlier.get(id).or(relations.get(id)).is_some();
        let is_awaited = |names: &Names| {
            (names.tables.len() > 1 || names.columns.values().any(|former| former.len() > 1))
                && !names.tables.iter().any(|name| relations.named(name).is_some())
        };
        let count = self.history.len();
        self.history.retain(|id, names| exists(*id) || is_awaited(names));
        self.is_unsaved |= self.exclusions.prune(exists) || self.history.len() != count;
    }

    /// Returns true if the table that now has this name is excluded by another name.
    pub fn hides(&self, name: &TableName, config: &SourceConfig) -> bool {
        self.relations.named(name).is_some_and(|table| self.hides_id(table.id, name, config))
    }

    /// Returns true if a table that had this name at the time of a change is excluded by another name.
    pub fn hides_id(&self, id: u32, name: &TableName, config: &SourceConfig) -> bool {
        self.exclusions.hides(id, name, config)
            || (self.relations.get(id).is_none()
                && self.exclusions.hides_unseen(name, &self.relations, config))
    }

    /// Returns the warnings about tables that are excluded by a former name.
    pub fn warnings(&self, config: &SourceConfig) -> Vec<String> {
        self.exclusions.warnings(&self.relations, config)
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

    /// Returns the current and former names of a table, of its ancestors, and of the tables that it
    /// copies or replaces.
    fn names(&self, table: &StoredTable) -> Names {
        let mut names = self.history.get(&table.id).cloned().unwrap_or_default();
        let mut relatives = self.relations.with_ancestors(table);
        let is_new = self.first_id.is_some_and(|first| table.id > first) && !table.is_partition;
        let may_have_origin = is_new || !table.has_first_name;
        let others = self.history.iter().take_while(|_| may_have_origin);
        for (id, history) in others.filter(|(id, _)| **id != table.id) {
            let other = self.relations.get(*id);
            relatives.extend(other.filter(|other| is_new && is_copy(table, other)));
            // The history of a partition also has the names of its ancestors.
            if history.tables.contains(&table.name)
                && other.is_none_or(|other| other.parents.is_empty())
            {
                names.tables.extend(history.tables.iter().cloned());
                for column in &table.columns {
                    for former in history.columns.values().filter(|all| all.contains(&column.name))
                    {
                        names
                            .columns
                            .entry(column.number)
                            .or_default()
                            .extend(former.iter().cloned());
                    }
                }
            }
        }
        for relative in relatives {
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

/// Returns true if a table looks like a copy that is made to rebuild another table. The catalogs do
/// not record `LIKE`, so the names decide. A rebuild may drop one column of a wider table.
fn is_copy(table: &StoredTable, original: &StoredTable) -> bool {
    let is_named_alike = table.name.1.contains(&original.name.1) || table.name.0 == "repack";
    let missing = || original.columns.iter().filter(|column| table.column(&column.name).is_none());
    is_named_alike
        && table.id > original.id
        && missing().count() <= usize::from(original.columns.len() > 3)
}
