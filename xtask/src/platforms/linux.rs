//! Builds the packages for a Linux architecture, and runs the node from the unpacked tarball.

use anyhow::Result;

use super::Build;
use super::node::{Node, RECORD_COUNT, check_records, records};
use super::table::{Stage, Table};
use crate::commands::capture;
use crate::cross::{GLIBC_BASELINE, Runner, Target};
use crate::package::unpack;

pub fn check(build: &Build<'_>, target: Target, table: &mut Table) -> Result<()> {
    let runner = Runner::install(build.root, target)?;
    let binary = table.step(Stage::Linked, "ottla", || build.toolchain(target)?.build())?;
    let package = build.package(target, &binary, &runner)?;
    let description = format!("ottla requires no glibc newer than {GLIBC_BASELINE}");
    table.step(Stage::Linked, &description, || package.check_glibc())?;
    let artifacts =
        table.step(Stage::Packaged, "tar and Debian package", || package.write(&runner))?;

    let directory = tempfile::tempdir()?;
    let binary = unpack(&artifacts.archive, directory.path())?.join("bin/ottla");
    let description = format!("the node from the tar starts {}", runner.description());
    let mut node = table.step(Stage::Run, &description, || Node::start(&runner, &binary))?;
    let address = node.address.clone();
    let tool = |arguments: &[&str], input: &str| {
        let mut command = runner.command(&binary);
        command.args(arguments).args(["--bootstrap-server", &address, "--topic", "orders"]);
        capture(&mut command, input)?.success()
    };
    table.step(Stage::Run, &format!("it accepts {RECORD_COUNT} records"), || {
        tool(&["topics", "--create"], "")?;
        tool(&["console-producer"], &records())
    })?;
    table.step(Stage::Run, "it restarts after SIGKILL and returns the records", || {
        node.restart()?;
        let count = RECORD_COUNT.to_string();
        check_records(&tool(
            &["console-consumer", "--from-beginning", "--max-messages", &count],
            "",
        )?)
    })
}
