//! Values from one side's earlier responses, keyed by the names a case gave them.

use bytes::Bytes;
use ottla_wire::Uuid;
use ottla_wire::codec::Tree;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Values from one side's earlier responses. Lookups of unknown names are recorded, because they
/// indicate a bug in the case or a wrong response.
#[derive(Debug, Default)]
pub struct Variables {
    values: BTreeMap<String, Learned>,
    missing: RefCell<Vec<String>>,
}

#[derive(Debug)]
struct Learned {
    field: String,
    value: Tree,
}

impl Variables {
    /// Remembers a field's value under a name.
    pub fn learn(&mut self, name: &str, field: &str, value: Tree) {
        self.values.insert(name.to_owned(), Learned { field: field.to_owned(), value });
    }

    /// Returns a string, or an empty string if the name is unknown.
    pub fn text(&self, name: &str) -> String {
        match self.value(name) {
            Some(Tree::Text(text)) => text.clone(),
            _ => self.miss(name),
        }
    }

    /// Returns a number of any width, or 0 if the name is unknown or the value does not fit.
    pub fn number<N: TryFrom<i64> + Default>(&self, name: &str) -> N {
        match self.value(name) {
            Some(Tree::Integer(number)) => N::try_from(*number).unwrap_or_default(),
            _ => self.miss(name),
        }
    }

    /// Returns bytes, which are empty if the name is unknown.
    pub fn bytes(&self, name: &str) -> Bytes {
        match self.value(name) {
            Some(Tree::Bytes(bytes)) => bytes.clone(),
            _ => self.miss(name),
        }
    }

    /// Returns a UUID such as a topic ID, or zero if the name is unknown.
    pub fn id(&self, name: &str) -> Uuid {
        match self.value(name) {
            Some(Tree::Uuid(id)) => *id,
            _ => {
                self.miss::<()>(name);
                Uuid::ZERO
            }
        }
    }

    /// Returns the name under which a field's value is remembered, if any.
    pub fn name_of(&self, field: &str, value: &Tree) -> Option<&str> {
        let is_it = |variables: &Learned| variables.field == field && variables.value == *value;
        self.values.iter().find(|(_, variables)| is_it(variables)).map(|(name, _)| name.as_str())
    }

    /// Returns the unknown names that were looked up since the last call.
    pub fn take_missing(&self) -> Vec<String> {
        std::mem::take(&mut self.missing.borrow_mut())
    }

    fn value(&self, name: &str) -> Option<&Tree> {
        self.values.get(name).map(|variables| &variables.value)
    }

    fn miss<T: Default>(&self, name: &str) -> T {
        self.missing.borrow_mut().push(name.to_owned());
        T::default()
    }
}
