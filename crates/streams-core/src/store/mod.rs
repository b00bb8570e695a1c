//! State stores. Each store is an ordered map of bytes, with an optional record cache and
//! changelog.

mod access;
mod batch;
mod buffer;
mod builder;
mod cache;
#[cfg(test)]
mod cached_rows_tests;
mod changes;
#[cfg(test)]
mod expiry_tests;
#[cfg(test)]
mod global_tests;
mod instance;
mod join_buffer;
mod key_value;
mod layout;
mod outer;
mod probe_cache;
#[cfg(test)]
mod probe_tests;
mod restore;
mod row_value;
mod rows;
mod session;
#[cfg(test)]
mod session_tests;
#[cfg(test)]
pub(crate) mod test_disk;
mod versioned;
mod window;

pub use batch::Cursor;
pub(crate) use buffer::Buffered;
pub use builder::{StoreBuilder, StoreSupplier, Stores};
pub(crate) use builder::{StoreShape, StoreSpec, segment_interval};
pub use instance::Position;
pub(crate) use instance::{FlushListener, StoreInstance};
pub use key_value::KeyValueStore;
pub(crate) use key_value::prefix_upper_bound;
pub(crate) use layout::KeyLayout;
pub(crate) use outer::{OuterEntry, Side};
pub use rows::{Bounds, RowChange, StoreSnapshot, StoredRange, StoredRows, collect_rows};
pub use session::SessionStore;
pub(crate) use versioned::{NOT_PUT, VALID_TO_UNDEFINED};
pub use versioned::{VersionedRecord, VersionedStore};
pub use window::WindowStore;
