//! Runs the steps in `docs/backup.md`. Each machine is a directory, and the test takes the role of
//! systemd.

use std::fs;
use std::path::Path;

use super::pages::{blocks, read, section};
use super::shell;
use crate::harness::node::{Node, Setup};

/// A machine on which the package is installed.
struct Machine {
    node: Option<Node>,
    setup: Setup,
}

impl Machine {
    /// Creates a machine with a running node, as after installation.
    fn new() -> Machine {
        let setup = Setup::new();
        let host = *setup.address().ip();
        let setup = setup.file(&format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://{host}:9092\nlog.dirs=data\n\
             offsets.topic.num.partitions=3\ngroup.initial.rebalance.delay.ms=0\nottla.sql.listener={host}:8088\n"
        ));
        Machine { node: Some(setup.start()), setup }
    }

    fn host(&self) -> String {
        self.setup.address().ip().to_string()
    }

    /// Runs commands, in which `localhost` is this machine.
    #[track_caller]
    fn run(&self, script: &str) -> String {
        shell::run(self.setup.directory(), &script.replace("localhost", &self.host()))
    }

    /// Runs the commands in a section of the page, with the substitutions in `words`.
    #[track_caller]
    fn follow(&mut self, title: &str, backups: &Path, words: &[(&str, String)]) {
        let directory = self.setup.directory().display().to_string();
        let mut script = blocks(section(&read("docs/backup.md"), title), "sh")
            .replace("/var/lib/ottla", &directory)
            .replace("/etc/ottla", &directory)
            .replace("/backup", &backups.display().to_string());
        for (word, other) in words {
            script = script.replace(word, other);
        }
        for line in script.lines() {
            match line {
                "systemctl stop ottla" => {
                    drop(self.node.take().expect("the process is running").stop())
                }
                "systemctl start ottla" => self.node = Some(self.setup.start()),
                _ if line.contains("systemctl") => panic!("the test cannot do this: {line}"),
                _ => drop(self.run(line)),
            }
        }
    }

    /// Checks that the machine has the data from the backup and accepts new records.
    #[track_caller]
    fn has_the_shop(&self) {
        let output = self.run(
            "at='--bootstrap-server localhost:9092'
             echo third | ottla console-producer $at --topic orders
             ottla console-consumer $at --topic orders --group shop --max-messages 2
             ottla configs $at --describe --topic orders
             ottla sql http://localhost:8088 -e 'SHOW STREAMS;'",
        );
        assert!(output.starts_with("second\nthird\n"), "{output}");
        assert!(output.contains("retention.ms=987654321") && output.contains("SALES"), "{output}");
    }
}

#[test]
fn a_backup_brings_records_offsets_and_statements_back_here_and_on_another_machine() {
    let backups = tempfile::tempdir().expect("temp dir is created");
    let mut old = Machine::new();
    old.run(
        r#"at='--bootstrap-server localhost:9092'
           ottla topics $at --create --topic orders --config retention.ms=987654321
           printf 'first\nsecond\n' | ottla console-producer $at --topic orders
           ottla console-consumer $at --topic orders --group shop --from-beginning --max-messages 1
           ottla sql http://localhost:8088 -e \
             "CREATE STREAM sales (line STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='KAFKA');""#,
    );
    old.follow("Back up a node", backups.path(), &[]);
    old.run("echo later | ottla console-producer --bootstrap-server localhost:9092 --topic orders");

    old.follow("Restore a node", backups.path(), &[]);
    old.has_the_shop();
    old.node.take().expect("the process is running").stop();
    fs::remove_dir_all(&old.setup.data).expect("the removal succeeds");

    let mut new = Machine::new();
    let hosts = [("old-host", old.host()), ("new-host", new.host())];
    new.follow("Move to another machine", backups.path(), &hosts);
    new.has_the_shop();
}
