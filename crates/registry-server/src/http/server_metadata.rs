//! Endpoints that describe the registry itself: its cluster, version and deployment type.

use serde_json::json;

use super::call::Call;
use super::reply::Reply;
use crate::error::Refusal;

pub(super) async fn root() -> Reply {
    Reply::text("{}".to_owned())
}

pub(super) async fn cluster_id(call: Call) -> Result<Reply, Refusal> {
    let service = call.service()?;
    let clusters = json!({
        "kafka-cluster": service.cluster_id,
        "schema-registry-cluster": service.config.group_id,
    });
    Reply::of(&json!({ "scope": { "path": [], "clusters": clusters }, "id": "" }))
}

pub(super) async fn version() -> Result<Reply, Refusal> {
    Reply::of(&json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": "" }))
}

pub(super) async fn deployment() -> Result<Reply, Refusal> {
    Reply::of(&json!({ "attributes": ["opensource"] }))
}
