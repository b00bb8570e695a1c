//! Requests to the balancer, which runs on the active controller.

pub use ottla_balancer::status::{
    BalanceProgress, BalanceRequest, BalancerStatus, Mode, Obstacle, State,
};
use ottla_client::wire::additions::Addition;
use ottla_client::wire::api::Request;
use ottla_client::wire::codec::RawTaggedField;
use ottla_client::wire::messages::{
    AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest,
};
use ottla_client::{Admin, ApiError, Error, ErrorCode, Target};

/// Fetches the balancer's status through any broker. Requires Describe on the cluster. The state is
/// `off` if the active controller has no balancer, as with Apache Kafka.
///
/// # Errors
/// Fails if no controller responds, or if the user is not authorized.
pub async fn fetch(admin: &Admin) -> Result<BalancerStatus, Error> {
    Ok(fetch_if_supported(admin).await?.unwrap_or_default())
}

/// Like [`fetch`], but returns `None` if the active controller has no balancer.
///
/// # Errors
/// The same as for [`fetch`].
pub async fn fetch_if_supported(admin: &Admin) -> Result<Option<BalancerStatus>, Error> {
    let request = ListPartitionReassignmentsRequest {
        topics: Some(Vec::new()),
        unknown_tagged_fields: vec![BalancerStatus::question()],
        ..ListPartitionReassignmentsRequest::default()
    };
    call(admin, &request, |response| {
        (response.error_code, response.error_message, response.unknown_tagged_fields)
    })
    .await
}

/// Asks the balancer to balance the cluster, or to continue doing so. Requires Alter on the
/// cluster. Returns `None` if the active controller has no balancer.
///
/// # Errors
/// Fails if no controller responds, or if the user is not authorized.
pub async fn request_balance(
    admin: &Admin,
    request: BalanceRequest,
) -> Result<Option<BalanceProgress>, Error> {
    let request = AlterPartitionReassignmentsRequest {
        unknown_tagged_fields: vec![request.field().expect("the field has no strings")],
        ..AlterPartitionReassignmentsRequest::default()
    };
    call(admin, &request, |response| {
        (response.error_code, response.error_message, response.unknown_tagged_fields)
    })
    .await
}

/// Sends a request to the active controller and decodes the tagged field of its response. `parts`
/// returns a response's error code, error message and tagged fields.
pub(super) async fn call<R: Request, A: Addition>(
    admin: &Admin,
    request: &R,
    parts: fn(R::Response) -> (i16, Option<String>, Vec<RawTaggedField>),
) -> Result<Option<A>, Error> {
    let cluster = admin.cluster();
    let mut retry = cluster.retry(R::API_KEY.name());
    loop {
        let (code, message, fields) = parts(cluster.send(&Target::Controller, request).await?);
        let code = ErrorCode::from_code(code);
        match code {
            ErrorCode::None => {
                return A::find(&fields).map_err(|error| {
                    let message = Some(format!("the balancer's status is malformed: {error}"));
                    ApiError { code: ErrorCode::UnknownServerError, message }.into()
                });
            }
            ErrorCode::NotController | ErrorCode::RequestTimedOut => {
                let error = ApiError { code, message }.into();
                cluster.invalidate_on_error(&Target::Controller, &error);
                retry.again(error).await?;
            }
            _ => return Err(ApiError { code, message }.into()),
        }
    }
}
