//! Generates a case from a seed.
//!
//! Records written while a query is running have no defined order across topics. Each case still
//! has only one correct result:
//!
//! - A query reads a backlog in timestamp order, even through repartition topics. Only these
//!   *ordered* queries get short grace periods, or outer joins whose window is shorter than the
//!   input. That excludes three-way stream joins, whose first join emits unmatched rows late.
//! - Any other query with a stream-table join processes each table update before the streams
//!   continue.
//! - Closing records, one per key, reach every task that holds an open window. Each stream-stream
//!   join has a longer grace period than the one before it, so that it still accepts the rows that
//!   the earlier join emits when its windows close.

use ottla_sim_support::SimRng;

use super::case::{
    Aggregate, Case, Columns, Join, JoinKind, Output, Record, Source, Term, Window, Within,
};
use super::keys::{KEYS, KeyType};
use crate::sql_queries::server::START_MS;

pub const PHASES: usize = 2;

const SECOND_MS: i64 = 1000;
const HOUR_MS: i64 = 3600 * SECOND_MS;
const PHASE_MS: i64 = 60 * SECOND_MS;

pub fn case(seed: u64) -> Case {
    let rng = &SimRng::new(seed);
    let name = format!("Q{seed}");
    let key_type = rng.pick(&[
        KeyType::Int,
        KeyType::Int,
        KeyType::Bigint,
        KeyType::String,
        KeyType::String,
        KeyType::Double,
        KeyType::Decimal,
        KeyType::Struct,
    ]);
    let mut case = Case {
        sources: sources(rng, &name, key_type),
        name,
        key_type,
        joins: Vec::new(),
        has_filter: rng.one_in(4),
        output: Output::Rows,
        is_backlog: false,
        closings: Vec::new(),
        sink_partitions: partitions(rng),
        settings: settings(rng),
    };
    let prefers_keys = rng.one_in(3);
    for _ in 1..case.sources.len() {
        let join = join(rng, &case, prefers_keys);
        case.joins.push(join);
    }
    if case.is_foreign_key_join() && rng.one_in(2) {
        case.sources[1].partitions = partitions(rng);
    }
    case.output = output(rng, &case);
    let streams = case.sources.iter().filter(|source| !source.is_table).count();
    // A table that follows a stream-stream outer join would be read when the window closes.
    let is_late_lookup = streams > 1 && streams < case.sources.len();
    case.is_backlog = !is_late_lookup && !rng.one_in(3);
    let is_ordered = case.is_backlog && streams < 3;
    add_windows(rng, &mut case, is_ordered);
    let has_nulls = rng.one_in(3);
    for source in &mut case.sources {
        // A stream-stream join multiplies the number of rows.
        let count = if streams > 1 && !is_ordered { 14 } else { 24 };
        source.records = records(rng, source, count, has_nulls);
    }
    case
}

fn partitions(rng: &SimRng) -> i32 {
    rng.pick(&[1, 2, 2, 3, 3, 4, 4, 5])
}

fn settings(rng: &SimRng) -> String {
    let mut settings = String::new();
    if rng.one_in(3) {
        settings += "SET 'cache.max.bytes.buffering' = '0';\n";
    }
    if !rng.one_in(4) {
        settings += "SET 'default.dsl.store' = 'in_memory';\n";
    }
    settings
}

fn sources(rng: &SimRng, prefix: &str, key_type: KeyType) -> Vec<Source> {
    let count = rng.pick(&[1, 1, 2, 2, 2, 3, 3]);
    let are_tables = rng.one_in(3);
    let partitions = partitions(rng);
    let shared_format = rng.one_in(2).then(|| rng.pick(key_type.formats()));
    let source = |index: usize| {
        let format = shared_format.unwrap_or_else(|| rng.pick(key_type.formats()));
        // A join may assume Java's partitioner, unless the serialized key depends on its schema ID.
        let may_differ = count == 1 || format.uses_registry();
        Source {
            name: format!("{prefix}_{index}"),
            is_table: are_tables || index > 0 && rng.one_in(2),
            format,
            partitions,
            schema_versions: if format.uses_registry() { rng.pick(&[1, 2, 3]) } else { 0 },
            has_other_partitioner: may_differ && rng.one_in(2),
            records: Vec::new(),
        }
    };
    (0..count).map(source).collect()
}

/// The join that adds the next source.
fn join(rng: &SimRng, case: &Case, prefers_keys: bool) -> Join {
    use JoinKind::{Full, Inner, Left, Right};
    let index = case.joins.len() + 1;
    let key = Term::Key(index);
    if case.reads_tables_only() {
        if case.sources.len() == 2 && !prefers_keys && !rng.one_in(3) {
            let left = rng.pick(&[Term::Reference(0), Term::NextKey(0)]);
            return Join { kind: rng.pick(&[Inner, Left]), left, right: key, within: None };
        }
        // After a full join no column holds the key, and a table cannot be rekeyed.
        let is_last = index + 1 == case.sources.len();
        let kinds: &[_] =
            if is_last { &[Inner, Left, Right, Full] } else { &[Inner, Inner, Left, Right] };
        let candidates: Vec<_> = (0..index).filter(|source| !is_nullable(case, *source)).collect();
        let left = Term::Key(rng.pick(&candidates));
        return Join { kind: rng.pick(kinds), left, right: key, within: None };
    }
    let mut terms = key_terms(case);
    if prefers_keys && terms.iter().any(|term| matches!(term, Term::Key(_))) {
        terms.retain(|term| matches!(term, Term::Key(_)));
    }
    let left = match case.joins.last() {
        // Joining on the same key again needs no further repartitioning.
        Some(last) if terms.contains(&last.left) && rng.one_in(2) => last.left,
        _ => rng.pick(&terms),
    };
    if case.sources[index].is_table {
        return Join { kind: rng.pick(&[Inner, Left]), left, right: key, within: None };
    }
    let right = if prefers_keys {
        key
    } else {
        rng.pick(&[key, Term::Reference(index), Term::NextKey(index)])
    };
    Join { kind: rng.pick(&[Inner, Inner, Left, Left, Right, Full]), left, right, within: None }
}

/// True if any join so far may fill a source's columns with nulls.
fn is_nullable(case: &Case, source: usize) -> bool {
    case.joins.iter().enumerate().any(|(index, join)| {
        join.kind.keeps_left() && source == index + 1 || join.kind.keeps_right() && source <= index
    })
}

/// Terms of the key type over the sources joined so far.
///
/// ksqlDB treats a join operand as the result's key, even in rows where an outer join has made it
/// null. Such operands are omitted, because standard SQL would give a different result.
fn key_terms(case: &Case) -> Vec<Term> {
    let is_operand =
        |term: &Term| case.joins.iter().any(|join| join.left == *term || join.right == *term);
    let mut terms = Vec::new();
    for source in 0..=case.joins.len() {
        let columns = [Term::Key(source), Term::Reference(source)];
        if is_nullable(case, source) {
            terms.extend(columns.into_iter().filter(|term| !is_operand(term)));
        } else {
            terms.extend(columns);
            terms.push(Term::NextKey(source));
        }
    }
    terms
}

fn output(rng: &SimRng, case: &Case) -> Output {
    let is_join = !case.joins.is_empty();
    if rng.below(10) < if is_join { 6 } else { 1 } {
        return Output::Rows;
    }
    let mut terms = key_terms(case);
    terms.push(Term::Remainder(case.joins.len()));
    let first = if !is_join && rng.one_in(3) { Term::Key(0) } else { rng.pick(&terms) };
    let second = rng.pick(&terms);
    let keys = if second != first && rng.one_in(4) { vec![first, second] } else { vec![first] };
    if !case.reads_tables_only() && rng.one_in(5) {
        return Output::PartitionBy(keys);
    }
    Output::Aggregate(Aggregate {
        groups: keys,
        window: None,
        grace_ms: HOUR_MS,
        is_final: false,
        has_having: rng.one_in(5),
    })
}

/// Adds the join and aggregation windows, and the records that close them.
fn add_windows(rng: &SimRng, case: &mut Case, is_ordered: bool) {
    if case.reads_tables_only() {
        return;
    }
    let mut long_grace_ms = HOUR_MS;
    let mut closings = Vec::new();
    let mut needs_closing = false;
    for (join, source) in case.joins.iter_mut().zip(&case.sources[1..]) {
        if source.is_table {
            continue;
        }
        let is_outer = join.kind != JoinKind::Inner;
        // An outer join emits a row immediately if stream time has passed its window, even though
        // the match may still be in flight.
        let reach =
            || SECOND_MS * if is_outer && !is_ordered { 300 } else { rng.pick(&[5, 10, 20, 40]) };
        let grace_ms = if is_ordered { SECOND_MS } else { long_grace_ms };
        let grace_ms = (is_outer || !rng.one_in(4)).then_some(grace_ms);
        join.within = Some(Within { before_ms: reach(), after_ms: reach(), grace_ms });
        needs_closing |= is_outer;
        closings.push(START_MS + 2 * long_grace_ms);
        long_grace_ms *= 4;
    }
    // A query with a join cannot select its window bounds.
    if let Output::Aggregate(aggregate) = &mut case.output
        && case.joins.is_empty()
        && !rng.one_in(4)
    {
        aggregate.window = Some(rng.pick(&[
            Window::Tumbling { size_ms: 20 * SECOND_MS },
            Window::Hopping { size_ms: 30 * SECOND_MS, advance_ms: 10 * SECOND_MS },
            Window::Session { gap_ms: 15 * SECOND_MS },
        ]));
        if is_ordered {
            aggregate.grace_ms = 0;
        }
        // The closing records cover every value of one column, but not every pair.
        aggregate.is_final = aggregate.groups.len() == 1 && rng.one_in(3);
        needs_closing = aggregate.is_final;
        closings.push(START_MS + 2 * HOUR_MS);
    }
    if needs_closing {
        case.closings = closings;
    }
}

/// `count` records for each phase.
fn records(rng: &SimRng, source: &Source, count: usize, has_nulls: bool) -> Vec<Record> {
    // Each source omits some keys, so that outer joins have unmatched rows.
    let numbers: Vec<u8> = (1..=KEYS).filter(|number| *number == 1 || !rng.one_in(5)).collect();
    let nullable = || {
        let number = rng.pick(&numbers);
        (!has_nulls || !rng.one_in(8)).then_some(number)
    };
    let versions = source.schema_versions.max(1);
    let mut records = Vec::new();
    for phase in 0..PHASES {
        let start = START_MS + phase as i64 * PHASE_MS;
        let mut offsets: Vec<i64> = (0..count as i64)
            .map(|index| if source.is_table { index } else { SECOND_MS * rng.between(1, 58) })
            .collect();
        offsets.sort_unstable();
        for offset in offsets {
            let key = if source.is_table { Some(rng.pick(&numbers)) } else { nullable() };
            // Updates to a table row are ordered only if they are in the same partition.
            let version = match key {
                Some(key) if source.is_table => usize::from(key),
                _ => rng.below(versions as u64) as usize,
            };
            let v = records.len() as i64 + 1;
            let columns = Columns { r: nullable(), n: rng.pick(&numbers), v };
            let is_deleted = source.is_table && rng.one_in(6);
            records.push(Record {
                phase,
                timestamp: start + offset,
                key,
                schema_version: version % versions,
                value: (!is_deleted).then_some(columns),
            });
        }
    }
    records
}
