//! A private network namespace in which a node can be partitioned from the other nodes while
//! clients still reach it.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use rustix::process::geteuid;

/// Environment variable that is set when a test runs in its private network.
const INSIDE: &str = "OTTLA_TEST_OWN_NETWORK";

/// Group ID of the first node's process. The firewall identifies a node's packets by group ID.
const FIRST_GROUP: i32 = 30_001;

/// The network that the test runs in.
pub struct PrivateNetwork(());

/// Where the rest of a test runs.
pub enum NetworkMode {
    /// In this process, with a private network.
    Own(PrivateNetwork),
    /// In this process, with the host's network.
    Shared,
    /// The whole test has already passed in a child process with a private network.
    Elsewhere,
}

impl PrivateNetwork {
    /// Reruns the named test in a private network, if the system allows it.
    pub fn enter(test: &str) -> NetworkMode {
        if std::env::var_os(INSIDE).is_some() {
            return NetworkMode::Own(PrivateNetwork(()));
        }
        let is_possible = geteuid().is_root()
            && runs(Command::new("nft").arg("--version"))
            && runs(Command::new("unshare").args(["--net", "ip", "link", "set", "lo", "up"]));
        if !is_possible {
            println!("skipped: a network namespace requires root, nft and ip");
            return NetworkMode::Shared;
        }
        let program = std::env::current_exe().expect("this program has a path");
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "ip link set lo up && exec \"$0\" \"$@\""]);
        command.arg(program).args([test, "--exact", "--nocapture", "--include-ignored"]);
        command.env(INSIDE, "1").stdout(Stdio::piped());
        let mut child = command.spawn().expect("unshare can be started");
        // Printing the output here attributes it to this test, including a `skipped:` line.
        for line in BufReader::new(child.stdout.take().expect("stdio is piped")).split(b'\n') {
            println!("{}", String::from_utf8_lossy(&line.expect("a readable pipe")));
        }
        let status = child.wait().expect("a process");
        assert!(status.success(), "{test} failed in its private network");
        NetworkMode::Elsewhere
    }

    /// Returns the command prefix that makes a node's packets identifiable.
    pub fn prefix(node: i32) -> String {
        format!("setpriv --regid {} --clear-groups", FIRST_GROUP - 1 + node)
    }

    /// Drops all packets between a node and the other nodes, until [`PrivateNetwork::heal`].
    /// Connections stay open but receive nothing.
    pub fn cut_off(&self, node: i32, addresses: &[SocketAddr]) {
        let mut rules =
            String::from("table ip split {\nchain out {\ntype filter hook output priority 0;\n");
        let own = addresses[usize::try_from(node - 1).expect("IDs start at 1")].ip();
        for (other, address) in (1..).zip(addresses).filter(|(other, _)| *other != node) {
            let group = |node: i32| FIRST_GROUP - 1 + node;
            rules += &format!("meta skgid {} ip daddr {} drop\n", group(node), address.ip());
            rules += &format!("meta skgid {} ip daddr {own} drop\n", group(other));
        }
        rules += "}\n}\n";
        assert!(runs(Command::new("nft").arg(&rules)), "nft rejected the rules: {rules}");
    }

    /// Drops all packets from processes in `groups` to `others`, until [`PrivateNetwork::heal`].
    pub fn isolate(&self, groups: &[i32], others: &[SocketAddr]) {
        let mut rules =
            String::from("table ip split {\nchain out {\ntype filter hook output priority 0;\n");
        for group in groups.iter().map(|group| FIRST_GROUP - 1 + group) {
            for other in others {
                rules += &format!("meta skgid {group} ip daddr {} drop\n", other.ip());
            }
        }
        rules += "}\n}\n";
        assert!(runs(Command::new("nft").arg(&rules)), "nft rejected the rules: {rules}");
    }

    /// Heals the network partition.
    pub fn heal(&self) {
        assert!(runs(Command::new("nft").args(["delete", "table", "ip", "split"])));
    }
}

fn runs(command: &mut Command) -> bool {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}
