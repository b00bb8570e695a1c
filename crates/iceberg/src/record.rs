//! Input records, and the settings that control how they become rows.

/// A table's source topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The topic ID in Kafka's string form.
    pub topic_id: String,
    pub mode: Mode,
    pub write_mode: WriteMode,
}

/// `ottla.iceberg.mode`, unless it is `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Stores the raw value bytes in the `value` column.
    Raw,
    /// Decodes the value with its registry schema, and stores each field in a column.
    Schema,
}

/// `ottla.iceberg.write.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// Each record is a row.
    Append,
    /// A record replaces the row with the same key, and a tombstone deletes it.
    Upsert,
    /// Like `Upsert`, but the row is the `after` field of a Debezium envelope. Requires
    /// [`Mode::Schema`].
    Debezium,
}

/// A record from the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    pub partition: i32,
    pub offset: i64,
    /// Negative if the record has no timestamp.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// Header keys and values.
    pub headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}
