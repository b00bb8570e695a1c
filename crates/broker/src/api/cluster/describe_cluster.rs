//! DescribeCluster.
//!
//! - v1: endpoint type (brokers or controllers)
//! - v2: optionally includes fenced brokers
//!
//! A client with Describe permission on the cluster can also request this broker's [`NodeReport`],
//! [`NodeActivity`] and [`JobFailures`]. Standalone servers report their audit events in this request,
//! and tools send their requests for mirrors in it.

use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::additions::{Addition as _, JobFailures, NodeActivity, NodeReport};
use ottla_wire::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_wire::messages::{DescribeClusterRequest, DescribeClusterResponse};

use super::metadata::{listener, random_active_broker};
use crate::broker::Broker;
use crate::mirrors;
use crate::request::RequestContext;

/// `EndpointType` codes.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(crate) async fn describe_cluster(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let mut response = describe(broker, context, &request);
    let requested = &request.unknown_tagged_fields;
    if let Some(reply) = mirrors::respond(broker, context, requested).await {
        response.unknown_tagged_fields.push(reply);
    } else if let Some(field) = context.answer_audit_request(broker, requested).await {
        response.unknown_tagged_fields.push(field);
    } else {
        context.audit_listing(broker);
    }
    response.unknown_tagged_fields.sort_by_key(|field| field.tag);
    response
}

fn describe(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    if request.endpoint_type != BROKERS {
        return endpoint_type_error(request.endpoint_type);
    }
    let image = broker.image();
    let brokers = image
        .brokers
        .values()
        .filter(|known| request.include_fenced_brokers || known.is_active())
        .filter_map(|known| {
            let endpoint = listener(known, context)?;
            Some(DescribeClusterBroker {
                broker_id: known.id.0,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: known.rack.clone(),
                is_fenced: known.fenced,
                ..DescribeClusterBroker::default()
            })
        });
    let mut response = DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: broker.cluster_id.clone(),
        controller_id: random_active_broker(broker, &image).0,
        brokers: brokers.collect(),
        ..DescribeClusterResponse::default()
    };
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = context.operations_on_cluster(broker);
    }
    let tagged_fields = &request.unknown_tagged_fields;
    if !tagged_fields.is_empty()
        && context.is_allowed_on_cluster_quietly(broker, Operation::Describe)
    {
        // The strings are short, so encoding cannot fail.
        if NodeReport::is_asked_for(tagged_fields) {
            response.unknown_tagged_fields.extend(broker.node_report().field().ok());
        }
        if NodeActivity::is_asked_for(tagged_fields) {
            response.unknown_tagged_fields.extend(broker.activity.report().field().ok());
        }
        if JobFailures::is_asked_for(tagged_fields) {
            response.unknown_tagged_fields.extend(broker.job_failures().field().ok());
        }
        if IneffectiveSettings::is_asked_for(tagged_fields)
            && let Some(report) = broker.ineffective_settings.get()
        {
            response.unknown_tagged_fields.extend(report().field().ok());
        }
    }
    response
}

fn endpoint_type_error(tagged_fields: i8) -> DescribeClusterResponse {
    let (code, message) = match tagged_fields {
        CONTROLLERS => (
            ErrorCode::MismatchedEndpointType,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER"
                .to_owned(),
        ),
        _ => (ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {tagged_fields}")),
    };
    DescribeClusterResponse {
        error_code: code.code(),
        error_message: Some(message),
        endpoint_type: BROKERS,
        ..DescribeClusterResponse::default()
    }
}
