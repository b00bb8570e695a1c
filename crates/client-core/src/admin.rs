//! Kafka's Admin: typed operations on a cluster.
//!
//! Every operation returns a result per item, in the order of the request. As in Kafka's own admin client, moved
//! controllers, coordinators and leaders are looked up again until `default.api.timeout.ms` has passed.
//!
//! # Layout
//! - `topics`, `describe_topics`: creating and deleting topics; their partitions and replicas
//! - `configs`: configuration of topics, brokers, groups
//! - `offsets`: offsets by time, deleting records
//! - `groups`, `group_description`, `streams_groups`, `group_offsets`: groups, their members and committed offsets
//! - `share_groups`: share groups and their start offsets
//! - `log_dirs`, `producers`: log directories and producer states of single brokers
//! - `placement`, `quorum`: replicas and leaders of partitions; the controllers
//! - `transactions`: transactional ids, and hanging transactions
//! - `cluster`, `features`: nodes, supported versions, feature levels
//! - `acls`, `scram`, `quotas`, `delegation_tokens`: permissions, users and their limits
//! - `routing`: asking the controller, a coordinator, each leader

mod acls;
mod cluster;
mod configs;
mod delegation_tokens;
mod describe_topics;
mod features;
mod group_description;
mod group_offsets;
mod groups;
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
pub use group_offsets::{CommittedOffset, OffsetAndMetadata, fetch_offsets, fetched_offsets};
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

/// Types of Kafka's security that operations take and return.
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

/// Kafka's Admin: operations on a [`Cluster`]. Cheap to clone; closing is dropping the cluster.
#[derive(Clone, Debug)]
pub struct Admin {
    cluster: Cluster,
}

impl Admin {
    /// Operations over `cluster`.
    pub fn new(cluster: Cluster) -> Self {
        cluster.push_metrics(ClientKind::Admin, cluster.config(), &[]);
        Self { cluster }
    }

    /// The cluster that the operations go to.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The id under which brokers know the metrics of this client: see [`Cluster::client_instance_id`].
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        self.cluster.client_instance_id(timeout).await
    }
}
