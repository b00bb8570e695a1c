//! The test driver, which runs a topology without a cluster and lets the test control the clock.

mod run;
mod topics;

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use bytes::Bytes;

use crate::config::StreamsConfig;
use crate::error::Result;
use crate::record::Header;
use crate::serde::SerdeRef;
use crate::task::{ProcessorContext, ProducerRecord};
use crate::topology::Topology;
use crate::typed::{Data, StateStore};
use crate::windows::Milliseconds;
use run::DriverState;

pub use topics::{TestInputTopic, TestOutputTopic, TestRecord};

/// Runs a whole topology as one task, with one partition per topic.
///
/// Each input record is processed synchronously, and output to a topic that the topology reads is
/// fed back in. Caches are flushed after every record, as on a commit.
pub struct TopologyTestDriver(Rc<RefCell<DriverState>>);

impl TopologyTestDriver {
    /// Creates a driver whose wall clock starts at `now`, in milliseconds since the Unix epoch.
    pub fn new(topology: &Topology, config: &StreamsConfig, now: i64) -> Result<Self> {
        DriverState::new(topology, config, now).map(|run| Self(Rc::new(RefCell::new(run))))
    }

    /// Returns a handle for writing to a topic. Its default record timestamp starts at the driver's
    /// current time.
    pub fn create_input_topic<K: Data, V: Data>(&self, topic: &str) -> TestInputTopic<K, V> {
        self.create_input_topic_with(topic, K::serde(), V::serde())
    }

    /// Like `create_input_topic`, with explicit serdes.
    pub fn create_input_topic_with<K: Data, V: Data>(
        &self,
        topic: &str,
        key_serde: SerdeRef,
        value_serde: SerdeRef,
    ) -> TestInputTopic<K, V> {
        TestInputTopic::new(self.0.clone(), topic, key_serde, value_serde)
    }

    /// Returns a handle for reading from a topic.
    pub fn create_output_topic<K: Data, V: Data>(&self, topic: &str) -> TestOutputTopic<K, V> {
        self.create_output_topic_with(topic, K::serde(), V::serde())
    }

    /// Like `create_output_topic`, with explicit serdes.
    pub fn create_output_topic_with<K: Data, V: Data>(
        &self,
        topic: &str,
        key_serde: SerdeRef,
        value_serde: SerdeRef,
    ) -> TestOutputTopic<K, V> {
        TestOutputTopic::new(self.0.clone(), topic, key_serde, value_serde)
    }

    /// Writes a serialized record to a topic and processes it to completion.
    pub fn pipe_input(
        &mut self,
        topic: &str,
        record: (Option<Bytes>, Option<Bytes>),
        timestamp: i64,
        headers: Vec<Header>,
    ) -> Result<()> {
        self.0.borrow_mut().pipe(topic, record, timestamp, headers)
    }

    /// Advances the wall clock and runs the punctuations that are due.
    pub fn advance_wall_clock_time(&self, time: impl Milliseconds) -> Result<()> {
        self.0.borrow_mut().advance(time.milliseconds())
    }

    /// Returns the names of the topics that the topology has written to.
    pub fn produced_topic_names(&self) -> Vec<String> {
        self.0.borrow().output.keys().map(|topic| topic.to_string()).collect()
    }

    /// Takes the records written to a topic, as bytes.
    pub fn read_output(&mut self, topic: &str) -> Vec<ProducerRecord> {
        self.0.borrow_mut().output.get_mut(topic).map(std::mem::take).unwrap_or_default().into()
    }

    /// Returns a handle for accessing the stores.
    pub fn stores(&self) -> TestStores<'_> {
        TestStores(self.0.borrow_mut())
    }

    /// Returns the total number of dropped records.
    pub fn dropped_records(&self) -> u64 {
        self.0.borrow().task.dropped_records()
    }
}

/// The stores of a topology under test. Drop this handle before using the driver again, or the
/// driver panics.
pub struct TestStores<'d>(RefMut<'d, DriverState>);

impl TestStores<'_> {
    /// Returns a typed store, such as `KeyValueStore<String, i64>`.
    pub fn get_state_store<'c, S: StateStore<'c>>(&'c mut self, name: &str) -> Result<S> {
        S::open(self.untyped(), name)
    }

    /// Returns a context for untyped access to the stores.
    pub fn untyped(&mut self) -> ProcessorContext<'_> {
        self.0.task.context()
    }
}
