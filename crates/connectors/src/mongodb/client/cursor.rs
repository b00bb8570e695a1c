//! Results in batches. The server ends a cursor that is left open after ten minutes.

use super::{Connection, MongoError};
use crate::mongodb::bson::{Bson, Document};

/// A cursor of the server, with its latest batch.
pub struct Cursor {
    pub batch: Vec<Document>,
    /// Place of a change stream behind the batch.
    pub resume_token: Option<Document>,
    id: i64,
    /// `DATABASE.COLLECTION`.
    namespace: String,
}

impl Cursor {
    /// Runs a command that opens a cursor.
    ///
    /// # Errors
    /// The connection is lost, or the server refuses the command.
    pub async fn open(
        connection: &mut Connection,
        database: &str,
        command: Document,
    ) -> Result<Cursor, MongoError> {
        let reply = connection.run(database, command).await?;
        Ok(Cursor::of(reply).ok_or_else(|| connection.malformed())?)
    }

    /// True if no batch follows.
    pub fn is_exhausted(&self) -> bool {
        self.id == 0
    }

    /// The cursor with its next batch. `options` are further fields of `getMore`.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn next(
        &self,
        connection: &mut Connection,
        options: Document,
    ) -> Result<Cursor, MongoError> {
        let (database, collection) = self.names();
        let mut command = Document::of("getMore", self.id).with("collection", collection);
        command.0.extend(options.0);
        Cursor::open(connection, database, command).await
    }

    /// Ends the cursor.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn close(self, connection: &mut Connection) -> Result<(), MongoError> {
        let (database, collection) = self.names();
        let ids = Bson::Array(vec![self.id.into()]);
        let command = Document::of("killCursors", collection).with("cursors", ids);
        connection.run(database, command).await.map(drop)
    }

    fn names(&self) -> (&str, &str) {
        self.namespace.split_once('.').unwrap_or_default()
    }

    fn of(mut reply: Document) -> Option<Cursor> {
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
