//! Appends batches to topics that have schema validation enabled.
//!
//! The validator runs after the log has checked a batch's checksum and size, and before the batch
//! gets its offsets. If a schema is not cached, the append is abandoned and repeated after the
//! lookup. The connection handles no other request in the meantime, so its batches keep their
//! order. No lock is held while waiting, so a registry that stores its schemas in this broker can
//! still read and write them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_log::{AppendInfo, AppendRejection, RecordError};
use ottla_replicas::{AppendOptions, Counters, Partition, PartitionAppendError};
use ottla_wire::ErrorCode;
use ottla_wire::records::Batch;

use crate::broker::Broker;
use crate::request::RequestContext;
use crate::schema_validation::{NO_REGISTRY, RequestValidator, ValidatedTopic, Verdict};

/// The error while a schema cannot be looked up. All clients retry after it, and know that the
/// batch was not appended. Kafka uses it in the same way for an unavailable transaction
/// coordinator.
const UNAVAILABLE: ErrorCode = ErrorCode::NotEnoughReplicas;

/// The schema validation of one produce request.
pub(super) struct SchemaCheck<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    timeout_ms: i32,
    /// Created for the first batch of a validated topic.
    validator: Option<Box<dyn RequestValidator + 'a>>,
}

impl<'a> SchemaCheck<'a> {
    pub(super) fn new(broker: &'a Broker, context: &'a RequestContext, timeout_ms: i32) -> Self {
        Self { broker, context, timeout_ms, validator: None }
    }

    /// Returns the topic if this request's batches for it must be validated.
    pub(super) fn validated_topic(&self, name: &str) -> Option<Arc<ValidatedTopic>> {
        let topic = self.broker.schema_validation.topic(name)?;
        // Dead-letter records are copies. They are not validated if their source has the same
        // leader, so they must not be validated when another broker sends them either.
        let is_dead_letter = topic.accepts_dead_letters && self.context.is_from_broker(self.broker);
        (!is_dead_letter).then_some(topic)
    }

    /// Appends a batch if its records are valid.
    pub(super) async fn append(
        &mut self,
        topic: &ValidatedTopic,
        partition: &Arc<Partition>,
        records: Bytes,
        mut append: AppendOptions,
    ) -> Result<AppendInfo, PartitionAppendError> {
        loop {
            let mut verdict = None;
            let outcome = partition.append_checked(records.clone(), append, &mut || {
                let found = self.check(topic, partition.topic(), &records);
                to_result(verdict.insert(found))
            });
            let counts = &topic.counts;
            let mut failure = match outcome {
                Ok(appended) => {
                    Counters::add(&counts.valid, u64::from(!appended.duplicate));
                    return Ok(appended);
                }
                Err(failure) => failure,
            };
            // Other errors, such as a lost leadership, take precedence over the verdict.
            match (verdict, failure.code, &mut self.validator) {
                (Some(Verdict::NeedsLookup), UNAVAILABLE, Some(validator)) => {
                    validator.look_up().await;
                    append.now_ms = self.broker.clock.now_ms();
                    continue;
                }
                (Some(Verdict::Unavailable(_)), UNAVAILABLE, _) => {
                    Counters::add(&counts.unavailable, 1);
                    failure.includes_message = true;
                }
                (Some(Verdict::Invalid(errors)), ErrorCode::InvalidRecord, _) => {
                    counts.add_rejection(partition.index(), &errors, append.now_ms);
                }
                _ => {}
            }
            return Err(failure);
        }
    }

    fn check(&mut self, topic: &ValidatedTopic, name: &str, records: &Bytes) -> Verdict {
        let invalid = |message| Verdict::Invalid(vec![RecordError { batch_index: 0, message }]);
        let Some(validator) = self.broker.schema_validation.validator() else {
            return invalid(NO_REGISTRY.to_owned());
        };
        let timeout = Duration::from_millis(u64::try_from(self.timeout_ms).unwrap_or(0));
        let validator = self.validator.get_or_insert_with(|| validator.begin(timeout));
        match Batch::first(records) {
            Ok(batch) => validator.check(name, topic.rules, &batch),
            Err(error) => invalid(error.to_string()),
        }
    }
}

fn to_result(verdict: &Verdict) -> Result<(), AppendRejection> {
    let (code, message, record_errors) = match verdict {
        Verdict::Valid => return Ok(()),
        Verdict::Invalid(errors) => {
            let first = errors.first().expect("an invalid batch has an invalid record");
            let message = format!(
                "Record {} of the batch failed schema validation: {}",
                first.batch_index, first.message
            );
            (ErrorCode::InvalidRecord, message, errors.clone())
        }
        Verdict::NeedsLookup => (UNAVAILABLE, String::new(), Vec::new()),
        Verdict::Unavailable(reason) => {
            (UNAVAILABLE, format!("Unable to validate the records' schemas: {reason}"), Vec::new())
        }
    };
    Err(AppendRejection { code, message, record_errors })
}
