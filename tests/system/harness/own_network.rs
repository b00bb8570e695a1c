//! A network of a test's own, in which one node can be cut off from the others, and not from clients.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use rustix::process::geteuid;

/// Set for a test that runs in a network of its own.
const INSIDE: &str = "OTTLA_TEST_OWN_NETWORK";

/// Group of the first node's process, by which the system knows whose packets it sees.
const FIRST_GROUP: i32 = 30_001;

/// The network that the test runs in.
pub struct OwnNetwork(());

/// The place where the rest of a test runs.
pub enum Place {
    /// Here, and the network is the test's own.
    Own(OwnNetwork),
    /// Here, in the network of everybody.
    Shared,
    /// Elsewhere: the whole test has run in a network of its own, and has passed.
    Elsewhere,
}

impl OwnNetwork {
    /// Runs the test of this name again in a network of its own, where the system allows that.
    pub fn enter(test: &str) -> Place {
        if std::env::var_os(INSIDE).is_some() {
            return Place::Own(OwnNetwork(()));
        }
        let is_possible = geteuid().is_root()
            && runs(Command::new("nft").arg("--version"))
            && runs(Command::new("unshare").args(["--net", "ip", "link", "set", "lo", "up"]));
        if !is_possible {
            println!("skipped: a network namespace requires root, nft and ip");
            return Place::Shared;
        }
        let program = std::env::current_exe().expect("this program has a path");
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "ip link set lo up && exec \"$0\" \"$@\""]);
        command.arg(program).args([test, "--exact", "--nocapture", "--include-ignored"]);
        command.env(INSIDE, "1").stdout(Stdio::piped());
        let mut child = command.spawn().expect("unshare can be started");
        // Printing the output here attributes it to this test, including a `skipped:` line.
        for line in BufReader::new(child.stdout.take().expect("piped")).split(b'\n') {
            println!("{}", String::from_utf8_lossy(&line.expect("a readable pipe")));
        }
        let status = child.wait().expect("a process");
        assert!(status.success(), "{test} has failed in a network of its own");
        Place::Elsewhere
    }

    /// Arguments before those of a node's program, which make its packets known.
    pub fn prefix(node: i32) -> String {
        format!("setpriv --regid {} --clear-groups", FIRST_GROUP - 1 + node)
    }

    /// Loses all packets between a node and the others, until [`OwnNetwork::mend`]. Connections stay open, and silent.
    pub fn cut_off(&self, node: i32, addresses: &[SocketAddr]) {
        let mut rules =
            String::from("table ip split {\nchain out {\ntype filter hook output priority 0;\n");
        let own = addresses[usize::try_from(node - 1).expect("ids begin at 1")].ip();
        for (other, address) in (1..).zip(addresses).filter(|(other, _)| *other != node) {
            let group = |node: i32| FIRST_GROUP - 1 + node;
            rules += &format!("meta skgid {} ip daddr {} drop\n", group(node), address.ip());
            rules += &format!("meta skgid {} ip daddr {own} drop\n", group(other));
        }
        rules += "}\n}\n";
        assert!(runs(Command::new("nft").arg(&rules)), "no such rules: {rules}");
    }

    /// Loses all packets that these groups of processes send to some machines, until [`OwnNetwork::mend`].
    pub fn isolate(&self, groups: &[i32], others: &[SocketAddr]) {
        let mut rules =
            String::from("table ip split {\nchain out {\ntype filter hook output priority 0;\n");
        for group in groups.iter().map(|group| FIRST_GROUP - 1 + group) {
            for other in others {
                rules += &format!("meta skgid {group} ip daddr {} drop\n", other.ip());
            }
        }
        rules += "}\n}\n";
        assert!(runs(Command::new("nft").arg(&rules)), "no such rules: {rules}");
    }

    /// Loses no more packets.
    pub fn mend(&self) {
        assert!(runs(Command::new("nft").args(["delete", "table", "ip", "split"])));
    }
}

fn runs(command: &mut Command) -> bool {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}
