//! StreamsGroupDescribe (KIP-1071).

use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_describe_response::DescribedGroup;
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

use super::Admin;
use crate::cluster::Node;
use crate::error::{ApiError, Error, PerItem};

/// A streams group.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct StreamsGroupDescription {
    /// The group coordinator.
    pub coordinator: Node,
    /// The group's topology, members and tasks.
    pub group: DescribedGroup,
}

impl Admin {
    /// Describes streams groups. `with_topology` also requests the topology description, which a
    /// broker plugin may have stored.
    pub async fn describe_streams_groups(
        &self,
        groups: &[String],
        with_topology: bool,
    ) -> Result<PerItem<String, StreamsGroupDescription>, Error> {
        let mut results = Vec::new();
        for group in groups {
            let result = match self.describe_streams_group(group, with_topology).await {
                Ok(description) => Ok(description),
                Err(Error::Api(error)) => Err(error),
                Err(error) => return Err(error),
            };
            results.push((group.clone(), result));
        }
        Ok(results)
    }

    async fn describe_streams_group(
        &self,
        group: &str,
        with_topology: bool,
    ) -> Result<StreamsGroupDescription, Error> {
        let build = |_| StreamsGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            include_topology_description: with_topology,
            ..StreamsGroupDescribeRequest::default()
        };
        let code = |response: &StreamsGroupDescribeResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        let described = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(described.error_code, described.error_message.clone())?;
        Ok(StreamsGroupDescription {
            coordinator: self.coordinator_of(group).await?,
            group: described,
        })
    }
}
