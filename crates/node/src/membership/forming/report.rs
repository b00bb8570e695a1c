//! A seed's report about itself, in a tagged field of DescribeCluster on the controller
//! listener.

use ottla_ids::NodeId;
use ottla_raft::ReplicaKey;
use ottla_wire::additions::Addition;
use ottla_wire::codec::Reader;
use ottla_wire::{DecodeError, EncodeError, Uuid, Writer};

use crate::controller::bootstrap::Voter;
use crate::quorum::QuorumState;

/// Minimum encoded size of a voter.
const VOTER_BYTES_MIN: usize = 23;

/// The state of a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SeedReport {
    Empty(EmptySeed),
    Member(Member),
}

/// A seed whose directories are not formatted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EmptySeed {
    pub key: ReplicaKey,
    /// The seed's own list of seeds, sorted.
    pub seeds: Vec<String>,
    /// A digest of the user names and mechanisms in `ottla.bootstrap.scram`.
    pub users: Uuid,
    /// The ID of the cluster that the seed is prepared to form.
    pub proposal: Option<String>,
}

/// A seed that belongs to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    /// `None` for a controller that does not send this report.
    pub node_id: Option<NodeId>,
    pub cluster_id: String,
    /// True if the seed knows that the cluster has had an active controller.
    pub has_elected: bool,
    /// The voters that the seed was formatted with. They matter only before the first election.
    pub first_voters: Vec<Voter>,
}

impl SeedReport {
    /// Describes a running controller.
    pub(crate) fn from_quorum(node_id: NodeId, cluster_id: &str, state: &QuorumState) -> Self {
        Self::Member(Member {
            node_id: Some(node_id),
            cluster_id: cluster_id.to_owned(),
            has_elected: state.has_records,
            first_voters: state.first_voters.clone(),
        })
    }
}

impl Addition for SeedReport {
    const TAG: u32 = 0x4f7a;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.bool(matches!(self, Self::Member(_)));
        match self {
            Self::Empty(seed) => {
                writer.i32(seed.key.id.0);
                writer.uuid(seed.key.directory_id);
                writer.array(true, &seed.seeds, |writer, seed| writer.string(true, seed))?;
                writer.uuid(seed.users);
                writer.nullable_string(true, seed.proposal.as_deref())
            }
            Self::Member(member) => {
                writer.i32(member.node_id.unwrap_or(NodeId::NONE).0);
                writer.string(true, &member.cluster_id)?;
                writer.bool(member.has_elected);
                writer.array(true, &member.first_voters, |writer, voter| {
                    writer.i32(voter.id.0);
                    writer.uuid(voter.directory);
                    writer.u16(voter.port);
                    writer.string(true, &voter.host)
                })
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let is_member = reader.bool()?;
        let id = NodeId(reader.i32()?);
        if !is_member {
            return Ok(Self::Empty(EmptySeed {
                key: ReplicaKey { id, directory_id: reader.uuid()? },
                seeds: reader.array(true, 1, |reader| reader.string(true))?,
                users: reader.uuid()?,
                proposal: reader.nullable_string(true)?,
            }));
        }
        Ok(Self::Member(Member {
            node_id: id.is_valid().then_some(id),
            cluster_id: reader.string(true)?,
            has_elected: reader.bool()?,
            first_voters: reader.array(true, VOTER_BYTES_MIN, |reader| {
                Ok(Voter {
                    id: NodeId(reader.i32()?),
                    directory: reader.uuid()?,
                    port: reader.u16()?,
                    host: reader.string(true)?,
                })
            })?,
        }))
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::codec::RawTaggedField;

    use super::*;

    #[test]
    fn reports_round_trip_and_truncated_reports_are_rejected() {
        let directory = Uuid::from_halves(1, 2);
        let empty = SeedReport::Empty(EmptySeed {
            key: ReplicaKey { id: NodeId(0), directory_id: directory },
            seeds: vec!["a:1".to_owned(), "b:2".to_owned()],
            users: Uuid::from_halves(3, 4),
            proposal: Some("proposed".to_owned()),
        });
        let voter = Voter { id: NodeId(2), directory, host: String::new(), port: 65_000 };
        let member = SeedReport::Member(Member {
            node_id: Some(NodeId(7)),
            cluster_id: "cluster".to_owned(),
            has_elected: true,
            first_voters: vec![voter; 3],
        });
        for report in [empty, member] {
            let RawTaggedField { tag, data } = report.field().expect("short strings");
            let find = |data| SeedReport::find(&[RawTaggedField { tag, data }]);
            assert!((0..data.len()).all(|end| find(data.slice(..end)).is_err()), "{report:?}");
            assert_eq!(find(data), Ok(Some(report)));
        }
    }
}
