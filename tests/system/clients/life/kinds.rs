//! Column types, with values that have been lost or corrupted when copied to other databases.

use ottla_sim_support::SimRng;

/// A column type. In its SQL fragments, `{}` stands for the column and `{n}` for a varying number.
#[derive(Debug)]
pub struct ColumnType {
    /// The prefix of its column names.
    pub name: &'static str,
    /// The SQL type and any column constraints.
    pub definition: &'static str,
    pub values: &'static [&'static str],
    /// An expression that formats a value identically in both databases, regardless of the copy's
    /// column type.
    pub text: &'static str,
    /// An expression that formats a value as it appears in events, or `None` if only the copy is
    /// compared.
    pub event: Option<&'static str>,
}

pub const fn kind(
    name: &'static str,
    definition: &'static str,
    values: &'static [&'static str],
    text: &'static str,
    event: Option<&'static str>,
) -> ColumnType {
    ColumnType { name, definition, values, text, event }
}

impl ColumnType {
    /// Looks up a column's kind from its name.
    pub fn for_column(all: &'static [ColumnType], column: &str) -> &'static ColumnType {
        let name = column.rsplit_once('_').map(|(name, _)| name);
        all.iter().find(|kind| Some(kind.name) == name).expect("a known kind")
    }

    /// Returns true if the column is `NOT NULL`.
    pub fn is_required(&self) -> bool {
        self.definition.ends_with("NOT NULL")
    }

    /// Returns a random value as a SQL expression.
    pub fn value(&self, rng: &SimRng) -> String {
        rng.pick(self.values).replace("{n}", &rng.below(200).to_string())
    }
}
