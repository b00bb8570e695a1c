//! The untyped DSL: streams and tables whose key and value types are known only to their serdes and
//! functions.
//!
//! The typed API and SQL are built on it. Operations, generated names and options match Kafka
//! Streams.

mod builder;
mod cogrouped;
mod foreign;
mod grouped;
mod grouped_table;
mod joins;
mod named_store;
mod options;
mod repartition;
mod split;
mod stream;
mod stream_join;
mod table;
mod table_join;
mod windowed;

pub use builder::StreamsBuilder;
pub use cogrouped::{CogroupedStream, WindowedCogroupedStream};
pub use grouped::GroupedStream;
pub use grouped_table::GroupedTable;
pub(crate) use options::check_name;
pub use options::{
    AutoOffsetReset, BufferConfig, Consumed, Grouped, Joined, Materialized, Produced,
    Repartitioned, StoreType, StreamJoined, Suppressed, TopicChoice, TopicSelection,
};
pub(crate) use repartition::repartition;
pub use split::BranchedStream;
pub use stream::{FixedKeyProcessorSupplier, Stream};
pub use table::{GlobalTable, Table};
pub use windowed::{AnyWindows, WindowedStream};

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use crate::plan::Plan;

/// The plan shared by all of a builder's streams and tables.
#[derive(Clone)]
pub(crate) struct PlanRef(Rc<RefCell<Plan>>);

impl PlanRef {
    pub fn new(plan: Plan) -> Self {
        Self(Rc::new(RefCell::new(plan)))
    }

    pub fn get(&self) -> RefMut<'_, Plan> {
        self.0.borrow_mut()
    }
}
