//! A broker's recent changes, rejected requests and authentication failures.

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

/// Minimum encoded size of an event: its length prefixes and numeric fields.
const EVENT_BYTES_MIN: usize = 34;

/// The recent events that a broker has retained. Requested and returned in DescribeCluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeActivity {
    /// The list is complete from this time onward, in milliseconds since the Unix epoch. This is
    /// the broker's start time, or the timestamp of the newest evicted event.
    pub complete_since_ms: i64,
    /// The events, oldest first within each kind.
    pub events: Vec<Event>,
}

/// The outcome of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EventKind {
    /// A successful change.
    #[default]
    Change = 0,
    /// A request that the authorizer denied, or a change that failed.
    Refusal = 1,
    /// A failed authentication.
    RefusedLogin = 2,
}

/// An action that a client performed or attempted, one or more times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// The outcome of the event.
    pub kind: EventKind,
    /// The time of the first occurrence, in milliseconds since the Unix epoch.
    pub first_ms: i64,
    /// The time of the latest occurrence, in milliseconds since the Unix epoch.
    pub last_ms: i64,
    /// The number of occurrences.
    pub count: i64,
    /// The error code for a failed change; otherwise 0.
    pub error_code: i16,
    /// The code for the ACL operation that the client was denied.
    pub missing_operation: Option<i8>,
    /// The ACL resource type code, or 0 for an authentication failure.
    pub resource_type: i8,
    /// The resource name, or empty for an authentication failure.
    pub resource: String,
    /// The principal, such as `User:alice`. For an authentication failure, the claimed user, or
    /// empty.
    pub principal: String,
    /// The client's network address.
    pub address: String,
    /// The API name. For an authentication failure, the SASL mechanism, or empty.
    pub request: String,
    /// A description of the change, or the reason why authentication failed.
    pub detail: String,
}

impl Event {
    /// The character that ends a truncated string.
    pub const CUT: char = '…';

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i8(self.kind as i8);
        for number in [self.first_ms, self.last_ms, self.count] {
            writer.i64(number);
        }
        writer.i16(self.error_code);
        writer.i8(self.missing_operation.unwrap_or(0));
        writer.i8(self.resource_type);
        [&self.resource, &self.principal, &self.address, &self.request, &self.detail]
            .into_iter()
            .try_for_each(|text| writer.string(true, text))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: match reader.i8()? {
                0 => EventKind::Change,
                2 => EventKind::RefusedLogin,
                _ => EventKind::Refusal,
            },
            first_ms: reader.i64()?,
            last_ms: reader.i64()?,
            count: reader.i64()?,
            error_code: reader.i16()?,
            missing_operation: Some(reader.i8()?).filter(|code| *code != 0),
            resource_type: reader.i8()?,
            resource: reader.string(true)?,
            principal: reader.string(true)?,
            address: reader.string(true)?,
            request: reader.string(true)?,
            detail: reader.string(true)?,
        })
    }
}

impl Addition for NodeActivity {
    const TAG: u32 = 0x4f77;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.complete_since_ms);
        writer.array(true, &self.events, |writer, event| event.write(writer))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            complete_since_ms: reader.i64()?,
            events: reader.array(true, EVENT_BYTES_MIN, Event::read)?,
        })
    }
}
