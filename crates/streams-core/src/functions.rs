//! Types of the user functions that DSL operations accept.
//!
//! Keys and values may be null. If a function fails, its error goes to the processing exception
//! handler.

use std::sync::Arc;

use crate::error::Result;
use crate::task::ProcessorContext;
use crate::value::Value;

/// A key or value that may be null.
pub type Nullable<'a> = Option<&'a Value>;

/// Tests a key and a value.
pub type Predicate = Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<bool> + Send + Sync>;

/// Maps a key and a value to a new key or value.
pub type Mapper = Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<Option<Value>> + Send + Sync>;

/// A key and a value.
pub type Pair = (Option<Value>, Option<Value>);

/// Maps a key and a value to a new pair.
pub type PairMapper = Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<Pair> + Send + Sync>;

/// Maps a key and a value to zero or more pairs.
pub type FlatMapper = Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<Vec<Pair>> + Send + Sync>;

/// Maps a key and a value to zero or more values.
pub type FlatValueMapper =
    Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<Vec<Option<Value>>> + Send + Sync>;

/// Performs a side effect for a key and a value.
pub type Action = Arc<dyn Fn(Nullable<'_>, Nullable<'_>) -> Result<()> + Send + Sync>;

/// Maps a key and a value to a new value, with access to the node's stores.
pub type RowMapper = Arc<
    dyn Fn(&mut ProcessorContext<'_>, Nullable<'_>, Nullable<'_>) -> Result<Option<Value>>
        + Send
        + Sync,
>;

/// Returns the initial aggregate for a key.
pub type Initializer = Arc<dyn Fn() -> Result<Option<Value>> + Send + Sync>;

/// Combines a key and two values into a new value. The two values are:
/// - for a joiner, the left and the right value
/// - for an aggregator, the record's value and the current aggregate
/// - for a reducer, the current result and the new value
/// - for a session merger, the two aggregates
pub type Combiner =
    Arc<dyn Fn(Nullable<'_>, Nullable<'_>, Nullable<'_>) -> Result<Option<Value>> + Send + Sync>;
