//! Record browsing: reads records without a consumer group, then decodes, masks and filters them.
//! Also encodes text input as records.
//!
//! A [`Selector`] is the only way to turn bytes into a [`Record`]. It masks before it filters, so
//! that no filter sees a masked field.

mod avro;
mod decode;
mod encode;
pub mod export;
mod fields;
mod live;
mod masks;
mod partition_scan;
mod position;
mod reader;
mod record;
mod schemas;
mod search;
mod selector;
mod timeline;

pub use decode::{Format, is_ambiguous_json};
pub use encode::{EncodeError, Encoder, has_schema_id};
pub use fields::{EmptyField, FieldKind, FieldType, FieldTypes};
pub use live::{LiveReader, Sample};
pub use masks::{HIDDEN_REASON, MaskedFields, Masks};
pub(crate) use position::epoch_ms;
pub use position::{Cursor, StartPosition};
pub(crate) use reader::RecordReader;
pub use reader::Source;
pub use record::{Content, Header, Payload, Record};
pub use search::Search;
pub use selector::{RecordCounts, RecordFilter, Selector};
pub use timeline::{Timeline, timeline};

pub use ottla_serializers::Field;
