//! Remembers the tables that `table.exclude.list` has matched, so that they stay excluded under a new
//! name and in their partitions. Performs no I/O.
//!
//! The exception is a staging table that is swapped in: it takes the name of a captured table, and
//! begins with that table's columns.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_api::json::Json;

use super::config::SourceConfig;
use super::inventory::hash;
use super::relations::{Relations, StoredTable, TableName, number};

/// Maximum number of fingerprints that no current table has.
const FORMER_TABLES_MAX: usize = 100;

/// The excluded tables, and the captured tables that they may replace.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Exclusions {
    /// The excluded name that each table, or one of its ancestors, has had, by the table's ID.
    names: BTreeMap<u32, Exclusion>,
    /// The [`fingerprint`]s of the former captured tables, oldest first, and then of the current ones.
    captured: Vec<u32>,
}

#[derive(Clone, PartialEq, Eq)]
struct Exclusion {
    name: TableName,
    /// Whether the name is that of a partitioned table above this one.
    is_inherited: bool,
}

impl Exclusions {
    /// Reads the result of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Exclusions {
        let entry = |(id, entry): &(String, Json)| {
            let [schema, name, Json::Boolean(is_inherited)] = entry.elements() else { return None };
            let name = (schema.as_str()?.to_owned(), name.as_str()?.to_owned());
            Some((id.parse().ok()?, Exclusion { name, is_inherited: *is_inherited }))
        };
        let names = json.get("names").map(Json::members).unwrap_or_default();
        let captured = json.get("captured").map(Json::elements).unwrap_or_default();
        Exclusions {
            names: names.iter().filter_map(entry).collect(),
            captured: captured.iter().filter_map(number).collect(),
        }
    }

    /// Serializes the exclusions.
    pub fn to_json(&self) -> Json {
        let names = Json::object(self.names.iter().map(
            |(id, Exclusion { name: (schema, name), is_inherited })| {
                let parts =
                    vec![schema.as_str().into(), name.as_str().into(), (*is_inherited).into()];
                (id.to_string(), Json::Array(parts))
            },
        ));
        let captured = self.captured.iter().map(|hash| i64::from(*hash).into());
        Json::object([("names", names), ("captured", Json::Array(captured.collect()))])
    }

    /// Records the current tables, and forgets the names that the settings no longer exclude.
    pub fn update(&mut self, relations: &Relations, config: &SourceConfig) {
        let filter = &config.cdc.filter;
        let is_excluded = |(schema, name): &TableName| filter.excludes_table(schema, name);
        self.names.retain(|_, exclusion| is_excluded(&exclusion.name));
        for table in relations.iter() {
            self.record(table.id, &table.name, config);
        }
        let ids: Vec<u32> = self.names.keys().copied().collect();
        ids.into_iter().for_each(|id| self.release_if_swapped_in(id, relations, config));
        for table in relations.iter().filter(|table| table.is_partition) {
            let excluded_name = |ancestor: &StoredTable| match self.names.get(&ancestor.id) {
                Some(exclusion) => Some(exclusion.name.clone()),
                None => is_excluded(&ancestor.name).then(|| ancestor.name.clone()),
            };
            let mut ancestors = relations.with_ancestors(table).into_iter().skip(1);
            if let Some(name) = ancestors.find_map(excluded_name) {
                self.names.entry(table.id).or_insert(Exclusion { name, is_inherited: true });
            }
        }
        if filter.excludes_tables_by_name() {
            self.record_captured(relations, config);
        }
    }

    /// Ends the exclusion of a table and its partitions if it has replaced a captured table.
    pub fn release_if_swapped_in(&mut self, id: u32, relations: &Relations, config: &SourceConfig) {
        let Some(table) = relations.get(id) else { return };
        let has_replaced = |count| self.captured.contains(&fingerprint(table, count));
        if !config.cdc.filter.has_table(&table.name.0, &table.name.1)
            || !(1..=table.columns.len()).any(has_replaced)
        {
            return;
        }
        let Some(own) = self.names.get(&id).filter(|own| !own.is_inherited).cloned() else {
            return;
        };
        for part in relations.with_partitions(table) {
            if self.names.get(&part.id).is_some_and(|known| known.name == own.name) {
                self.names.remove(&part.id);
            }
        }
    }

    fn record_captured(&mut self, relations: &Relations, config: &SourceConfig) {
        let captured = relations.iter().filter(|table| {
            config.cdc.filter.has_table(&table.name.0, &table.name.1)
                && !self.hides(table.id, &table.name, config)
        });
        let current: BTreeSet<u32> =
            captured.map(|table| fingerprint(table, table.columns.len())).collect();
        self.captured.retain(|known| !current.contains(known));
        self.captured.drain(..self.captured.len().saturating_sub(FORMER_TABLES_MAX));
        self.captured.extend(current);
    }

    /// Records a name of a table, and returns true if that excludes it from now on. A wildcard does
    /// not, because it means a kind of name, which a table gives up when it is renamed.
    pub fn record(&mut self, id: u32, name: &TableName, config: &SourceConfig) -> bool {
        let is_new = !self.names.contains_key(&id)
            && config.cdc.filter.excludes_table_by_name(&format!("{}.{}", name.0, name.1));
        if is_new {
            self.names.insert(id, Exclusion { name: name.clone(), is_inherited: false });
        }
        is_new
    }

    /// Forgets the tables that no longer exist. Returns true if there were any.
    pub fn prune(&mut self, exists: impl Fn(u32) -> bool) -> bool {
        let count = self.names.len();
        self.names.retain(|id, _| exists(*id));
        self.names.len() != count
    }

    /// Returns true if a table that the filters select by its current name is excluded all the same.
    /// `table.include.list` overrides that if it has the table but not the excluded name.
    pub fn hides(&self, id: u32, name: &TableName, config: &SourceConfig) -> bool {
        let is_included =
            |(schema, name): &TableName| config.cdc.filter.includes_table(schema, name);
        self.names.get(&id).is_some_and(|known| {
            let is_overridden =
                config.lists(name) || (is_included(name) && !is_included(&known.name));
            !is_overridden
        })
    }

    /// Returns true if a table that was dropped before it was ever seen is named like a partition of
    /// an excluded table.
    pub fn hides_unseen(
        &self,
        name: &TableName,
        relations: &Relations,
        config: &SourceConfig,
    ) -> bool {
        relations.iter().filter(|table| table.is_partitioned).any(|table| {
            name.1.starts_with(&table.name.1)
                && !config.lists(name)
                && (self.names.contains_key(&table.id)
                    || config.cdc.filter.excludes_table(&table.name.0, &table.name.1))
        })
    }

    /// Returns a warning for each table that is excluded only by a former name, because it may have
    /// replaced a captured table.
    pub fn warnings(&self, relations: &Relations, config: &SourceConfig) -> Vec<String> {
        let warning = |(id, Exclusion { name: former, is_inherited }): (&u32, &Exclusion)| {
            let current @ (schema, name) = &relations.get(*id)?.name;
            let is_hidden =
                config.cdc.filter.has_table(schema, name) && self.hides(*id, current, config);
            (is_hidden && !is_inherited).then(|| {
                format!(
                    "{schema}.{name} is not captured, because it was the excluded table {}.{}; hint: \
                     add its new name to table.exclude.list, or remove the old name",
                    former.0, former.1
                )
            })
        };
        self.names.iter().filter_map(warning).collect()
    }
}

/// Hashes the name of a table and of its first columns.
fn fingerprint(table: &StoredTable, columns: usize) -> u32 {
    let (schema, name) = &table.name;
    let columns = table.columns[..columns].iter().map(|column| &column.name);
    hash([schema, name].into_iter().chain(columns).flat_map(|name| name.bytes().chain([0])))
}
