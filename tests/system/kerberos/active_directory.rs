//! A node and its clients against Samba's Active Directory domain controller, which they find
//! through DNS. The steps are in `active_directory.sh`.

use std::process::Command;

use rustix::process::geteuid;

use super::kdc::{self, outcome};
use crate::harness::node::program;

const SCRIPT: &str = include_str!("active_directory.sh");

/// Returns a command that runs a script with a private network and private mounts. All of its
/// processes end with it. A user namespace does not suffice, because Samba sets file owners.
fn in_namespaces(script: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", "600", "unshare", "--kill-child"]);
    command.args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "bash", "-c", script]);
    command
}

/// Returns true if the domain controller can run here. Otherwise, reports that the test is skipped.
fn can_run_samba() -> bool {
    let check = "PATH=$PATH:/usr/sbin; ip link set lo up && command -v samba-tool && \
                 command -v samba && test -d /usr/share/samba/setup";
    let can_run = geteuid().is_root() && outcome(in_namespaces(check), "").is_ok();
    if !can_run {
        println!(
            "skipped: Samba's domain controller requires root, namespaces and its packages \
             (apt-get install samba-ad-dc samba-ad-provision)"
        );
    }
    can_run
}

#[test]
fn domain_accounts_log_in_with_the_configuration_that_samba_generates() {
    if !kdc::is_installed() || !can_run_samba() {
        return;
    }
    let directory = tempfile::tempdir().expect("temp dir is created");
    let mut command = in_namespaces(SCRIPT);
    command.env("OTTLA_BINARY", program()).current_dir(directory.path());
    let output = outcome(command, "").unwrap_or_else(|output| panic!("{output}"));
    for (step, expected) in [
        ("keytab: ", "Created topic orders."),
        ("cache: ", "hello"),
        ("enterprise name: ", "run kinit -E with -C"),
        ("canonical name: ", "orders"),
        ("no lookup: ", "dns_lookup_kdc is false"),
        ("no record: ", "DNS has no SRV record for _kerberos._tcp.NONE.CORP.TEST"),
        ("warnings: ", "0"),
    ] {
        let result = output.lines().find_map(|line| line.strip_prefix(step));
        assert!(result.is_some_and(|line| line.contains(expected)), "{step}{expected}\n{output}");
    }
}
