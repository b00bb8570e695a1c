//! The definitions of the indexes of materialized views.

use super::{Catalog, Source};
use crate::error::{Error, SqlState};
use crate::names;

/// An index of a materialized view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// The name of the view.
    pub view: String,
    /// The names of the indexed columns.
    pub columns: Vec<String>,
}

impl Index {
    /// Returns the error for a name that no index has.
    pub fn unknown(name: &str) -> Error {
        Error::new(format!("The index {name} does not exist."))
            .with_state(SqlState::UndefinedObject)
    }

    /// Returns the positions of the columns among the view's values, or the name of a missing column.
    pub fn positions(&self, view: &Source) -> Result<Vec<usize>, &str> {
        let selected: Vec<_> = view.value().map(|column| &column.name[..]).collect();
        let positions = self.columns.iter();
        positions.map(|name| names::find(name, selected.iter().copied()).ok_or(&name[..])).collect()
    }
}

impl Catalog {
    /// Returns the indexes of a view, with their names.
    pub fn indexes_of<'c>(&'c self, view: &'c str) -> impl Iterator<Item = (&'c str, &'c Index)> {
        let own = self.indexes.iter().filter(move |(_, index)| index.view == view);
        own.map(|(name, index)| (&name[..], index))
    }

    /// Returns the [positions](Index::positions) of the columns of each of a view's indexes.
    pub fn indexed_columns(&self, view: &Source) -> Vec<Vec<usize>> {
        self.indexes_of(&view.name).filter_map(|(_, index)| index.positions(view).ok()).collect()
    }
}
