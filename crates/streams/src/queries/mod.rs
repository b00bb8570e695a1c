//! Interactive queries against the stores of a running instance.
//!
//! # Layout
//! - `parameters`: selects the store, partitions and replicas
//! - `untyped`: access with dynamically typed keys and values
//! - `typed`: a typed wrapper for each kind of store
//! - `request`, `query`, `position`: queries with per-partition results and positions (IQv2)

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
