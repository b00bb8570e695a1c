//! Sends share coordinator requests on behalf of the group coordinator, and reports the results
//! back.

use ottla_coordinator_runtime::GroupCoordinators;
use ottla_group_coordinator::{Body, Caller, Request};
use ottla_metadata::version::SHARE_VERSION;
use ottla_wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::broker::Broker;
use crate::shares::Persister;

/// Returns true if share groups are enabled.
pub(crate) fn is_enabled(broker: &Broker) -> bool {
    broker.image().feature_level(SHARE_VERSION) > 0
}

/// Initializes share partition state and reports the result to the group coordinator. If the report
/// fails, the partitions are marked as failed too, because the coordinator would initialize them
/// again and overwrite the offsets that were just set.
pub(crate) async fn initialize(
    persister: &Persister,
    groups: &GroupCoordinators,
    request: InitializeShareGroupStateRequest,
) -> InitializeShareGroupStateResponse {
    let group_id = request.group_id.clone();
    let mut response = persister.initialize(request.clone()).await;
    let body = Body::ShareStateInitialized { request, response: response.clone() };
    if let Err(code) = report(groups, &group_id, body).await {
        let results = response.results.iter_mut().flat_map(|topic| &mut topic.partitions);
        for result in results.filter(|result| result.error_code == ErrorCode::None.code()) {
            result.error_code = code.code();
            result.error_message = Some(code.message().to_owned());
        }
    }
    response
}

/// Fails if any partition was not initialized.
pub(crate) fn first_error(response: &InitializeShareGroupStateResponse) -> Result<(), ErrorCode> {
    let results = response.results.iter().flat_map(|topic| &topic.partitions);
    let mut codes = results.map(|result| ErrorCode::from_code(result.error_code));
    codes.find(|code| *code != ErrorCode::None).map_or(Ok(()), Err)
}

/// Deletes share partition state and reports the fully deleted topics to the group coordinator.
pub(super) async fn delete(
    persister: &Persister,
    groups: &GroupCoordinators,
    request: DeleteShareGroupStateRequest,
) -> DeleteShareGroupStateResponse {
    let group_id = request.group_id.clone();
    let response = persister.delete(request).await;
    let is_deleted =
        |topic: &&ottla_wire::messages::delete_share_group_state_response::DeleteStateResult| {
            topic.partitions.iter().all(|partition| partition.error_code == ErrorCode::None.code())
        };
    let topics: Vec<Uuid> =
        response.results.iter().filter(is_deleted).map(|topic| topic.topic_id).collect();
    if !topics.is_empty() {
        let body = Body::ShareStateDeleted { group_id: group_id.clone(), topics };
        // The state is gone either way, and the deletion can be retried.
        let _ = report(groups, &group_id, body).await;
    }
    response
}

/// Reports a result to the group coordinator. If the report is lost, the group's next coordinator
/// reissues the request.
async fn report(groups: &GroupCoordinators, group_id: &str, body: Body) -> Result<(), ErrorCode> {
    let request = Request { caller: Caller::default(), body };
    groups.call(group_id, request).await.map(drop).inspect_err(|code| {
        tracing::warn!(group = group_id, %code, "cannot record share partition state with the group coordinator");
    })
}
