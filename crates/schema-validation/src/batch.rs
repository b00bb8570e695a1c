//! Checks the keys and values of a batch, in a single pass and without waiting.

use std::sync::Arc;

use ottla_broker::schema_validation::RecordError;
use ottla_metadata::config::schema_validation::{
    SubjectNameStrategy, ValidationMode, ValidationRules,
};
use ottla_registry::framing::{KEY_HEADER, SchemaId, VALUE_HEADER};
use ottla_wire::records::{Batch, BatchError, RecordView};
use smallvec::SmallVec;

use crate::cache::{Fact, Query, QueryKind};
use crate::content::Steps;
use crate::request::Request;
use crate::schema::Schema;

/// The maximum number of invalid records that are reported per batch.
const ERRORS_MAX: usize = 100;

/// The maximum length of a reason. Names in schemas and records can be arbitrarily long.
const REASON_BYTES_MAX: usize = 1_000;

/// The number of distinct schemas per batch whose answers are remembered.
const MEMO_ENTRIES_MAX: usize = 16;

/// The reason why a key or value is not accepted.
#[derive(Clone)]
pub(crate) enum Problem {
    /// The text continues the phrase "the key" or "the value".
    Invalid(Arc<str>),
    /// The request has noted a query that is not answered yet.
    Undecided,
    /// The request has no steps left.
    Interrupted,
}

impl Problem {
    #[cold]
    pub(crate) fn invalid(reason: String) -> Self {
        Self::Invalid(reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].into())
    }
}

/// The result of a pass over a batch.
#[derive(Default)]
pub(crate) struct Findings {
    /// The first invalid records.
    pub errors: Vec<RecordError>,
    /// The number of leading records that are valid.
    pub valid_records: i32,
    /// True if the pass ended early because the request has no steps left.
    pub is_interrupted: bool,
}

/// Checks a batch whose first `known_valid` records have valid content. Records that cannot be
/// judged yet are noted in `request`.
pub(crate) fn check_records(
    request: &mut Request<'_>,
    topic: &str,
    rules: ValidationRules,
    batch: &Batch,
    known_valid: i32,
) -> Findings {
    let checks_keys = rules.mode == ValidationMode::Content;
    let checks_values = rules.mode != ValidationMode::Id;
    let mut check = BatchCheck {
        key: rules.key.map(|strategy| FieldCheck::new("key", KEY_HEADER, strategy, checks_keys)),
        value: rules
            .value
            .map(|strategy| FieldCheck::new("value", VALUE_HEADER, strategy, checks_values)),
        shared: Shared {
            request,
            topic,
            skips_content: false,
            is_interrupted: false,
            has_expensive_error: false,
        },
        known_valid,
        index: 0,
        findings: Findings::default(),
    };
    if let Err(error) = check.records(batch) {
        let message = format!("the record cannot be read: {error}");
        check.findings.errors.push(RecordError { batch_index: check.index, message });
    }
    check.findings
}

struct BatchCheck<'a, 'r> {
    key: Option<FieldCheck>,
    value: Option<FieldCheck>,
    shared: Shared<'a, 'r>,
    known_valid: i32,
    /// The index of the next record.
    index: i32,
    findings: Findings,
}

/// The state that the checks of keys and values share.
struct Shared<'a, 'r> {
    request: &'a mut Request<'r>,
    topic: &'a str,
    /// True if the content of the current record is known to be valid.
    skips_content: bool,
    /// True if the request had no steps left when the current record began.
    is_interrupted: bool,
    /// True if a key or value has exceeded its own limit on steps.
    has_expensive_error: bool,
}

impl BatchCheck<'_, '_> {
    fn records(&mut self, batch: &Batch) -> Result<(), BatchError> {
        if let Some(records) = batch.view().plain_records()? {
            for record in records {
                if !self.record(&record?) {
                    break;
                }
            }
            return Ok(());
        }
        // The reader holds one chunk or one record at a time, whose size the log has checked.
        let mut reader = batch.reader()?;
        while let Some(record) = reader.next_view() {
            if !self.record(&record?) {
                break;
            }
        }
        Ok(())
    }

    /// Checks a record. Returns false if the remaining records need not be checked.
    #[inline]
    fn record(&mut self, record: &RecordView<'_>) -> bool {
        let batch_index = self.index;
        self.index += 1;
        self.shared.skips_content = batch_index < self.known_valid;
        // The key and the value are validated together, so that a retry never repeats the key.
        self.shared.is_interrupted = self.shared.request.is_exhausted();
        let mut is_accepted = true;
        for (field, data) in [(&mut self.key, record.key), (&mut self.value, record.value)] {
            let (Some(field), Some(data)) = (field, data) else { continue };
            let Err(problem) = field.check(&mut self.shared, record, data) else { continue };
            is_accepted = false;
            match problem {
                Problem::Invalid(reason) => {
                    let message = format!("the {} {reason}", field.name);
                    self.findings.errors.push(RecordError { batch_index, message });
                    break;
                }
                Problem::Undecided => {}
                Problem::Interrupted => {
                    self.findings.is_interrupted = true;
                    return false;
                }
            }
        }
        if is_accepted && self.findings.valid_records == batch_index {
            self.findings.valid_records += 1;
        }
        is_accepted
            || self.findings.errors.len() < ERRORS_MAX
                && !self.shared.request.is_saturated()
                && !self.shared.has_expensive_error
    }
}

/// The check of a batch's keys or of its values.
struct FieldCheck {
    name: &'static str,
    header: &'static str,
    strategy: SubjectNameStrategy,
    checks_content: bool,
    /// Keyed by schema ID and by the index of the record type within the schema.
    registrations: Memo<(SchemaId, usize)>,
    schemas: Memo<SchemaId>,
}

impl FieldCheck {
    fn new(
        name: &'static str,
        header: &'static str,
        strategy: SubjectNameStrategy,
        checks_content: bool,
    ) -> Self {
        Self {
            name,
            header,
            strategy,
            checks_content,
            registrations: Memo::new(),
            schemas: Memo::new(),
        }
    }

    #[inline]
    fn check(
        &mut self,
        shared: &mut Shared<'_, '_>,
        record: &RecordView<'_>,
        data: &[u8],
    ) -> Result<(), Problem> {
        let header = id_header(record, self.header);
        let Some((id, after_id)) = SchemaId::split(header.unwrap_or(data)) else {
            return Err(self.missing_id(header.is_some(), data));
        };
        if self.strategy == SubjectNameStrategy::TopicName {
            self.registrations.get((id, 0), || {
                shared.request.resolve(shared.topic, Query::for_topic(shared.topic, self.name, id))
            })?;
            if !self.checks_content {
                return Ok(());
            }
        }
        self.check_with_schema(shared, id, after_id, header.map(|_| data))
    }

    /// Runs the checks that need the schema itself. `payload` is `None` if the data follows the ID.
    fn check_with_schema(
        &mut self,
        shared: &mut Shared<'_, '_>,
        id: SchemaId,
        mut after_id: &[u8],
        payload: Option<&[u8]>,
    ) -> Result<(), Problem> {
        let topic = shared.topic;
        let fact = self.schemas.get(id, || {
            // As in deserializers, the subject selects the context of the ID if it is known.
            let subject = match self.strategy {
                SubjectNameStrategy::TopicName => format!("{topic}-{}", self.name),
                _ => String::new(),
            };
            shared.request.resolve(topic, Query { kind: QueryKind::Schema, subject, id })
        })?;
        let Fact::Schema(schema) = fact else { unreachable!("a fact has the kind of its query") };
        let unusable =
            |reason: &str| Problem::invalid(format!("has schema ID {id}, which {reason}"));
        let record_type = schema.record_type(&mut after_id).map_err(unusable)?;
        if self.strategy != SubjectNameStrategy::TopicName {
            self.registrations.get((id, record_type), || {
                let name = schema.record_name(record_type).map_err(unusable)?;
                let subject = match self.strategy {
                    SubjectNameStrategy::RecordName => name.to_owned(),
                    _ => format!("{topic}-{name}"),
                };
                shared.request.resolve(topic, Query { kind: QueryKind::Registration, subject, id })
            })?;
        }
        if !self.checks_content || shared.skips_content {
            return Ok(());
        }
        check_content(shared, schema, id, record_type, payload.unwrap_or(after_id))
    }

    #[cold]
    fn missing_id(&self, has_header: bool, data: &[u8]) -> Problem {
        let header = self.header;
        if has_header {
            return Problem::invalid(format!("has a {header} header that is not a schema ID"));
        }
        let found = match data.trim_ascii_start().first() {
            Some(b'{' | b'[' | b'"') => "looks like plain JSON: it has",
            _ => "has",
        };
        Problem::invalid(format!(
            "{found} no schema ID, neither as a prefix (the magic byte 0 and a 4-byte ID) nor in \
             the {header} header; write it with a schema registry serializer"
        ))
    }
}

/// Validates a key or value. Its limit on steps depends only on its own size.
fn check_content(
    shared: &mut Shared<'_, '_>,
    schema: &Schema,
    id: SchemaId,
    record_type: usize,
    data: &[u8],
) -> Result<(), Problem> {
    if shared.is_interrupted {
        return Err(Problem::Interrupted);
    }
    let mut steps = Steps::for_input(data.len());
    let checked = schema.validate(record_type, data, &mut steps);
    shared.request.spend(steps.used());
    shared.has_expensive_error |= steps.is_exhausted();
    checked.map_err(|mismatch| {
        Problem::invalid(format!("is not valid for schema ID {id}: {mismatch}"))
    })
}

/// Returns the value of the last header with this name, which is the one that deserializers use.
#[inline]
fn id_header<'a>(record: &RecordView<'a>, name: &str) -> Option<&'a [u8]> {
    let headers = record.headers();
    if headers.len() == 0 {
        return None;
    }
    headers.filter(|header| header.key == name.as_bytes()).last()?.value
}

/// The answers for a batch's most recent schemas. A batch usually has only one schema, so most
/// records cost one comparison instead of an access to the shared cache.
struct Memo<K>(SmallVec<(K, Result<Fact, Problem>), 1>);

impl<K: PartialEq> Memo<K> {
    fn new() -> Self {
        Self(SmallVec::new())
    }

    #[inline]
    fn get(
        &mut self,
        key: K,
        resolve: impl FnOnce() -> Result<Fact, Problem>,
    ) -> Result<&Fact, Problem> {
        let index = self.0.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
            if self.0.len() == MEMO_ENTRIES_MAX {
                self.0.clear();
            }
            self.0.push((key, resolve()));
            self.0.len() - 1
        });
        self.0[index].1.as_ref().map_err(Problem::clone)
    }
}
