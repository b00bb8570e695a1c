//! A broker's last changes, refusals and refused logins.

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

/// The least size of an event: its lengths and numbers.
const EVENT_BYTES_MIN: usize = 34;

/// The events that a broker remembers. Asked for and told in DescribeCluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeActivity {
    /// Time since which none is missing: the broker's start, or the last time of one that it had no room for.
    pub complete_since_ms: i64,
    /// Of each kind the latest last.
    pub events: Vec<Event>,
}

/// The outcome of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EventKind {
    /// A change that was made.
    #[default]
    Change = 0,
    /// A request that the authorizer refused, or a change that failed.
    Refusal = 1,
    /// A failed authentication.
    RefusedLogin = 2,
}

/// Something that a client did or tried, once or several times.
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
    /// The error of a change that failed; otherwise 0.
    pub error_code: i16,
    /// The code of the ACL operation that the client lacked.
    pub missing_operation: Option<i8>,
    /// The code of the resource's type in ACLs; 0 for a login.
    pub resource_type: i8,
    /// The name of the resource; empty for a login.
    pub resource: String,
    /// Such as `User:alice`. For a login the user that the client claimed to be, or empty.
    pub principal: String,
    /// The network address of the client.
    pub address: String,
    /// The name of the API; for a login the mechanism, or empty.
    pub request: String,
    /// The change in words, or the reason why a login was refused.
    pub detail: String,
}

impl Event {
    /// The end of a text that was cut.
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
