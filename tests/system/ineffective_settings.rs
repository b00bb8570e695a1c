//! Settings that cannot have any effect: their rejection, the log and `ottla status`.

use crate::harness::node::Setup;
use crate::harness::separate_roles::SeparateRoles;
use crate::harness::wait::until_true;
use crate::topic_rules::{ALTER_CLUSTER, assert_accepted, assert_rejected, run};

const MODE: &str = "ottla.schema.validation.mode";
const SWITCH: &str = "confluent.value.schema.validation";

fn status(broker: &Setup) -> String {
    run(broker, "status").unwrap_or_else(|output| output)
}

#[test]
fn dependent_setting_is_rejected_without_its_switch_and_reported_once_the_switch_is_off() {
    let setup = Setup::new();
    let node = setup.start();
    let create = format!("topics --create --topic payments --config {MODE}=content");
    assert_rejected(&setup, &create, SWITCH);
    assert_accepted(&setup, &format!("{create} --config {SWITCH}=true"));

    let alter = "configs --alter --topic payments";
    assert_accepted(&setup, &format!("{alter} --delete-config {SWITCH}"));
    assert_accepted(&setup, &format!("{alter} --add-config retention.ms=1000"));
    node.wait_for_output(&format!("in topic payments, {MODE} has no effect"));
    let output = status(&setup);
    assert!(output.contains("topic payments has an ineffective setting"), "{output}");

    assert_accepted(&setup, &format!("{alter} --delete-config {MODE}"));
    until_true("the finding is gone", || !status(&setup).contains("ineffective"));
}

#[test]
fn guard_in_a_controllers_file_is_reported_until_it_is_overridden() {
    let cluster = SeparateRoles::start(&[1], &[2], |id, _| {
        if id == 1 { "ottla.topic.protected=orders;payments" } else { "" }.to_owned()
    });
    let problem = "contains `orders;payments`, which cannot match any topic name";
    let broker = &cluster.setups[&2];
    cluster.nodes[&1].wait_for_output(problem);
    assert_rejected(broker, "status", problem);

    let protect = format!("{ALTER_CLUSTER} --add-config ottla.topic.protected");
    assert_rejected(broker, &format!("{protect}=orders;payments"), problem);
    assert_accepted(broker, &format!("{protect}=[orders,payments]"));
    until_true("the finding is gone", || !status(broker).contains(problem));
}
