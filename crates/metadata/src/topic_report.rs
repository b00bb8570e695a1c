//! Ottla's response extensions for a topic's schema validation, Iceberg table and protection
//! (`docs/adr/0009`).

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};

/// One broker's figures for a topic, in its DescribeConfigs result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicReport {
    pub validation: ValidationReport,
    pub table: TableReport,
}

/// The numbers of produced batches by validation result, since the broker started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidationReport {
    pub valid: u64,
    pub invalid: u64,
    /// Batches that producers had to retry because a schema could not be looked up.
    pub unavailable: u64,
    pub last_rejection: Option<Rejection>,
}

/// A batch that failed schema validation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rejection {
    pub at_ms: i64,
    pub partition: i32,
    /// `None` for a client that may not read the topic, because the reason can quote the record.
    pub reason: Option<String>,
}

/// The state of an Iceberg table, for the partitions that the broker leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableReport {
    /// `NAMESPACE.TABLE`, once a writer has published it.
    pub name: Option<String>,
    /// The number of partitions that the figures cover.
    pub partitions: u64,
    pub lag_offsets: u64,
    pub lag_seconds: u64,
    pub bad_records: u64,
    pub gaps: u64,
}

/// The topics of a ListPartitionReassignments request that cannot be deleted. Only the active
/// controller knows them, because the rule can be in its configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtectedTopics(pub Vec<String>);

impl TopicReport {
    /// Adds another broker's figures.
    pub fn merge(&mut self, other: Self) {
        let Self { validation, table } = self;
        validation.valid += other.validation.valid;
        validation.invalid += other.validation.invalid;
        validation.unavailable += other.validation.unavailable;
        let rejections = [validation.last_rejection.take(), other.validation.last_rejection];
        validation.last_rejection = rejections.into_iter().flatten().max_by_key(|last| last.at_ms);
        table.name = table.name.take().or(other.table.name);
        table.partitions += other.table.partitions;
        table.lag_offsets += other.table.lag_offsets;
        table.lag_seconds = table.lag_seconds.max(other.table.lag_seconds);
        table.bad_records += other.table.bad_records;
        table.gaps += other.table.gaps;
    }
}

impl Addition for TopicReport {
    const TAG: u32 = 0x4f88;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        let Self { validation, table } = self;
        for count in [validation.valid, validation.invalid, validation.unavailable] {
            writer.i64(count.cast_signed());
        }
        writer.bool(validation.last_rejection.is_some());
        if let Some(rejection) = &validation.last_rejection {
            writer.i64(rejection.at_ms);
            writer.i32(rejection.partition);
            writer.nullable_string(true, rejection.reason.as_deref())?;
        }
        writer.nullable_string(true, table.name.as_deref())?;
        for count in
            [table.partitions, table.lag_offsets, table.lag_seconds, table.bad_records, table.gaps]
        {
            writer.i64(count.cast_signed());
        }
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut validation = ValidationReport {
            valid: reader.i64()?.cast_unsigned(),
            invalid: reader.i64()?.cast_unsigned(),
            unavailable: reader.i64()?.cast_unsigned(),
            last_rejection: None,
        };
        if reader.bool()? {
            validation.last_rejection = Some(Rejection {
                at_ms: reader.i64()?,
                partition: reader.i32()?,
                reason: reader.nullable_string(true)?,
            });
        }
        let table = TableReport {
            name: reader.nullable_string(true)?,
            partitions: reader.i64()?.cast_unsigned(),
            lag_offsets: reader.i64()?.cast_unsigned(),
            lag_seconds: reader.i64()?.cast_unsigned(),
            bad_records: reader.i64()?.cast_unsigned(),
            gaps: reader.i64()?.cast_unsigned(),
        };
        Ok(Self { validation, table })
    }
}

impl Addition for ProtectedTopics {
    const TAG: u32 = 0x4f89;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.array(true, &self.0, |writer, topic| writer.string(true, topic))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array(true, 1, |reader| reader.string(true)).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(factor: u64, lag_seconds: u64, at_ms: i64) -> TopicReport {
        let [valid, invalid, unavailable, partitions, lag_offsets, bad_records, gaps] =
            [1, 2, 3, 4, 5, 6, 7].map(|count| count * factor);
        let last_rejection = Some(Rejection { at_ms, partition: 8, reason: Some("r".to_owned()) });
        let name = Some("topics.t".to_owned());
        TopicReport {
            validation: ValidationReport { valid, invalid, unavailable, last_rejection },
            table: TableReport { name, partitions, lag_offsets, lag_seconds, bad_records, gaps },
        }
    }

    #[test]
    fn encoded_reports_add_up_and_keep_the_latest_rejection_and_the_longest_wait() {
        let mut sum = TopicReport::default();
        for part in [report(1, 9, 200), report(2, 30, 100), TopicReport::default()] {
            sum.merge(TopicReport::find(&[part.field().unwrap()]).unwrap().unwrap());
        }
        assert_eq!(sum, report(3, 30, 200));
    }
}
