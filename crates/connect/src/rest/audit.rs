//! Records changes in the cluster's audit log. Of a configuration, only the names of the changed
//! settings are recorded, because its values contain secrets.

use ottla_audit::{Auditor, Caller, Effects, Outcome, Report, Resource};

use super::{Handler, Request, RestResponse, bodies};
use crate::herder::RestError;

/// Passes a request to `handler`, and records it if it is a user's change or validation.
pub(super) async fn handle(
    audit: Auditor,
    caller: Caller,
    request: Request,
    handler: Handler,
) -> RestResponse {
    let Some((operation, resource)) = describe(&request) else { return handler(request).await };
    let is_forwarded = !request.parameters("forward").is_empty();
    let report = |response: &RestResponse| Report {
        outcome: Outcome::from_http_status(response.status),
        effects: response.effects.clone(),
    };
    let change = async { handler(request).await };
    let recorded = audit.change(caller, operation, vec![resource], change, report).await;
    match recorded {
        // The worker that forwarded the request records the effects with the client's address.
        Ok(response) if is_forwarded => response,
        Ok(response) => RestResponse { effects: Effects::default(), ..response },
        Err(error) => RestError::new(503, error.to_string()).into(),
    }
}

pub(super) fn connector(name: &str) -> Resource {
    Resource::new("connector", name)
}

/// Returns `None` for reads and requests between workers.
fn describe(request: &Request) -> Option<(&'static str, Resource)> {
    let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
    Some(match (request.method.as_str(), path.as_slice()) {
        ("POST", ["connectors"]) => {
            let name = bodies::new_connector(&request.body).map(|new| new.name);
            ("create_connector", connector(&name.unwrap_or_default()))
        }
        ("DELETE", ["connectors", name]) => ("delete_connector", connector(name)),
        ("PUT", ["connectors", name, "config"]) => ("put_connector_config", connector(name)),
        ("PATCH", ["connectors", name, "config"]) => ("patch_connector_config", connector(name)),
        ("POST", ["connectors", name, "restart"]) => ("restart_connector", connector(name)),
        ("POST", ["connectors", name, "tasks", task, "restart"]) => {
            ("restart_task", connector(name).with_change(format!("restart task {task}")))
        }
        ("PUT", ["connectors", name, "pause"]) => ("pause_connector", connector(name)),
        ("PUT", ["connectors", name, "resume"]) => ("resume_connector", connector(name)),
        ("PUT", ["connectors", name, "stop"]) => ("stop_connector", connector(name)),
        ("PUT", ["connectors", name, "topics", "reset"]) => ("reset_topics", connector(name)),
        ("PATCH", ["connectors", name, "offsets"]) => ("alter_offsets", connector(name)),
        ("DELETE", ["connectors", name, "offsets"]) => ("delete_offsets", connector(name)),
        // A validation connects to the systems that the caller names, with the worker's secrets.
        ("PUT", ["connector-plugins", plugin, "config", "validate"]) => {
            ("validate_connector_config", Resource::new("connector_plugin", plugin))
        }
        ("PUT", ["admin", "loggers", name]) => ("set_log_level", Resource::new("logger", name)),
        _ => return None,
    })
}
