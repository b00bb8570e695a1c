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
fn dependent_setting_is_reported_while_its_switch_is_off() {
    let setup = Setup::new();
    let node = setup.start();
    assert_accepted(&setup, &format!("topics --create --topic payments --config {MODE}=content"));
    node.wait_for_output(&format!("in topic payments, {MODE} has no effect"));
    let output = status(&setup);
    assert!(output.contains("topic payments has an ineffective setting"), "{output}");

    assert_accepted(
        &setup,
        &format!("configs --alter --topic payments --add-config {SWITCH}=true"),
    );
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
