//! Remembers how a group's rows write a grouping value, which the group's key does not show: the
//! key of 1.50 is that of 1.5.

use super::kernels::{Kernel, Update, UpdateResult, add_count};
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::stored::{self, read_bytes, read_value, read_varint, write_bytes, write_varint};

/// Returns the earliest spelling that a row still has. Stores the number of spellings, and then
/// for each the number of its rows and the encoded value with its length.
pub(crate) struct Spelling {
    pub has_retractions: bool,
}

impl Spelling {
    fn count(&self, spellings: &mut Vec<(i64, Vec<u8>)>, encoded: Vec<u8>, weight: i64) {
        let is_wanted = self.has_retractions || spellings.is_empty();
        match spellings.iter_mut().find(|(_, other)| *other == encoded) {
            Some((count, _)) => add_count(count, weight),
            None if is_wanted => spellings.push((weight, encoded)),
            None => {}
        }
        spellings.retain(|(count, _)| *count > 0);
    }
}

impl Kernel for Spelling {
    type State = Vec<(i64, Vec<u8>)>;

    fn add(&self, state: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        if self.has_retractions || state.is_empty() {
            let mut encoded = Vec::new();
            stored::write(&arguments[0], &mut encoded);
            self.count(state, encoded, update.weight);
        }
        Ok(())
    }

    fn merge(&self, state: &mut Self::State, later: Self::State) -> UpdateResult {
        later.into_iter().for_each(|(count, encoded)| self.count(state, encoded, count));
        Ok(())
    }

    fn result(&self, state: &Self::State) -> CallResult {
        Ok(state.first().and_then(|(_, encoded)| read_value(&mut &encoded[..])).unwrap_or_default())
    }

    fn write(state: &Self::State, out: &mut Vec<u8>) {
        write_varint(state.len() as i64, out);
        for (count, encoded) in state {
            write_varint(*count, out);
            write_bytes(encoded, out);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        let spellings = 0..read_varint(bytes)?;
        spellings.map(|_| Some((read_varint(bytes)?, read_bytes(bytes)?.to_vec()))).collect()
    }

    fn heap_bytes(state: &Self::State) -> usize {
        super::capacity_bytes(state) + state.iter().map(|(_, bytes)| bytes.len()).sum::<usize>()
    }
}
