//! Runs the three share consumer tools. `tests/golden/cli/share-consumers.txt` covers their help
//! and usage errors.

use regex::Regex;

use super::queue::{GROUP, TOPIC, await_lag, start_node, start_with_records};
use crate::clients::node::{Node, ottla};

/// Runs a tool that must succeed, and returns its standard output and standard error with
/// time-dependent values replaced by `TIME`.
fn run(node: &Node, line: &str) -> (String, String) {
    let mut command = ottla();
    command.args(line.split_whitespace()).env_remove("OTTLA_LOG").env("OTTLA_TOOLS", "apache");
    command.args(["--bootstrap-server", &node.address, "--topic", TOPIC]);
    let done = command.output().expect("the binary starts");
    assert!(done.status.success(), "{line}: {done:?}");
    let times = Regex::new(r"[0-9]{13}|[0-9-]{10} [0-9:,]{12}").expect("the regex is valid");
    let text = |bytes| times.replace_all(&String::from_utf8_lossy(bytes), "TIME").into_owned();
    (text(&done.stdout), text(&done.stderr))
}

#[tokio::test]
async fn console_share_consumer_decides_only_on_what_it_has_printed() {
    let node = start_with_records(4).await;
    let console = |extra: &str| {
        let common = format!("console-share-consumer --group {GROUP} --formatter-property");
        run(&node, &format!("{common} print.delivery=true {extra}"))
    };
    let (out, err) = console("--max-messages 2 --release");
    assert_eq!(out, "Delivery:1\t0\nDelivery:1\t1\n");
    assert_eq!(err, "Processed a total of 2 messages\n");
    assert_eq!(console("--max-messages 1 --reject").0, "Delivery:2\t0\n");
    await_lag(&node, 3).await;
    let long = "--value-deserializer org.apache.kafka.common.serialization.LongDeserializer";
    let (_, err) = console(&format!("--max-messages 1 --reject-message-on-error {long}"));
    assert!(err.contains("Error processing message, rejecting this message"), "{err}");
    await_lag(&node, 2).await;
    assert_eq!(console("--max-messages 2").0.lines().count(), 2);
    await_lag(&node, 0).await;
    let (out, err) = console("--timeout-ms 100");
    assert!(out.is_empty() && err.contains("TimeoutException"), "{out}{err}");
}

#[tokio::test]
async fn share_consumer_perf_test_counts_the_records_of_all_threads() {
    let node = start_with_records(1000).await;
    let line = format!("share-consumer-perf-test --group {GROUP} --num-records 1000 --threads 2");
    let (out, _) = run(&node, &format!("{line} --timeout 60000 --show-consumer-stats"));
    let expected = r"^start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms
Share consumer 1 having client id perf-share-consumer-client-1 consumption metrics- TIME, TIME, .*
Share consumer 2 having client id perf-share-consumer-client-2 consumption metrics- TIME, TIME, .*
TIME, TIME, 0.0028, [0-9.]+, [0-9.]+, 1000, [0-9]+
$";
    assert!(Regex::new(expected).expect("the regex is valid").is_match(&out), "{out}");
    await_lag(&node, 0).await;
}

#[tokio::test]
async fn verifiable_share_consumer_reports_its_pattern() {
    let node = start_node().await;
    node.create(TOPIC, 1).await;
    node.write(TOPIC, 0, 0..2).await;
    let line = format!(
        "verifiable-share-consumer --group-id {GROUP} --offset-reset-strategy earliest --max-messages 3 \
         --acknowledgement-mode sync --ack-pattern renew,reject,accept"
    );
    let both =
        r#""count":2,"partitions":[{"topic":"jobs","partition":0,"count":2,"offsets":[0,1]}]"#;
    let first =
        r#""count":1,"partitions":[{"topic":"jobs","partition":0,"count":1,"offsets":[0]}]"#;
    let events = [
        r#""startup_complete""#.to_owned(),
        r#""offset_reset_strategy_set","offsetResetStrategy":"earliest""#.to_owned(),
        format!(r#""records_consumed",{both}"#),
        format!(
            r#""offsets_acknowledged",{both},"success":true,"ackTypeCounts":{{"REJECT":1,"RENEW":1}}"#
        ),
        format!(r#""records_consumed",{first}"#),
        format!(r#""offsets_acknowledged",{first},"success":true,"ackTypeCounts":{{"REJECT":1}}"#),
        r#""shutdown_complete""#.to_owned(),
        r#""shutdown_requested""#.to_owned(),
    ];
    let expected = events.map(|event| format!("{{\"timestamp\":TIME,\"name\":{event}}}\n"));
    assert_eq!(run(&node, &line).0, expected.concat());
    await_lag(&node, 0).await;
}
