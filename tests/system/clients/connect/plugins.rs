//! Tests plugins that Apache Kafka does not include: schema registry converters, and connectors
//! that are external programs.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;

use super::worker::{Worker, wait};
use crate::clients::node::Node;
use crate::clients::registry::Registry;

/// A source written as a shell script. It counts to three, and then either exits with a message or
/// keeps waiting, depending on its configuration.
const COUNTER: &str = r#"#!/bin/sh
if [ "$1" = describe ]; then
    echo '{"class":"com.acme.CounterConnector","type":"source","version":"7","config":[{"name":"end","type":"STRING"}]}'
    exit
fi
number=0
while read -r request; do
    case $request in
    *start*)
        echo '{"started":true}'
        case $request in *'"end":"crash"'*) crashes=yes ;; esac
        ;;
    *)
        number=$((number + 1))
        if [ $number -gt 3 ]; then
            [ "$crashes" ] && { echo "no more numbers" >&2; exit 3; }
            sleep 600
        fi
        echo '{"records":[{"topic":"numbers","value":"n'$number'","source":[{"counter":1},{"at":'$number'}]}]}'
        ;;
    esac
done
"#;

/// A source that hangs on every command except `describe`.
const HANGING: &str = r#"#!/bin/sh
[ "$1" = describe ] || exec sleep 600
echo '{"class":"com.acme.HangingConnector","type":"source","version":"1","config":[]}'
"#;

fn put(worker: &Worker, name: &str, config: &str) {
    let (status, response) =
        worker.send("PUT", &format!("/connectors/{name}/config"), Some(config));
    assert_eq!(status, 201, "{response}");
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

#[test]
fn a_connector_can_be_a_program() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let programs = directory.path().join("plugins");
    std::fs::create_dir(&programs).expect("creation succeeds");
    let program = programs.join("ottla-connector-counter");
    std::fs::write(&program, COUNTER).expect("the write succeeds");
    std::fs::set_permissions(&program, Permissions::from_mode(0o755)).expect("the change succeeds");
    let settings = [
        format!("plugin.path={}", programs.display()),
        "value.converter=org.apache.kafka.connect.storage.StringConverter".to_owned(),
    ];
    let settings = [settings[0].as_str(), &settings[1]];
    let worker = Worker::start(&node, directory.path(), &settings, &[]);
    let plugins = worker.send("GET", "/connector-plugins", None).1;
    assert!(
        plugins.contains(r#"{"class":"com.acme.CounterConnector","type":"source","version":"7"}"#)
    );

    put(&worker, "steady", r#"{"connector.class":"Counter","end":"wait"}"#);
    let out = directory.path().join("out.txt");
    let sink = format!(
        r#"{{"connector.class":"FileStreamSink","topics":"numbers","file":"{}"}}"#,
        out.display()
    );
    put(&worker, "sink", &sink);
    wait(|| (read(&out) == "n1\nn2\nn3\n").then_some(()));
    let committed = r#"{"partition":{"counter":1},"offset":{"at":3}}"#;
    let offsets = || worker.send("GET", "/connectors/steady/offsets", None).1;
    wait(|| offsets().contains(committed).then_some(()));

    put(&worker, "broken", r#"{"connector.class":"Counter","end":"crash"}"#);
    let status = worker.wait_for_states("broken", "RUNNING,FAILED");
    assert!(status.contains("exit status: 3") && status.contains("no more numbers"), "{status}");
    worker.wait_for_states("steady", "RUNNING,RUNNING");
    worker.stop();
    // The program was sleeping, and its input had been closed.
    let name = program.display().to_string();
    let runs = |process: std::fs::DirEntry| {
        let command = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(&name)
    };
    assert!(
        !std::fs::read_dir("/proc").expect("processes").flatten().any(runs),
        "the program is still running"
    );
}

#[test]
fn program_that_times_out_generating_tasks_is_reported() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let program = directory.path().join("ottla-connector-hanging");
    std::fs::write(&program, HANGING).expect("the write succeeds");
    std::fs::set_permissions(&program, Permissions::from_mode(0o755)).expect("the change succeeds");
    let setting = format!("plugin.path={}", directory.path().display());
    let worker = Worker::start(&node, directory.path(), &[&setting], &[]);
    let config = r#"{"connector.class":"Hanging"}"#;
    let (status, response) = worker.send("PUT", "/connectors/hanging/config", Some(config));
    assert!(
        status == 500 && response.contains("did not respond to `tasks`"),
        "{status} {response}"
    );
    assert!(response.contains("hint: run `"), "{response}");
    assert_eq!(worker.send("GET", "/connectors", None).1, "[]", "nothing has changed");
    worker.stop();
}

#[test]
fn the_registrys_converters_keep_schemas() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "one\ntwo\n").expect("the write succeeds");
    for (name, converter) in [
        ("avro", "io.confluent.connect.avro.AvroConverter"),
        ("protobuf", "io.confluent.connect.protobuf.ProtobufConverter"),
        ("json", "io.confluent.connect.json.JsonSchemaConverter"),
    ] {
        let converter = format!(
            r#""value.converter":"{converter}","value.converter.schema.registry.url":"http://{}""#,
            registry.address
        );
        let source = format!(
            r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"{name}",{converter},"transforms":"h","transforms.h.type":"org.apache.kafka.connect.transforms.HoistField$Value","transforms.h.field":"line"}}"#,
            input.display()
        );
        put(&worker, &format!("{name}-source"), &source);
        let out = directory.path().join(name);
        let sink = format!(
            r#"{{"connector.class":"FileStreamSink","file":"{}","topics":"{name}",{converter}}}"#,
            out.display()
        );
        put(&worker, &format!("{name}-sink"), &sink);
        wait(|| (read(&out) == "Struct{line=one}\nStruct{line=two}\n").then_some(()));
    }
    worker.stop();
}
