//! The test driver's typed input and output topics.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::rc::Rc;

use bytes::Bytes;

use super::run::DriverState;
use crate::error::{Error, ErrorKind, Result};
use crate::record::Header;
use crate::serde::SerdeRef;
use crate::task::ProducerRecord;
use crate::typed::Data;
use crate::windows::Milliseconds;

/// A topic that a test writes to.
pub struct TestInputTopic<K, V> {
    run: Rc<RefCell<DriverState>>,
    topic: String,
    key: SerdeRef,
    value: SerdeRef,
    /// Default timestamp for the next record.
    time: Cell<i64>,
    types: PhantomData<fn(K, V)>,
}

/// A topic that a test reads, record by record.
pub struct TestOutputTopic<K, V> {
    run: Rc<RefCell<DriverState>>,
    topic: String,
    key: SerdeRef,
    value: SerdeRef,
    types: PhantomData<fn() -> (K, V)>,
}

/// A record written to or read from a test topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TestRecord<K, V> {
    /// The record's key.
    pub key: K,
    /// The record's value.
    pub value: V,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The record's headers.
    pub headers: Vec<Header>,
}

impl<K, V> TestRecord<K, V> {
    /// Creates a record with no headers.
    pub fn new(key: K, value: V, timestamp: i64) -> Self {
        Self { key, value, timestamp, headers: Vec::new() }
    }
}

impl<K: Data, V: Data> TestInputTopic<K, V> {
    pub(super) fn new(
        run: Rc<RefCell<DriverState>>,
        topic: &str,
        key: SerdeRef,
        value: SerdeRef,
    ) -> Self {
        let time = Cell::new(run.borrow().now);
        Self { run, topic: topic.to_owned(), key, value, time, types: PhantomData }
    }

    /// Writes a record and processes it to completion.
    pub fn pipe_input(&self, key: K::Ref<'_>, value: V::Ref<'_>) -> Result<()> {
        self.pipe_input_at(key, value, self.time.get())
    }

    /// Writes a record with a timestamp, in milliseconds since the Unix epoch.
    pub fn pipe_input_at(&self, key: K::Ref<'_>, value: V::Ref<'_>, timestamp: i64) -> Result<()> {
        self.pipe_record(TestRecord::new(K::own(key), V::own(value), timestamp))
    }

    /// Writes a record with a timestamp and headers.
    pub fn pipe_record(&self, record: TestRecord<K, V>) -> Result<()> {
        let TestRecord { key, value, timestamp, headers } = record;
        let write = |value: Option<crate::value::Value>, serde: &SerdeRef| {
            value.map(|value| serde.serialize(&self.topic, &value)).transpose()
        };
        let pair = (write(key.into_value(), &self.key)?, write(value.into_value(), &self.value)?);
        self.run.borrow_mut().pipe(&self.topic, pair, timestamp, headers)
    }

    /// Advances the default record timestamp. Does not affect the driver's wall clock.
    pub fn advance_time(&self, time: impl Milliseconds) {
        self.time.set(self.time.get() + time.milliseconds());
    }
}

impl<K: Data, V: Data> TestOutputTopic<K, V> {
    pub(super) fn new(
        run: Rc<RefCell<DriverState>>,
        topic: &str,
        key: SerdeRef,
        value: SerdeRef,
    ) -> Self {
        Self { run, topic: topic.to_owned(), key, value, types: PhantomData }
    }

    /// Takes the next record. Fails if the topic is empty.
    pub fn read_record(&self) -> Result<TestRecord<K, V>> {
        let next = self
            .run
            .borrow_mut()
            .output
            .get_mut(&self.topic[..])
            .and_then(|records| records.pop_front());
        let none = || Error::new(ErrorKind::IllegalState, format!("Empty topic: {}", self.topic));
        self.typed(next.ok_or_else(none)?)
    }

    /// Takes the next record's key and value.
    pub fn read_key_value(&self) -> Result<(K, V)> {
        self.read_record().map(|record| (record.key, record.value))
    }

    /// Takes the next record's value.
    pub fn read_value(&self) -> Result<V> {
        self.read_record().map(|record| record.value)
    }

    /// Takes all records.
    pub fn read_records_to_list(&self) -> Result<Vec<TestRecord<K, V>>> {
        let records = self.run.borrow_mut().output.get_mut(&self.topic[..]).map(std::mem::take);
        records.into_iter().flatten().map(|record| self.typed(record)).collect()
    }

    /// Takes the keys and values of all records.
    pub fn read_key_values_to_list(&self) -> Result<Vec<(K, V)>> {
        let records = self.read_records_to_list()?.into_iter();
        Ok(records.map(|record| (record.key, record.value)).collect())
    }

    /// Takes the values of all records.
    pub fn read_values_to_list(&self) -> Result<Vec<V>> {
        Ok(self.read_records_to_list()?.into_iter().map(|record| record.value).collect())
    }

    /// Takes all records, and returns the last value for each key.
    pub fn read_key_values_to_map(&self) -> Result<BTreeMap<K, V>>
    where
        K: Ord,
    {
        Ok(self.read_key_values_to_list()?.into_iter().collect())
    }

    /// Returns true if there are no unread records.
    pub fn is_empty(&self) -> bool {
        self.get_queue_size() == 0
    }

    /// Returns the number of unread records.
    pub fn get_queue_size(&self) -> usize {
        self.run.borrow().output.get(&self.topic[..]).map_or(0, |records| records.len())
    }

    fn typed(&self, record: ProducerRecord) -> Result<TestRecord<K, V>> {
        let read = |bytes: Option<Bytes>, serde: &SerdeRef| {
            bytes.map(|bytes| serde.deserialize(&self.topic, &bytes)).transpose()
        };
        Ok(TestRecord {
            key: K::from_value(read(record.key, &self.key)?)?,
            value: V::from_value(read(record.value, &self.value)?)?,
            timestamp: record.timestamp.unwrap_or(self.run.borrow().now),
            headers: record.headers,
        })
    }
}
