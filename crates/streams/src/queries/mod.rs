//! Interactive queries against the stores of a running instance.

mod parameters;
mod position;
mod query;
mod request;
mod typed;
mod untyped;

pub use parameters::StoreQueryParameters;
pub use position::{Position, PositionBound};
pub use query::{
    KeyQuery, MultiVersionedKeyQuery, Query, RangeQuery, TimestampedKeyQuery,
    TimestampedRangeQuery, VersionedKeyQuery, WindowKeyQuery, WindowRangeQuery,
};
pub(crate) use request::execute;
pub use request::{FailureReason, QueryFailure, StateQueryRequest, StateQueryResult};
pub use typed::{
    QueryableStore, ReadOnlyKeyValueStore, ReadOnlySessionStore, ReadOnlyVersionedStore,
    ReadOnlyWindowStore,
};
pub use untyped::{ReadOnlyStore, StoreIterator};
