//! Users and delegation tokens created on one node work on all nodes.

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// The port of each node's SASL listener.
const LOGIN: u16 = 9094;

fn start() -> Cluster {
    let setups = (0..3).map(|_| {
        let setup = Setup::new();
        let host = *setup.address().ip();
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,LOGIN://{host}:{LOGIN}");
        setup.set("listeners", listeners)
    });
    let settings = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT\n\
         inter.broker.listener.name=PLAINTEXT\n\
         listener.name.login.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.login.scram-sha-256.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
         delegation.token.secret.key=the same on each node\n\
         delegation.token.expiry.check.interval.ms=200\n";
    Cluster::start_on(setups.collect(), Voters::Configured, settings)
}

/// Returns a client that authenticates with a node.
fn login<'a>(cluster: &'a Cluster, id: i32, name: &str, secret: &str, extra: &str) -> Tools<'a> {
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{name}\" password=\"{secret}\"{extra};\n"
    );
    Tools::at(cluster.setup(id), LOGIN, properties)
}

fn can_authenticate(client: &Tools<'_>) -> bool {
    client.run("topics", &["--list"]).is_ok()
}

/// Changes a token through the client's node.
fn change(client: &Tools<'_>, hmac: &str, action: [&str; 3]) -> Result<String, String> {
    client.run("delegation-tokens", &[&action[..], &["--hmac", hmac]].concat())
}

#[test]
fn tokens_that_one_node_makes_are_known_on_all() {
    let cluster = start();
    // Neither node is the active controller, so requests are forwarded.
    let active = cluster.active_controller();
    let first = 1 + active % 3;
    let second = 1 + (active + 1) % 3;
    for user in ["alice", "bob"] {
        let credential = format!("SCRAM-SHA-256=[iterations=4096,password={user}-secret]");
        let entity = ["--alter", "--entity-type", "users", "--entity-name", user, "--add-config"];
        let arguments = [&entity[..], &[&credential]].concat();
        Tools::at(cluster.setup(first), 9092, "")
            .run("configs", &arguments)
            .expect("the change succeeds");
        for id in 1..=3 {
            let user = login(&cluster, id, user, &format!("{user}-secret"), "");
            until_true("the user can log in everywhere", || can_authenticate(&user));
        }
    }
    let alice = login(&cluster, first, "alice", "alice-secret", "");
    let bob = login(&cluster, second, "bob", "bob-secret", "");
    let arguments = ["--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob"];
    let created = alice.run("delegation-tokens", &arguments).expect("a token");
    let row = created.lines().find(|line| line.contains("User:alice")).expect("a row");
    let [id, hmac] = [0, 1].map(|at| row.split_whitespace().nth(at).expect("a word").to_owned());
    let delegated: Vec<_> =
        (1..=3).map(|node| login(&cluster, node, &id, &hmac, " tokenauth=\"true\"")).collect();
    for client in &delegated {
        until_true("the token is known everywhere", || can_authenticate(client));
    }
    until("its renewer sees it", || {
        bob.run("delegation-tokens", &["--describe"]).ok().filter(|seen| seen.contains(&id))
    });
    let error = delegated[0]
        .run("delegation-tokens", &arguments)
        .expect_err("a token cannot create tokens");
    assert!(error.contains("DelegationTokenDisabled") || error.contains("not allowed"), "{error}");
    change(&bob, &hmac, ["--renew", "--renew-time-period", "3600000"])
        .expect("a renewer can renew the token");
    change(&alice, "eA==", ["--renew", "--renew-time-period", "-1"]).expect_err("no such token");
    change(&alice, &hmac, ["--expire", "--expiry-time-period", "1"])
        .expect("the owner can expire the token");
    for client in &delegated {
        until_true("the token has expired everywhere", || !can_authenticate(client));
    }
    until_true("expired tokens are removed", || {
        let left =
            alice.run("delegation-tokens", &["--describe"]).expect("the describe request succeeds");
        !left.contains(&id)
    });
}
