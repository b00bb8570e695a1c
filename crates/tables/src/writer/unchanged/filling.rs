//! Completes rows one at a time, so that only one file with previous rows is in memory.

use std::collections::BTreeMap;

use ottla_data_files::parquet::Value;

use super::Filled;
use crate::columns::ERROR;
use crate::data_file::{self, Rows};
use crate::error::Error;
use crate::files::Files;
use crate::metadata::Field;
use crate::writer::placeholder::Placeholder;

pub struct Filling {
    placeholder: Placeholder,
    /// Rows that have no previous row.
    without_origin: Vec<Filled>,
    /// The other rows, by the location and the position of their previous row.
    by_origin: BTreeMap<String, BTreeMap<i64, Filled>>,
    reading: Option<Reading>,
}

struct Reading {
    location: String,
    rows: Rows,
    next_position: i64,
    waiting: BTreeMap<i64, Filled>,
}

impl Filling {
    pub(super) fn new(placeholder: Placeholder) -> Self {
        Self { placeholder, without_origin: Vec::new(), by_origin: BTreeMap::new(), reading: None }
    }

    pub(super) fn add(&mut self, origin: Option<(&String, i64)>, row: Filled) {
        match origin {
            Some((location, position)) => {
                self.by_origin.entry(location.clone()).or_default().insert(position, row);
            }
            None => self.without_origin.push(row),
        }
    }

    /// Replaces the placeholders of a row by the values of an older row. A value that was left out is never null.
    ///
    /// If the older row lacks such a value, it may be in a column that the newer row does not write, so those are copied too.
    pub(super) fn overlay(&self, older: &[Value], newer: &mut Filled, columns: &[Field]) {
        let mut lacks_value = false;
        for (value, previous) in newer.row.iter_mut().zip(older).skip(1) {
            if !self.placeholder.matches(value) {
                continue;
            }
            if *previous == Value::Null {
                lacks_value = true;
            } else {
                value.clone_from(previous);
            }
        }
        if !lacks_value {
            return;
        }
        for (index, (value, previous)) in newer.row.iter_mut().zip(older).enumerate() {
            if *value == Value::Null
                && !newer.written.contains(&index)
                && columns[index].name != ERROR
            {
                value.clone_from(previous);
            }
        }
    }

    /// The next complete row.
    pub async fn next(
        &mut self,
        files: &dyn Files,
        columns: &[Field],
    ) -> Result<Option<Filled>, Error> {
        if let Some(filled) = self.without_origin.pop() {
            return Ok(Some(self.finish(filled, columns)));
        }
        loop {
            if let Some(reading) = &mut self.reading
                && let Some((position, mut filled)) = reading.waiting.pop_first()
            {
                let previous = reading.row_at(position)?;
                self.overlay(&previous, &mut filled, columns);
                return Ok(Some(self.finish(filled, columns)));
            }
            self.reading = None;
            let Some((location, waiting)) = self.by_origin.pop_first() else { return Ok(None) };
            let bytes = files.read(&location).await?;
            let rows = data_file::rows(&location, bytes, columns)?;
            self.reading = Some(Reading { location, rows, next_position: 0, waiting });
        }
    }

    fn finish(&self, mut filled: Filled, columns: &[Field]) -> Filled {
        for (value, column) in filled.row.iter_mut().zip(columns).skip(1) {
            if self.placeholder.matches(value) {
                *value = Value::Null;
                filled.missing.push(column.name.clone());
            }
        }
        filled
    }
}

impl Reading {
    /// Reads forward to a row.
    fn row_at(&mut self, position: i64) -> Result<Vec<Value>, Error> {
        for row in &mut self.rows {
            let row = row?;
            self.next_position += 1;
            if self.next_position > position {
                return Ok(row);
            }
        }
        Err(Error::invalid(&self.location, format!("it has no row {position}")))
    }
}
