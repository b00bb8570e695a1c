//! Handles ListGroups and DescribeGroups.
//!
//! - ListGroups v4 adds a state filter (KIP-518), and v5 adds group types (KIP-848).
//! - DescribeGroups v6 returns an error for an unknown group (KIP-1043). Earlier versions report
//!   the state "Dead".

use std::collections::HashSet;
use std::sync::Arc;

use ottla_state_machine::{Decision, Token};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_groups_response::DescribedGroup;
use ottla_wire::messages::list_groups_response::ListedGroup;
use ottla_wire::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, ListGroupsResponse,
};

use super::Group;
use crate::coordinator::GroupCoordinator;
use crate::request::{Caller, Response};

const FIRST_VERSION_WITH_NOT_FOUND: i16 = 6;
/// The state reported for a nonexistent group.
const DEAD: &str = "Dead";

/// A case-insensitive ListGroups filter on state and type names. An empty list matches all groups.
///
/// The filter is built once and shared by all shards, because a request can contain many names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupFilter {
    states: Arc<HashSet<String>>,
    types: Arc<HashSet<String>>,
}

impl From<ListGroupsRequest> for GroupFilter {
    fn from(request: ListGroupsRequest) -> Self {
        let states = request.states_filter.iter().map(|name| name.trim().to_lowercase());
        let types = request.types_filter.iter().map(|name| name.to_lowercase());
        Self { states: Arc::new(states.collect()), types: Arc::new(types.collect()) }
    }
}

impl GroupFilter {
    fn matches(&self, group: &Group) -> bool {
        let state = group.state().name().to_lowercase();
        let matches_type = self.types.is_empty() || self.types.contains(group.state().group_type());
        matches_type && (self.states.is_empty() || self.states.contains(&state))
    }
}

impl GroupCoordinator {
    pub(crate) fn list_groups(&self, token: Token, filter: &GroupFilter) -> Decision<Self> {
        let matching = self.groups().filter(|group| filter.matches(group));
        let groups = matching.map(Group::listed).collect();
        let response = ListGroupsResponse { groups, ..ListGroupsResponse::default() };
        Decision::answer(token, Response::ListGroups(response))
    }

    pub(crate) fn describe_groups(
        &self,
        token: Token,
        caller: &Caller,
        request: &DescribeGroupsRequest,
    ) -> Decision<Self> {
        let groups = request
            .groups
            .iter()
            .map(|group_id| match self.group(group_id) {
                Some(Group::Classic(group)) => group.describe(),
                Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) => {
                    let message = format!("Group {group_id} is not a classic group.");
                    not_found(caller, group_id, message)
                }
                None => not_found(caller, group_id, format!("Group {group_id} not found.")),
            })
            .collect();
        let response = DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() };
        Decision::answer(token, Response::DescribeGroups(response))
    }
}

fn not_found(caller: &Caller, group_id: &str, message: String) -> DescribedGroup {
    let mut described = DescribedGroup {
        group_id: group_id.to_owned(),
        group_state: DEAD.to_owned(),
        ..DescribedGroup::default()
    };
    if caller.api_version >= FIRST_VERSION_WITH_NOT_FOUND {
        described.error_code = ErrorCode::GroupIdNotFound.code();
        described.error_message = Some(message);
    }
    described
}

impl Group {
    fn listed(&self) -> ListedGroup {
        let state = self.state();
        let protocol_type = match self {
            Self::Classic(group) => group.protocol_type().unwrap_or_default(),
            // For the other group types, the protocol type equals the group type.
            _ => state.group_type(),
        };
        ListedGroup {
            group_id: self.id().to_owned(),
            protocol_type: protocol_type.to_owned(),
            group_state: state.name().to_owned(),
            group_type: state.group_type().to_owned(),
            ..ListedGroup::default()
        }
    }
}
