//! Cursors, which return results in batches. The server closes an idle cursor after ten minutes.

use super::{Connection, MongoError};
use crate::bson::{Bson, Document};

/// A server-side cursor and its latest batch.
pub struct Cursor {
    pub batch: Vec<Document>,
    /// The change stream position after the batch.
    pub resume_token: Option<Document>,
    id: i64,
    /// `DATABASE.COLLECTION`.
    namespace: String,
}

impl Cursor {
    /// Runs a command that opens a cursor.
    ///
    /// # Errors
    /// The connection is lost, or the server rejects the command.
    pub async fn open(
        connection: &mut Connection,
        database: &str,
        command: Document,
    ) -> Result<Cursor, MongoError> {
        let reply = connection.run(database, command).await?;
        Ok(Cursor::from_reply(reply).ok_or_else(|| connection.malformed())?)
    }

    /// True if there are no more batches.
    pub fn is_exhausted(&self) -> bool {
        self.id == 0
    }

    /// Fetches the next batch. `options` holds additional fields for `getMore`.
    ///
    /// # Errors
    /// The same as for [`open`](Self::open).
    pub async fn next(
        &self,
        connection: &mut Connection,
        options: Document,
    ) -> Result<Cursor, MongoError> {
        let (database, collection) = self.names();
        let mut command = Document::from_field("getMore", self.id).with("collection", collection);
        command.0.extend(options.0);
        Cursor::open(connection, database, command).await
    }

    /// Closes the cursor on the server.
    ///
    /// # Errors
    /// The same as for [`open`](Self::open).
    pub async fn close(self, connection: &mut Connection) -> Result<(), MongoError> {
        let (database, collection) = self.names();
        let ids = Bson::Array(vec![self.id.into()]);
        let command = Document::from_field("killCursors", collection).with("cursors", ids);
        connection.run(database, command).await.map(drop)
    }

    fn names(&self) -> (&str, &str) {
        self.namespace.split_once('.').unwrap_or_default()
    }

    fn from_reply(mut reply: Document) -> Option<Cursor> {
        let Bson::Document(mut cursor) = reply.remove("cursor")? else { return None };
        let mut batch = cursor.remove("firstBatch").or_else(|| cursor.remove("nextBatch"))?;
        Some(Cursor {
            batch: batch.documents_mut().map(std::mem::take).collect(),
            resume_token: cursor.document("postBatchResumeToken").cloned(),
            id: cursor.number("id")?,
            namespace: cursor.text("ns")?.to_owned(),
        })
    }
}
