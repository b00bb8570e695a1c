//! `ottla.auto.format`, and voters that lose their disks.

use super::fixture::{property, wait_for_voters, with_role};
use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until;
use crate::secured::{between_nodes, scram};

const TOPIC: &str = "kept";
const WAITING: &str = "does not respond";

#[test]
fn seeds_form_one_cluster_that_outlives_lost_disks() {
    let broker_only = |id, setup| if id == 4 { with_role(setup, "broker") } else { setup };
    let mut cluster = Cluster::unformatted(4, 3, "", broker_only);
    cluster.spawn(4);
    cluster.spawn(1);
    cluster.spawn(2).wait_for_output(WAITING);
    cluster.stop(2);
    cluster.spawn(3).wait_for_output(WAITING);
    assert!((1..=4).all(|id| property(&cluster, id, "cluster.id").is_none()));
    cluster.spawn(2);
    (1..=4).for_each(|id| cluster.wait_until_ready(id));
    let cluster_id = property(&cluster, 1, "cluster.id");
    assert!((1..=4).all(|id| property(&cluster, id, "cluster.id") == cluster_id));
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.client(1).create_replicated(TOPIC, 1, 4, &[("min.insync.replicas", "2")]);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    until("a record is written", || client.produce(TOPIC, &[b"one"]).expect("a response").ok());

    let lost = cluster.active_controller();
    cluster.kill(lost);
    cluster.erase(lost);
    cluster.restart(lost);
    assert_eq!(property(&cluster, lost, "cluster.id"), cluster_id);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.wait_for_isr_size(TOPIC, 0, 4);
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC), ["one"]);

    // Two empty seeds are a majority, but the third seed may still have the cluster.
    (1..=4).for_each(|id| cluster.kill(id));
    (1..=2).for_each(|id| cluster.erase(id));
    cluster.spawn(1);
    cluster.spawn(2).wait_for_output(WAITING);
    assert!((1..=2).all(|id| property(&cluster, id, "cluster.id").is_none()));

    // After the loss of all controllers, a broker does not take its records into a new cluster.
    cluster.erase(3);
    cluster.restart(3);
    assert_ne!(property(&cluster, 3, "cluster.id"), cluster_id);
    let refused = cluster.setup(4).fail();
    assert!(refused.output.contains("belong to another cluster"), "{}", refused.output);
    assert!(cluster.data(4).join(format!("{TOPIC}-0")).exists());
}

#[test]
fn seeds_form_a_cluster_over_tls_and_sasl_with_its_first_users() {
    let settings = format!(
        "{}ottla.bootstrap.scram=SCRAM-SHA-256=[name=ann,password=a-secret],\
         SCRAM-SHA-256=[name=bob,password=b-secret]\n\
         listener.name.users.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.users.scram-sha-256.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;\n",
        between_nodes().replace("map=", "map=USERS:SASL_PLAINTEXT,")
    );
    let mut cluster = Cluster::unformatted(3, 3, &settings, |_, setup| {
        let host = *setup.address().ip();
        let listeners = format!(
            "PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,INTERNAL://{host}:9094,\
             USERS://{host}:9095"
        );
        setup.set("listeners", listeners).set("inter.broker.listener.name", "INTERNAL")
    });
    cluster.start_together(&[3, 2, 1]);
    for (id, user, password, is_accepted) in [
        (1, "ann", "a-secret", true),
        (2, "bob", "b-secret", true),
        (3, "ann", "a-secret", true),
        (3, "ann", "b-secret", false),
    ] {
        let properties = format!("security.protocol=SASL_PLAINTEXT\n{}", scram(user, password, ""));
        let listed = Tools::at(cluster.setup(id), 9095, properties).run("topics", &["--list"]);
        assert_eq!(listed.is_ok(), is_accepted, "{user} at node {id}: {listed:?}");
    }
}

#[test]
fn configurations_that_cannot_form_a_cluster_are_rejected() {
    for (key, value, expected) in [
        ("ottla.bootstrap.scram", "SCRAM-SHA-256=[name=a,password=top,hidden]", "entry 1"),
        ("controller.quorum.bootstrap.servers", "127.0.0.1:1", "no controller listener"),
        ("ottla.decommission", "true", "cannot be set in a configuration file"),
    ] {
        let setup = Setup::new().set("ottla.auto.format", true).set(key, value);
        let output = setup.fail().output;
        assert!(output.contains(expected) && !output.contains("hidden"), "{output}");
        assert!(!setup.data.join("meta.properties").exists());
    }
}
