//! Tests that the sink stores Debezium's types as BSON's, without changing existing fields or IDs.

use super::{Mongo, SINK};
use crate::clients::stores::{Platform, until};

const PACKAGE: &str = "com.mongodb.kafka.connect.sink";
const DAY: &str = r#"{"field":"day","type":"int32","name":"io.debezium.time.Date"}"#;
const FIELDS: &str = r#"{"field":"at","type":"int64","name":"io.debezium.time.Timestamp"},
    {"field":"sent","type":"array","items":{"type":"int64","name":"io.debezium.time.Timestamp"}},
    {"field":"exact","type":"int64","name":"io.debezium.time.MicroTimestamp"},
    {"field":"price","type":"struct","name":"io.debezium.data.VariableScaleDecimal",
     "fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]}"#;

#[test]
fn only_new_fields_get_dates_and_decimals() {
    let Some(mongo) = Mongo::start(&[]) else { return };
    let platform = Platform::start(&["t"]);
    let typed = |fields: &str, payload: &str| {
        format!(r#"{{"schema":{{"type":"struct","fields":[{fields}]}},"payload":{{{payload}}}}}"#)
    };
    let payload = r#""day":1,"at":1000,"sent":[2000],"exact":1000001,
        "price":{"scale":2,"value":"B88="}"#;
    let record = (typed(DAY, r#""day":1"#), typed(&format!("{DAY},{FIELDS}"), payload));
    platform.write("t", [record.clone(), record]);
    mongo.insert("d", "old", 1..2, "at: NumberLong(5), sent: [1], cost: {scale: 0}");
    mongo.insert("d", "old", 2..3, "at: null");
    let sink = format!(
        "{SINK}\nconnection.uri=mongodb://{}\ntopics=t\ndatabase=d\nkey.converter=JsonConverter
        value.converter=JsonConverter\ndocument.id.strategy={PACKAGE}.processor.id.strategy.FullKeyStrategy",
        mongo.address()
    );
    let renamed = format!(
        r#"post.processor.chain={PACKAGE}.processor.field.renaming.RenameByMapping
        field.renamer.mapping=[{{"oldName":"value.price","newName":"cost"}}]"#
    );
    let business =
        format!("writemodel.strategy={PACKAGE}.writemodel.strategy.ReplaceOneBusinessKeyStrategy");
    for (name, extra) in [("new", ""), ("old", renamed.as_str()), ("business", business.as_str())] {
        platform.configure(name, &format!("{sink}\ncollection={name}\n{extra}"));
    }

    let day = r#""day": {"$date": "1970-01-02T00:00:00Z"}"#;
    let native = r#""at": {"$date": "1970-01-01T00:00:01Z"}, "sent": [{"$date": "1970-01-01T00:00:02Z"}], "exact": 1000001, "price": {"$numberDecimal": "19.99"}"#;
    mongo.expect("d", "new", &format!(r#"[{{"_id": {{"day": 1}}, {day}, {native}}}]"#));
    let all = |name| mongo.all("d", name, super::Style::Relaxed);
    let kept = r#""at": 1000, "sent": [2000], "exact": 1000001, "cost": {"scale": 2,"#;
    until(|| all("old"), |all| all.contains(&format!("{day}, {kept}")));
    let business = until(|| all("business"), |all| all.contains(&format!(r#""day": 1, {native}"#)));
    assert_eq!(business.matches("_id").count(), 1, "{business}");

    // A new task finds the converted values.
    let by_offset =
        format!("document.id.strategy={PACKAGE}.processor.id.strategy.KafkaMetaDataStrategy");
    platform.configure("again", &format!("{sink}\ncollection=new\n{by_offset}"));
    until(|| all("new"), |all| all.matches(native).count() == 3);
}
