//! Forwards requests to the controller and relays its responses. Log level changes, which are local
//! to the broker, and resources that fail the broker's own validation are not forwarded.

use std::collections::BTreeSet;

use ottla_metadata::ResourceType;
use ottla_metadata::config::alterations::{take_invalid, take_invalid_incremental};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::incremental_alter_configs_request::AlterableConfig;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterConfigsRequest, AlterConfigsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestBody, ResponseBody,
};

use super::access::{delegation_token_requests, quota_addresses};
use super::configs::{local_validation, log_levels};
use super::forwarded_errors::error_response;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Forwards a request to the controller. If the controller is unreachable, returns an error
/// response. Returns `None` if the response has no error field, in which case the connection must
/// be closed.
pub(crate) async fn forward(
    broker: &Broker,
    context: &RequestContext,
    request: RequestBody,
) -> Option<ResponseBody> {
    let request = match request {
        RequestBody::IncrementalAlterConfigs(request) => {
            return incremental_alter_configs(broker, context, request).await;
        }
        RequestBody::AlterConfigs(request) => return alter_configs(broker, context, request).await,
        RequestBody::AlterClientQuotas(request) => {
            return alter_quotas(broker, context, request).await;
        }
        RequestBody::CreateDelegationToken(_)
        | RequestBody::RenewDelegationToken(_)
        | RequestBody::ExpireDelegationToken(_) => {
            match delegation_token_requests::reject_locally(broker, context, &request) {
                Some(rejected) => return Some(rejected),
                None => request,
            }
        }
        other => other,
    };
    send_to_controller(broker, context, request).await
}

/// Rejects invalid resources locally, forwards the rest, and merges the results in request order.
async fn alter_configs(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<AlterConfigsRequest>,
) -> Option<ResponseBody> {
    let rejected = take_invalid(broker.node_id, &mut request);
    let mut response = Box::<AlterConfigsResponse>::default();
    if !request.resources.is_empty() {
        match send_to_controller(broker, context, RequestBody::AlterConfigs(request)).await? {
            ResponseBody::AlterConfigs(rest) => response = rest,
            other => return Some(other),
        }
    }
    response.responses = merge_at_indexes(response.responses, rejected);
    Some(ResponseBody::AlterConfigs(response))
}

/// Like [`alter_configs`], but also handles this broker's loggers.
async fn incremental_alter_configs(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<IncrementalAlterConfigsRequest>,
) -> Option<ResponseBody> {
    let well_formed: Vec<bool> =
        request.resources.iter().map(|entry| is_well_formed(&entry.configs)).collect();
    let mut rejected = take_invalid_incremental(broker.node_id, &mut request);
    if !rejected.is_empty() && !context.is_allowed_on_cluster(broker, Operation::AlterConfigs) {
        // Authorization errors take precedence over errors in a broker's configuration.
        let is_broker = |kind| ResourceType::from_code(kind) == Some(ResourceType::Broker);
        for (index, result) in &mut rejected {
            if is_broker(result.resource_type) && well_formed[*index] {
                result.error_code = ErrorCode::ClusterAuthorizationFailed.code();
                result.error_message = None;
            }
        }
    }
    let logger_results =
        log_levels::alter(broker.node_id, &broker.log_levels, &mut request, || {
            context.is_allowed_on_cluster(broker, Operation::AlterConfigs)
        });
    let locally_rejected = local_validation::take_invalid(broker, context, &mut request);
    let mut response = Box::<IncrementalAlterConfigsResponse>::default();
    if !request.resources.is_empty() {
        let rest = RequestBody::IncrementalAlterConfigs(request);
        match send_to_controller(broker, context, rest).await? {
            ResponseBody::IncrementalAlterConfigs(rest) => response = rest,
            other => return Some(other),
        }
    }
    // Each index refers to the request as it was when that resource was removed, so merge in
    // reverse order of removal.
    let others = merge_at_indexes(response.responses, locally_rejected);
    response.responses = merge_at_indexes(merge_at_indexes(others, logger_results), rejected);
    Some(ResponseBody::IncrementalAlterConfigs(response))
}

/// Returns true if no value is missing and no setting appears twice.
fn is_well_formed(changes: &[AlterableConfig]) -> bool {
    const DELETE: i8 = 1;
    let names: BTreeSet<&str> = changes.iter().map(|change| &*change.name).collect();
    names.len() == changes.len()
        && changes.iter().all(|change| change.value.is_some() || change.config_operation == DELETE)
}

/// Like [`alter_configs`], but for IP quotas. Host names are resolved only for clients that are
/// authorized to set quotas.
async fn alter_quotas(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<AlterClientQuotasRequest>,
) -> Option<ResponseBody> {
    if !context.is_allowed_on_cluster(broker, Operation::AlterConfigs) {
        let request = RequestBody::AlterClientQuotas(request);
        return error_response(&request, context.version, ErrorCode::ClusterAuthorizationFailed);
    }
    let rejected = quota_addresses::take_unresolvable(broker.network.as_ref(), &mut request).await;
    let mut response = Box::<AlterClientQuotasResponse>::default();
    if !request.entries.is_empty() {
        match send_to_controller(broker, context, RequestBody::AlterClientQuotas(request)).await? {
            ResponseBody::AlterClientQuotas(rest) => response = rest,
            other => return Some(other),
        }
    }
    response.entries = merge_at_indexes(response.entries, rejected);
    Some(ResponseBody::AlterClientQuotas(response))
}

/// Inserts each result in `indexed` into `others` at its index. The indexes must be ascending.
pub(crate) fn merge_at_indexes<Answer>(
    others: Vec<Answer>,
    indexed: Vec<(usize, Answer)>,
) -> Vec<Answer> {
    let mut results = Vec::with_capacity(others.len() + indexed.len());
    let mut others = others.into_iter();
    for (index, result) in indexed {
        let before = index.saturating_sub(results.len());
        results.extend(others.by_ref().take(before));
        results.push(result);
    }
    results.extend(others);
    results
}

async fn send_to_controller(
    broker: &Broker,
    context: &RequestContext,
    request: RequestBody,
) -> Option<ResponseBody> {
    let original = request.clone();
    match broker.controller.send(request, context.version, context.requester()).await {
        Ok(response) => Some(response),
        Err(code) => error_response(&original, context.version, code),
    }
}

#[cfg(test)]
mod tests {
    use super::merge_at_indexes;

    #[test]
    fn results_are_merged_in_request_order() {
        assert_eq!(
            merge_at_indexes(vec!['b', 'd'], vec![(0, 'a'), (2, 'c'), (4, 'e')]),
            ['a', 'b', 'c', 'd', 'e']
        );
        assert_eq!(merge_at_indexes(vec!['a'], vec![(7, 'b')]), ['a', 'b']);
        assert_eq!(merge_at_indexes(vec!['a', 'b'], Vec::new()), ['a', 'b']);
    }
}
