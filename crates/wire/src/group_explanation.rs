//! Ottla's extension to group descriptions: the causes of recent rebalances, and the expiry time,
//! consumption rate and lag of each committed offset.
//!
//! The data is carried in a tagged field that Kafka's schemas do not define. A client requests it
//! by adding an empty field with [`TAG`] to DescribeGroups (version 5 or later) or
//! ConsumerGroupDescribe. An Ottla coordinator responds with the same tag in each described group.
//! Other implementations skip the unknown tag (KIP-482).

use crate::additions::Addition;
use crate::codec::{DecodeError, EncodeError, RawTaggedField, Reader, Writer};

/// The tag. It is far above Kafka's tags, which are numbered from zero.
pub const TAG: u32 = 0x4f74;

/// Minimum encoded sizes of array elements: their length prefixes and numeric fields.
const REBALANCE_BYTES_MIN: usize = 30;
const CAUSE_BYTES_MIN: usize = 5;
const TOPIC_BYTES_MIN: usize = 2;
const OFFSET_BYTES_MIN: usize = 44;

/// A group's extended description.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupExplanation {
    /// When the rebalance history begins, in milliseconds since the Unix epoch. The history is lost
    /// when the coordinator moves or restarts.
    pub known_since_ms: i64,
    /// The most recent rebalances, oldest first.
    pub rebalances: Vec<Rebalance>,
    /// Committed offsets by topic.
    pub topics: Vec<ExplainedTopic>,
}

/// A single rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebalance {
    /// The start time, in milliseconds since the Unix epoch.
    pub began_at_ms: i64,
    /// The duration in milliseconds, or -1 while the rebalance is in progress.
    pub took_ms: i64,
    /// The resulting generation or group epoch, or -1 if not known yet.
    pub generation: i32,
    /// The number of members after the rebalance.
    pub members: i32,
    /// Whether another rebalance started before this one completed.
    pub is_superseded: bool,
    /// The total number of causes, including any omitted from [`Rebalance::causes`].
    pub cause_count: i32,
    /// The recorded causes. There may be fewer than [`Rebalance::cause_count`].
    pub causes: Vec<Cause>,
}

/// An event that triggered a rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The kind of cause, such as `member-joined`. The group coordinator defines the values.
    pub kind: String,
    /// The member ID, or empty if the cause was not a member.
    pub member_id: String,
    /// The client ID of the member that caused the rebalance.
    pub client_id: String,
    /// The host of the member that caused the rebalance.
    pub host: String,
    /// The client's reason (KIP-800), or details of the cause.
    pub reason: String,
}

/// The offsets for a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExplainedTopic {
    /// The topic name.
    pub name: String,
    /// The group's committed offsets for the topic's partitions.
    pub offsets: Vec<ExplainedOffset>,
}

/// A committed offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExplainedOffset {
    /// The partition index.
    pub partition: i32,
    /// The committed offset.
    pub offset: i64,
    /// The commit time, in milliseconds since the Unix epoch.
    pub committed_at_ms: i64,
    /// When the offset expires, in milliseconds since the Unix epoch, or -1 while it is in use.
    pub expires_at_ms: i64,
    /// The consumption rate over the last minute, in thousandths of a record per second.
    pub rate_millis: i64,
    /// The number of unconsumed records, or -1 if the coordinator does not know it.
    pub lag: i64,
}

impl GroupExplanation {
    /// Returns the tagged field that requests an explanation.
    #[must_use]
    pub fn question() -> RawTaggedField {
        <Self as Addition>::question()
    }

    /// Returns whether a request's tagged fields request an explanation.
    #[must_use]
    pub fn is_asked_for(fields: &[RawTaggedField]) -> bool {
        <Self as Addition>::is_asked_for(fields)
    }

    /// Decodes the explanation from a response's tagged fields. Returns `None` if the coordinator
    /// did not include it.
    ///
    /// # Errors
    /// Returns [`DecodeError`] if the field is malformed.
    pub fn find(fields: &[RawTaggedField]) -> Result<Option<Self>, DecodeError> {
        <Self as Addition>::find(fields)
    }

    /// Encodes the explanation as a tagged field for a response.
    ///
    /// # Errors
    /// Returns [`EncodeError`] if a string is too long.
    pub fn field(&self) -> Result<RawTaggedField, EncodeError> {
        Addition::field(self)
    }
}

impl Addition for GroupExplanation {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.known_since_ms);
        writer.array(true, &self.rebalances, |writer, rebalance| rebalance.encode(writer))?;
        writer.array(true, &self.topics, |writer, topic| {
            writer.string(true, &topic.name)?;
            writer.array(true, &topic.offsets, |writer, offset| {
                offset.encode(writer);
                Ok(())
            })
        })
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            known_since_ms: reader.i64()?,
            rebalances: reader.array(true, REBALANCE_BYTES_MIN, Rebalance::decode)?,
            topics: reader.array(true, TOPIC_BYTES_MIN, |reader| {
                Ok(ExplainedTopic {
                    name: reader.string(true)?,
                    offsets: reader.array(true, OFFSET_BYTES_MIN, ExplainedOffset::decode)?,
                })
            })?,
        })
    }
}

impl Rebalance {
    fn encode(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.began_at_ms);
        writer.i64(self.took_ms);
        writer.i32(self.generation);
        writer.i32(self.members);
        writer.bool(self.is_superseded);
        writer.i32(self.cause_count);
        writer.array(true, &self.causes, |writer, cause| {
            let Cause { kind, member_id, client_id, host, reason } = cause;
            [kind, member_id, client_id, host, reason]
                .into_iter()
                .try_for_each(|text| writer.string(true, text))
        })
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            began_at_ms: reader.i64()?,
            took_ms: reader.i64()?,
            generation: reader.i32()?,
            members: reader.i32()?,
            is_superseded: reader.bool()?,
            cause_count: reader.i32()?,
            causes: reader.array(true, CAUSE_BYTES_MIN, |reader| {
                Ok(Cause {
                    kind: reader.string(true)?,
                    member_id: reader.string(true)?,
                    client_id: reader.string(true)?,
                    host: reader.string(true)?,
                    reason: reader.string(true)?,
                })
            })?,
        })
    }
}

impl ExplainedOffset {
    fn encode(&self, writer: &mut Writer) {
        writer.i32(self.partition);
        let Self { offset, committed_at_ms, expires_at_ms, rate_millis, lag, .. } = *self;
        for number in [offset, committed_at_ms, expires_at_ms, rate_millis, lag] {
            writer.i64(number);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            partition: reader.i32()?,
            offset: reader.i64()?,
            committed_at_ms: reader.i64()?,
            expires_at_ms: reader.i64()?,
            rate_millis: reader.i64()?,
            lag: reader.i64()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn sample() -> GroupExplanation {
        let cause = Cause {
            kind: "member-left".to_owned(),
            member_id: "m".to_owned(),
            client_id: "c".to_owned(),
            host: "/127.0.0.1".to_owned(),
            reason: "the consumer is being closed".to_owned(),
        };
        let rebalance = Rebalance {
            began_at_ms: 1,
            took_ms: -1,
            generation: 3,
            members: 4,
            is_superseded: true,
            cause_count: 7,
            causes: vec![cause],
        };
        let offset = ExplainedOffset {
            partition: 5,
            offset: 4,
            committed_at_ms: 6,
            expires_at_ms: -1,
            rate_millis: 1_500,
            lag: 9,
        };
        GroupExplanation {
            known_since_ms: 8,
            rebalances: vec![rebalance, Rebalance::default()],
            topics: vec![ExplainedTopic { name: "t".to_owned(), offsets: vec![offset] }],
        }
    }

    #[test]
    fn explanations_round_trip() {
        for explanation in [sample(), GroupExplanation::default()] {
            let field = explanation.field().expect("the strings are within the length limit");
            assert_eq!(GroupExplanation::find(&[field]), Ok(Some(explanation)));
        }
    }

    #[test]
    fn absent_explanations_are_none_and_truncated_ones_are_errors() {
        let other = RawTaggedField { tag: 3, data: Bytes::from_static(&[1, 2]) };
        assert_eq!(GroupExplanation::find(std::slice::from_ref(&other)), Ok(None));
        assert!(!GroupExplanation::is_asked_for(std::slice::from_ref(&other)));
        assert!(GroupExplanation::is_asked_for(&[other, GroupExplanation::question()]));
        let RawTaggedField { tag, data } =
            sample().field().expect("the strings are within the length limit");
        for end in 0..data.len() {
            let cut = RawTaggedField { tag, data: data.slice(..end) };
            assert!(GroupExplanation::find(&[cut]).is_err(), "{end} bytes");
        }
    }

    #[test]
    fn minimum_sizes_match_empty_elements() {
        let bytes = |explanation: &GroupExplanation| {
            explanation.field().expect("the strings are within the length limit").data.len()
        };
        let none = bytes(&GroupExplanation::default());
        let mut one =
            GroupExplanation { rebalances: vec![Rebalance::default()], ..Default::default() };
        assert_eq!(bytes(&one) - none, REBALANCE_BYTES_MIN);
        one.rebalances[0].causes.push(Cause::default());
        assert_eq!(bytes(&one) - none, REBALANCE_BYTES_MIN + CAUSE_BYTES_MIN);
        let topic =
            ExplainedTopic { offsets: vec![ExplainedOffset::default()], ..Default::default() };
        let one = GroupExplanation { topics: vec![topic], ..Default::default() };
        assert_eq!(bytes(&one) - none, TOPIC_BYTES_MIN + OFFSET_BYTES_MIN);
    }
}
