//! Compares batches with rows: the encodings with `Datum`, and the kernels with the closures.

use std::cell::{Cell, RefCell};

use ottla_java::decimal::Decimal;
use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::datum::Datum;
use crate::expression::{Compiler, Scope, Settings};
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::parser::parse;
use crate::parser::syntax::Statement;
use crate::rules::Rules;
use crate::stored;
use crate::types::{Columns, SqlType};

/// Productions for numbers (`#`), conditions (`?`) and strings (`$`): leaves, and then the others.
const GRAMMAR: [(char, &str, &str); 3] = [
    (
        '#',
        "i;n;d;m;w;i;n;0;-1;7;2147483647;9223372036854775807;0.908;1.5e0;CAST(NULL AS INT)",
        "# + #;# - #;# * #;# / #;# % #;-#;CAST(# AS INT);CAST(# AS DECIMAL(4, 1));CAST($ AS BIGINT);\
         LEN($);ABS(#);CASE WHEN ? THEN n + 1 WHEN ? THEN NULL ELSE CAST(# AS BIGINT) END;\
         ARRAY[#, i][1];COALESCE(i, CAST(# AS INT));REDUCE(a, d, (x, y) => x + y / #)",
    ),
    (
        '?',
        "b;TRUE;FALSE;t > '1970';a = ARRAY[d];y = y",
        "# = #;# <> #;# < #;# >= #;# IS DISTINCT FROM #;# IS NOT DISTINCT FROM NULL;$ <= $;$ = $;\
         # BETWEEN # AND #;? AND ?;? OR ?;NOT ?;? = ?;# IS NULL;$ IS NOT NULL;# IN (#, 7, NULL);\
         $ LIKE 'a%';t < $",
    ),
    (
        '$',
        "s;s;'a';'12'",
        "$ + $;LCASE($);CAST(# AS STRING);CASE WHEN ? THEN $ END;SPLIT($, $)[2];\
         SUBSTRING($, i / i);CONCAT($, $, s, $)",
    ),
];

fn columns() -> Columns {
    let nested = vec![("M".to_owned(), SqlType::map(SqlType::String, SqlType::Integer))];
    let columns = [
        ("B", SqlType::Boolean),
        ("I", SqlType::Integer),
        ("N", SqlType::Bigint),
        ("D", SqlType::Double),
        ("M", SqlType::Decimal(6, 2)),
        ("W", SqlType::Decimal(30, 1)),
        ("S", SqlType::String),
        ("Y", SqlType::Bytes),
        ("T", SqlType::Timestamp),
        ("A", SqlType::array(SqlType::Double)),
        ("R", SqlType::Struct(nested)),
    ];
    columns.map(|(name, kind)| (name.to_owned(), kind)).into()
}

fn random_value(rng: &SimRng, kind: &SqlType, has_nulls: bool) -> Datum {
    let integer = rng.pick(&[0, 1, -1, 7, 100, 127, 128, -128, -129, i64::MAX, i64::MIN]);
    let some = 0..rng.below(3);
    let inner = |kind| random_value(rng, kind, true);
    match kind {
        _ if has_nulls && rng.one_in(6) => Datum::Null,
        SqlType::Boolean => Datum::Boolean(rng.one_in(2)),
        SqlType::Integer => Datum::Integer(integer.clamp(i32::MIN.into(), i32::MAX.into()) as i32),
        SqlType::Bigint => Datum::Bigint(integer),
        SqlType::Double => Datum::Double(rng.pick(&[0.0, -0.0, 0.07, 7.0, -1.5, -1e300, f64::NAN])),
        SqlType::Decimal(6, _) => Datum::Decimal(Decimal::new(integer % 1_000_000, 2)),
        SqlType::Decimal(..) => {
            let unscaled = i128::from(integer) * rng.pick(&[1, 10]);
            Datum::Decimal(Decimal::new(unscaled, rng.pick(&[1, 1, 0, 2, -1])))
        }
        SqlType::String => {
            let character = |_| rng.pick(&['\0', 'a', 'A', '1', 'é', '\u{ffff}', '😀']);
            Datum::string(some.map(character).collect::<String>())
        }
        SqlType::Bytes => Datum::Bytes(some.map(|_| rng.pick(&[0_u8, 1, 255])).collect()),
        SqlType::Array(element) => Datum::array(some.map(|_| inner(element))),
        SqlType::Map(key, value) => Datum::map(some.map(|_| (inner(key), inner(value)))),
        SqlType::Struct(fields) => Datum::Struct(
            fields.iter().map(|(name, kind)| (name[..].into(), inner(kind))).collect(),
        ),
        _ => Datum::Timestamp(integer),
    }
}

fn random_rows(rng: &SimRng) -> Vec<Row> {
    let has_nulls = !rng.one_in(3);
    let columns = columns();
    let row = |_| columns.iter().map(|(_, kind)| random_value(rng, kind, has_nulls)).collect();
    (0..rng.below(24)).map(row).collect()
}

fn random_expression(rng: &SimRng, symbol: char, depth: u64) -> String {
    let Some((_, leaves, others)) = GRAMMAR.iter().find(|(known, ..)| *known == symbol) else {
        return symbol.to_string();
    };
    let productions: Vec<_> = if depth == 0 { leaves } else { others }.split(';').collect();
    let expand = |symbol| random_expression(rng, symbol, rng.below(depth.max(1)));
    format!("({})", rng.pick(&productions).chars().map(expand).collect::<String>())
}

fn to_batch(columns: &Columns, rows: &[Row]) -> Batch {
    let mut builder = BatchBuilder::new(columns);
    for row in rows {
        row.iter().for_each(|value| builder.push(value.clone()));
        builder.end_row(1, 0);
    }
    builder.finish()
}

fn written(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes);
    bytes
}

#[test]
fn kernels_give_the_values_and_errors_of_the_closures() {
    let functions = FunctionRegistry::new(&FunctionContext::default());
    let columns = columns();
    let settings = Settings::new();
    for seed in seeds(20) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let mut compiled = 0;
        for _ in 0..300 {
            let text = random_expression(&rng, rng.pick(&['#', '?', '$']), 4);
            let statement = format!("INSERT INTO x VALUES ({text});");
            let Ok(parsed) = parse(&statement, &mut Default::default()) else { continue };
            let Statement::InsertValues { rows: values, .. } = &parsed[0].statement else {
                panic!("{text}")
            };
            let mut compiler = Compiler::new(&columns, &functions, &settings);
            compiler.rules = rng.pick(&[Rules::Ksqldb, Rules::Standard, Rules::Postgresql]);
            let Ok(typed) = compiler.compile(&values[0][0]) else {
                continue;
            };
            compiled += 1;
            let rows = random_rows(&rng);
            let mut errors = vec![Vec::new(); rows.len()];
            let vector = evaluate(&typed, &to_batch(&columns, &rows), &mut |row, message| {
                errors[row].push(message.to_owned());
            })
            .expect("small values");
            assert_eq!(vector.len(), rows.len(), "{text}");
            for (index, row) in rows.iter().enumerate() {
                let reported = RefCell::new(Vec::new());
                let report = |message: &str| reported.borrow_mut().push(message.to_owned());
                let held_bytes = Cell::new(0);
                let scope =
                    Scope { on_error: Some(&report), ..Scope::new(row[..].into(), &held_bytes) };
                let expected =
                    (typed.eval)(scope).inspect_err(|message| report(message)).unwrap_or_default();
                assert_eq!(
                    format!("{:?}", vector.get(index)),
                    format!("{expected:?}"),
                    "{text} {row:?}"
                );
                assert_eq!(errors[index], reported.take(), "{text} {row:?}");
            }
        }
        assert!(compiled > 250, "only {compiled} expressions were valid");
    }
}

#[test]
fn rows_round_trip_through_the_stored_encoding() {
    for seed in seeds(30) {
        let _guard = SeedGuard(seed);
        let rows = random_rows(&SimRng::new(seed));
        let batch = to_batch(&columns(), &rows);
        let mut builder = BatchBuilder::new(&columns());
        for (index, row) in rows.iter().enumerate() {
            let bytes = written(|out| batch.take(&[index]).write_row(0, out));
            assert_eq!(bytes, stored::write_row(row)[4..]);
            assert!(builder.push_encoded(&bytes.repeat(2)).is_err());
            assert!(builder.push_encoded(&[stored::tag::TRUE, stored::tag::STRING, 0]).is_err());
            builder.push_encoded(&bytes).expect("a valid row");
            builder.end_row(1, 0);
        }
        assert_eq!(format!("{:?}", rows_of(&builder.finish())), format!("{rows:?}"));
    }
}

fn rows_of(batch: &Batch) -> Vec<Row> {
    (0..batch.len()).map(|row| batch.row(row)).collect()
}

#[test]
fn sort_keys_have_the_order_of_the_values() {
    for seed in seeds(10) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        for (_, kind) in columns().iter().cycle().take(3000) {
            let values = [(); 2].map(|()| random_value(&rng, kind, true));
            let is_descending = rng.one_in(2);
            let [left, right] = values.each_ref().map(|value| {
                written(|out| write_sort_value(value, is_descending, Collation::Utf16, out))
            });
            let ordering = if is_descending { right.cmp(&left) } else { left.cmp(&right) };
            assert_eq!(ordering, values[0].cmp(&values[1]), "{values:?}");
            assert!(left == right || !left.starts_with(&right), "{values:?}");
        }
    }
}

#[test]
fn keys_are_canonical_at_any_depth() {
    let decimal = |unscaled: i64, scale| Datum::Decimal(Decimal::new(unscaled, scale));
    for (kind, value, canonical) in [
        (SqlType::Double, Datum::Double(-0.0), Datum::Double(0.0)),
        (SqlType::Double, Datum::Double(-f64::NAN), Datum::Double(f64::NAN)),
        (SqlType::Decimal(6, 2), decimal(15, 1), decimal(150, 2)),
        (SqlType::Decimal(6, 2), decimal(15010, 4), decimal(1501, 3)),
    ] {
        let columns = vec![("A".to_owned(), SqlType::array(kind.clone())), ("V".to_owned(), kind)];
        let rows = [value, canonical].map(|value| vec![Datum::array([value.clone()]), value]);
        let batch = to_batch(&columns, &rows);
        for row in 0..rows.len() {
            assert_eq!(
                written(|out| batch.write_key(row, &[0, 1], out)),
                written(|out| batch.write_row(1, out))
            );
        }
    }
}
