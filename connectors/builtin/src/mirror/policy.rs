//! The replication policy, which names remote topics and MirrorMaker's internal topics.

/// The name of the heartbeats topic on every cluster.
pub const HEARTBEATS: &str = "heartbeats";

/// A replication flow's topic naming rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationPolicy {
    /// `IdentityReplicationPolicy`: topics keep their names.
    pub keeps_names: bool,
    /// The separator between the source alias and the topic name.
    pub separator: String,
    /// The separator in internal topic names.
    pub internal_separator: String,
    /// Alias of the source cluster.
    pub source: String,
}

impl ReplicationPolicy {
    /// Returns the name of a source topic on the target cluster.
    pub fn remote_topic(&self, topic: &str) -> String {
        if self.keeps_names && !is_heartbeat(topic) {
            return topic.to_owned();
        }
        format!("{}{}{topic}", self.source, self.separator)
    }

    /// Returns the alias of the cluster that a topic was replicated from, or `None` for a local
    /// topic.
    pub fn source_of<'a>(&'a self, topic: &'a str) -> Option<&'a str> {
        if self.keeps_names && !is_heartbeat(topic) {
            return Some(&self.source);
        }
        // Without a separator, an alias cannot be distinguished from the start of a name.
        if self.separator.is_empty() {
            return None;
        }
        let (source, rest) = topic.split_once(&self.separator)?;
        // Trailing separators do not make a topic remote.
        (!rest.replace(&self.separator, "").is_empty()).then_some(source)
    }

    /// Returns a remote topic's name on the cluster that it was replicated from.
    pub fn upstream_topic<'a>(&self, topic: &'a str) -> Option<&'a str> {
        if self.keeps_names && !is_heartbeat(topic) {
            return Some(topic);
        }
        let source = self.source_of(topic)?;
        topic.get(source.len() + self.separator.len()..)
    }

    /// Returns a topic's name on the cluster where it originated.
    pub fn original_topic<'a>(&self, topic: &'a str) -> &'a str {
        let mut name = topic;
        while let Some(upstream) = self.upstream_topic(name).filter(|upstream| *upstream != name) {
            name = upstream;
        }
        name
    }

    /// Returns whether a topic has passed through `target`, so that replicating it there would
    /// create a cycle.
    pub fn is_cycle(&self, topic: &str, target: &str) -> bool {
        // Every policy prefixes heartbeats, so two flows would otherwise create topics endlessly.
        if self.separator.is_empty()
            && !target.is_empty()
            && topic.strip_prefix(target) == Some(HEARTBEATS)
        {
            return true;
        }
        let mut name = topic;
        while let Some(source) = self.source_of(name) {
            if source == target {
                return true;
            }
            match self.upstream_topic(name) {
                Some(upstream) if upstream != name => name = upstream,
                _ => return false,
            }
        }
        false
    }

    /// Returns whether a topic is a local or replicated heartbeats topic.
    pub fn is_heartbeats_topic(&self, topic: &str) -> bool {
        self.original_topic(topic) == HEARTBEATS
    }

    /// Returns whether replicated heartbeats get a prefix. Without one, two flows would pass each
    /// heartbeat back and forth endlessly.
    pub fn renames_heartbeats(&self) -> bool {
        self.remote_topic(HEARTBEATS) != HEARTBEATS
    }

    /// True for Kafka's and MirrorMaker's internal topics, which are never replicated (KIP-1074).
    pub fn is_internal(&self, topic: &str) -> bool {
        let separator = &self.internal_separator;
        topic.starts_with("__")
            || topic.starts_with('.')
            || (topic.starts_with("mm2") && topic.ends_with(&format!("{separator}internal")))
            || topic.ends_with(&format!("{separator}checkpoints{separator}internal"))
    }

    /// Returns the name of the offset-syncs topic. `cluster` is the alias of the cluster that does
    /// not host it.
    pub fn offset_syncs_topic(&self, cluster: &str) -> String {
        let separator = &self.internal_separator;
        format!("mm2-offset-syncs{separator}{cluster}{separator}internal")
    }

    /// Returns the name of the topic on the target cluster that holds translated group offsets.
    pub fn checkpoints_topic(&self) -> String {
        let separator = &self.internal_separator;
        format!("{}{separator}checkpoints{separator}internal", self.source)
    }
}

fn is_heartbeat(topic: &str) -> bool {
    topic.ends_with(HEARTBEATS)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(keeps_names: bool, separator: &str) -> ReplicationPolicy {
        ReplicationPolicy {
            keeps_names,
            separator: separator.to_owned(),
            internal_separator: separator.to_owned(),
            source: "east".to_owned(),
        }
    }

    #[test]
    fn remote_topics_carry_the_alias_of_their_source() {
        let policy = policy(false, ".");
        assert_eq!(policy.remote_topic("orders"), "east.orders");
        assert_eq!(policy.source_of("east.orders"), Some("east"));
        assert_eq!(policy.upstream_topic("west.east.orders"), Some("east.orders"));
        assert_eq!(policy.original_topic("west.east.orders"), "orders");
        assert_eq!((policy.source_of("orders"), policy.source_of("orders.")), (None, None));
        assert!(policy.is_cycle("east.west.orders", "west"));
        assert!(!policy.is_cycle("east.orders", "west"));
        assert!(policy.is_heartbeats_topic("west.heartbeats"));
        assert_eq!(policy.checkpoints_topic(), "east.checkpoints.internal");
        assert_eq!(policy.offset_syncs_topic("west"), "mm2-offset-syncs.west.internal");
    }

    #[test]
    fn the_identity_policy_renames_only_heartbeats() {
        let policy = policy(true, ".");
        assert_eq!(policy.remote_topic("orders"), "orders");
        assert_eq!(policy.source_of("orders"), Some("east"));
        assert_eq!(policy.remote_topic(HEARTBEATS), "east.heartbeats");
        assert_eq!(policy.source_of("west.heartbeats"), Some("west"));
        assert_eq!(policy.source_of(HEARTBEATS), None);
        assert!(!policy.is_cycle("orders", "west"));
    }

    #[test]
    fn internal_topics_have_the_separator_of_the_policy() {
        let policy = policy(false, "_");
        assert_eq!(policy.checkpoints_topic(), "east_checkpoints_internal");
        for topic in ["mm2-offset-syncs_b_internal", "west_checkpoints_internal"] {
            assert!(policy.is_internal(topic), "{topic}");
        }
        assert!(!policy.is_internal("orders_internal"));
    }

    #[test]
    fn only_topics_of_kafka_and_mirror_maker_are_internal() {
        let policy = policy(false, ".");
        for topic in
            ["__consumer_offsets", ".x", "mm2-offsets.b.internal", "b.checkpoints.internal"]
        {
            assert!(policy.is_internal(topic), "{topic}");
        }
        for topic in ["payments-internal", "audit.internal", "mm2-internal", "mm2.orders"] {
            assert!(!policy.is_internal(topic), "{topic}");
        }
        assert!(!policy.is_internal("internal.orders"));
    }

    #[test]
    fn an_empty_separator_hides_no_topic() {
        let unnamed = ReplicationPolicy { source: String::new(), ..policy(false, "") };
        assert!(policy(true, "").renames_heartbeats() && !unnamed.renames_heartbeats());
        for policy in [policy(true, ""), unnamed] {
            assert_eq!(policy.remote_topic("western"), "western");
            assert!(!policy.is_cycle("western", "west") && !policy.is_cycle("western", ""));
            assert!(policy.is_cycle("westheartbeats", "west"));
            assert!(policy.is_internal(&policy.checkpoints_topic()));
        }
    }
}
