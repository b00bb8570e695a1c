//! Installs the Debian package in a scratch root with the real dpkg. systemd does not run there, so
//! the service is started directly.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use super::has_files;
use super::machine::Machine;
use crate::commands::stdout_of;
use crate::package::CONSOLE;

const SETTINGS: &str = "/etc/ottla/server.properties";
const UNIT: &str = "usr/lib/systemd/system/ottla.service";

/// Tests a fresh installation.
pub fn test_package(mut machine: Machine, debian: &Path) -> Result<()> {
    let dpkg_output = install(&mut machine, debian)?;
    ensure!(
        dpkg_output.contains("start the node manually"),
        "the installation did not explain how to start the node:\n{dpkg_output}"
    );
    let files = [
        "doc/ottla/README.md",
        "ottla/monitoring/grafana-dashboard.json",
        "bash-completion/completions/ottla",
    ];
    has_files(&machine.resolve("/usr/share"), &files)?;
    for path in [SETTINGS, "/var/lib/ottla", "/var/lib/ottla/data/meta.properties"] {
        let mode = fs::metadata(machine.resolve(path))?.permissions().mode();
        ensure!(mode & 0o007 == 0, "other users have access to {path}");
    }
    machine.adapt_file(&machine.resolve(SETTINGS))?;
    start_service(&mut machine)?;
    machine.follow_readme()?;
    machine.check_console_lists("greetings")?;
    test_missing_mount(machine, debian)
}

/// Tests that neither an upgrade nor a restart creates a second cluster while the data is missing.
fn test_missing_mount(mut machine: Machine, debian: &Path) -> Result<()> {
    machine.stop()?;
    let data = machine.resolve("/var/lib/ottla/data");
    fs::rename(&data, machine.resolve("/unmounted"))?;
    install(&mut machine, debian)?;
    ensure!(start_service(&mut machine).is_err(), "the node started without its data");
    ensure!(!data.join("meta.properties").exists(), "{} was formatted again", data.display());
    Ok(())
}

/// Verifies the systemd unit against this machine's units, with `ExecStart` pointing into the
/// scratch root.
pub fn test_unit(root: &Path) -> Result<()> {
    let unit = fs::read_to_string(root.join(UNIT))?;
    let program = format!("ExecStart={}/usr/bin/ottla", root.display());
    let path = root.join("ottla.service");
    fs::write(&path, unit.replace("ExecStart=/usr/bin/ottla", &program))?;
    let mut verify = Command::new("systemd-analyze");
    verify.args(["--man=no", "verify"]).arg(path);
    let output = verify.output().context("cannot run systemd-analyze")?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let stderr: Vec<&str> = stderr.lines().filter(|line| line.contains("ottla")).collect();
    ensure!(stderr.is_empty(), "{}", stderr.join("\n"));
    Ok(())
}

/// Tests an upgrade over a running node that has records, a consumer group, an edited configuration
/// file and dynamic settings.
pub fn test_upgrade(mut machine: Machine, earlier: &Path, debian: &Path) -> Result<()> {
    install(&mut machine, earlier)?;
    let path = machine.resolve(SETTINGS);
    let changed = machine.adapt(&fs::read_to_string(&path)?) + "message.max.bytes=7654321\n";
    fs::write(&path, &changed)?;
    start_service(&mut machine)?;
    let topic_options = "--bootstrap-server localhost:9092 --topic orders";
    machine.run(&format!(
        "kafka-topics {topic_options} --create --config retention.ms=987654321
         seq 1 500 | kafka-console-producer {topic_options}
         kafka-console-consumer {topic_options} --group shop --from-beginning --max-messages 100"
    ))?;

    install(&mut machine, debian)?;
    ensure!(fs::read_to_string(&path)? == changed, "the upgrade changed {SETTINGS}");
    machine.run(&format!("seq 501 1000 | kafka-console-producer {topic_options}"))?;
    machine.stop()?;
    // The upgrade keeps an edited configuration file, so the operator has to enable the console
    // manually.
    fs::write(&path, changed + &machine.adapt(CONSOLE))?;
    start_service(&mut machine)?;

    for (options, first) in [("--from-beginning", 1), ("--group shop", 101)] {
        let expected: Vec<String> = (first..=1000).map(|number| number.to_string()).collect();
        let count = expected.len();
        let read = machine.run(&format!(
            "kafka-console-consumer {topic_options} {options} --max-messages {count}"
        ))?;
        ensure!(
            read == expected.join("\n"),
            "the consumer with {options} did not read records {first} to 1000"
        );
    }
    let settings = machine.run(&format!("kafka-configs {topic_options} --describe --all"))?;
    for setting in ["retention.ms=987654321", "max.message.bytes=7654321"] {
        ensure!(settings.contains(setting), "{setting} was lost in the upgrade:\n{settings}");
    }
    machine.follow_readme()?;
    machine.check_console_lists("orders")
}

/// Installs a package as `docs/install.md` does, and returns what dpkg prints.
fn install(machine: &mut Machine, debian: &Path) -> Result<String> {
    let root = &machine.root;
    for directory in ["var/lib/dpkg/updates", "var/lib/dpkg/info", "etc"] {
        fs::create_dir_all(root.join(directory))?;
    }
    for file in ["var/lib/dpkg/status", "etc/passwd", "etc/group", "etc/shadow"] {
        fs::File::options().create(true).append(true).open(root.join(file))?;
    }
    let mut dpkg = Command::new("dpkg");
    dpkg.arg(format!("--root={}", root.display()));
    dpkg.arg(format!("--log={}", root.join("dpkg.log").display()));
    dpkg.args(["--force-script-chrootless", "--force-depends", "--force-confold", "--install"]);
    machine.programs = machine.resolve("/usr/bin");
    stdout_of(dpkg.arg(debian))
}

/// Runs the unit's `ExecStart` command as the user that the package created.
fn start_service(machine: &mut Machine) -> Result<()> {
    let users = fs::read_to_string(machine.resolve("/etc/passwd"))?;
    let user = users
        .lines()
        .find(|line| line.starts_with("ottla:"))
        .context("the user ottla was not created")?;
    let ids: Vec<u32> = user.split(':').skip(2).take(2).filter_map(|id| id.parse().ok()).collect();
    let [user, group] = ids[..] else { bail!("no user and group ID in {user}") };
    let unit = fs::read_to_string(machine.root.join(UNIT))?;
    let value =
        |key: &'static str| unit.lines().find_map(|line| line.strip_prefix(key)).context(key);
    let home = machine.resolve(value("WorkingDirectory=")?);
    machine.start_as(user, group, &home, value("ExecStart=")?.split_whitespace())
}
