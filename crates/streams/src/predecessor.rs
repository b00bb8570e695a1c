//! Removes the group members that this instance left behind when it crashed.
//!
//! Without this, the group would wait for their sessions to expire. An instance recognizes them by
//! its process ID, which it keeps in the state directory. It holds the directory's lock, so no live
//! process has that ID. The members stay dynamic: a clean shutdown releases the tasks at once, and a
//! member that is removed by mistake joins again instead of being fenced.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::MemberToRemove;
use ottla_client::wire::messages::StreamsGroupHeartbeatRequest;
use ottla_client::{Error, Target};

use crate::application::Application;

/// The member epoch with which a member leaves a streams group (KIP-1071).
const LEAVE_GROUP_EPOCH: i32 = -1;
/// How long the former members of a classic group stay while the new threads are joining.
const JOIN_WAIT_MAX: Duration = Duration::from_secs(1);
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Removes the former members. Must be called before any thread joins the group.
pub(crate) async fn remove_members(application: &Arc<Application>) {
    let outcome = if application.settings.has_streams_group {
        leave_streams_group(application).await
    } else {
        leave_classic_group(application).await
    };
    log_failure(outcome);
}

async fn leave_streams_group(application: &Application) -> Result<(), Error> {
    let group_id = &application.settings.application_id;
    let process_id = application.process_id.to_string();
    let admin = &application.admin;
    let described = admin.describe_streams_groups(std::slice::from_ref(group_id), false).await?;
    // The group may not exist, or may still use the classic protocol.
    let groups = described.into_iter().filter_map(|(_, description)| description.ok());
    for member in groups.flat_map(|description| description.group.members) {
        if member.process_id != process_id || member.instance_id.is_some() {
            continue;
        }
        tracing::info!(member = member.member_id, "removing a member of this instance's last run");
        let request = StreamsGroupHeartbeatRequest {
            group_id: group_id.clone(),
            member_id: member.member_id,
            member_epoch: LEAVE_GROUP_EPOCH,
            ..StreamsGroupHeartbeatRequest::default()
        };
        let response = admin.cluster().send(&Target::Group(group_id.clone()), &request).await?;
        ottla_client::ApiError::check(response.error_code, response.error_message)?;
    }
    Ok(())
}

/// Removes the former members in the background, once the new threads have asked to join. A group
/// that becomes empty would wait for `group.initial.rebalance.delay.ms`.
async fn leave_classic_group(application: &Arc<Application>) -> Result<(), Error> {
    let former = classic_members(application).await?;
    if former.is_empty() {
        return Ok(());
    }
    let application = Arc::clone(application);
    tokio::spawn(async move {
        let expected = former.len() + application.settings.threads;
        let joined = async {
            while classic_members(&application).await.is_ok_and(|own| own.len() < expected) {
                tokio::time::sleep(JOIN_CHECK_INTERVAL).await;
            }
        };
        // The former members are removed in either case.
        let _ = tokio::time::timeout(JOIN_WAIT_MAX, joined).await;
        tracing::info!(members = ?former, "removing the members of this instance's last run");
        let members: Vec<_> = former.into_iter().map(MemberToRemove::MemberId).collect();
        let group = &application.settings.application_id;
        let reason = Some("the instance has restarted");
        log_failure(
            application.admin.remove_group_members(group, &members, reason).await.map(drop),
        );
    });
    Ok(())
}

/// Returns the IDs of the dynamic members whose client IDs contain this instance's process ID.
async fn classic_members(application: &Application) -> Result<Vec<String>, Error> {
    let group = std::slice::from_ref(&application.settings.application_id);
    let process_id = application.process_id.to_string();
    let described = application.admin.describe_groups(group).await?;
    let groups = described.into_iter().filter_map(|(_, description)| description.ok());
    let members = groups.flat_map(|description| description.members);
    let own = members
        .filter(|member| member.instance_id.is_none() && member.client_id.contains(&process_id));
    Ok(own.map(|member| member.member_id).collect())
}

fn log_failure(outcome: Result<(), Error>) {
    if let Err(error) = outcome {
        tracing::warn!(
            %error,
            "cannot remove the members of this instance's last run; their sessions will expire"
        );
    }
}
