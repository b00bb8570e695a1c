//! Builds the zip for Windows, and runs its launchers under Wine against a Linux node.

use std::fs::File;
use std::path::Path;

use anyhow::{Result, ensure};
use zip::ZipArchive;

use super::node::{Node, RECORD_COUNT, check_records, records};
use super::table::{Stage, Table};
use super::{Build, PACKAGES};
use crate::commands::{Captured, capture};
use crate::cross::{Runner, Target};

pub fn check(build: &Build<'_>, table: &mut Table) -> Result<()> {
    let target = Target::WINDOWS;
    let description = "ottla.exe; client, streams, serializers and ottla pass clippy";
    let binary = table.step(Stage::Linked, description, || {
        build.toolchain(target)?.build_with_lints(&PACKAGES)
    })?;
    let wine = Runner::install(build.root, target)?;
    let package = build.package(target, &binary, &wine)?;
    let artifacts = table.step(Stage::Packaged, "zip", || package.write(&wine))?;

    let directory = tempfile::tempdir()?;
    ZipArchive::new(File::open(artifacts.archive)?)?.extract(directory.path())?;
    let installation = directory.path().join(package.directory_name());
    // Cargo reuses this build from the host platform check.
    let linux_binary = build.toolchain(Target::host()?)?.build()?;
    let node = Node::start(&Runner::Native, &linux_binary)?;
    check_launchers(&wine, &installation, &node.address, table)
}

fn check_launchers(
    wine: &Runner,
    installation: &Path,
    address: &str,
    table: &mut Table,
) -> Result<()> {
    let launch = |name: &str, arguments: &str, input: &str| -> Result<Captured> {
        let mut command = wine.command("cmd");
        command.args(["/c", &format!(r"bin\windows\{name}.bat")]).args(arguments.split(' '));
        // A launcher would prefer `OTTLA_BINARY` to the binary in the zip.
        capture(command.env_remove("OTTLA_BINARY").current_dir(installation), input)
    };
    let tool = |name: &str, arguments: &str, input: &str| {
        launch(name, &format!("--bootstrap-server {address} {arguments}"), input)?.success()
    };
    table.step(Stage::Run, "kafka-topics.bat creates and lists a topic under Wine", || {
        tool("kafka-topics", "--create --topic orders", "")?;
        let topics = tool("kafka-topics", "--list", "")?;
        ensure!(topics.lines().any(|line| line == "orders"), "the topic is missing:\n{topics}");
        Ok(())
    })?;
    table.step(Stage::Run, "kafka-console-producer.bat sends records", || {
        tool("kafka-console-producer", "--topic orders", &records().replace('\n', "\r\n"))
    })?;
    let count = RECORD_COUNT.to_string();
    table.step(Stage::Run, "kafka-console-consumer.bat returns the records", || {
        let arguments =
            format!("--topic orders --group shop --from-beginning --max-messages {count}");
        check_records(&tool("kafka-console-consumer", &arguments, "")?)
    })?;
    table.step(Stage::Run, "kafka-consumer-groups.bat shows the committed offset", || {
        let offsets = tool("kafka-consumer-groups", "--describe --group shop", "")?;
        let expected = ["shop", "orders", "0", &count];
        let is_committed = offsets.lines().any(|line| line.split_whitespace().take(4).eq(expected));
        ensure!(is_committed, "expected the committed offset {count}:\n{offsets}");
        Ok(())
    })?;
    table.step(Stage::Run, "kafka-server-start.bat fails and recommends WSL 2", || {
        let Captured { status, stderr, .. } =
            launch("kafka-server-start", r"config\server.properties", "")?;
        ensure!(!status.success(), "the launcher reported success:\n{stderr}");
        ensure!(stderr.contains("WSL 2"), "the error does not mention WSL 2:\n{stderr}");
        Ok(())
    })
}
