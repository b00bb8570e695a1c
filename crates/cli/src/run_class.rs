//! `ottla run-class CLASS [OPTION]...`, the equivalent of `kafka-run-class.sh`. Older guides run
//! tools by their Java class names, such as `kafka.tools.GetOffsetShell`.

use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};

use crate::subcommands;

/// Class names and their subcommands. Packages are omitted, because the classes have moved between
/// them.
const CLASSES: [(&str, &str); 34] = [
    ("AclCommand", "acls"),
    ("BrokerApiVersionsCommand", "broker-api-versions"),
    ("ClientMetricsCommand", "client-metrics"),
    ("ClusterTool", "cluster"),
    ("ConfigCommand", "configs"),
    ("ConsoleConsumer", "console-consumer"),
    ("ConsoleProducer", "console-producer"),
    ("ConsoleShareConsumer", "console-share-consumer"),
    ("ConsumerGroupCommand", "consumer-groups"),
    ("ConsumerPerformance", "consumer-perf-test"),
    ("DelegationTokenCommand", "delegation-tokens"),
    ("DeleteRecordsCommand", "delete-records"),
    ("DumpLogSegments", "dump-log"),
    ("FeatureCommand", "features"),
    ("GetOffsetShell", "get-offsets"),
    ("GroupsCommand", "groups"),
    ("Kafka", "start"),
    ("LeaderElectionCommand", "leader-election"),
    ("LogDirsCommand", "log-dirs"),
    ("MetadataQuorumCommand", "metadata-quorum"),
    ("ProducerPerformance", "producer-perf-test"),
    ("ReassignPartitionsCommand", "reassign-partitions"),
    ("ReplicaVerificationTool", "replica-verification"),
    ("ShareConsumerPerformance", "share-consumer-perf-test"),
    ("ShareGroupCommand", "share-groups"),
    ("StorageTool", "storage"),
    ("StreamsGroupCommand", "streams-groups"),
    ("StreamsResetter", "streams-application-reset"),
    ("TopicCommand", "topics"),
    ("TransactionsCommand", "transactions"),
    ("VerifiableConsumer", "verifiable-consumer"),
    ("VerifiableProducer", "verifiable-producer"),
    ("VerifiableShareConsumer", "verifiable-share-consumer"),
    ("PreferredReplicaLeaderElectionCommand", "leader-election"),
];

/// Runs the subcommand that corresponds to a class.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let Some((class, rest)) = arguments.split_first() else {
        return finish(Err(EarlyExit::error("usage: ottla run-class CLASS [OPTION]...")));
    };
    if matches!(class.as_str(), "-h" | "--help") {
        let classes: String = CLASSES
            .iter()
            .map(|(class, subcommand)| format!("  {class:<39}{subcommand}\n"))
            .collect();
        let usage = "usage: ottla run-class CLASS [OPTION]...\n\n\
             Classes (the package is optional) and their subcommands:\n";
        return finish(Err(EarlyExit::with_output(format!("{usage}{classes}"))));
    }
    match subcommand_for(class).and_then(subcommands::find) {
        Some(subcommand) => subcommand.execute(rest),
        None => finish(Err(EarlyExit::error(format_args!(
            "error: no tool for the class {class}\n  hint: `ottla --help` lists the subcommands"
        )))),
    }
}

fn subcommand_for(class: &str) -> Option<&'static str> {
    let name = class.rsplit('.').next().unwrap_or_default();
    CLASSES.iter().find(|(known, _)| *known == name).map(|(_, subcommand)| *subcommand)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_has_a_subcommand_in_any_package() {
        for (class, name) in CLASSES {
            assert!(subcommands::find(name).is_some(), "{class}");
        }
        assert_eq!(subcommand_for("kafka.tools.GetOffsetShell"), Some("get-offsets"));
        assert_eq!(subcommand_for("org.apache.kafka.tools.GetOffsetShell"), Some("get-offsets"));
        assert_eq!(subcommand_for("kafka.tools.Nonsense"), None);
    }
}
