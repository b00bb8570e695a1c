//! Endpoints that describe the registry itself: its cluster, version and deployment type.

use serde_json::json;

use super::reply::JsonResponse;
use super::request_context::RequestContext;
use crate::error::RestError;

pub(super) async fn root() -> JsonResponse {
    JsonResponse::text("{}".to_owned())
}

pub(super) async fn cluster_id(call: RequestContext) -> Result<JsonResponse, RestError> {
    let service = call.service()?;
    let clusters = json!({
        "kafka-cluster": service.cluster_id,
        "schema-registry-cluster": service.config.group_id,
    });
    JsonResponse::new(&json!({ "scope": { "path": [], "clusters": clusters }, "id": "" }))
}

pub(super) async fn version() -> Result<JsonResponse, RestError> {
    JsonResponse::new(&json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": "" }))
}

pub(super) async fn deployment() -> Result<JsonResponse, RestError> {
    JsonResponse::new(&json!({ "attributes": ["opensource"] }))
}
