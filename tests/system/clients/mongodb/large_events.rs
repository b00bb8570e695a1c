//! Change events that exceed MongoDB's 16 MiB limit.

use super::{Mongo, SOURCE, await_offset, values};
use crate::clients::stores::Platform;

/// Returns an update that sets the field `text` to 9,000,000 characters, which the server builds by
/// repeating a string tenfold six times.
fn large_update() -> String {
    let tenfold = ["'$$value'"; 10].join(", ");
    let text = format!(
        "{{$reduce: {{input: [1, 2, 3, 4, 5, 6], initialValue: 'aaaaaaaaa', in: {{$concat: [{tenfold}]}}}}}}"
    );
    format!("{{update: 'c', updates: [{{q: {{_id: 1}}, u: [{{$set: {{text: {text}}}}}]}}]}}")
}

#[test]
fn an_event_above_the_limit_is_read_whole_and_the_stream_resumes_after_it() {
    let Some(mongo) = Mongo::primary() else { return };
    // With another long field, the server logs the change as an update and not as a replacement.
    mongo.insert("d", "c", 1..2, &format!("other: '{}'", "b".repeat(1000)));
    let mut platform = Platform::start(&["d.c"]);
    // The schema keeps the record below the topic's limit, and includes fields from both fragments.
    let schema = r#"{"type": "record", "name": "Event", "fields": [{"name": "operationType", "type": "string"},
        {"name": "fullDocument", "type": {"type": "record", "name": "Row", "fields": [{"name": "_id", "type": "int"}]}},
        {"name": "updateDescription", "default": null, "type": ["null", {"type": "record", "name": "Update", "fields":
            [{"name": "removedFields", "type": {"type": "array", "items": "string"}}]}]}]}"#;
    let source = format!(
        "{SOURCE}\n{}\ndatabase=d\ncollection=c\nchange.stream.full.document=updateLookup\npoll.max.batch.size=1\npoll.await.time.ms=100
        output.format.value=schema\noutput.schema.value={}\nvalue.converter=org.apache.kafka.connect.json.JsonConverter
        value.converter.schemas.enable=false",
        mongo.uri(),
        schema.replace('\n', " ")
    );
    platform.configure("source", &source);
    await_offset(&platform, "source", "_data");
    mongo.run("d", &large_update());
    let records = platform.read("d.c", |records| !records.is_empty());
    let update = r#"{"operationType":"update","fullDocument":{"_id":1},"updateDescription":{"removedFields":[]}}"#;
    assert_eq!(values(&records), [update]);

    platform.kill_worker();
    mongo.insert("d", "c", 2..3, "");
    platform.start_worker();
    let records = platform
        .read("d.c", |records| values(records).iter().any(|value| value.contains("insert")));
    assert!(values(&records).iter().all(|value| *value == update || value.contains("insert")));
    platform.worker().wait_for_states("source", "RUNNING,RUNNING");
}
