//! Tests that tasks wait for a schema registry that is down, even if they tolerate bad records.

use std::fs;

use tempfile::TempDir;

use crate::clients::node::Node;
use crate::clients::stores::{Platform, until};
use crate::harness::address::free_address;

#[test]
fn a_url_that_leads_to_no_registry_fails_a_tolerant_task() {
    let platform = Platform::start(&["lines"]);
    let directory = TempDir::new().unwrap();
    let input = directory.path().join("in.txt");
    fs::write(&input, "a\n").unwrap();
    let address = free_address();
    let _node = Node::start_with(&[&format!("ottla.registry.listener={address}")]);
    let settings = format!(
        "connector.class=FileStreamSource\ntopic=lines\nfile={}\nerrors.tolerance=all
        value.converter=io.confluent.connect.avro.AvroConverter
        value.converter.schema.registry.url=http://{address}/wrong",
        input.display()
    );
    platform.configure("in", &settings);
    platform.worker().wait_for_states("in", "RUNNING,FAILED");
}

#[test]
fn no_record_is_skipped_while_the_registry_is_down() {
    let address = free_address();
    let mut registry = Node::start_with(&[&format!("ottla.registry.listener={address}")]);
    registry.stop();
    let platform = Platform::start(&["lines"]);
    let directory = TempDir::new().unwrap();
    let input = directory.path().join("in.txt");
    let output = directory.path().join("out.txt");
    fs::write(&input, "a\nb\nc\n").unwrap();
    let configure = |name: &str, settings: String| {
        let shared = format!(
            "errors.tolerance=all\nvalue.converter=io.confluent.connect.avro.AvroConverter
            value.converter.schema.registry.url=http://{address}"
        );
        platform.configure(name, &format!("{shared}\n{settings}"));
        let status =
            || platform.worker().send("GET", &format!("/connectors/{name}/status"), None).1;
        until(status, |status| status.contains("cannot process a record, will retry"));
    };

    configure(
        "in",
        format!("connector.class=FileStreamSource\ntopic=lines\nfile={}", input.display()),
    );
    registry.restart();
    platform.read("lines", |records| records.len() == 3);

    registry.stop();
    configure(
        "out",
        format!("connector.class=FileStreamSink\ntopics=lines\nfile={}", output.display()),
    );
    // The sink still responds to its worker while it waits.
    platform.worker().send("PUT", "/connectors/out/pause", None);
    platform.worker().wait_for_states("out", "PAUSED,PAUSED");
    platform.worker().send("PUT", "/connectors/out/resume", None);
    registry.restart();
    until(|| fs::read_to_string(&output).unwrap_or_default(), |lines| lines == "a\nb\nc\n");
    let status = || platform.worker().send("GET", "/connectors/out/status", None).1;
    until(status, |status| !status.contains("warnings"));
}
