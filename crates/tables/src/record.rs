//! Records of a topic, and the settings that say how they become rows.

/// The topic that a table is written from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// As Kafka prints it.
    pub topic_id: String,
    pub mode: Mode,
    pub write_mode: WriteMode,
}

/// `ottla.iceberg.mode`, unless it is `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The value's bytes are the column `value`.
    Raw,
    /// The value's fields are columns, by the schema that it names.
    Schema,
}

/// `ottla.iceberg.write.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// Each record is a row.
    Append,
    /// A record replaces the row of its key, and a tombstone deletes it.
    Upsert,
    /// As `Upsert`, with `after` of Debezium's envelope as the row. Needs [`Mode::Schema`].
    Debezium,
}

/// A record of the topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    pub partition: i32,
    pub offset: i64,
    /// Negative if it has none.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// Keys and values.
    pub headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}
