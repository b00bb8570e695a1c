//! Builds the DescribeGroups response for a classic group.

use ottla_wire::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};

use super::{ClassicGroup, ClassicGroupState, Member};

impl ClassicGroup {
    /// Describes the group. The selected protocol and the members' metadata for it are reported
    /// only when the group is stable.
    pub(crate) fn describe(&self) -> DescribedGroup {
        let protocol = self.protocol.as_deref().filter(|_| self.state == ClassicGroupState::Stable);
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state.name().to_owned(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol_data: protocol.unwrap_or_default().to_owned(),
            members: self.members().map(|member| member.describe(protocol)).collect(),
            ..DescribedGroup::default()
        }
    }
}

impl Member {
    fn describe(&self, protocol: Option<&str>) -> DescribedGroupMember {
        DescribedGroupMember {
            member_id: self.id.clone(),
            group_instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            member_metadata: self.metadata(protocol),
            member_assignment: self.assignment.clone(),
            ..DescribedGroupMember::default()
        }
    }
}
