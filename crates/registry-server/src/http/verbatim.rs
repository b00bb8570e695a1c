//! Imports a version exactly as another registry has it. Cluster mirrors use this extension.
//!
//! An ordinary import follows aliases, removes soft-deleted versions of the same schema, and
//! reformats the text, which changes the GUID by which records can refer to the schema.

use ottla_registry::state::{Entry, Record, Request, SchemaRequest};

use super::entity::SchemaBody;
use super::reply::JsonResponse;
use super::request_context::RequestContext;
use super::subjects::registered;
use crate::error::RestError;

/// The query parameter that selects this behavior.
pub(super) const FLAG: &str = "verbatim";

pub(super) async fn import(name: &str, call: &RequestContext) -> Result<JsonResponse, RestError> {
    let (SchemaBody { id, version, .. }, schema) = SchemaBody::parse(call)?;
    if id.is_none() {
        return Err(RestError::plain(422, "A verbatim import requires an ID"));
    }
    let subject = call.subject(name);
    let text = schema.schema.clone();
    let schema = SchemaRequest { normalize: Some(false), ..schema };
    let request = Request::Register { subject: subject.clone(), schema, id, version };
    let response = call.change(move |registry| {
        let (response, mut entries) = registry.decide_change(request)?;
        entries.retain(|entry| !entry.is_end());
        for entry in &mut entries {
            // The text of an existing ID never changes.
            if let Entry::Subjects(Record::Schema { subject, value: Some(value), .. }) = entry
                && registry.schema(&subject.context, value.id).is_err()
            {
                value.content.schema.clone_from(&text);
            }
        }
        Ok((response, entries))
    });
    registered(call, &subject, &response.await?, None)
}
