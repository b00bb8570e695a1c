//! Operations that a user is authorized for (KIP-430). They decide which actions are offered; brokers decide what is done.

use ottla_client::admin::AclOperation;
use ottla_client::wire::messages::DescribeClusterRequest;
use ottla_client::{Admin, ApiError, Error, Target};

/// Operations on one resource, as the bit field `authorizedOperations`; `None` where the broker did not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rights(pub Option<i32>);

impl Rights {
    /// Rights of the client's user on the cluster itself.
    ///
    /// # Errors
    /// No broker answers.
    pub async fn on_cluster(admin: &Admin) -> Result<Self, Error> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = admin.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, response.error_message)?;
        Ok(Self(Some(response.cluster_authorized_operations).filter(|bits| *bits >= 0)))
    }

    /// True unless the broker has said that the user may not: such an action is worth offering.
    #[must_use]
    pub fn offers(self, operation: AclOperation) -> bool {
        self.0.is_none() || self.grants(operation)
    }

    /// True if the broker has said that the user may.
    #[must_use]
    pub fn grants(self, operation: AclOperation) -> bool {
        self.0.is_some_and(|bits| bits & (1 << operation.code()) != 0)
    }
}
