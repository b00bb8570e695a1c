//! Generates random table changes as a script for the database's command-line client.

use std::fmt::Write as _;

use ottla_sim_support::SimRng;

use super::TestDatabase;
use super::kinds::ColumnType;

/// Repeatedly changed rows have IDs below this value. Other rows get fresh IDs.
const IDS: u64 = 40;
const REGIONS: u64 = 3;

/// The current definition of a table.
#[derive(Clone, Debug)]
pub struct Table {
    pub name: &'static str,
    /// The primary key columns: `id` and, for some tables, `region`.
    pub key: &'static [&'static str],
    /// The names of the non-key columns, each prefixed with the name of its kind.
    pub columns: Vec<String>,
    /// All column kinds that the database supports.
    pub known: &'static [ColumnType],
}

impl Table {
    /// Returns the non-key columns with their kinds.
    pub fn kinds(&self) -> impl Iterator<Item = (&str, &'static ColumnType)> {
        self.columns.iter().map(|name| (name.as_str(), ColumnType::for_column(self.known, name)))
    }

    /// Returns the statement that creates the table.
    pub fn create(&self) -> String {
        let keys = self.key.iter().map(|key| format!("{key} int NOT NULL"));
        let others = self.kinds().map(|(name, kind)| format!("{name} {}", kind.definition));
        let columns = keys.chain(others).collect::<Vec<_>>().join(", ");
        let key = self.key.join(", ");
        format!("CREATE TABLE {} ({columns}, PRIMARY KEY ({key}))", self.name)
    }

    /// Returns a statement that writes all columns of a row.
    pub fn write<S: TestDatabase>(&self, rng: &SimRng, id: u64) -> String {
        let region = rng.below(REGIONS).to_string();
        let mut names = self.key.join(", ");
        let mut values = id.to_string();
        if self.key.len() > 1 {
            let _ = write!(values, ", {region}");
        }
        for (name, kind) in self.kinds() {
            let _ = write!(names, ", {name}");
            let _ = write!(values, ", {}", kind.value(rng));
        }
        format!("INSERT INTO {} ({names}) VALUES ({values}) {}", self.name, S::conflict(self))
    }
}

/// Generates scripts, and tracks which IDs have been used.
pub struct Writer {
    pub rng: SimRng,
    next: u64,
}

impl Writer {
    pub fn new(rng: SimRng) -> Writer {
        Writer { rng, next: 1000 }
    }

    /// Returns a number that no row or column has used yet.
    fn fresh(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Returns a script of transactions, each followed by a row in `progress`. Unless `deletes` is
    /// true, no row is deleted or changes its key.
    pub fn script<S: TestDatabase>(
        &mut self,
        tables: &mut [Table],
        transactions: u64,
        deletes: bool,
    ) -> String {
        let mut script = String::new();
        for _ in 0..transactions {
            let is_kept = !self.rng.one_in(8);
            script.push_str("BEGIN;\n");
            for _ in 0..=self.rng.below(12) {
                let index = self.rng.below(tables.len() as u64) as usize;
                let table = &mut tables[index];
                if is_kept && self.rng.one_in(30) {
                    let statement = self.alter::<S>(table);
                    let _ = writeln!(script, "{statement};{}", S::AFTER_ALTER);
                    continue;
                }
                let statement = self.statement::<S>(table, deletes);
                let _ = match self.rng.below(10) {
                    0 => writeln!(script, "SAVEPOINT s; {statement};\nROLLBACK TO s;"),
                    1 => writeln!(script, "SAVEPOINT s; {statement};\nRELEASE SAVEPOINT s;"),
                    _ => writeln!(script, "{statement};"),
                };
            }
            for message in S::MESSAGES.iter().filter(|_| self.rng.one_in(3)) {
                let _ = writeln!(script, "{message};");
            }
            script.push_str(if is_kept { "COMMIT;\n" } else { "ROLLBACK;\n" });
            script.push_str("INSERT INTO progress VALUES (1);\n");
        }
        script
    }

    fn statement<S: TestDatabase>(&mut self, table: &Table, deletes: bool) -> String {
        let name = table.name;
        let id = self.rng.below(IDS);
        // One row, or several at once.
        let rows = if self.rng.one_in(4) {
            format!("id % 9 = {}", self.rng.below(9))
        } else {
            format!("id = {id}")
        };
        match self.rng.below(if deletes { 12 } else { 9 }) {
            0..=2 => table.write::<S>(&self.rng, id),
            3 => {
                let first = self.next + 1;
                self.next += 5;
                let mut names = table.key.join(", ");
                let mut values = if table.key.len() > 1 { ", 1" } else { "" }.to_owned();
                for (column, kind) in table.kinds().filter(|(_, kind)| kind.is_required()) {
                    let _ = write!(names, ", {column}");
                    let _ = write!(values, ", {}", kind.value(&self.rng));
                }
                let rows: Vec<String> =
                    (first..=self.next).map(|id| format!("({id}{values})")).collect();
                format!("INSERT INTO {name} ({names}) VALUES {}", rows.join(", "))
            }
            4..=8 => {
                let columns: Vec<_> = table.kinds().collect();
                let set = |_| {
                    let (column, kind) = columns[self.rng.below(columns.len() as u64) as usize];
                    (column, kind.value(&self.rng))
                };
                let set: std::collections::BTreeMap<_, _> =
                    (0..=self.rng.below(3)).map(set).collect();
                let set: Vec<String> =
                    set.into_iter().map(|(column, value)| format!("{column} = {value}")).collect();
                format!("UPDATE {name} SET {} WHERE {rows}", set.join(", "))
            }
            9 => format!("DELETE FROM {name} WHERE {rows}"),
            // Rows change their keys and move between partitions.
            10 if table.key.len() > 1 => format!(
                "UPDATE {name} t SET region = (region + 1) % {REGIONS} WHERE id = {id} \
                 AND (SELECT count(*) FROM {name} o WHERE o.id = t.id) = 1"
            ),
            _ => format!("UPDATE {name} SET id = {} WHERE id = {id}", self.fresh()),
        }
    }

    /// Adds or drops a column.
    fn alter<S: TestDatabase>(&mut self, table: &mut Table) -> String {
        let name = table.name;
        if table.columns.len() > 4 && self.rng.one_in(2) {
            let index = self.rng.below(table.columns.len() as u64) as usize;
            return format!("ALTER TABLE {name} DROP COLUMN {}", table.columns.remove(index));
        }
        // Existing rows would have no value for a required column.
        let kinds: Vec<_> = S::KINDS.iter().filter(|kind| !kind.is_required()).collect();
        let kind = self.rng.pick(&kinds);
        let column = format!("{}_{}", kind.name, self.fresh());
        let add = format!("ALTER TABLE {name} ADD COLUMN {column} {}", kind.definition);
        let storage = S::storage(name, &column, kind);
        table.columns.push(column);
        [Some(add), storage].into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}
