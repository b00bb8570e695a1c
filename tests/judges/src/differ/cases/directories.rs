//! AlterReplicaLogDirs and cordoned log directories.

use super::terms::text;
use crate::differ::case::Case;
use ottla_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, IncrementalAlterConfigsRequest,
};

/// Symbol for the server's log directory, whose path differs between the sides.
const LOG_DIRECTORY: &str = "here";

pub fn cases() -> Vec<Case> {
    vec![moves(), cordoned()]
}

type RequestedMove = (&'static str, &'static str, &'static [i32]);

fn request_moves(case: &mut Case, name: &str, expected: &'static [RequestedMove]) {
    case.versions(name, move |variables, _| {
        let directory = |(path, topic, partitions): &RequestedMove| AlterReplicaLogDir {
            path: if *path == LOG_DIRECTORY { variables.text(LOG_DIRECTORY) } else { text(path) },
            topics: vec![AlterReplicaLogDirTopic {
                name: if *topic == "long" { "t".repeat(249) } else { text(topic) },
                partitions: partitions.to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        };
        AlterReplicaLogDirsRequest {
            dirs: expected.iter().map(directory).collect(),
            ..Default::default()
        }
    });
}

fn learn_directory(case: &mut Case) {
    case.request(4, "where logs lie", |_| DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    })
    .learn(LOG_DIRECTORY, "results[0].logDir");
}

fn moves() -> Case {
    let mut case = Case::new("move a log");
    case.topic("moved", 2, &[]);
    learn_directory(&mut case);
    request_moves(&mut case, "nothing", &[]);
    request_moves(&mut case, "to where it is", &[(LOG_DIRECTORY, "moved", &[0])]);
    request_moves(&mut case, "all partitions", &[(LOG_DIRECTORY, "moved", &[0, 1])]);
    request_moves(&mut case, "no partitions", &[(LOG_DIRECTORY, "moved", &[])]);
    request_moves(&mut case, "to nowhere", &[("/no/such/directory", "moved", &[0])]);
    request_moves(&mut case, "to an empty path", &[("", "moved", &[0])]);
    request_moves(&mut case, "to a relative path", &[("data", "moved", &[0])]);
    request_moves(&mut case, "a partition that is not there", &[(LOG_DIRECTORY, "moved", &[2])]);
    request_moves(&mut case, "a negative partition", &[(LOG_DIRECTORY, "moved", &[-1])]);
    request_moves(&mut case, "a topic that is not there", &[(LOG_DIRECTORY, "not-there", &[0])]);
    request_moves(&mut case, "a topic without a name", &[(LOG_DIRECTORY, "", &[0])]);
    request_moves(&mut case, "a name too long for a copy", &[(LOG_DIRECTORY, "long", &[0])]);
    request_moves(&mut case, "a name too long, to nowhere", &[("/nowhere", "long", &[0])]);
    request_moves(&mut case, "twice", &[(LOG_DIRECTORY, "moved", &[0, 0])]);
    request_moves(
        &mut case,
        "twice, last to nowhere",
        &[(LOG_DIRECTORY, "moved", &[0]), ("/x", "moved", &[0])],
    );
    request_moves(
        &mut case,
        "twice, first to nowhere",
        &[("/x", "moved", &[0]), (LOG_DIRECTORY, "moved", &[0])],
    );
    case
}

fn cordon(case: &mut Case, name: &str, value: &'static str) {
    case.request(1, name, move |variables| {
        let value =
            if value == LOG_DIRECTORY { variables.text(LOG_DIRECTORY) } else { text(value) };
        let config = AlterableConfig {
            name: text("cordoned.log.dirs"),
            value: Some(value),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            resource_type: 4,
            resource_name: text("1"),
            configs: vec![config],
            ..Default::default()
        };
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
    });
}

/// Waits for both brokers, which apply a configuration change shortly after the response.
fn wait_for_config(case: &mut Case, cordoned: &str) {
    case.request(5, "the brokers have heard", |_| DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    })
    .until("results[0].isCordoned", cordoned);
}

fn cordoned() -> Case {
    let mut case = Case::new("cordoned directories");
    case.topic("inside", 1, &[]);
    learn_directory(&mut case);
    cordon(&mut case, "the directory", LOG_DIRECTORY);
    wait_for_config(&mut case, "true");
    cordon(&mut case, "a directory that is not there", "/nowhere");
    cordon(&mut case, "two that are not there", "/nowhere,/elsewhere");
    cordon(&mut case, "all and more", "*,/nowhere");
    request_moves(&mut case, "to nowhere", &[("/nowhere", "inside", &[0])]);
    request_moves(&mut case, "nothing", &[]);
    request_moves(&mut case, "to the cordoned one", &[(LOG_DIRECTORY, "inside", &[0])]);
    request_moves(
        &mut case,
        "a stranger to the cordoned one",
        &[(LOG_DIRECTORY, "not-there", &[0])],
    );
    request_moves(&mut case, "a long name to the cordoned one", &[(LOG_DIRECTORY, "long", &[0])]);
    cordon(&mut case, "all directories", "*");
    case.versions("what is told of the directories", |_, _| DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    });
    cordon(&mut case, "no directory", "");
    wait_for_config(&mut case, "false");
    case
}
