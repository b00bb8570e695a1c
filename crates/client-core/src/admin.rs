//! The admin client: typed operations on a cluster.
//!
//! Every operation returns one result per item, in request order. As in Kafka's admin client, when
//! a controller, coordinator or leader moves, the operation looks it up again and retries until
//! `default.api.timeout.ms` expires.

mod acls;
mod cluster;
mod configs;
mod delegation_tokens;
mod describe_topics;
mod features;
mod group_description;
mod group_offsets;
mod groups;
mod leader_epochs;
mod log_dirs;
mod offsets;
mod placement;
mod producers;
mod quorum;
mod quotas;
mod routing;
mod scram;
mod share_groups;
mod streams_groups;
mod topics;
mod transactions;

pub use cluster::{
    ApiVersionRange, BrokerApiVersions, ClusterDescription, ClusterNode, DescribeClusterOptions,
};
pub use configs::{
    AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource,
    ConfigSynonym, ConfigValueKind, DescribeConfigsOptions,
};
pub use delegation_tokens::{DelegationToken, NewDelegationToken};
pub use describe_topics::{PartitionDescription, TopicDescription};
pub use features::{FeatureMetadata, FeatureRange, FeatureUpdate, FeatureUpgrade};
pub use group_description::{GroupDescription, GroupMember, MemberPartitions};
pub use group_offsets::{
    CommittedOffset, OffsetAndMetadata, TopicOffset, fetch_offsets, fetched_offsets,
};
pub use groups::{GroupListing, GroupsFilter, MemberToRemove};
pub use log_dirs::{LogDirDescription, ReplicaLog, ReplicaMove};
pub use offsets::{IsolationLevel, OffsetSpec, ResolvedOffset};
pub use placement::{ElectionKind, PartitionReassignment};
pub use producers::ActiveProducer;
pub use quorum::{QuorumEndpoint, QuorumInfo, QuorumReplica};
pub use quotas::{ClientQuotas, QuotaAlteration, QuotaEntity, QuotaFilter, QuotaMatch};
pub use scram::{ScramAlteration, ScramCredentialInfo};
pub use share_groups::SharePartitionOffset;
pub use streams_groups::StreamsGroupDescription;
pub use topics::{
    CreateTopicsOptions, CreatedConfig, CreatedTopic, NewPartitions, NewTopic, TopicListing,
    TopicRef,
};
pub use transactions::{
    TransactionDescription, TransactionListing, TransactionToAbort, TransactionsFilter,
};

/// Security types that admin operations take and return.
pub use ottla_security::Principal;
pub use ottla_security::acl::{
    Acl, AclFilter, Operation as AclOperation, PatternFilter, PatternType,
    Permission as AclPermission, ResourceType,
};
pub use ottla_security::scram::ScramMechanism;

use std::time::Duration;

use ottla_wire::Uuid;

use crate::cluster::Cluster;
use crate::error::Error;
use crate::metrics::ClientKind;

/// An admin client for a [`Cluster`]. Cheap to clone. Connections close when the cluster is
/// dropped.
#[derive(Clone, Debug)]
pub struct Admin {
    cluster: Cluster,
}

impl Admin {
    /// Creates an admin client that uses `cluster`.
    pub fn new(cluster: Cluster) -> Self {
        cluster.push_metrics(ClientKind::Admin, cluster.config(), &[]);
        Self { cluster }
    }

    /// Returns the cluster that this client uses.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the ID that identifies this client's metrics to brokers. See
    /// [`Cluster::client_instance_id`].
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        self.cluster.client_instance_id(timeout).await
    }
}
