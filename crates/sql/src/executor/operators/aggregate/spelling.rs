//! Remembers how rows write a value, which its key does not show: the key of 1.50 is that of 1.5.

use super::kernels::{Kernel, Update, UpdateResult, add_count};
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::stored::{self, read_bytes, read_value, read_varint, write_bytes, write_varint};

/// The encodings that rows have for equal values, earliest first. Stores their number, and then for
/// each the number of its rows and the encoding with its length.
#[derive(Default)]
pub(crate) struct Spellings(Vec<(i64, Vec<u8>)>);

impl Spellings {
    pub fn add(&mut self, encoded: &[u8], weight: i64) {
        match self.0.iter_mut().find(|(_, other)| other == encoded) {
            Some((count, _)) => add_count(count, weight),
            None => self.0.push((weight, encoded.to_vec())),
        }
        self.0.retain(|(count, _)| *count > 0);
    }

    /// Returns the earliest spelling that a row still has.
    pub fn first(&self) -> Option<&[u8]> {
        self.0.first().map(|(_, encoded)| &encoded[..])
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.0.len() as i64, out);
        for (count, encoded) in &self.0 {
            write_varint(*count, out);
            write_bytes(encoded, out);
        }
    }

    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        let spellings = (0..read_varint(bytes)?)
            .map(|_| Some((read_varint(bytes)?, read_bytes(bytes)?.to_vec())));
        spellings.collect::<Option<_>>().map(Self)
    }
}

/// Computes a grouping column. Stores its [`Spellings`].
pub(crate) struct Spelling {
    pub has_retractions: bool,
}

impl Spelling {
    /// Returns true if no later row can change the result.
    fn is_final(&self, state: &Spellings) -> bool {
        !self.has_retractions && state.first().is_some()
    }
}

impl Kernel for Spelling {
    type State = Spellings;

    fn add(&self, state: &mut Spellings, arguments: &[Datum], update: Update) -> UpdateResult {
        if !self.is_final(state) {
            let mut encoded = Vec::new();
            stored::write(&arguments[0], &mut encoded);
            state.add(&encoded, update.weight);
        }
        Ok(())
    }

    fn merge(&self, state: &mut Spellings, later: Spellings) -> UpdateResult {
        if !self.is_final(state) {
            later.0.iter().for_each(|(count, encoded)| state.add(encoded, *count));
        }
        Ok(())
    }

    fn result(&self, state: &Spellings) -> CallResult {
        Ok(state.first().and_then(|mut encoded| read_value(&mut encoded)).unwrap_or_default())
    }

    fn write(state: &Spellings, out: &mut Vec<u8>) {
        state.write(out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Spellings> {
        Spellings::read(bytes)
    }

    fn heap_bytes(Spellings(all): &Spellings) -> usize {
        super::capacity_bytes(all) + all.iter().map(|(_, bytes)| bytes.len()).sum::<usize>()
    }
}
