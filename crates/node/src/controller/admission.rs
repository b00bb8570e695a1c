//! Decides whether the metadata log has room for the records of a request. Performs no I/O.
//!
//! Only what clients add to the metadata is limited. Deletions, elections and the registration of
//! brokers are always admitted.

use ottla_metadata::MetadataVersion;
use ottla_wire::ErrorCode;
use ottla_wire::messages::MetadataRecord;

use crate::metadata_log::log::APPEND_BYTES_MAX;

/// Maximum size of a record in a batch, apart from its value.
const RECORD_OVERHEAD_BYTES: usize = 16;

/// # Errors
/// Returns `KAFKA_STORAGE_ERROR` if the records would use up the space that is needed to free a
/// full volume, and `POLICY_VIOLATION` if they do not fit in a batch.
pub(super) fn admit(
    records: &[MetadataRecord],
    level: MetadataVersion,
    is_short_of_space: bool,
) -> Result<(), ErrorCode> {
    if is_short_of_space && records.iter().any(is_addition) {
        tracing::warn!(
            "request rejected: the volume of the metadata log is full; hint: lower the retention \
             of the largest topics, delete topics, or add disk space"
        );
        return Err(ErrorCode::KafkaStorageError);
    }
    let size = |record: &MetadataRecord| {
        let value = record.encode(level.record_version(record));
        RECORD_OVERHEAD_BYTES + value.map_or(0, |value| value.len())
    };
    let is_limited = |record: &&MetadataRecord| {
        is_addition(record) || matches!(record, MetadataRecord::Config(_))
    };
    let bytes: usize = records.iter().filter(is_limited).map(size).sum();
    if bytes > APPEND_BYTES_MAX as usize {
        tracing::warn!(
            bytes,
            "request rejected: its records exceed the size of a metadata batch; hint: split the \
             request"
        );
        return Err(ErrorCode::PolicyViolation);
    }
    Ok(())
}

/// Returns true for a record that adds something which no remedy for a full volume needs.
fn is_addition(record: &MetadataRecord) -> bool {
    matches!(
        record,
        MetadataRecord::Topic(_)
            | MetadataRecord::Partition(_)
            | MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::ClientQuota(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::DelegationToken(_)
    )
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::{ConfigRecord, RemoveTopicRecord, TopicRecord};

    use super::*;

    const LEVEL: MetadataVersion = MetadataVersion::LATEST;

    #[test]
    fn last_of_the_space_is_kept_for_changes_that_free_space() {
        let creation = [MetadataRecord::Topic(TopicRecord::default())];
        assert_eq!(admit(&creation, LEVEL, false), Ok(()));
        assert_eq!(admit(&creation, LEVEL, true), Err(ErrorCode::KafkaStorageError));
        let remedies = [
            MetadataRecord::Config(ConfigRecord::default()),
            MetadataRecord::RemoveTopic(RemoveTopicRecord::default()),
        ];
        assert_eq!(admit(&remedies, LEVEL, true), Ok(()));
    }

    #[test]
    fn few_large_records_can_exceed_a_batch() {
        let large = ConfigRecord { value: Some("x".repeat(30_000)), ..ConfigRecord::default() };
        let records = vec![MetadataRecord::Config(large); 300];
        assert_eq!(admit(&records[..270], LEVEL, false), Ok(()));
        assert_eq!(admit(&records, LEVEL, false), Err(ErrorCode::PolicyViolation));
    }
}
