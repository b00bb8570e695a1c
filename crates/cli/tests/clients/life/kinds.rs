//! A type of columns, with values that have been lost or changed on the way to other databases.

use ottla_sim::Dice;

/// A type of columns. `{}` stands for a column in its texts of SQL, and `{n}` for a number that changes.
#[derive(Debug)]
pub struct Kind {
    /// Beginning of the names of its columns.
    pub name: &'static str,
    /// Type, and what else belongs to the column.
    pub definition: &'static str,
    pub values: &'static [&'static str],
    /// Text that a value has in both databases, whatever type the copy's column has.
    pub text: &'static str,
    /// Text of a value in events; none for those that are compared in the copy alone.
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
    /// The kind of a column among `all`, by its name.
    pub fn of(all: &'static [Kind], column: &str) -> &'static Kind {
        let name = column.rsplit_once('_').map(|(name, _)| name);
        all.iter().find(|kind| Some(kind.name) == name).expect("a known kind")
    }

    /// True if each row has to bring a value.
    pub fn is_required(&self) -> bool {
        self.definition.ends_with("NOT NULL")
    }

    /// One of the values, in SQL.
    pub fn value(&self, dice: &Dice) -> String {
        dice.pick(self.values).replace("{n}", &dice.below(200).to_string())
    }
}
