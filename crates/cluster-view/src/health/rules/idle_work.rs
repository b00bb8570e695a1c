//! Health rule for stored connectors and queries that nothing runs. Performs no I/O.

use super::format_names;
use crate::format::count;
use crate::health::facts::{IdleWork, WorkKind};
use crate::health::{Facts, Finding, Subject, Urgency};
use crate::services::sql::command_topic;

pub(super) fn not_running(facts: &Facts) -> Vec<Finding> {
    facts.idle_work.iter().map(finding).collect()
}

fn finding(IdleWork { kind, topic, names }: &IdleWork) -> Finding {
    let counted = |one, several| {
        format!("{} {}", count(names.len()), if names.len() == 1 { one } else { several })
    };
    let connectors = Finding {
        urgency: Urgency::Now,
        rule: "connectors-not-running",
        subject: Subject::Topic(topic.clone()),
        summary: format!("stores {} without a worker", counted("connector", "connectors")),
        cause: format!("no Kafka Connect worker is running {}", format_names(names)),
        impact: "records are not copied".to_owned(),
        next_step: format!(
            "start a worker with config.storage.topic={topic}; to retire a connector, stop or \
             delete it on that worker"
        ),
        record: None,
    };
    match kind {
        WorkKind::Connectors => connectors,
        // Stopping the process is the only way to stop these connectors, as after a migration.
        WorkKind::MirrorMaker => Finding {
            urgency: Urgency::Info,
            cause: "MirrorMaker is not running".to_owned(),
            next_step: "start MirrorMaker, or delete the topic if it is no longer needed"
                .to_owned(),
            ..connectors
        },
        WorkKind::Queries => Finding {
            rule: "queries-not-running",
            summary: format!("stores {} without a server", counted("query", "queries")),
            cause: format!("no SQL server is updating {}", format_names(names)),
            impact: "their results are out of date".to_owned(),
            next_step: format!(
                "start a SQL server with ksql.service.id={}, or add --sql to see why a running \
                 server fails; to retire a query, pause or drop it there",
                command_topic::service_id(topic).unwrap_or_default()
            ),
            ..connectors
        },
    }
}
