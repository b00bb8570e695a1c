//! Ineffective settings, and the tagged field in which nodes report them (`docs/adr/0009`).

use std::collections::BTreeSet;
use std::fmt;

use ottla_ids::NodeId;
use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};

use crate::{ConfigResource, ResourceType};

/// Maximum length of a name or value that a client has chosen.
const TEXT_BYTES_MAX: usize = 300;

/// Minimum encoded size of an entry.
const ENTRY_BYTES_MIN: usize = 9;

/// The place where a value is set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A node's configuration file and command line.
    File(NodeId),
    /// A node's dynamic configuration.
    Node(NodeId),
    /// The cluster-wide dynamic configuration.
    Cluster,
    Topic(String),
    Group(String),
}

/// An unmet precondition of a setting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{description}. {hint}")]
pub struct Problem {
    /// A sentence that starts with the setting's name and has no final period.
    pub description: String,
    /// The remedy, in complete sentences.
    pub hint: String,
    /// Whether data is at risk.
    pub is_urgent: bool,
}

/// The ineffective settings that a node knows of. Requested and returned in DescribeCluster and
/// BrokerHeartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IneffectiveSettings(pub BTreeSet<(Problem, Owner)>);

impl Owner {
    pub(super) fn from_resource(resource: &ConfigResource) -> Option<Self> {
        match resource.kind {
            ResourceType::Topic => Some(Self::Topic(resource.name.clone())),
            ResourceType::Group => Some(Self::Group(resource.name.clone())),
            ResourceType::Broker if resource.name.is_empty() => Some(Self::Cluster),
            ResourceType::Broker => resource.name.parse().ok().map(Self::Node),
            ResourceType::BrokerLogger | ResourceType::ClientMetrics => None,
        }
    }

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        let (kind, id, name) = match self {
            Self::Cluster => (0, NodeId::NONE, ""),
            Self::File(id) => (1, *id, ""),
            Self::Node(id) => (2, *id, ""),
            Self::Topic(name) => (3, NodeId::NONE, name.as_str()),
            Self::Group(name) => (4, NodeId::NONE, shorten(name)),
        };
        writer.i8(kind);
        writer.i32(id.0);
        writer.string(true, name)
    }

    /// Reads an owner. A kind from a later release is attributed to the cluster.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = reader.i8()?;
        let id = NodeId(reader.i32()?);
        let name = reader.string(true)?;
        Ok(match kind {
            1 => Self::File(id),
            2 => Self::Node(id),
            3 => Self::Topic(name),
            4 => Self::Group(name),
            _ => Self::Cluster,
        })
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(id) => write!(formatter, "the static configuration of node {id}"),
            Self::Node(id) => write!(formatter, "the dynamic configuration of node {id}"),
            Self::Cluster => write!(formatter, "the cluster-wide configuration"),
            Self::Topic(name) => write!(formatter, "topic {name}"),
            Self::Group(name) => write!(formatter, "group {}", shorten(name)),
        }
    }
}

impl Addition for IneffectiveSettings {
    const TAG: u32 = 0x4f8c;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        let entries: Vec<_> = self.0.iter().collect();
        writer.array(true, &entries, |writer, (problem, owner)| {
            writer.string(true, &problem.description)?;
            writer.string(true, &problem.hint)?;
            writer.i8(problem.is_urgent.into());
            owner.write(writer)
        })
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let entries = reader.array(true, ENTRY_BYTES_MIN, |reader| {
            let problem = Problem {
                description: reader.string(true)?,
                hint: reader.string(true)?,
                is_urgent: reader.i8()? != 0,
            };
            Ok((problem, Owner::read(reader)?))
        })?;
        Ok(Self(entries.into_iter().collect()))
    }
}

pub(super) fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}
