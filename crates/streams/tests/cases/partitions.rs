//! Selects the cases whose results must be the same with four partitions as with one.

use serde_json::Value as Json;

const JOINS_AND_AGGREGATIONS: [&str; 7] =
    ["join", "leftJoin", "outerJoin", "aggregate", "count", "reduce", "cogroup"];

/// Steps whose results depend on a task's stream time or on the other keys in its stores.
const PER_TASK: [&str; 4] = ["suppress", "emitStrategy", "process", "processValues"];

/// Returns true if a case joins or aggregates, does not fail, and has results that do not depend on
/// partitioning.
///
/// Each partition has its own stream time. It determines when a windowed outer join emits unmatched
/// records, when records held for a join's grace period are emitted, and whether an out-of-order
/// record is too late for a window or a versioned store.
pub fn is_comparable(case: &Json) -> bool {
    let steps = || case["steps"].as_array().into_iter().flatten();
    let has =
        |operations: &[&str]| steps().any(|step| operations.iter().any(|name| step["op"] == *name));
    let waits = |step: &Json| {
        let is_outer = step["op"] == "leftJoin" || step["op"] == "outerJoin";
        is_outer && !step["windows"].is_null() || !step["grace"].is_null()
    };
    let drops_late_records = steps()
        .any(|step| !step["windows"].is_null() || step["store"].to_string().contains("Versioned"));
    let inputs = case["input"].as_array().into_iter().flatten();
    let is_in_order = inputs.filter_map(|input| input["timestamp"].as_i64()).is_sorted()
        && steps().all(|step| step["extractor"].is_null());
    has(&JOINS_AND_AGGREGATIONS)
        && case["recorded"]["error"].is_null()
        && !has(&PER_TASK)
        && !steps().any(waits)
        // Eviction from an LRU store depends on the other keys in the partition.
        && !steps().any(|step| step["store"]["supplier"] == "lruMap")
        && (is_in_order || !drops_late_records)
}
