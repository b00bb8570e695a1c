//! `GET /clusterStatus`, which lists the service's servers based on the queries' group metadata,
//! and `POST /heartbeat` and `POST /lag`, which receive reports from other servers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::response::Response;
use ottla_client::TopicPartition;
use ottla_http_client::authority;
use ottla_sql::json::Json;

use super::json_response;
use crate::error::{ApiError, BAD_REQUEST};
use crate::json::{number, object, strings, text};
use crate::peers;
use crate::server::Server;

fn partitions<'p>(partitions: impl IntoIterator<Item = &'p TopicPartition>) -> Json {
    let partition = |partition: &TopicPartition| {
        object([("topic", text(&*partition.topic)), ("partition", number(partition.partition))])
    };
    Json::Array(partitions.into_iter().map(partition).collect())
}

/// Returns the addresses of the servers that run queries.
pub(crate) fn hosts(server: &Server) -> BTreeSet<String> {
    let queries = server.queries().into_iter().filter_map(|running| running.streams());
    let clients =
        queries.flat_map(|streams| streams.metadata_for_all_streams_clients().unwrap_or_default());
    clients.map(|client| authority(&client.host_info.host, client.host_info.port)).collect()
}

/// Returns the lag of this server's state stores.
pub(crate) async fn host_store_lags(server: &Server) -> Json {
    let mut stores = Vec::new();
    for running in server.queries() {
        let Some(streams) = running.streams() else { continue };
        // The lag is unknown while the cluster is unreachable.
        for (store, lags) in streams.all_local_store_partition_lags().await.unwrap_or_default() {
            let lag = |(partition, lag): (i32, ottla_streams::LagInfo)| {
                let lag = object([
                    ("currentOffsetPosition", number(lag.current_offset_position)),
                    ("endOffsetPosition", number(lag.end_offset_position)),
                    ("offsetLag", number(lag.offset_lag)),
                ]);
                (partition.to_string(), lag)
            };
            let lags =
                object([("lagByPartition", Json::Object(lags.into_iter().map(lag).collect()))]);
            stores.push((format!("{}#{store}", running.query.id), lags));
        }
    }
    let now = number(server.admin.cluster().now_ms());
    object([("stateStoreLags", Json::Object(stores)), ("updateTimeMs", now)])
}

pub(super) async fn status(server: &Arc<Server>) -> Json {
    let local_address = server.config.setting("application.server").to_owned();
    let mut queries = BTreeMap::from([(local_address.clone(), Vec::new())]);
    for running in server.queries() {
        let Some(streams) = running.streams() else { continue };
        // The other servers are unknown until the first assignment.
        for client in streams.metadata_for_all_streams_clients().unwrap_or_default() {
            let address = authority(&client.host_info.host, client.host_info.port);
            let tasks = object([
                ("activeStores", strings(&client.state_store_names)),
                ("activePartitions", partitions(&client.topic_partitions)),
                ("standByStores", strings(&client.standby_state_store_names)),
                ("standByPartitions", partitions(&client.standby_topic_partitions)),
            ]);
            queries.entry(address).or_default().push((running.query.id.clone(), tasks));
        }
    }
    let now = server.admin.cluster().now_ms();
    let mut hosts = Vec::new();
    for (address, queries) in queries {
        let is_local = address == local_address;
        let report = server.peers.report(&address);
        let lags = match report.lags {
            _ if is_local => host_store_lags(server).await,
            Some(lags) => lags,
            None => {
                object([("stateStoreLags", Json::Object(Vec::new())), ("updateTimeMs", number(0))])
            }
        };
        let seen = match report.heartbeat_ms {
            _ if is_local || !peers::has_heartbeats(server) => now,
            seen => seen.unwrap_or_default(),
        };
        let status = object([
            ("hostAlive", Json::Boolean(peers::is_alive(server, &address))),
            ("lastStatusUpdateMs", number(seen)),
            ("activeStandbyPerQuery", Json::Object(queries)),
            ("hostStoreLags", lags),
        ]);
        hosts.push((address, status));
    }
    object([("clusterStatus", Json::Object(hosts))])
}

/// Handles a heartbeat or lag report from another server.
pub(super) fn handle_report(
    server: &Arc<Server>,
    path: &str,
    body: &Json,
) -> Result<Response, ApiError> {
    if !server.peers.record(path, body, server.admin.cluster().now_ms()) {
        return Err(ApiError::new(BAD_REQUEST, "The message does not identify a server"));
    }
    Ok(json_response(200, &object([("ok", Json::Boolean(true))])))
}
