//! Extracts a classic group's subscribed topics from its members' consumer protocol metadata.
//!
//! Only the prefix common to all versions is parsed (the version and an array of topic names), so
//! newer clients do not require a newer coordinator. The bytes come from clients: malformed
//! metadata makes the subscription unknown and is never an error.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::ClassicGroup;

impl ClassicGroup {
    /// Returns the subscribed topics, or `None` if the group has a different protocol type or the
    /// metadata cannot be parsed.
    pub(super) fn read_subscriptions(&self) -> Option<Arc<BTreeSet<String>>> {
        if !self.uses_consumer_protocol() {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let metadata = member.metadata(Some(self.protocol.as_deref()?));
            topics.extend(subscribed_topics(&metadata)?);
        }
        Some(Arc::new(topics))
    }

    /// Returns the topics that members are known to subscribe to.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        self.subscribed.iter().flat_map(|topics| topics.iter()).map(String::as_str).collect()
    }

    /// Returns true if members use the offsets of `topic`. A group of consumers with unknown
    /// subscriptions is assumed to use every topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match &self.subscribed {
            Some(topics) => topics.contains(topic),
            None => self.uses_consumer_protocol(),
        }
    }
}

fn subscribed_topics(metadata: &[u8]) -> Option<Vec<String>> {
    let (_version, rest) = metadata.split_first_chunk::<2>()?;
    let (count, mut rest) = rest.split_first_chunk::<4>()?;
    let count = usize::try_from(i32::from_be_bytes(*count)).ok()?;
    // Each name takes at least two bytes, so a bogus count cannot cause a large allocation.
    let mut topics = Vec::with_capacity(count.min(rest.len() / 2));
    for _ in 0..count {
        let (length, tail) = rest.split_first_chunk::<2>()?;
        let length = usize::try_from(i16::from_be_bytes(*length)).ok()?;
        let (name, tail) = tail.split_at_checked(length)?;
        topics.push(std::str::from_utf8(name).ok()?.to_owned());
        rest = tail;
    }
    Some(topics)
}

#[cfg(test)]
mod tests {
    use super::subscribed_topics;

    #[test]
    fn subscriptions_are_read_or_unknown() {
        let topics = |names: &[&str]| Some(names.iter().map(|name| (*name).to_owned()).collect());
        for (bytes, expected) in [
            (
                &b"\0\x01\0\0\0\x02\0\x01a\0\x02bc and what newer versions add"[..],
                topics(&["a", "bc"]),
            ),
            (b"\0\0\0\0\0\0", topics(&[])),
            (b"", None),
            (b"\0\0", None),
            (b"\0\0\x7f\xff\xff\xff", None),
            (b"\0\0\xff\xff\xff\xff", None),
            (b"\0\0\0\0\0\x01\0\x05ab", None),
            (b"\0\0\0\0\0\x01\xff\xff", None),
            (b"\0\0\0\0\0\x01\0\x01\xff", None),
        ] {
            assert_eq!(subscribed_topics(bytes), expected, "{bytes:?}");
        }
    }
}
