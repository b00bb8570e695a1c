//! Repartition topics, which bring records with equal keys back into the same partition after the
//! key changes.

use crate::plan::{Plan, Repartition};
use crate::serde::{SerdeChoice, SerdeRef};

const SUFFIX: &str = "-repartition";

/// Creates a repartition step whose topic name starts with `prefix`. Always consumes three name
/// indexes.
pub(crate) fn repartition(
    plan: &mut Plan,
    key: Option<SerdeRef>,
    value: Option<SerdeRef>,
    prefix: &str,
) -> Repartition {
    let topic =
        if prefix.ends_with(SUFFIX) { prefix.to_owned() } else { format!("{prefix}{SUFFIX}") };
    if is_numbered(prefix) {
        plan.record_unnamed("repartition topic", &topic);
    }
    let numbered =
        ["KSTREAM-SINK-", "KSTREAM-FILTER-", "KSTREAM-SOURCE-"].map(|kind| plan.new_name(kind));
    let [sink, filter, source] = if is_numbered(prefix) {
        numbered
    } else {
        ["-sink", "-filter", "-source"].map(|part| format!("{topic}{part}"))
    };
    Repartition {
        topic,
        sink,
        source,
        filter: Some(filter),
        keeps_null_keys: true,
        key: SerdeChoice::key(key),
        value: SerdeChoice::value(value),
        partitions: None,
        partitioner: None,
        is_optional: true,
    }
}

/// Returns true for generated names, which end in a ten-digit index.
fn is_numbered(name: &str) -> bool {
    let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
    name.starts_with("KSTREAM") && digits >= 10 && name.bytes().rev().nth(10) == Some(b'-')
}
