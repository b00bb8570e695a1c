//! The wire format of member metadata and assignments in the `connect` group protocol.

use std::collections::BTreeMap;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::store::{Assignment, Unit};

/// The group's protocol type.
pub const PROTOCOL_TYPE: &str = "connect";
/// The protocol names and versions that Kafka's workers offer, in order of preference.
pub const PROTOCOLS: [(&str, i16); 2] = [("sessioned", 2), ("compatible", 1)];

/// The task ID that represents the connector itself.
const CONNECTOR_TASK: i32 = -1;

/// The metadata that a member sends in JoinGroup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberMetadata {
    /// The URL of the member's REST API.
    pub url: String,
    /// The offset up to which the member has read the config topic.
    pub config_offset: i64,
    /// The connectors and tasks that the member is running.
    pub owned: Assignment,
    /// The member's config topic. Empty for Apache Kafka workers, which neither send nor read this
    /// field.
    pub config_topic: String,
}

/// A member's assignment, as the leader sends it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberAssignment {
    /// Whether the leader is behind on the config topic, in which case all members must rejoin. An
    /// Ottla leader never sets this.
    pub has_failed: bool,
    /// The leader's member ID.
    pub leader: String,
    pub leader_url: String,
    /// The config topic offset on which this assignment is based.
    pub config_offset: i64,
    /// Newly assigned units, in addition to the units that the member already owns.
    pub assigned: Assignment,
    pub revoked: Assignment,
    /// The delay after which the member must rejoin; 0 if no rebalance is scheduled.
    pub delay_ms: i32,
    /// The leader's config topic. Empty if the leader is an Apache Kafka worker.
    pub config_topic: String,
}

impl MemberMetadata {
    /// Encodes the metadata in the given protocol version.
    pub fn encode(&self, version: i16) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i16(version);
        put_text(&mut out, &self.url);
        out.put_i64(self.config_offset);
        let owned =
            MemberAssignment { assigned: self.owned.clone(), ..MemberAssignment::default() };
        let owned = owned.encode(version);
        out.put_i32(owned.len() as i32);
        out.put(owned);
        put_last(&mut out, &self.config_topic);
        out.freeze()
    }

    /// Decodes metadata. Returns `None` if it is malformed.
    pub fn decode(mut bytes: Bytes) -> Option<MemberMetadata> {
        let version = bytes.try_get_i16().ok()?;
        let url = text(&mut bytes)?;
        let config_offset = bytes.try_get_i64().ok()?;
        let mut owned = Assignment::default();
        if version > 0 {
            let len = bytes.try_get_i32().ok()?;
            if len > 0 && len as usize <= bytes.len() {
                owned = MemberAssignment::decode(bytes.split_to(len as usize))?.assigned;
            }
        }
        Some(MemberMetadata { url, config_offset, owned, config_topic: last(&mut bytes) })
    }
}

impl MemberAssignment {
    /// Encodes the assignment in the given protocol version.
    pub fn encode(&self, version: i16) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i16(version);
        out.put_i16(i16::from(self.has_failed));
        put_text(&mut out, &self.leader);
        put_text(&mut out, &self.leader_url);
        out.put_i64(self.config_offset);
        put_units(&mut out, &self.assigned);
        put_units(&mut out, &self.revoked);
        out.put_i32(self.delay_ms);
        put_last(&mut out, &self.config_topic);
        out.freeze()
    }

    /// Decodes an assignment. Returns `None` if it is malformed.
    pub fn decode(mut bytes: Bytes) -> Option<MemberAssignment> {
        let version = bytes.try_get_i16().ok()?;
        let has_failed = bytes.try_get_i16().ok()? != 0;
        let leader = text(&mut bytes)?;
        let leader_url = text(&mut bytes)?;
        let config_offset = bytes.try_get_i64().ok()?;
        let assigned = units(&mut bytes)?;
        let (revoked, delay_ms) = match version {
            0 => (Assignment::default(), 0),
            _ => (units(&mut bytes)?, bytes.try_get_i32().ok()?),
        };
        Some(MemberAssignment {
            has_failed,
            leader,
            leader_url,
            config_offset,
            assigned,
            revoked,
            delay_ms,
            config_topic: last(&mut bytes),
        })
    }
}

/// Appends a trailing string, which Apache Kafka workers ignore.
fn put_last(out: &mut BytesMut, value: &str) {
    if !value.is_empty() {
        put_text(out, value);
    }
}

fn last(bytes: &mut Bytes) -> String {
    text(bytes).unwrap_or_default()
}

fn put_text(out: &mut BytesMut, text: &str) {
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn text(bytes: &mut Bytes) -> Option<String> {
    let len = bytes.try_get_i16().ok()?.max(0) as usize;
    if len > bytes.len() {
        return None;
    }
    String::from_utf8(bytes.split_to(len).to_vec()).ok()
}

fn put_units(out: &mut BytesMut, units: &Assignment) {
    let mut connectors: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for unit in units {
        let task = unit.task.map_or(CONNECTOR_TASK, |task| task as i32);
        connectors.entry(&unit.connector).or_default().push(task);
    }
    out.put_i32(connectors.len() as i32);
    for (connector, tasks) in connectors {
        put_text(out, connector);
        out.put_i32(tasks.len() as i32);
        tasks.into_iter().for_each(|task| out.put_i32(task));
    }
}

fn units(bytes: &mut Bytes) -> Option<Assignment> {
    let mut units = Assignment::default();
    for _ in 0..bytes.try_get_i32().ok()? {
        let connector = text(bytes)?;
        for _ in 0..bytes.try_get_i32().ok()? {
            let task = usize::try_from(bytes.try_get_i32().ok()?).ok();
            units.insert(Unit { connector: connector.clone(), task });
        }
    }
    Some(units)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn units(names: &[(&str, Option<usize>)]) -> Assignment {
        let unit = |(connector, task): &(&str, Option<usize>)| Unit {
            connector: (*connector).to_owned(),
            task: *task,
        };
        names.iter().map(unit).collect()
    }

    #[test]
    fn messages_round_trip_and_malformed_ones_are_rejected() {
        let metadata = MemberMetadata {
            url: "http://127.0.0.1:8083/".to_owned(),
            config_offset: 7,
            owned: units(&[("a", None), ("a", Some(0)), ("b", Some(3))]),
            config_topic: "configs".to_owned(),
        };
        assert_eq!(MemberMetadata::decode(metadata.encode(2)), Some(metadata));
        let assignment = MemberAssignment {
            has_failed: true,
            leader: "m".to_owned(),
            leader_url: "http://h:1/".to_owned(),
            config_offset: -1,
            assigned: units(&[("a", Some(1))]),
            revoked: units(&[("b", None)]),
            delay_ms: 300_000,
            config_topic: String::new(),
        };
        let bytes = assignment.encode(2);
        for len in 0..bytes.len() {
            assert_eq!(MemberAssignment::decode(bytes.slice(..len)), None);
        }
        let with_topic =
            MemberAssignment { config_topic: "configs".to_owned(), ..assignment.clone() };
        assert!(
            with_topic.encode(2).starts_with(&bytes),
            "Apache Kafka workers can read the message"
        );
        assert_eq!(MemberAssignment::decode(with_topic.encode(2)), Some(with_topic));
        assert_eq!(MemberAssignment::decode(bytes), Some(assignment));
    }
}
