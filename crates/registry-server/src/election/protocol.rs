//! The election group's messages, compatible with Confluent Schema Registry. Performs no I/O.

use ottla_http_client::authority;
use serde::{Deserialize, Serialize};

/// The group's protocol type.
pub(super) const PROTOCOL_TYPE: &str = "sr";
/// The only protocol of that type.
pub(super) const PROTOCOL: &str = "v0";

const VERSION: i32 = 1;
/// The assignment error code for members that advertise the same address.
const DUPLICATE_ADDRESSES: i16 = 1;

/// The metadata with which an instance joins the group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    version: i32,
    host: String,
    port: u16,
    /// `leader.eligibility`.
    #[serde(rename = "master_eligibility")]
    pub(crate) is_eligible: bool,
    #[serde(default = "http")]
    scheme: String,
    /// True for the current leader, which is re-elected if possible.
    #[serde(default, rename = "leader")]
    pub(super) is_leader: bool,
    /// True if the instance writes in transactions, so that another writer can fence it. Confluent
    /// Schema Registry does not send this field.
    #[serde(default)]
    pub(crate) transactional: bool,
    /// The instance's schemas topic. Confluent Schema Registry does not send this field, and
    /// requires a separate group per topic.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    topic: String,
}

const HTTPS: &str = "https";

fn http() -> String {
    "http".to_owned()
}

impl Identity {
    /// Creates the identity of an instance at `host:port`, which uses HTTPS if `is_secure` is set.
    pub(crate) fn new(
        host: String,
        port: u16,
        is_secure: bool,
        is_eligible: bool,
        topic: &str,
    ) -> Self {
        Self {
            version: VERSION,
            host,
            port,
            is_eligible,
            scheme: if is_secure { HTTPS.to_owned() } else { http() },
            is_leader: false,
            transactional: true,
            topic: topic.to_owned(),
        }
    }

    /// Returns true unless the two instances are known to use different topics.
    fn shares_topic_with(&self, other: &Self) -> bool {
        self.topic == other.topic || self.topic.is_empty() || other.topic.is_empty()
    }

    /// Returns `host:port`.
    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the URL used to rank instances in an election, as in Confluent Schema Registry.
    fn url(&self) -> String {
        format!("{}://{}", self.scheme, self.authority())
    }

    /// Returns the base URL for forwarded requests.
    pub(crate) fn request_url(&self) -> String {
        format!("{}://{}", self.scheme, authority(&self.host, self.port))
    }
}

/// The election result sent to the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Assignment {
    version: i32,
    #[serde(default)]
    error: i16,
    /// The leader's member ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) master: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) master_identity: Option<Identity>,
}

impl Assignment {
    /// Returns true if several members advertise the same address, which makes forwarding
    /// impossible.
    pub(super) fn has_duplicates(&self) -> bool {
        self.error == DUPLICATE_ADDRESSES
    }
}

/// Returns each member's assignment, which names the leader for that member's topic.
pub(super) fn elect_each(members: &[(String, Identity)]) -> Vec<(String, Assignment)> {
    let assignments = members.iter().map(|(member_id, identity)| {
        let peers = members.iter().filter(|(_, peer)| peer.shares_topic_with(identity));
        (member_id.clone(), elect(&peers.cloned().collect::<Vec<_>>()))
    });
    assignments.collect()
}

/// Elects the current leader if there is exactly one, and otherwise the eligible instance with the
/// lowest URL.
fn elect(members: &[(String, Identity)]) -> Assignment {
    let mut urls: Vec<String> = members.iter().map(|(_, identity)| identity.url()).collect();
    urls.sort();
    let count = urls.len();
    urls.dedup();
    let eligible = || members.iter().filter(|(_, identity)| identity.is_eligible);
    let mut leaders = eligible().filter(|(_, identity)| identity.is_leader);
    let incumbent = leaders.next().filter(|_| leaders.next().is_none());
    let elected = incumbent.or_else(|| eligible().min_by_key(|(_, identity)| identity.url()));
    Assignment {
        version: VERSION,
        error: if urls.len() < count { DUPLICATE_ADDRESSES } else { 0 },
        master: elected.map(|(member_id, _)| member_id.clone()),
        master_identity: elected.map(|(_, identity)| identity.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, port: u16, is_eligible: bool, is_leader: bool) -> (String, Identity) {
        let identity = Identity::new("localhost".to_owned(), port, false, is_eligible, "_schemas");
        (id.to_owned(), Identity { is_leader, ..identity })
    }

    #[test]
    fn election_prefers_the_current_leader_then_the_lowest_address() {
        for (members, expected) in [
            (vec![member("a", 8082, true, false), member("b", 8081, true, false)], Some("b")),
            (vec![member("a", 8082, true, true), member("b", 8081, true, false)], Some("a")),
            (vec![member("a", 8082, true, true), member("b", 8081, true, true)], Some("b")),
            (vec![member("a", 8082, true, false), member("b", 8081, false, true)], Some("a")),
            (vec![member("a", 8082, false, false)], None),
        ] {
            let assignment = elect(&members);
            assert_eq!(assignment.master.as_deref(), expected, "{members:?}");
            assert!(!assignment.has_duplicates());
        }
        let same = [member("a", 8081, true, false), member("b", 8081, true, false)];
        assert!(elect(&same).has_duplicates());
    }

    #[test]
    fn each_topic_has_its_own_leader() {
        let on = |topic: &str, id: &str, port| {
            let (id, identity) = member(id, port, true, false);
            (id, Identity { topic: topic.to_owned(), ..identity })
        };
        let members = [on("_a", "a", 1), on("_b", "b", 2), on("_b", "c", 3)];
        let assignments = elect_each(&members);
        let assignments: Vec<_> =
            assignments.iter().map(|(_, assignments)| assignments.master.as_deref()).collect();
        assert_eq!(assignments, [Some("a"), Some("b"), Some("b")]);
    }

    #[test]
    fn messages_match_confluent() {
        let identity = r#"{"version":1,"host":"h","port":8081,"master_eligibility":true,"scheme":"http","leader":false}"#;
        let text = format!(
            r#"{{"version":1,"error":0,"master":"sr-1-abc","master_identity":{identity}}}"#
        );
        let assignment: Assignment = serde_json::from_str(&text).unwrap();
        let identity = assignment.master_identity.clone().unwrap();
        assert_eq!((identity.authority().as_str(), identity.transactional), ("h:8081", false));
        assert_eq!(
            serde_json::to_string(&assignment).unwrap(),
            text.replace(r#""leader":false}"#, r#""leader":false,"transactional":false}"#)
        );
        let nobody: Assignment = serde_json::from_str(r#"{"version":1,"error":0}"#).unwrap();
        assert_eq!((nobody.master, nobody.master_identity), (None, None));
    }
}
