//! The `quorum-state` file, which stores a replica's epoch, leader and vote as one line of JSON in
//! Kafka's format.
//!
//! Version 0 is used with `kraft.version` 0 and lists the voters. Version 1 instead includes the
//! candidate's directory ID.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_wire::Uuid;
use serde_json::Value;

use crate::replica::ReplicaKey;
use crate::voter_set::VoterSet;

/// The election state that survives a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElectionState {
    pub epoch: LeaderEpoch,
    /// The epoch's leader, if known.
    pub leader: Option<NodeId>,
    /// The candidate this replica voted for in the epoch.
    pub voted: Option<ReplicaKey>,
}

/// The file is not in Kafka's format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum QuorumStateError {
    /// The file is not JSON, or a field is missing or has the wrong type.
    #[error("not a quorum-state file: {field} is missing or invalid")]
    Field { field: &'static str },
    /// The file was written by a newer version of Kafka.
    #[error("unknown data_version {version} of a quorum-state file")]
    Version { version: i64 },
}

impl ElectionState {
    /// Parses the file's contents.
    ///
    /// # Errors
    /// The file is not in Kafka's format.
    pub fn read(text: &str) -> Result<Self, QuorumStateError> {
        let invalid = |field| QuorumStateError::Field { field };
        let state: Value = serde_json::from_str(text).map_err(|_| invalid("the object"))?;
        let number = |field| state.get(field).and_then(Value::as_i64).ok_or(invalid(field));
        let id = |field| i32::try_from(number(field)?).map_err(|_| invalid(field));
        let directory_id = match number("data_version")? {
            0 => Uuid::ZERO,
            1 => {
                let text = state.get("votedDirectoryId").and_then(Value::as_str);
                text.and_then(|id| id.parse().ok()).ok_or(invalid("votedDirectoryId"))?
            }
            version => return Err(QuorumStateError::Version { version }),
        };
        let known = |id: i32| (id >= 0).then_some(NodeId(id));
        Ok(Self {
            epoch: LeaderEpoch(id("leaderEpoch")?),
            leader: known(id("leaderId")?),
            voted: known(id("votedId")?).map(|id| ReplicaKey { id, directory_id }),
        })
    }

    /// Serializes the file's contents.
    pub fn write(&self, kraft_version: i16, voters: &VoterSet) -> String {
        let leader = self.leader.unwrap_or(NodeId::NONE);
        let epoch = self.epoch;
        let voted = self.voted.map_or(NodeId::NONE, |voted| voted.id);
        if kraft_version >= 1 {
            let directory = self.voted.map_or(Uuid::ZERO, |voted| voted.directory_id);
            return format!(
                r#"{{"leaderId":{leader},"leaderEpoch":{epoch},"votedId":{voted},"votedDirectoryId":"{directory}","data_version":1}}"#
            );
        }
        let voters: Vec<String> =
            voters.iter().map(|voter| format!(r#"{{"voterId":{}}}"#, voter.key.id)).collect();
        format!(
            r#"{{"clusterId":"","leaderId":{leader},"leaderEpoch":{epoch},"votedId":{voted},"appliedOffset":0,"currentVoters":[{}],"data_version":0}}"#,
            voters.join(",")
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::replica::Address;

    use super::*;

    #[test]
    fn files_of_kafka_are_read_and_written() {
        let voters = VoterSet::from_addresses(
            "CONTROLLER",
            [1, 2].map(|id| (NodeId(id), Address { host: "h".to_owned(), port: 1 })),
        );
        let directory_id = Uuid::ONE;
        let cases = [
            (
                1,
                ElectionState { epoch: LeaderEpoch(3), leader: Some(NodeId(2)), voted: None },
                r#"{"leaderId":2,"leaderEpoch":3,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#,
            ),
            (
                1,
                ElectionState {
                    epoch: LeaderEpoch(4),
                    leader: None,
                    voted: Some(ReplicaKey { id: NodeId(1), directory_id }),
                },
                r#"{"leaderId":-1,"leaderEpoch":4,"votedId":1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAQ","data_version":1}"#,
            ),
            (
                0,
                ElectionState {
                    epoch: LeaderEpoch(4),
                    leader: None,
                    voted: Some(ReplicaKey { id: NodeId(1), directory_id: Uuid::ZERO }),
                },
                r#"{"clusterId":"","leaderId":-1,"leaderEpoch":4,"votedId":1,"appliedOffset":0,"currentVoters":[{"voterId":1},{"voterId":2}],"data_version":0}"#,
            ),
        ];
        for (kraft_version, election, text) in cases {
            assert_eq!(election.write(kraft_version, &voters), text);
            assert_eq!(ElectionState::read(text), Ok(election));
        }
    }

    #[test]
    fn other_content_is_an_error() {
        let missing = |field| Err(QuorumStateError::Field { field });
        assert_eq!(ElectionState::read("{"), missing("the object"));
        assert_eq!(ElectionState::read("{}"), missing("data_version"));
        assert_eq!(ElectionState::read(r#"{"data_version":1}"#), missing("votedDirectoryId"));
        assert_eq!(
            ElectionState::read(r#"{"data_version":0,"leaderEpoch":"3"}"#),
            missing("leaderEpoch")
        );
        let later = Err(QuorumStateError::Version { version: 2 });
        assert_eq!(ElectionState::read(r#"{"data_version":2}"#), later);
    }
}
