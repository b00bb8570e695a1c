//! Requests for the worker to derive deletes from a table's topic. Performs no I/O.

use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
pub use ottla_connect_api::removal::Scope;
use ottla_connect_api::removal::{OtherTable, Removal};

use crate::config::CdcConfig;
use crate::envelope::Operation;
use crate::events::TableEvents;

/// Returns the record that requests the deletes, or `None` if `skipped.operations` rules them out.
/// `row` has the values of a delete that lacks them, `source` is the `source` field, and `tables`
/// lists the schemas and names of the captured tables.
pub fn record<'a>(
    config: &CdcConfig,
    events: &TableEvents,
    row: Vec<Value>,
    scope: Scope,
    source: Value,
    now_ns: i64,
    tables: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<ConnectRecord> {
    config.derives_deletes.then(|| {
        let event = events.event(Operation::Delete, Some(row), None, source, now_ns);
        // Only a transform can route two tables to one topic.
        let tables = tables.take_while(|_| config.has_transforms);
        let others =
            tables.filter(|(schema, name)| *schema != events.schema || *name != events.name);
        let others = others.map(|(schema, name)| OtherTable {
            schema: schema.to_owned(),
            name: name.to_owned(),
            topic: config.naming.topic(&[schema, name]),
        });
        let has_tombstones = config.has_tombstones;
        Removal { scope, event, has_tombstones, others: others.collect() }.into_record()
    })
}
