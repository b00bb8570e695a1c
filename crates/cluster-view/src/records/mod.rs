//! Records for people: read without a group, decoded, masked and filtered; and written from text.
//!
//! A [`Selector`] is the only way from bytes to a [`Record`]. It masks before it filters, so that
//! no filter sees a masked field.
//!
//! # Layout
//! - `search`, `live`: records that are there, and records as they come; `reader`: their consumer
//! - `lane`: one partition of a search; `place`: where reading begins and goes on; `timeline`: records over time
//! - `selector`: decodes, masks, filters and counts; `record`: its result; `export`: that as CSV and JSON
//! - `decode`, `schemas`: bytes into text; `encode`, `json_schema`: text into bytes; `avro`: both ways
//! - `masks`: fields that stay hidden
//! - `filter`: words or a condition; `condition`, `path`: SQL's `WHERE` over parts of a record

mod avro;
mod condition;
mod decode;
mod encode;
pub mod export;
mod filter;
mod json_schema;
mod lane;
mod live;
mod masks;
mod path;
mod place;
mod reader;
mod record;
mod schemas;
mod search;
mod selector;
mod timeline;

pub use decode::Format;
pub use encode::{EncodeError, Encoder, has_schema_id};
pub use filter::Filter;
pub use live::{Live, Sample};
pub use masks::{MaskedFields, Masks};
pub(crate) use place::epoch_ms;
pub use place::{Cursor, Start};
pub(crate) use reader::Reader;
pub use reader::Source;
pub use record::{Content, Header, Part, Record};
pub use search::Search;
pub use selector::{Selector, Tally};
pub use timeline::{Timeline, timeline};

pub use ottla_serializers::Field;
