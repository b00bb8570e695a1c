//! Warns when a share group's dead-letter topic is unusable. As in Kafka, the brokers accept any
//! name.

use ottla_client::admin::Admin;
use ottla_cluster_view::queues::{Problem, dead_letter_problem};
use ottla_tool_options::output;

/// Prints a warning if the topic cannot receive dead-letter records.
pub(super) async fn warn_if_unusable(admin: &Admin, group: &str, topic: &str) {
    // The setting is already stored, so the command succeeds even if the user is not authorized to
    // run these checks. The brokers log the same warning.
    if let Ok(Some(Problem { cause, command })) = dead_letter_problem(admin, topic).await {
        let hint = command.map(|command| format!("\nhint: {command}")).unwrap_or_default();
        output::warn(format_args!(
            "share group {group} cannot use {topic} as its dead-letter topic: {cause}{hint}"
        ));
    }
}
