//! Opens the change stream.
//!
//! In an update event, the path `a.b` can mean a nested field or a field with a dot in its name. The
//! server tells them apart in `disambiguatedPaths`, but only in expanded events. The source therefore
//! requests expanded events, and removes everything else that they add before the user's pipeline
//! runs. Events about ordinary field names are the same as without the request.

use super::config::SourceConfig;
use crate::bson::Document;
use crate::client::{Connection, Cursor, MongoError};

/// The stages that turn expanded events into ordinary events.
pub const REDUCING_STAGES: [&str; 3] = [
    // A drop without a UUID is that of a view, which is not an ordinary event.
    "{$match: {$or: [
        {operationType: {$in: [
            'insert', 'update', 'replace', 'delete', 'rename', 'dropDatabase', 'invalidate']}},
        {operationType: 'drop', collectionUUID: {$exists: true}}]}}",
    "{$unset: ['collectionUUID', 'commitTimestamp', 'operationDescription']}",
    "{$set: {updateDescription: {$cond: {
        if: {$anyElementTrue: {$map: {
            input: {$objectToArray: {$ifNull: ['$updateDescription.disambiguatedPaths', {}]}},
            as: 'path',
            in: {$anyElementTrue: {$map: {
                input: '$$path.v',
                in: {$regexMatch: {input: {$toString: '$$this'}, regex: '[.]|^[$]'}}}}}}}},
        then: '$updateDescription',
        else: {$ifNull: [
            {$unsetField: {field: 'disambiguatedPaths', input: '$updateDescription'}}, '$$REMOVE']}}}}}",
];

/// Opens the change stream after a resume token.
///
/// # Errors
/// Fails if the connection is lost or the server rejects the stream.
pub async fn open(
    connection: &mut Connection,
    config: &SourceConfig,
    token: Option<&Document>,
) -> Result<Cursor, MongoError> {
    if config.has_ambiguous_paths() {
        let (database, command) = config.watch(token, true);
        match Cursor::open(connection, database, command).await {
            // Servers before 6.0 and the strict Stable API have no expanded events. An error with
            // any other cause occurs again below.
            Err(MongoError { code: 1.., error }) if !error.is_retriable() => {
                tracing::info!(%error, "opening the change stream without expanded events");
            }
            opened => return opened,
        }
    }
    let (database, command) = config.watch(token, false);
    Cursor::open(connection, database, command).await
}
