//! A fast path that reads an object of scalars into a row without building a [`Json`] tree.
//!
//! It either returns the same row as the general reader or declines. Errors, nested values and
//! repeated members are left to the general reader.

use ottla_registry::decoding::Budget;

use super::scanner::{Scanner, Token};
use super::{Reader, Scales};
use crate::datum::{Datum, Row};
use crate::formats::codec::ADDED_COLUMNS;
use crate::formats::infer::are_union_fields;
use crate::json::Json;
use crate::types::SqlType;

/// A flat object of up to this size cannot exceed the decoding [`Budget`].
const DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// A bit for each column.
type ColumnSet = u128;

/// Returns true if all columns are scalars, and no member name can match two of them.
pub(super) fn supports(columns: &[(String, SqlType)]) -> bool {
    columns.len() <= ColumnSet::BITS as usize
        && !are_union_fields(columns)
        && columns.iter().enumerate().all(|(index, (name, kind))| {
            name.is_ascii()
                && !matches!(kind, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_))
                && !columns[..index].iter().any(|(other, _)| other.eq_ignore_ascii_case(name))
        })
}

/// Reads a row in which unused columns are null. Returns `None` if the general reader is needed.
pub(super) fn read_row(
    columns: &[(String, SqlType)],
    text: &[u8],
    is_used: &dyn Fn(usize) -> bool,
) -> Option<Row> {
    if text.len() > DOCUMENT_BYTES_MAX {
        return None;
    }
    let mut scanner = Scanner::new(str::from_utf8(text).ok()?);
    scanner.consume(b'{')?;
    let mut row = Row::with_capacity(columns.len() + ADDED_COLUMNS);
    row.resize_with(columns.len(), Datum::default);
    let mut seen: ColumnSet = 0;
    let mut next_column = 0;
    loop {
        let Token::String(name) = scanner.scalar()? else { return None };
        scanner.consume(b':')?;
        let token = scanner.scalar()?;
        if let Some(index) = find_column(columns, name, next_column) {
            if seen & (1 << index) != 0 {
                return None;
            }
            seen |= 1 << index;
            next_column = index + 1;
            let kind = &columns[index].1;
            if is_used(index) {
                row[index] = convert(token, kind)?;
            } else if !matches!((token, kind), (Token::String(_), SqlType::String)) {
                convert(token, kind)?;
            }
        } else if !name.is_ascii() {
            // The name may still match in uppercase: `ß` becomes `SS`.
            return None;
        } else if let Token::Other(source) = token {
            Json::parse_exact(source).ok()?;
        }
        if scanner.peek()? == b'}' {
            scanner.consume(b'}')?;
            return scanner.peek().is_none().then_some(row);
        }
        scanner.consume(b',')?;
    }
}

/// Finds a member's column. The search starts at `first`, since members are usually in column order.
fn find_column(columns: &[(String, SqlType)], member: &str, first: usize) -> Option<usize> {
    (first..columns.len()).chain(0..first).find(|index| {
        let name = &columns[*index].0;
        let mut pairs = member.bytes().zip(name.bytes());
        name.len() == member.len()
            && (pairs.all(|(byte, expected)| byte.to_ascii_uppercase() == expected)
                || name == member)
    })
}

/// Converts a token to a column's type. Returns `None` if the token is invalid for that type.
fn convert(token: Token<'_>, kind: &SqlType) -> Option<Datum> {
    let value = match (token, kind) {
        (Token::String(text), SqlType::String) => return Some(Datum::string(text)),
        (Token::Integer(number), SqlType::Bigint) => return Some(Datum::Bigint(number)),
        (Token::Integer(number), SqlType::Timestamp) => return Some(Datum::Timestamp(number)),
        (Token::Integer(number), SqlType::Integer) => {
            return number.try_into().ok().map(Datum::Integer);
        }
        (Token::String(text), _) => Json::from(text),
        (Token::Integer(number), _) => Json::Number(number.to_string()),
        (Token::Other(source), _) => Json::parse_exact(source).ok()?,
    };
    Reader::new(&Scales::new(), Budget::unlimited(), false).read(&value, kind).ok()
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::super::JsonCodec;
    use super::*;

    const NAMES: &str = r"A a ID id Id MASS maß \u0041 other";
    const VALUES: &str = r#"0 -0 7 -12 007 +1 1.50 1e3 4294967297 9223372036854775808 true null nul
        "" "12" "YQ==" "2020-01-31" "é,}:long-text" "a\"\\" "\ud83d" "\é" [1] {"A":1}"#;
    const TYPES: [SqlType; 9] = [
        SqlType::String,
        SqlType::Bigint,
        SqlType::Integer,
        SqlType::Double,
        SqlType::Boolean,
        SqlType::Decimal(6, 2),
        SqlType::Bytes,
        SqlType::Date,
        SqlType::Timestamp,
    ];

    fn word(rng: &SimRng, words: &'static str) -> &'static str {
        rng.pick(&words.split_whitespace().collect::<Vec<_>>())
    }

    /// Returns an object, sometimes with stray bytes.
    fn document(rng: &SimRng) -> Vec<u8> {
        let member = |_| format!("\"{}\":{}", word(rng, NAMES), word(rng, VALUES));
        let members: Vec<_> = (0..rng.below(5)).map(member).collect();
        let mut text = format!("{{{}}}", members.join(",")).into_bytes();
        while rng.one_in(3) {
            let position = rng.below(text.len() as u64 + 1) as usize;
            text.insert(position, rng.pick(b"   \n\x0c\"\\,:{}0\xff"));
        }
        text
    }

    #[test]
    fn rows_match_the_general_reader() {
        for seed in seeds(30) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let mut fast_reads = 0;
            for _ in 0..1000 {
                let column =
                    |_| (word(&rng, NAMES).to_owned(), rng.pick(&TYPES.each_ref()).clone());
                let mut codec = JsonCodec::new((0..3).map(column).collect(), false);
                let unused = rng.below(4) as usize;
                let is_used = |index| index != unused;
                let text = document(&rng);
                if codec.is_flat
                    && let Some(row) = read_row(&codec.columns, &text, &is_used)
                {
                    fast_reads += 1;
                    codec.is_flat = false;
                    let expected = codec.parse_used_columns(&text, &is_used);
                    assert_eq!(Ok(row), expected, "{}", text.escape_ascii());
                }
            }
            assert!(fast_reads > 20, "only {fast_reads} documents took the fast path");
        }
    }
}
