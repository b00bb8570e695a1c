//! Describes the captured tables, and finds the changes to their rows for which PostgreSQL logs no
//! events. Performs no I/O.
//!
//! Every committed offset carries the description, so it has hashes instead of column names.

use std::collections::BTreeMap;

use ottla_connect_api::json::Json;

use super::catalog::Labels;
use super::config::SourceConfig;
use super::lineage::Lineage;
use super::publication::Publication;
use super::relations::{Relations, StoredColumn, StoredTable, TableName, number};

/// The captured tables, as of a point that the stream has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The server's major version. `pg_upgrade` renumbers the files.
    version: u32,
    /// A hash of the table filters; 0 if they have changed since the tables were listed.
    filters: u32,
    tables: BTreeMap<TableName, Entry>,
    /// A hash of each enum label that the tables' columns can contain, by the label's ID.
    labels: BTreeMap<u32, u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Entry {
    id: u32,
    state: State,
    /// The tables that store the rows, by their IDs.
    files: BTreeMap<u32, Part>,
    /// A hash of the primary key's column numbers and types; 0 without a primary key.
    primary_key: u16,
    /// The hash of each column's name, in the order of their numbers; 0 if it is not captured.
    names: Vec<u16>,
    /// Hashes that change when a key column, or another column, is altered.
    key_version: u16,
    value_version: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Part {
    file: u32,
    /// The transaction that attached the partition.
    link: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Published,
    /// The topic misses the table's changes.
    Unpublished,
    /// Only the stream has described the table so far.
    Announced,
    /// The stream has delivered keys with other column names, which a later reading may not show.
    Rekeyed,
}

/// The states, in the order of their stored codes.
const STATES: [State; 4] = [State::Published, State::Unpublished, State::Announced, State::Rekeyed];

/// A change to a table as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Dropped,
    /// It had rows before its changes were captured.
    Added,
    /// Rows are gone, or their keys have changed.
    Replaced,
    /// Existing rows have new values.
    Altered,
}

/// The changes to one table between two inventories.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Difference {
    pub table: TableName,
    pub change: Option<Change>,
    /// The partitions that may have brought rows with them.
    pub attached: Vec<u32>,
    /// The table or the partitions that have a new file, after `VACUUM FULL`, `SET LOGGED` or a
    /// truncation. The stream does not report the truncation of a partition under its root's name.
    pub refiled: Vec<u32>,
}

/// The state of the database at one moment.
pub struct Reading<'a> {
    pub relations: &'a Relations,
    pub labels: &'a Labels,
    /// `None` until the connector has created it.
    pub publication: Option<&'a Publication>,
    pub via_partition_root: bool,
    pub version: u32,
    pub lineage: &'a Lineage,
    pub config: &'a SourceConfig,
}

impl Inventory {
    /// Describes the captured tables.
    pub fn new(reading: &Reading<'_>) -> Inventory {
        let captured = reading.relations.iter().filter(|table| reading.captures(table));
        let columns = captured.clone().flat_map(|table| &table.columns);
        Inventory {
            labels: columns.flat_map(|column| reading.labels_of(column)).collect(),
            version: reading.version / 10_000,
            filters: reading.filters(),
            tables: captured.map(|table| (table.name.clone(), reading.entry(table))).collect(),
        }
    }

    /// Reads the result of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Option<Inventory> {
        let tables = json.get("tables")?.elements().iter().map(Entry::from_json);
        let label = |(id, hash): &(String, Json)| Some((id.parse().ok()?, number(hash)?));
        Some(Inventory {
            labels: json.get("labels")?.members().iter().map(label).collect::<Option<_>>()?,
            version: number(json.get("version")?)?,
            filters: number(json.get("filters")?)?,
            tables: tables.collect::<Option<_>>()?,
        })
    }

    /// Serializes the inventory as the members of an object.
    pub fn to_json(&self) -> Vec<(&'static str, Json)> {
        let tables = self.tables.iter().map(|(name, entry)| entry.to_json(name));
        let labels = self.labels.iter().map(|(id, hash)| (id.to_string(), i64::from(*hash).into()));
        vec![
            ("labels", Json::object(labels)),
            ("version", i64::from(self.version).into()),
            ("filters", i64::from(self.filters).into()),
            ("tables", Json::Array(tables.collect())),
        ]
    }

    /// Returns the schemas and names of the tables.
    pub fn names(&self) -> impl Iterator<Item = (&str, &str)> {
        self.tables.keys().map(|(schema, name)| (schema.as_str(), name.as_str()))
    }

    /// Notes that the filters may have changed. The tables that they now exclude miss changes from
    /// here on.
    pub fn apply_filters(&mut self, reading: &Reading<'_>) {
        if self.filters != reading.filters() {
            self.filters = 0;
            self.tables
                .retain(|(schema, name), _| reading.config.cdc.filter.has_table(schema, name));
        }
    }

    /// Adds the unknown tables of a snapshot, which has read their rows.
    pub fn adopt(&mut self, snapshot: Inventory) {
        for (name, entry) in snapshot.tables {
            self.tables.entry(name).or_insert(entry);
        }
        for (id, hash) in snapshot.labels {
            self.labels.entry(id).or_insert(hash);
        }
    }

    /// Notes a table whose change the stream has delivered. Returns true if it was unknown.
    pub fn announce(&mut self, name: &TableName, id: u32, columns: &[&str]) -> bool {
        if self.tables.contains_key(name) {
            return false;
        }
        let names = columns.iter().map(|column| name_hash(column)).collect();
        self.tables
            .insert(name.clone(), Entry { id, state: State::Announced, names, ..Entry::default() });
        true
    }

    /// Notes the captured key columns of a table's streamed changes. Returns true if one of them has
    /// an unknown name.
    pub fn note_key(&mut self, name: &TableName, key: &[&str]) -> bool {
        let Some(entry) = self.tables.get_mut(name) else { return false };
        let is_rekeyed = matches!(entry.state, State::Published | State::Announced)
            && key.iter().any(|column| !entry.names.contains(&name_hash(column)));
        if is_rekeyed {
            entry.state = State::Rekeyed;
        }
        is_rekeyed
    }

    /// Returns the ID of the table with this name.
    pub fn id(&self, name: &TableName) -> Option<u32> {
        self.tables.get(name).map(|entry| entry.id)
    }

    /// Keeps an earlier inventory's description of a table, which leaves it to the next comparison.
    pub fn postpone(&mut self, earlier: &Inventory, name: &TableName) {
        self.tables.extend(earlier.tables.get(name).map(|entry| (name.clone(), entry.clone())));
    }

    /// Returns the inventory for a later reading, and what has happened in between.
    pub fn compare(&self, reading: &Reading<'_>) -> (Inventory, Vec<Difference>) {
        let mut next = Inventory::new(reading);
        let mut differences = Vec::new();
        if next.version != self.version {
            return (next, differences);
        }
        for (name, entry) in next.tables.iter().filter(|(_, new)| new.state == State::Published) {
            let table = reading.relations.get(entry.id).expect("the entry describes this reading");
            let mut difference = Difference { table: name.clone(), ..Difference::default() };
            difference.change = match self.tables.get(name) {
                Some(old) if old.id != entry.id || old.state == State::Rekeyed => {
                    Some(Change::Replaced)
                }
                Some(old) if old.state == State::Unpublished => Some(Change::Added),
                Some(old) if old.state == State::Published => {
                    reading.compare(old, entry, table, &mut difference)
                }
                old => (!self.is_streamed_in_full(reading, table, old)).then_some(Change::Added),
            };
            if matches!(difference.change, None | Some(Change::Altered)) {
                difference.change = self.relabeling(reading, table, entry).or(difference.change);
            }
            differences.push(difference);
        }
        for (name, old) in &self.tables {
            // An excluded table that takes the name does not replace the rows in the topic.
            let has_name = reading.relations.named(name).is_some_and(|table| table.id == old.id);
            if has_name || next.tables.contains_key(name) {
                continue;
            }
            if reading.relations.get(old.id).is_some() {
                // The rows of a renamed table stay in its old topic until it is dropped or replaced.
                next.tables
                    .insert(name.clone(), Entry { state: State::Unpublished, ..old.clone() });
            } else {
                let change = Some(Change::Dropped);
                differences.push(Difference {
                    table: name.clone(),
                    change,
                    ..Difference::default()
                });
            }
        }
        differences.retain(|one| {
            one.change.is_some() || !one.attached.is_empty() || !one.refiled.is_empty()
        });
        (next, differences)
    }

    /// Returns the change that renamed enum labels have caused in a table, which `entry` describes.
    fn relabeling(
        &self,
        reading: &Reading<'_>,
        table: &StoredTable,
        entry: &Entry,
    ) -> Option<Change> {
        let is_renamed = |(id, hash)| self.labels.get(&id).is_some_and(|old| *old != hash);
        let mut columns =
            table.columns.iter().filter(|column| reading.labels_of(column).any(is_renamed));
        if columns.clone().any(reading.is_key(table)) {
            return Some(Change::Replaced);
        }
        let is_shown = |column: &StoredColumn| entry.names[usize::from(column.number) - 1] != 0;
        columns.any(is_shown).then_some(Change::Altered)
    }

    /// Returns true if the stream has delivered everything that happened to a new table's rows.
    fn is_streamed_in_full(
        &self,
        reading: &Reading<'_>,
        table: &StoredTable,
        announced: Option<&Entry>,
    ) -> bool {
        let is_published_from_start = reading.publication.is_some_and(|publication| {
            publication.has_all_tables
                || (!publication.members.contains(&table.name)
                    && (!table.is_partition || table.was_created_attached))
        });
        let is_untouched = |part: &&StoredTable| {
            (part.is_partitioned || part.file == part.id)
                && (part.id == table.id || part.was_created_attached)
                && !part.columns.iter().any(|column| column.is_backfilled)
        };
        let has_name = |hash: &u16| table.columns.iter().any(|one| name_hash(&one.name) == *hash);
        self.filters == reading.filters()
            && table.has_first_name
            && is_published_from_start
            && reading.relations.with_partitions(table).iter().all(is_untouched)
            && announced.is_none_or(|entry| entry.names.iter().all(has_name))
            // A detached partition got its rows under its root table's name.
            && !self.tables.values().any(|entry| entry.files.contains_key(&table.id))
    }
}

impl Reading<'_> {
    fn filters(&self) -> u32 {
        hash(self.config.table_filters.bytes().chain([u8::from(self.via_partition_root)])).max(1)
    }

    fn captures(&self, table: &StoredTable) -> bool {
        let (schema, name) = &table.name;
        let is_sent =
            if self.via_partition_root { !table.is_partition } else { !table.is_partitioned };
        let cdc = &self.config.cdc;
        is_sent
            && cdc.filter.has_table(schema, name)
            && !cdc.signals.is_table(schema, name)
            && !self.lineage.hides(&table.name, self.config)
    }

    /// Returns the IDs and hashes of the enum labels that a column can contain.
    fn labels_of(&self, column: &StoredColumn) -> impl Iterator<Item = (u32, u32)> {
        let labels = self.labels.get(&column.type_id).into_iter().flatten();
        labels.map(|(id, label)| (*id, hash(label.bytes())))
    }

    /// Returns a test for the columns of a table that may be part of its record keys.
    fn is_key(&self, table: &StoredTable) -> impl Fn(&StoredColumn) -> bool + use<> {
        let (schema, name) = &table.name;
        let custom = self.config.cdc.keys.for_table(schema, name, table.column_names().into_iter());
        move |column| column.is_unique || custom.iter().flatten().any(|key| *key == column.name)
    }

    /// Returns a table's custom key, or else its primary key, or else its unique columns.
    fn key_columns<'t>(&self, table: &'t StoredTable) -> impl Iterator<Item = &'t StoredColumn> {
        let (schema, name) = &table.name;
        let custom = self.config.cdc.keys.for_table(schema, name, table.column_names().into_iter());
        let has_primary_key = table.columns.iter().any(|column| column.is_primary);
        table.columns.iter().filter(move |column| match &custom {
            Some(custom) => custom.contains(&column.name),
            None if has_primary_key => column.is_primary,
            None => column.is_unique,
        })
    }

    fn entry(&self, table: &StoredTable) -> Entry {
        let (schema, name) = &table.name;
        let cdc = &self.config.cdc;
        let columns = table.column_names();
        let aliases = self.lineage.aliases(table.id, &columns);
        let is_shown =
            |column: &StoredColumn| cdc.filter.has_column(schema, name, &column.name, &aliases);
        let is_key = self.is_key(table);
        let mut names = vec![0; table.columns.last().map_or(0, |last| usize::from(last.number))];
        for column in table.columns.iter().filter(|column| is_shown(column)) {
            names[usize::from(column.number) - 1] = name_hash(&column.name);
        }
        let version = |is_selected: &dyn Fn(&StoredColumn) -> bool| {
            let columns = table.columns.iter().filter(|one| is_selected(one));
            short_hash(columns.flat_map(|column| column.version.to_le_bytes()))
        };
        let is_published = table.is_logged
            && self.publication.is_none_or(|publication| {
                publication.has_all_tables || publication.tables.contains(&table.name)
            });
        let parts = self.relations.with_partitions(table).into_iter();
        let primary = table.columns.iter().filter(|column| column.is_primary);
        let primary: Vec<u8> = primary.flat_map(key_column_bytes).collect();
        Entry {
            primary_key: if primary.is_empty() {
                0
            } else {
                short_hash(primary.into_iter()).max(1)
            },
            id: table.id,
            state: if is_published { State::Published } else { State::Unpublished },
            files: parts
                .filter(|part| !part.is_partitioned)
                .map(|part| (part.id, Part { file: part.file, link: part.link }))
                .collect(),
            names,
            key_version: version(&is_key),
            value_version: version(&|column| is_shown(column) && !is_key(column)),
        }
    }

    /// Compares two descriptions of the same table, and adds its changed partitions to `difference`.
    fn compare(
        &self,
        old: &Entry,
        new: &Entry,
        table: &StoredTable,
        difference: &mut Difference,
    ) -> Option<Change> {
        let mut is_rewritten = false;
        for (id, Part { file, link }) in &new.files {
            let part = self.relations.get(*id)?;
            let is_created_in_place = || {
                let mut family = self.relations.with_ancestors(part).into_iter();
                family.all(|one| !one.is_partition || one.was_created_attached)
            };
            match old.files.get(id) {
                // The partition may have changed while it was detached.
                Some(known) if table.is_partitioned && known.link != *link => {
                    return Some(Change::Replaced);
                }
                Some(known) if known.file == *file => {}
                Some(_) => {
                    is_rewritten = true;
                    difference.refiled.push(*id);
                }
                None if !is_created_in_place() => difference.attached.push(*id),
                None => difference.refiled.extend((file != id).then_some(*id)),
            }
        }
        let is_detached = old.files.keys().any(|id| !new.files.contains_key(id));
        // `VACUUM FULL` alters no column, and `SET NOT NULL` writes no file.
        let has_new_key = new.primary_key != 0 && new.primary_key != old.primary_key;
        if is_detached || has_new_key || (is_rewritten && old.key_version != new.key_version) {
            return Some(Change::Replaced);
        }
        let parts = self.relations.with_partitions(table);
        let has_unsent_values = |column: &StoredColumn| {
            let index = usize::from(column.number) - 1;
            let name = new.names[index];
            let is_backfilled = |part: &&StoredTable| {
                part.column(&column.name).is_some_and(|column| column.is_backfilled)
            };
            name != 0
                && match old.names.get(index) {
                    Some(former) => *former != name,
                    None => old.names.contains(&name) || parts.iter().any(is_backfilled),
                }
        };
        let is_renamed = |column: &StoredColumn| {
            let index = usize::from(column.number) - 1;
            old.names.get(index).is_some_and(|old| *old != 0 && *old != name_hash(&column.name))
        };
        if self.key_columns(table).any(is_renamed) {
            return Some(Change::Replaced);
        }
        let is_converted = is_rewritten && old.value_version != new.value_version;
        (is_converted || table.columns.iter().any(has_unsent_values)).then_some(Change::Altered)
    }
}

impl Entry {
    fn from_json(json: &Json) -> Option<(TableName, Entry)> {
        let [schema, name, id, state, files, hashes] = json.elements() else { return None };
        let hashes = hashes.as_str()?.as_bytes().chunks(4);
        let hashes =
            hashes.map(|digits| u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok());
        let hashes: Vec<u16> = hashes.collect::<Option<_>>()?;
        let [primary_key, key_version, value_version, names @ ..] = hashes.as_slice() else {
            return None;
        };
        let files: Vec<u32> = files.elements().iter().map(number).collect::<Option<_>>()?;
        let entry = Entry {
            id: number(id)?,
            state: *STATES.get(number::<usize>(state)?)?,
            files: files
                .as_chunks::<3>()
                .0
                .iter()
                .map(|&[id, file, link]| (id, Part { file, link }))
                .collect(),
            primary_key: *primary_key,
            names: names.to_vec(),
            key_version: *key_version,
            value_version: *value_version,
        };
        Some(((schema.as_str()?.to_owned(), name.as_str()?.to_owned()), entry))
    }

    fn to_json(&self, (schema, name): &TableName) -> Json {
        let state = STATES.iter().position(|state| *state == self.state).expect("all are listed");
        let files = self.files.iter().flat_map(|(id, part)| [*id, part.file, part.link]);
        let hashes = [&self.primary_key, &self.key_version, &self.value_version]
            .into_iter()
            .chain(&self.names);
        Json::Array(vec![
            schema.as_str().into(),
            name.as_str().into(),
            i64::from(self.id).into(),
            (state as i64).into(),
            Json::Array(files.map(|number| i64::from(number).into()).collect()),
            hashes.map(|hash| format!("{hash:04x}")).collect::<Vec<_>>().concat().into(),
        ])
    }
}

/// Describes a key column. Some changes of its type rewrite no row but change every record key, as
/// from `numeric(9, 2)` to `numeric`. The length of a string changes none.
fn key_column_bytes(column: &StoredColumn) -> Vec<u8> {
    const TEXT_AND_VARCHAR: [u32; 2] = [25, 1043];
    let mut bytes = column.number.to_le_bytes().to_vec();
    if !TEXT_AND_VARCHAR.contains(&column.type_id) {
        bytes.extend(column.type_id.to_le_bytes());
        bytes.extend(column.type_modifier.to_le_bytes());
    }
    bytes
}

/// FNV-1a. The hashes are stored, so the function must never change.
pub fn hash(bytes: impl Iterator<Item = u8>) -> u32 {
    bytes.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

fn short_hash(bytes: impl Iterator<Item = u8>) -> u16 {
    let hash = hash(bytes);
    (hash ^ (hash >> 16)) as u16
}

fn name_hash(name: &str) -> u16 {
    short_hash(name.bytes()).max(1)
}
