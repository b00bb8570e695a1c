//! Tests for Produce to validated topics, with a validator that judges records by their values.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::config::schema_validation::ValidationRules;
use ottla_wire::ErrorCode;
use ottla_wire::messages::produce_response::PartitionProduceResponse;
use ottla_wire::records::Batch;

use super::data_tests::{only_partition, produce, produce_request, response};
use super::order_tests::Client;
use crate::fixture::{Fixture, batch, config, metrics};
use crate::schema_validation::{RecordError, RequestValidator, SchemaValidator, Verdict};

const VALIDATION: &str = "confluent.value.schema.validation";

/// Rejects the value `bad`, and needs a lookup for the value `new`.
#[derive(Default)]
struct FakeValidator {
    is_unavailable: AtomicBool,
    rejects_all: AtomicBool,
}

struct FakeRequest<'a> {
    validator: &'a FakeValidator,
    has_looked_up: bool,
}

impl SchemaValidator for FakeValidator {
    fn begin(&self, _: Duration) -> Box<dyn RequestValidator + '_> {
        Box::new(FakeRequest { validator: self, has_looked_up: false })
    }

    fn clear(&self) {}

    fn write_metrics(&self, _: &mut MetricsWriter<'_>) -> fmt::Result {
        Ok(())
    }
}

#[async_trait]
impl RequestValidator for FakeRequest<'_> {
    fn check(&mut self, _: &str, _: ValidationRules, batch: &Batch) -> Verdict {
        for (batch_index, record) in (0..).zip(batch.reader().expect("a readable batch")) {
            let value = record.expect("a readable record").value.unwrap_or_default();
            if value == "bad" || self.validator.rejects_all.load(Ordering::Relaxed) {
                let message = "it is bad".to_owned();
                return Verdict::Invalid(vec![RecordError { batch_index, message }]);
            }
            if value == "new" && !self.has_looked_up {
                return Verdict::NeedsLookup;
            }
            if value == "new" && self.validator.is_unavailable.load(Ordering::Relaxed) {
                return Verdict::Unavailable("the registry is down".to_owned());
            }
        }
        Verdict::Valid
    }

    async fn look_up(&mut self) {
        tokio::task::yield_now().await;
        self.has_looked_up = true;
    }
}

fn validating() -> (Fixture, Arc<FakeValidator>) {
    let mut fixture = Fixture::new();
    let validator = Arc::new(FakeValidator::default());
    fixture.broker.schema_validation.install(validator.clone());
    fixture.create("a", 1, &[(VALIDATION, "true")]);
    (fixture, validator)
}

async fn send(fixture: &Fixture, topic: &str, records: Bytes) -> PartitionProduceResponse {
    let request = produce_request(topic, 0, -1, Some(records));
    only_partition(&response(produce(fixture, 12, request).await)).clone()
}

#[tokio::test(start_paused = true)]
async fn invalid_record_rejects_its_batch_until_validation_is_disabled() {
    let (mut fixture, _) = validating();
    let rejected = send(&fixture, "a", batch(&["good", "bad"])).await;
    assert_eq!(rejected.error_code, ErrorCode::InvalidRecord.code());
    let [error] = &rejected.record_errors[..] else { panic!("{rejected:?}") };
    assert_eq!(error.batch_index, 1);
    assert_eq!(error.batch_index_error_message.as_deref(), Some("it is bad"));
    assert_eq!(send(&fixture, "a", batch(&["new"])).await.base_offset, 0);
    let page = metrics(&fixture).await;
    for result in ["valid", "invalid"] {
        let line = format!("validation_batches_total{{topic=\"a\",result=\"{result}\"}} 1");
        assert!(page.contains(&line), "{line}");
    }

    fixture.apply([config("a", VALIDATION, None)]);
    assert_eq!(send(&fixture, "a", batch(&["bad"])).await.base_offset, 1);
    assert!(!metrics(&fixture).await.contains("schema_validation"));
}

#[tokio::test(start_paused = true)]
async fn corrupt_batch_is_reported_as_corrupt_and_not_as_invalid() {
    let (fixture, _) = validating();
    let mut bytes = batch(&["bad"]).to_vec();
    bytes[17] ^= 1;
    assert_eq!(
        send(&fixture, "a", bytes.into()).await.error_code,
        ErrorCode::CorruptMessage.code()
    );
}

#[tokio::test(start_paused = true)]
async fn retry_of_an_appended_batch_succeeds_whatever_the_verdict() {
    let (fixture, validator) = validating();
    let client = Client::connect();
    assert_eq!(client.send(&fixture, 0, "new").await, Ok(0));
    validator.is_unavailable.store(true, Ordering::Relaxed);
    assert_eq!(client.send(&fixture, 0, "new").await, Ok(0));
    validator.rejects_all.store(true, Ordering::Relaxed);
    assert_eq!(client.send(&fixture, 0, "new").await, Ok(0));
    assert_eq!(client.send(&fixture, 1, "new").await, Err(ErrorCode::InvalidRecord));
}

#[tokio::test(start_paused = true)]
async fn later_batches_wait_for_a_batch_that_is_deferred_during_an_outage() {
    let (fixture, validator) = validating();
    let client = Client::connect();
    // The log has no state for the producer in the first round.
    for first in [0, 2] {
        validator.is_unavailable.store(true, Ordering::Relaxed);
        for (sequence, value) in [(first, "new"), (first + 1, "good")] {
            let sent = client.send(&fixture, sequence, value).await;
            assert_eq!(sent, Err(ErrorCode::NotEnoughReplicas));
        }
        validator.is_unavailable.store(false, Ordering::Relaxed);
        assert_eq!(client.send(&fixture, first, "new").await, Ok(first.into()));
        assert_eq!(client.send(&fixture, first + 1, "good").await, Ok(i64::from(first) + 1));
    }

    // An invalid batch does not release the batches after it.
    validator.is_unavailable.store(true, Ordering::Relaxed);
    assert_eq!(client.send(&fixture, 4, "new").await, Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(client.send(&fixture, 5, "bad").await, Err(ErrorCode::InvalidRecord));
    assert_eq!(client.send(&fixture, 6, "good").await, Err(ErrorCode::NotEnoughReplicas));

    // After a final rejection, the producer must learn that its sequence has a gap.
    assert_eq!(client.send(&fixture, 4, "new").await, Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(client.send(&fixture, 4, "bad").await, Err(ErrorCode::InvalidRecord));
    let after_gap = client.send(&fixture, 5, "good").await;
    assert_eq!(after_gap, Err(ErrorCode::OutOfOrderSequenceNumber));
}

#[tokio::test(start_paused = true)]
async fn broker_without_a_registry_rejects_records_and_reports_the_topic() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[(VALIDATION, "true")]);
    let message = send(&fixture, "a", batch(&["good"])).await.error_message.unwrap_or_default();
    assert!(message.contains("set confluent.schema.registry.url"), "{message}");
    let failing = fixture.broker.replicas.jobs().failing();
    assert_eq!(failing[0].kind.name, "schema-validation-setup");
    assert_eq!(failing[0].subjects, ["a"]);

    // A new topic with the same name does not inherit the setting.
    fixture.delete(id);
    fixture.create("a", 1, &[]);
    assert_eq!(send(&fixture, "a", batch(&["good"])).await.error_code, 0);
    assert_eq!(fixture.broker.replicas.jobs().failing(), []);
}
