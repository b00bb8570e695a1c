//! Ottla's additions to Kafka's answers, in tagged fields that Kafka's schemas do not name (`docs/adr/0009`).
//!
//! A client asks with an addition's tag, without content, at the top of its request. Other implementations skip the
//! unknown tag (KIP-482), and a client that does not ask is told nothing.

mod activity;
mod jobs;
mod traffic;

pub use activity::{Event, EventKind, NodeActivity};
use bytes::Bytes;
pub use jobs::{JobFailure, JobFailures};
pub use traffic::{Certificate, NodeReport, Point, Rates, ThrottledClient};

use crate::codec::{DecodeError, EncodeError, RawTaggedField, Reader, Writer};

/// The version of a field's content. Later versions add to its end, which is left unread.
const VERSION: i8 = 0;

/// The content of one tagged field.
pub trait Addition: Sized {
    /// The tag, far from those that Kafka counts up from zero.
    const TAG: u32;

    /// Writes the content that follows the version.
    ///
    /// # Errors
    /// A text is too long.
    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError>;

    /// Reads the content that follows the version.
    ///
    /// # Errors
    /// It is malformed.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// The field of a request that asks for it.
    #[must_use]
    fn question() -> RawTaggedField {
        RawTaggedField { tag: Self::TAG, data: Bytes::new() }
    }

    /// True when a request asks for it.
    #[must_use]
    fn is_asked_for(fields: &[RawTaggedField]) -> bool {
        fields.iter().any(|field| field.tag == Self::TAG)
    }

    /// The addition among the fields of an answer; `None` when the broker gives none.
    ///
    /// # Errors
    /// It is malformed.
    fn find(fields: &[RawTaggedField]) -> Result<Option<Self>, DecodeError> {
        let Some(field) = fields.iter().find(|field| field.tag == Self::TAG) else {
            return Ok(None);
        };
        let mut reader = Reader::new(&field.data);
        reader.i8()?;
        Self::read(&mut reader).map(Some)
    }

    /// The field of an answer.
    ///
    /// # Errors
    /// A text is too long.
    fn field(&self) -> Result<RawTaggedField, EncodeError> {
        let mut counter = Writer::counting();
        self.write(&mut counter)?;
        let mut writer = Writer::contiguous(1 + counter.len());
        writer.i8(VERSION);
        self.write(&mut writer)?;
        Ok(RawTaggedField { tag: Self::TAG, data: writer.into_bytes() })
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use super::*;

    /// Checks that an addition is read as it was written, also with more behind it, and not when it is cut short.
    fn check<A: Addition + Debug + PartialEq>(addition: &A) {
        let RawTaggedField { tag, data } = addition.field().expect("short texts");
        let find = |data| A::find(&[RawTaggedField { tag, data }]);
        for whole in [data.clone(), [&data[..], &[7]].concat().into()] {
            assert_eq!(find(whole).expect("well-formed").as_ref(), Some(addition));
        }
        assert!((0..data.len()).all(|end| find(data.slice(..end)).is_err()), "{addition:?}");
        assert_eq!(A::find(&[RawTaggedField { tag: 3, data: data.clone() }]), Ok(None));
        assert!(A::is_asked_for(&[A::question()]) && !A::is_asked_for(&[]));
    }

    #[test]
    fn rates_and_reports_round_trip() {
        let rates = Rates { records_in: 0.5, bytes_in: 2.0, bytes_out: 3.0 };
        let now = Point { at_ms: 4, rates, slow_write_ms: 1.5, stored_bytes: 6, free_bytes: -1 };
        let [user, client_id, quota, listener] = ["u", "c", "q", "l"].map(str::to_owned);
        check(&rates);
        check(&NodeReport {
            now,
            history: vec![Point::default(), now],
            certificates: vec![Certificate { listener, expires_at_ms: 8 }],
            throttled: vec![ThrottledClient { user, client_id, quota, delay_ms: 9 }],
            idle_keys: vec!["k".to_owned()],
        });
        // Empty elements are as small as a reader takes elements to be at least.
        let empty = NodeReport::default;
        check(&NodeReport { history: vec![Point::default(); 9], ..empty() });
        check(&NodeReport { certificates: vec![Certificate::default(); 9], ..empty() });
        check(&NodeReport { throttled: vec![ThrottledClient::default(); 9], ..empty() });
    }

    #[test]
    fn job_failures_round_trip() {
        let job = JobFailure {
            node_id: 1,
            name: "n".to_owned(),
            summary: "s".to_owned(),
            hint: "h".to_owned(),
            subjects: vec!["t-0".to_owned()],
            subject_count: 2,
            failing_for_ms: 3,
            attempts: 4,
            last_error: "e".to_owned(),
        };
        check(&JobFailures { jobs: vec![job] });
        check(&JobFailures { jobs: vec![JobFailure::default(); 9] });
    }

    #[test]
    fn events_round_trip() {
        let [resource, principal, address, request, detail] =
            ["r", "p", "a", "q", "d"].map(str::to_owned);
        let refusal = Event {
            kind: EventKind::Refusal,
            first_ms: 1,
            last_ms: 2,
            count: 3,
            error_code: 29,
            missing_operation: Some(4),
            resource_type: 2,
            resource,
            principal,
            address,
            request,
            detail,
        };
        let login = Event { kind: EventKind::RefusedLogin, ..Event::default() };
        for events in [vec![refusal, login], vec![Event::default()]] {
            check(&NodeActivity { complete_since_ms: 5, events });
        }
    }
}
