//! Ottla's extensions to Kafka responses, carried in tagged fields that Kafka's schemas do not
//! define (`docs/adr/0009`).
//!
//! A client requests an extension by adding an empty field with the extension's tag at the top
//! level of its request. Other implementations skip the unknown tag (KIP-482), and a client that
//! does not request an extension never receives it.

mod activity;
mod jobs;
mod replication;
mod traffic;

pub use activity::{Event, EventKind, NodeActivity};
use bytes::Bytes;
pub use jobs::{JobFailure, JobFailures};
pub use replication::{DefaultReplication, FixedReplication};
pub use traffic::{Certificate, NodeReport, Point, Rates, ThrottledClient};

use crate::codec::{DecodeError, EncodeError, RawTaggedField, Reader, Writer};

/// The format version of a field's content. Later versions append data, which older readers ignore.
const VERSION: i8 = 0;

/// The content of a tagged field.
pub trait Addition: Sized {
    /// The tag. It is far above Kafka's tags, which are numbered from zero.
    const TAG: u32;

    /// Writes the content that follows the version.
    ///
    /// # Errors
    /// Fails if a string is too long.
    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError>;

    /// Reads the content that follows the version.
    ///
    /// # Errors
    /// Fails if the content is malformed.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// Returns the tagged field that requests this extension.
    #[must_use]
    fn question() -> RawTaggedField {
        RawTaggedField { tag: Self::TAG, data: Bytes::new() }
    }

    /// Returns whether a request's tagged fields ask for this extension.
    #[must_use]
    fn is_asked_for(fields: &[RawTaggedField]) -> bool {
        fields.iter().any(|field| field.tag == Self::TAG)
    }

    /// Decodes this extension from a response's tagged fields. Returns `None` if the broker did not
    /// include it.
    ///
    /// # Errors
    /// Fails if the content is malformed.
    fn find(fields: &[RawTaggedField]) -> Result<Option<Self>, DecodeError> {
        let Some(field) = fields.iter().find(|field| field.tag == Self::TAG) else {
            return Ok(None);
        };
        let mut reader = Reader::new(&field.data);
        reader.i8()?;
        Self::read(&mut reader).map(Some)
    }

    /// Encodes this extension as a tagged field for a response.
    ///
    /// # Errors
    /// Fails if a string is too long.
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

    /// Checks that an extension round-trips, even with trailing data, and that truncated data is
    /// rejected.
    fn check<A: Addition + Debug + PartialEq>(addition: &A) {
        let RawTaggedField { tag, data } =
            addition.field().expect("the strings are within the length limit");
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
        // Empty elements have exactly the minimum size that the reader assumes.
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
        let denial = Event {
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
        for events in [vec![denial, login], vec![Event::default()]] {
            check(&NodeActivity { complete_since_ms: 5, events });
        }
    }
}
