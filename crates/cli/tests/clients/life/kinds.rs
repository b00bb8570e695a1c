//! Column types, with values that have been lost or corrupted when copied to other databases.

use ottla_sim::Dice;

/// A column type. In its SQL fragments, `{}` stands for the column and `{n}` for a varying number.
#[derive(Debug)]
pub struct Kind {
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
) -> Kind {
    Kind { name, definition, values, text, event }
}

impl Kind {
    /// Finds the kind of a column by its name.
    pub fn of(all: &'static [Kind], column: &str) -> &'static Kind {
        let name = column.rsplit_once('_').map(|(name, _)| name);
        all.iter().find(|kind| Some(kind.name) == name).expect("a known kind")
    }

    /// Returns true if the column is `NOT NULL`.
    pub fn is_required(&self) -> bool {
        self.definition.ends_with("NOT NULL")
    }

    /// Returns a random value as a SQL expression.
    pub fn value(&self, dice: &Dice) -> String {
        dice.pick(self.values).replace("{n}", &dice.below(200).to_string())
    }
}
