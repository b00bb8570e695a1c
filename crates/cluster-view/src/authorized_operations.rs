//! A user's authorized operations (KIP-430). They only determine which actions are offered; the
//! brokers enforce authorization.

use ottla_client::admin::AclOperation;
use ottla_client::wire::messages::DescribeClusterRequest;
use ottla_client::{Admin, ApiError, Error, Target};

/// A resource's `authorizedOperations` bit field, or `None` if the broker did not report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthorizedOperations(pub Option<i32>);

impl AuthorizedOperations {
    /// Fetches the user's authorized operations on the cluster resource.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub async fn for_cluster(admin: &Admin) -> Result<Self, Error> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = admin.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, response.error_message)?;
        Ok(Self(Some(response.cluster_authorized_operations).filter(|bits| *bits >= 0)))
    }

    /// Returns whether to offer an action: true unless the broker reported that it is not
    /// authorized.
    #[must_use]
    pub fn may_allow(self, operation: AclOperation) -> bool {
        self.0.is_none() || self.allows(operation)
    }

    /// Returns whether the broker reported that the operation is authorized.
    #[must_use]
    pub fn allows(self, operation: AclOperation) -> bool {
        self.0.is_some_and(|bits| bits & (1 << operation.code()) != 0)
    }
}
