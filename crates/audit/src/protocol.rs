//! The tagged field with which processes exchange audit events. Its content is JSON.
//!
//! | Request | Field | Purpose |
//! |---|---|---|
//! | Produce, and requests about the topic | [`AuditRequest::Node`] | A broker writes or maintains the topic |
//! | Envelope | [`AuditRequest::Node`] | A broker has already recorded the forwarded request |
//! | Envelope | [`AuditRequest::Collect`] | A broker collects a controller's events |
//! | DescribeCluster | `Begin`, `Finish`, `Record` | A standalone server reports its events |
//! | DescribeCluster | empty | A client asks whether auditing is enabled |
//!
//! A node that does not audit ignores the field, as Apache Kafka does.

use ottla_wire::additions::Addition;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::{DecodeError, EncodeError, Reader, Writer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Event;

const TAG: u32 = 0x4f7d;

/// Maximum size of the field in a request.
pub const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Proof that a request comes from a broker.
///
/// Permissions cannot tell a broker from a super user. The incarnation ID can, because it is random
/// and only the metadata log contains it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerCredential {
    pub node_id: i32,
    pub incarnation_id: String,
}

/// The field in a request.
#[derive(Clone, Serialize, Deserialize)]
pub enum AuditRequest {
    /// The request comes from a broker's audit log.
    Node(BrokerCredential),
    /// Asks for a controller's next events.
    Collect {
        credential: BrokerCredential,
        /// The ID of the last collected event that is now in the topic.
        delivered: Option<u64>,
    },
    /// Announces a change that is about to be made.
    Begin(Event),
    /// Reports the outcome of a change. `intent` is set if this broker answered the `Begin`.
    Finish { intent: Option<u64>, event: Event },
    /// Reports events that are not changes.
    Record(Vec<PastEvent>),
    /// Stands for a field that could not be parsed.
    Invalid,
}

/// An event that may have waited for a broker. Its age does not depend on the reporter's clock
/// agreeing with the broker's.
#[derive(Clone, Serialize, Deserialize)]
pub struct PastEvent {
    pub event: Event,
    pub age_ms: u32,
}

/// The field in a response. Its presence means that the node audits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AuditResponse {
    /// Whether `ottla.audit.failure.policy` is `reject`.
    pub rejects_unrecorded: bool,
    /// Why the request was not carried out, or why a controller cannot record events.
    pub error: Option<String>,
    /// The ID to send with the outcome of an announced change.
    pub intent: Option<u64>,
    /// A controller's next events, or `None` if another broker is collecting them.
    pub collected: Option<CollectedEvents>,
}

/// The oldest events in a controller's spool.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CollectedEvents {
    pub events: Vec<String>,
    /// The ID to acknowledge once the events are in the topic.
    pub last_id: Option<u64>,
}

impl AuditRequest {
    /// Returns the field among a request's tagged fields, if it is present and well-formed.
    #[must_use]
    pub fn from_fields(fields: &[RawTaggedField]) -> Option<Self> {
        Self::find(fields).ok().flatten().filter(|request| !matches!(request, Self::Invalid))
    }

    /// Encodes the request as a tagged field.
    #[must_use]
    pub fn to_field(&self) -> RawTaggedField {
        self.field().expect("raw bytes have no length limit")
    }
}

impl AuditResponse {
    /// Encodes the response as a tagged field.
    #[must_use]
    pub fn to_field(&self) -> RawTaggedField {
        self.field().expect("raw bytes have no length limit")
    }
}

impl Addition for AuditRequest {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        write_json(self, writer);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.remaining() > REQUEST_BYTES_MAX {
            return Ok(Self::Invalid);
        }
        Ok(read_json(reader).unwrap_or(Self::Invalid))
    }
}

impl Addition for AuditResponse {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        write_json(self, writer);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(read_json(reader).unwrap_or_else(|error| Self {
            rejects_unrecorded: true,
            error: Some(format!("the node's response is malformed: {error}")),
            ..Self::default()
        }))
    }
}

fn write_json(message: &impl Serialize, writer: &mut Writer) {
    writer.raw(&serde_json::to_vec(message).expect("the messages contain no maps"));
}

fn read_json<T: DeserializeOwned>(reader: &mut Reader<'_>) -> serde_json::Result<T> {
    serde_json::from_slice(&reader.rest())
}
