//! Heartbeats and lag reports between the servers in a service.
//!
//! They are enabled by `ksql.heartbeat.enable` and `ksql.lag.reporting.enable`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::http::{Method, Request, header};
use bytes::Bytes;
use futures_util::future::join_all;
use ottla_http_client::authority;
use ottla_sql::json::Json;
use parking_lot::Mutex;

use crate::http::cluster::{host_store_lags, hosts};
use crate::json::{number, object, text};
use crate::keys;
use crate::server::Server;

/// Timeout for sending a message to another server.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// The latest status that another server reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerReport {
    /// When the last heartbeat arrived, in milliseconds since the Unix epoch.
    pub heartbeat_ms: Option<i64>,
    pub lags: Option<Json>,
}

/// Reports from the other servers, by address.
#[derive(Default)]
pub(crate) struct Peers(Mutex<BTreeMap<String, PeerReport>>);

impl Peers {
    pub fn report(&self, host: &str) -> PeerReport {
        self.0.lock().get(host).cloned().unwrap_or_default()
    }

    /// Records a message from another server. Returns false if the message is malformed.
    pub fn record(&self, path: &str, body: &Json, now_ms: i64) -> bool {
        let member = if path == "lag" { "ksqlHost" } else { "hostInfo" };
        let Some(host) = body.get(member).and_then(address) else { return false };
        let mut reports = self.0.lock();
        let report = reports.entry(host).or_default();
        match path {
            "lag" => report.lags = body.get("hostStoreLags").cloned(),
            _ => report.heartbeat_ms = Some(now_ms),
        }
        true
    }
}

/// Extracts `host:port` from a string or from an object with `host` and `port` fields.
fn address(json: &Json) -> Option<String> {
    match json {
        Json::String(text) => Some(text.clone()),
        other => {
            let port = other.get("port").and_then(Json::as_i64)?;
            Some(authority(other.get("host").and_then(Json::as_str)?, port))
        }
    }
}

/// Returns true if other servers are expected to send heartbeats.
pub(crate) fn has_heartbeats(server: &Server) -> bool {
    keys::is_enabled(&server.config.settings, "ksql.heartbeat.enable")
}

/// Returns true unless the server has missed its heartbeats. If heartbeats are disabled, a server
/// is considered alive while its queries are members of their groups.
pub(crate) fn is_alive(server: &Server, host: &str) -> bool {
    if !has_heartbeats(server) || host == server.config.setting("application.server") {
        return true;
    }
    let window = keys::millis(&server.config.settings, "ksql.heartbeat.window.ms");
    let window_ms = i64::try_from(window.as_millis()).unwrap_or(i64::MAX);
    let seen = server.peers.report(host).heartbeat_ms.unwrap_or_default();
    server.admin.cluster().now_ms() - seen <= window_ms
}

/// Warns if authentication would reject the other servers' messages.
fn check_authentication(server: &Server, path: &str) {
    if server.config.http.login.as_ref().is_some_and(|login| !login.is_open(path)) {
        tracing::warn!(
            "reports from other servers will fail authentication: add {path} to \
             authentication.skip.paths on all servers"
        );
    }
}

/// Starts sending the enabled reports until the server is dropped.
pub(crate) fn start(server: &Arc<Server>) {
    let settings = &server.config.settings;
    if has_heartbeats(server) {
        check_authentication(server, "/heartbeat");
        let interval = keys::millis(settings, "ksql.heartbeat.send.interval.ms");
        tokio::spawn(send_periodically(Arc::downgrade(server), "heartbeat", interval));
    }
    if keys::is_enabled(settings, "ksql.lag.reporting.enable") {
        check_authentication(server, "/lag");
        let interval = keys::millis(settings, "ksql.lag.reporting.send.interval.ms");
        tokio::spawn(send_periodically(Arc::downgrade(server), "lag", interval));
    }
}

async fn send_periodically(server: Weak<Server>, path: &'static str, interval: Duration) {
    loop {
        tokio::time::sleep(interval.max(Duration::from_millis(1))).await;
        let Some(server) = server.upgrade() else { return };
        let local_address = server.config.setting("application.server");
        let others: Vec<String> =
            hosts(&server).into_iter().filter(|host| host != local_address).collect();
        if others.is_empty() {
            continue;
        }
        let message = match path {
            "lag" => object([
                ("ksqlHost", text(local_address)),
                ("hostStoreLags", host_store_lags(&server).await),
            ]),
            _ => object([
                ("hostInfo", text(local_address)),
                ("timestamp", number(server.admin.cluster().now_ms())),
            ]),
        };
        let body = Bytes::from(message.to_string());
        // Send concurrently. Otherwise one hung server would delay the rest, which would then
        // consider this server down.
        join_all(others.iter().map(|host| send_report(&server, host, path, body.clone()))).await;
    }
}

/// Sends a message to another server. A failure is only logged, because missing heartbeats reveal a
/// server that is down.
async fn send_report(server: &Server, host: &str, path: &str, body: Bytes) {
    let request = Request::builder()
        .method(Method::POST)
        .uri(format!("{}/{path}", server.peer_url(host)))
        .header(header::CONTENT_TYPE, "application/json")
        .body(body);
    let Ok(request) = request else { return };
    if let Err(error) = server.http.exchange(request, SEND_TIMEOUT).await {
        tracing::debug!(%error, host, path, "cannot report to another server");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_from_other_servers_are_stored() {
        let peers = Peers::default();
        let record = |path, text| peers.record(path, &Json::parse_exact(text).expect("JSON"), 7);
        assert!(record("heartbeat", r#"{"hostInfo":"a:1","timestamp":3}"#));
        assert!(record("lag", r#"{"ksqlHost":{"host":"a","port":1},"hostStoreLags":{"x":1}}"#));
        assert!(!record("heartbeat", "{}"));
        let report = peers.report("a:1");
        assert_eq!(report.heartbeat_ms, Some(7));
        assert_eq!(report.lags.map(|lags| lags.to_string()).as_deref(), Some(r#"{"x":1}"#));
        assert_eq!(peers.report("b:1").heartbeat_ms, None);
        assert!(record("heartbeat", r#"{"hostInfo":{"host":"::1","port":1}}"#));
        assert_eq!(peers.report("[::1]:1").heartbeat_ms, Some(7));
    }
}
