//! The built-in operators that implement the DSL.

mod aggregate;
mod branch;
mod foreign;
mod getter;
mod reaggregate;
mod session;
mod sliding;
mod stateless;
mod stream_join;
mod suppress;
mod table_join;
mod table_rows;
mod table_source;
mod table_store;
mod windowed;

pub(crate) use aggregate::{Aggregate, Fold};
pub(crate) use branch::Branch;
pub(crate) use foreign::{
    ResponseResolver, SubscriberNotifier, SubscriptionJoin, SubscriptionReceiver,
    SubscriptionSender, SubscriptionStore,
};
pub(crate) use getter::{JoinKind, RowStep, ValueGetter};
pub(crate) use reaggregate::{Regroup, TableAggregate, TableFold};
pub(crate) use session::SessionAggregate;
pub(crate) use sliding::SlidingAggregate;
pub(crate) use stateless::{
    Filter, FlatMap, FlatMapValues, ForEach, Map, MapValues, PassThrough, ToStream,
};
pub(crate) use stream_join::{JoinSide, JoinWindow, OuterStore, SelfJoin, StreamJoin, TimeTracker};
pub(crate) use suppress::Suppress;
pub(crate) use table_join::{MergeJoin, StreamTableJoin, TableJoin};
pub(crate) use table_rows::TableRows;
pub(crate) use table_source::TableSource;
pub(crate) use table_store::TableStore;
pub(crate) use windowed::{Emitter, WindowAggregate};

use crate::error::Result;
use crate::handlers::LateRecord;
use crate::task::{Operator, ProcessorContext};

/// Counts a dropped record.
pub(crate) fn drop_record(context: &mut ProcessorContext<'_>) -> Result<()> {
    context.state.dropped += 1;
    Ok(())
}

/// Tells the application's listener about a record that is too late for one of its windows.
fn report_late(context: &ProcessorContext<'_>, timestamp: i64, stream_time: i64) {
    if let Some(listener) = &context.state.settings.late_record_listener {
        listener(&LateRecord { source: context.record_metadata(), timestamp, stream_time });
    }
}

/// Returns a supplier that creates a new operator for each task.
pub(crate) fn supply<T: Operator + 'static>(
    make: impl Fn() -> T + std::marker::Send + Sync + 'static,
) -> crate::topology::OperatorSupplier {
    std::sync::Arc::new(move || Box::new(make()))
}
