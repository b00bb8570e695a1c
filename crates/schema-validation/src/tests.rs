//! Tests for the whole validator, with a registry in memory and a paused clock.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_broker::schema_validation::{SchemaValidator as _, Verdict};
use ottla_clock::ManualClock;
use ottla_metadata::config::schema_validation::SubjectNameStrategy::{
    self, RecordName, TopicName, TopicRecordName,
};
use ottla_metadata::config::schema_validation::{ValidationMode, ValidationRules};
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::SchemaType;
use ottla_supervision::JobMonitor;
use ottla_wire::records::{
    Batch, BatchBuilder, BatchOptions, Compression, CompressionType, HeaderView,
};
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio::task::yield_now;
use tokio::time::{Instant, advance};

use crate::{SchemaSource, SchemaText, SourceError, Validator};

const TTL: Duration = Duration::from_secs(30);

/// The schemas with the IDs 1 to 5.
const SCHEMAS: [(SchemaType, &str); 5] = [
    (
        SchemaType::Avro,
        r#"{"type":"record","name":"a.Order","fields":[{"name":"n","type":"int"}]}"#,
    ),
    (
        SchemaType::Protobuf,
        r#"syntax = "proto3"; package p; message A {} message B { string s = 1; }"#,
    ),
    (SchemaType::Json, r#"{"title":"Note","type":"object"}"#),
    (SchemaType::Json, r#"{"type":"object"}"#),
    // Each level of nested arrays doubles the steps.
    (
        SchemaType::Json,
        r##"{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}],"maxItems":1}"##,
    ),
];

#[derive(Default)]
struct FakeRegistry {
    state: Mutex<RegistryState>,
    /// Responses are held back while this is locked for writing.
    responses: RwLock<()>,
}

#[derive(Default)]
struct RegistryState {
    registrations: BTreeSet<(String, SchemaId)>,
    is_down: bool,
    requests: usize,
}

impl FakeRegistry {
    async fn respond<T>(&self, read: impl FnOnce(&RegistryState) -> T) -> Result<T, SourceError> {
        let response = {
            let mut state = self.state.lock();
            state.requests += 1;
            (!state.is_down).then(|| read(&state))
        };
        let _released = self.responses.read().await;
        response.ok_or_else(|| SourceError::Unavailable("connection refused".to_owned()))
    }
}

#[async_trait]
impl SchemaSource for FakeRegistry {
    async fn is_registered(&self, id: SchemaId, subject: &str) -> Result<bool, SourceError> {
        self.respond(|state| state.registrations.contains(&(subject.to_owned(), id))).await
    }

    async fn schema(&self, id: SchemaId, _: &str) -> Result<SchemaText, SourceError> {
        let found = (1..).zip(SCHEMAS).find(|(known, _)| SchemaId::Id(*known) == id);
        let (_, (schema_type, text)) =
            self.respond(|_| found).await?.ok_or(SourceError::UnknownId)?;
        let text = text.to_owned();
        Ok(SchemaText { schema_type, text, dependencies: Vec::new(), has_encoding_rules: false })
    }
}

struct Fixture {
    registry: Arc<FakeRegistry>,
    validator: Validator,
    clock: Arc<ManualClock>,
    jobs: JobMonitor,
}

impl Fixture {
    fn new() -> Self {
        let registry = Arc::new(FakeRegistry::default());
        let clock = Arc::new(ManualClock::new(0));
        let jobs = JobMonitor::new(clock.clone());
        Self { validator: Validator::new(registry.clone(), TTL, &jobs), registry, clock, jobs }
    }

    fn register(&self, subject: &str, id: i32) {
        self.registry.state.lock().registrations.insert((subject.to_owned(), SchemaId::Id(id)));
    }

    fn requests(&self) -> usize {
        self.registry.state.lock().requests
    }

    /// Validates a batch as the broker does.
    async fn judge(&self, topic: &str, rules: ValidationRules, batch: &Batch) -> Verdict {
        let mut request = self.validator.begin(Duration::from_secs(30));
        loop {
            match request.check(topic, rules, batch) {
                Verdict::NeedsLookup => request.look_up().await,
                verdict => return verdict,
            }
        }
    }

    /// Validates the ID of one value for the topic `t`.
    async fn judge_id(&self, id: i32) -> Verdict {
        self.judge("t", rules(TopicName, ValidationMode::Id), &batch(&[framed(id, &[])])).await
    }

    /// Advances the time, and lets background tasks run.
    async fn pass(&self, duration: Duration) {
        self.clock.advance(duration);
        advance(duration).await;
        for _ in 0..10 {
            yield_now().await;
        }
    }
}

fn rules(value: SubjectNameStrategy, mode: ValidationMode) -> ValidationRules {
    ValidationRules { key: None, value: Some(value), mode }
}

fn framed(id: i32, data: &[u8]) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), data].concat()
}

fn batch(values: &[Vec<u8>]) -> Batch {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        builder.append(0, None, Some(value), &[]).unwrap();
    }
    Batch::first(&builder.build().unwrap().freeze()).unwrap()
}

/// Returns each invalid record as its index and its reason.
#[track_caller]
fn errors(verdict: Verdict) -> Vec<String> {
    match verdict {
        Verdict::Valid => Vec::new(),
        Verdict::Invalid(errors) => {
            errors.iter().map(|error| format!("{}: {}", error.batch_index, error.message)).collect()
        }
        other => panic!("expected a final verdict, got {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn keys_values_and_headers_are_checked_with_every_codec() {
    let fixture = Fixture::new();
    fixture.register("t-key", 3);
    fixture.register("t-value", 1);
    let id = framed(1, &[]);
    let header = |value| HeaderView { key: b"__value_schema_id", value: Some(value) };
    let rules =
        ValidationRules { key: Some(TopicName), ..rules(TopicName, ValidationMode::Content) };
    for codec in CompressionType::ALL {
        let options = BatchOptions { compression: Compression::new(codec), ..Default::default() };
        let mut builder = BatchBuilder::new(options.clone());
        builder.append(0, None, None, &[]).unwrap();
        builder.append(0, Some(&framed(3, b"{}")), Some(&framed(1, &[2])), &[]).unwrap();
        builder.append(0, None, Some(&[2]), &[header(b"old"), header(&id)]).unwrap();
        builder.append(0, None, Some(br#"{"n":1}"#), &[]).unwrap();
        builder.append(0, Some(b""), None, &[]).unwrap();
        builder.append(0, None, Some(&id), &[header(b"7")]).unwrap();
        let batch = Batch::first(&builder.build().unwrap().freeze()).unwrap();
        let found = errors(fixture.judge("t", rules, &batch).await);
        let expected = [
            "3: the value looks like plain JSON: it has no schema ID",
            "4: the key has no schema ID",
            "5: the value has a __value_schema_id header that is not a schema ID",
        ];
        assert_eq!(found.len(), expected.len(), "{found:?}");
        assert!(found.iter().zip(expected).all(|(found, start)| found.starts_with(start)));

        let mut builder = BatchBuilder::new(options);
        builder.append(0, Some(&framed(3, b"{}")), Some(&[2]), &[header(&id)]).unwrap();
        builder.append(0, None, Some(&framed(1, &[2, 2])), &[]).unwrap();
        let batch = Batch::first(&builder.build().unwrap().freeze()).unwrap();
        let expected = ["1: the value is not valid for schema ID 1: bytes are left over (1)"];
        assert_eq!(errors(fixture.judge("t", rules, &batch).await), expected);
        let by_id = ValidationRules { mode: ValidationMode::Id, ..rules };
        assert_eq!(fixture.judge("t", by_id, &batch).await, Verdict::Valid);
    }
}

#[tokio::test(start_paused = true)]
async fn record_strategies_use_the_name_of_each_records_type() {
    for (strategy, prefix) in [(RecordName, ""), (TopicRecordName, "t-")] {
        let fixture = Fixture::new();
        for (name, id) in [("a.Order", 1), ("p.B", 2), ("Note", 3)] {
            fixture.register(&format!("{prefix}{name}"), id);
        }
        let rules = rules(strategy, ValidationMode::Id);
        let valid = [framed(1, &[]), framed(2, &[2, 2]), framed(3, &[])];
        assert_eq!(fixture.judge("t", rules, &batch(&valid)).await, Verdict::Valid);
        for (value, reason) in [
            (framed(2, &[0]), format!("is not registered under subject {prefix}p.A")),
            (framed(2, &[2, 4]), "is not followed by the indexes of a message".to_owned()),
            (framed(4, &[]), "has no record name or title".to_owned()),
            (framed(6, &[]), "does not exist".to_owned()),
        ] {
            let found = errors(fixture.judge("t", rules, &batch(&[valid[1].clone(), value])).await);
            assert!(found[0].starts_with("1: ") && found[0].contains(&reason), "{found:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn schema_passes_as_soon_as_it_is_registered_even_while_an_older_lookup_is_running() {
    let fixture = Fixture::new();
    assert!(matches!(fixture.judge_id(1).await, Verdict::Invalid(_)));
    let held = fixture.registry.responses.write().await;
    let later = async {
        fixture.pass(Duration::ZERO).await;
        fixture.pass(Duration::from_millis(1)).await;
        assert_eq!(fixture.requests(), 2);
        fixture.register("t-value", 1);
        let release = async {
            fixture.pass(Duration::from_millis(1)).await;
            drop(held);
        };
        tokio::join!(biased; fixture.judge_id(1), release).0
    };
    let (earlier, later) = tokio::join!(biased; fixture.judge_id(1), later);
    assert!(matches!(earlier, Verdict::Invalid(_)));
    assert_eq!(later, Verdict::Valid);
}

#[tokio::test(start_paused = true)]
async fn unknown_ids_are_looked_up_at_a_bounded_rate_that_leaves_room_for_other_topics() {
    let fixture = Fixture::new();
    let started_at = Instant::now();
    for round in 0..500 {
        let garbage: Vec<_> = (0..200).map(|id| framed(round * 200 + id, &[])).collect();
        let verdict =
            fixture.judge("t", rules(TopicName, ValidationMode::Id), &batch(&garbage)).await;
        assert!(matches!(verdict, Verdict::Invalid(_)), "{verdict:?}");
    }
    assert_eq!(fixture.requests(), 500);
    assert!(started_at.elapsed() > Duration::from_secs(8), "{:?}", started_at.elapsed());

    fixture.register("other-value", 1);
    let started_at = Instant::now();
    let valid = batch(&[framed(1, &[])]);
    let verdict = fixture.judge("other", rules(TopicName, ValidationMode::Id), &valid).await;
    assert_eq!((verdict, started_at.elapsed()), (Verdict::Valid, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn batch_with_many_schemas_is_accepted() {
    let fixture = Fixture::new();
    (0..150).for_each(|id| fixture.register("t-value", id));
    let values: Vec<_> = (0..300).map(|id| framed(id % 150, &[])).collect();
    let verdict = fixture.judge("t", rules(TopicName, ValidationMode::Id), &batch(&values)).await;
    assert_eq!((verdict, fixture.requests()), (Verdict::Valid, 150));
}

#[tokio::test(start_paused = true)]
async fn deleted_subject_is_noticed_within_the_ttl_whether_the_topic_is_busy_or_idle() {
    for (pause, accepted) in [(TTL / 3, 2), (TTL, 0)] {
        let fixture = Fixture::new();
        fixture.register("t-value", 1);
        assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
        fixture.registry.state.lock().registrations.clear();
        for _ in 0..accepted {
            fixture.pass(pause).await;
            assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
        }
        fixture.pass(if accepted == 0 { pause } else { Duration::ZERO }).await;
        assert!(matches!(fixture.judge_id(1).await, Verdict::Invalid(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn cached_ids_outlive_an_outage_which_is_reported_until_it_ends() {
    let fixture = Fixture::new();
    fixture.register("t-value", 1);
    fixture.register("t-value", 2);
    assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
    fixture.registry.state.lock().is_down = true;
    for _ in 0..3 {
        fixture.pass(10 * TTL).await;
        assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
        let verdict = fixture.judge_id(2).await;
        assert!(matches!(&verdict, Verdict::Unavailable(reason) if reason.contains("refused")));
    }
    assert_eq!(fixture.jobs.failing()[0].subjects, ["t-value"]);

    fixture.registry.state.lock().is_down = false;
    fixture.pass(Duration::from_secs(2)).await;
    assert_eq!(fixture.jobs.failing(), []);
    assert_eq!(fixture.judge_id(2).await, Verdict::Valid);
}

#[tokio::test(start_paused = true)]
async fn hung_registry_delays_requests_for_a_bounded_time() {
    let fixture = Fixture::new();
    fixture.register("t-value", 1);
    assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
    let _held = fixture.registry.responses.write().await;
    fixture.pass(2 * TTL).await;
    let started_at = Instant::now();
    assert_eq!(fixture.judge_id(1).await, Verdict::Valid);
    assert!(started_at.elapsed() < Duration::from_secs(2));
    assert!(matches!(fixture.judge_id(2).await, Verdict::Unavailable(_)));
    assert!(started_at.elapsed() < Duration::from_secs(12));
}

#[tokio::test(start_paused = true)]
async fn clearing_ends_the_report_and_the_retries() {
    let fixture = Fixture::new();
    fixture.registry.state.lock().is_down = true;
    assert!(matches!(fixture.judge_id(1).await, Verdict::Unavailable(_)));
    fixture.pass(TTL).await;
    assert_eq!(fixture.jobs.failing().len(), 1);
    fixture.validator.clear();
    let requests = fixture.requests();
    fixture.pass(TTL).await;
    assert_eq!((fixture.jobs.failing().len(), fixture.requests()), (0, requests));
}

#[tokio::test(start_paused = true)]
async fn windowed_key_passes_if_only_the_content_of_values_is_checked() {
    let fixture = Fixture::new();
    fixture.register("t-key", 1);
    fixture.register("t-value", 1);
    let with_window = framed(1, &[2, 0, 0, 0, 0, 0, 0, 0, 0]);
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(0, Some(&with_window), Some(&with_window), &[]).unwrap();
    let batch = Batch::first(&builder.build().unwrap().freeze()).unwrap();
    for (mode, expected) in
        [(ValidationMode::Content, "0: the key"), (ValidationMode::ValueContent, "0: the value")]
    {
        let rules = ValidationRules { key: Some(TopicName), ..rules(TopicName, mode) };
        let found = errors(fixture.judge("t", rules, &batch).await);
        assert!(found[0].starts_with(expected), "{found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn accepted_id_vouches_for_no_other_record_topic_or_field() {
    let fixture = Fixture::new();
    fixture.register("t-value", 1);
    let by_id = rules(TopicName, ValidationMode::Id);
    let valid = framed(1, b"a");
    let with = |key: Option<&[u8]>, value: &[u8], header: Option<&[u8]>| {
        let header = header.map(|id| HeaderView { key: b"__value_schema_id", value: Some(id) });
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(0, None, Some(&valid), &[]).unwrap();
        builder.append(0, key, Some(value), header.as_slice()).unwrap();
        Batch::first(&builder.build().unwrap().freeze()).unwrap()
    };
    let mut request = fixture.validator.begin(Duration::from_secs(30));
    for (topic, rules, batch, invalid_records) in [
        ("t", by_id, with(None, &framed(2, b"a"), None), 1),
        ("t", by_id, with(None, b"\0\0\0", None), 1),
        ("t", by_id, with(None, &valid, Some(&framed(2, &[]))), 1),
        (
            "t",
            ValidationRules { key: Some(TopicName), ..by_id },
            with(Some(&valid), &valid, None),
            1,
        ),
        ("t", rules(RecordName, ValidationMode::Id), with(None, &valid, None), 2),
        ("other", by_id, with(None, &valid, None), 2),
    ] {
        let mut judge = async |topic, rules, batch: &Batch| loop {
            match request.check(topic, rules, batch) {
                Verdict::NeedsLookup => request.look_up().await,
                verdict => break errors(verdict),
            }
        };
        assert_eq!(judge("t", by_id, &with(None, &valid, None)).await, [""; 0]);
        assert_eq!(judge(topic, rules, &batch).await.len(), invalid_records, "{topic} {rules:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn verdict_on_a_record_does_not_depend_on_its_batch() {
    let fixture = Fixture::new();
    fixture.register("t-value", 5);
    let rules = rules(TopicName, ValidationMode::Content);
    let nested = |depth| framed(5, ("[".repeat(depth) + &"]".repeat(depth)).as_bytes());
    // Returns the final verdict, and the number of requests that it took.
    let produce = async |values: &[Vec<u8>]| {
        for requests in 1..10 {
            match fixture.judge("t", rules, &batch(values)).await {
                Verdict::Unavailable(reason) => assert!(reason.contains("a retry continues")),
                verdict => return (errors(verdict), requests),
            }
        }
        panic!("the retries make no progress");
    };
    // Each of these records takes about a million steps.
    let mut values = vec![nested(17); 4];
    assert_eq!(produce(&values).await, (Vec::new(), 1));
    values.resize(20, nested(17));
    assert_eq!(produce(&values).await, (Vec::new(), 3));

    // The progress of one batch says nothing about another batch.
    for index in [0, 19] {
        let mut changed = values.clone();
        changed[index] = framed(5, b"[1,2]");
        let (errors, _) = produce(&changed).await;
        assert!(errors[0].starts_with(&format!("{index}: the value is not valid")), "{errors:?}");
    }
    let (errors, _) = produce(&[nested(2), nested(40), nested(2)]).await;
    assert!(errors[0].starts_with("1: ") && errors[0].contains("too many steps"), "{errors:?}");
}
