//! Forwards requests to the controller and relays its responses. Log level changes, which are local
//! to the broker, and resources that fail the broker's own validation are not forwarded.

use std::collections::BTreeSet;

use ottla_metadata::ResourceType;
use ottla_metadata::config::alterations::{take_refused, take_refused_incremental};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::incremental_alter_configs_request::AlterableConfig;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterConfigsRequest, AlterConfigsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestBody, ResponseBody,
};

use super::access::{delegation_token_requests, quota_addresses};
use super::configs::{log_levels, own_values};
use super::forwarded_errors::refuse;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Forwards a request to the controller. If the controller is unreachable, returns an error
/// response. Returns `None` if the response has no error field, in which case the connection must
/// be closed.
pub(crate) async fn forwarded(
    broker: &Broker,
    context: &RequestContext,
    request: RequestBody,
) -> Option<ResponseBody> {
    let request = match request {
        RequestBody::IncrementalAlterConfigs(request) => {
            return alter_incrementally(broker, context, request).await;
        }
        RequestBody::AlterConfigs(request) => return alter_all(broker, context, request).await,
        RequestBody::AlterClientQuotas(request) => {
            return alter_quotas(broker, context, request).await;
        }
        RequestBody::CreateDelegationToken(_)
        | RequestBody::RenewDelegationToken(_)
        | RequestBody::ExpireDelegationToken(_) => {
            match delegation_token_requests::refused(broker, context, &request) {
                Some(refused) => return Some(refused),
                None => request,
            }
        }
        other => other,
    };
    ask(broker, context, request).await
}

/// Rejects invalid resources locally, forwards the rest, and merges the results in request order.
async fn alter_all(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<AlterConfigsRequest>,
) -> Option<ResponseBody> {
    let refused = take_refused(broker.node_id, &mut request);
    let mut response = Box::<AlterConfigsResponse>::default();
    if !request.resources.is_empty() {
        match ask(broker, context, RequestBody::AlterConfigs(request)).await? {
            ResponseBody::AlterConfigs(rest) => response = rest,
            other => return Some(other),
        }
    }
    response.responses = merge_at_indexes(response.responses, refused);
    Some(ResponseBody::AlterConfigs(response))
}

/// Like [`alter_all`], but also handles this broker's loggers.
async fn alter_incrementally(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<IncrementalAlterConfigsRequest>,
) -> Option<ResponseBody> {
    let is_whole: Vec<bool> = request.resources.iter().map(|one| is_whole(&one.configs)).collect();
    let mut refused = take_refused_incremental(broker.node_id, &mut request);
    if !refused.is_empty() && !context.is_allowed_on_cluster(broker, Operation::AlterConfigs) {
        // Authorization errors take precedence over errors in a broker's configuration.
        let is_broker = |kind| ResourceType::from_code(kind) == Some(ResourceType::Broker);
        for (at, answer) in &mut refused {
            if is_broker(answer.resource_type) && is_whole[*at] {
                answer.error_code = ErrorCode::ClusterAuthorizationFailed.code();
                answer.error_message = None;
            }
        }
    }
    let own = log_levels::alter(broker, context, &mut request);
    let locally_rejected = own_values::take_refused(broker, context, &mut request);
    let mut response = Box::<IncrementalAlterConfigsResponse>::default();
    if !request.resources.is_empty() {
        let rest = RequestBody::IncrementalAlterConfigs(request);
        match ask(broker, context, rest).await? {
            ResponseBody::IncrementalAlterConfigs(rest) => response = rest,
            other => return Some(other),
        }
    }
    // Each index refers to the request as it was when that resource was removed, so merge in
    // reverse order of removal.
    let others = merge_at_indexes(response.responses, locally_rejected);
    response.responses = merge_at_indexes(merge_at_indexes(others, own), refused);
    Some(ResponseBody::IncrementalAlterConfigs(response))
}

/// Returns true if no value is missing and no setting appears twice.
fn is_whole(changes: &[AlterableConfig]) -> bool {
    const DELETE: i8 = 1;
    let names: BTreeSet<&str> = changes.iter().map(|change| &*change.name).collect();
    names.len() == changes.len()
        && changes.iter().all(|change| change.value.is_some() || change.config_operation == DELETE)
}

/// Like [`alter_all`], but for IP quotas. Host names are resolved only for clients that are
/// authorized to set quotas.
async fn alter_quotas(
    broker: &Broker,
    context: &RequestContext,
    mut request: Box<AlterClientQuotasRequest>,
) -> Option<ResponseBody> {
    if !context.is_allowed_on_cluster(broker, Operation::AlterConfigs) {
        let request = RequestBody::AlterClientQuotas(request);
        return refuse(&request, context.version, ErrorCode::ClusterAuthorizationFailed);
    }
    let refused = quota_addresses::take_unresolvable(&mut request).await;
    let mut response = Box::<AlterClientQuotasResponse>::default();
    if !request.entries.is_empty() {
        match ask(broker, context, RequestBody::AlterClientQuotas(request)).await? {
            ResponseBody::AlterClientQuotas(rest) => response = rest,
            other => return Some(other),
        }
    }
    response.entries = merge_at_indexes(response.entries, refused);
    Some(ResponseBody::AlterClientQuotas(response))
}

/// Inserts each result in `placed` into `others` at its index. The indexes must be ascending.
pub(crate) fn merge_at_indexes<Answer>(
    others: Vec<Answer>,
    placed: Vec<(usize, Answer)>,
) -> Vec<Answer> {
    let mut answers = Vec::with_capacity(others.len() + placed.len());
    let mut others = others.into_iter();
    for (at, answer) in placed {
        let before = at.saturating_sub(answers.len());
        answers.extend(others.by_ref().take(before));
        answers.push(answer);
    }
    answers.extend(others);
    answers
}

async fn ask(
    broker: &Broker,
    context: &RequestContext,
    request: RequestBody,
) -> Option<ResponseBody> {
    let unreachable = request.clone();
    match broker.controller.ask(request, context.version, context.requester()).await {
        Ok(response) => Some(response),
        Err(code) => refuse(&unreachable, context.version, code),
    }
}

#[cfg(test)]
mod tests {
    use super::merge_at_indexes;

    #[test]
    fn answers_are_merged_in_the_order_of_the_request() {
        assert_eq!(
            merge_at_indexes(vec!['b', 'd'], vec![(0, 'a'), (2, 'c'), (4, 'e')]),
            ['a', 'b', 'c', 'd', 'e']
        );
        assert_eq!(merge_at_indexes(vec!['a'], vec![(7, 'b')]), ['a', 'b']);
        assert_eq!(merge_at_indexes(vec!['a', 'b'], Vec::new()), ['a', 'b']);
    }
}
