//! A fast path that reads an object of scalars without building a [`Json`] tree.
//!
//! It either returns the same row as the general reader or declines. Errors, nested values and
//! repeated members are left to the general reader.

use ottla_registry::decoding::Budget;

use super::scanner::{NamePattern, Scanner, Token, needs_escapes};
use super::{Reader, Scales};
use crate::batch::{IntegerKind, SmallDecimal, ValueRef, Vector};
use crate::datetime::{has_offset, read_record_text};
use crate::datum::{Datum, Row};
use crate::formats::codec::ADDED_COLUMNS;
use crate::formats::infer::are_union_fields;
use crate::json::Json;
use crate::time;
use crate::types::SqlType;

/// A flat object of up to this size cannot exceed the decoding [`Budget`].
const DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// A bit for each column.
type ColumnSet = u128;

/// Reads flat objects for a list of columns.
pub(super) struct FlatReader {
    columns: Vec<FlatColumn>,
    skips_unknown_members: bool,
}

struct FlatColumn {
    name: String,
    pattern: NamePattern,
    kind: SqlType,
}

impl FlatReader {
    /// Returns a reader if all columns are scalars, and no member name can match two of them.
    pub fn new(columns: &[(String, SqlType)]) -> Option<Self> {
        let is_supported = columns.len() <= ColumnSet::BITS as usize
            && !are_union_fields(columns)
            && columns.iter().enumerate().all(|(index, (name, kind))| {
                name.is_ascii()
                    && !needs_escapes(name)
                    && !kind.is_nested()
                    && !columns[..index].iter().any(|(other, _)| other.eq_ignore_ascii_case(name))
            });
        let column = |(name, kind): &(String, SqlType)| FlatColumn {
            name: name.clone(),
            pattern: NamePattern::new(name),
            kind: kind.clone(),
        };
        let columns = columns.iter().map(column);
        is_supported.then(|| Self { columns: columns.collect(), skips_unknown_members: true })
    }

    /// Leaves an object to the general reader if one of its members has no column, or needs
    /// a guess to become an instant.
    pub fn declining_unknown_members(self) -> Self {
        Self { skips_unknown_members: false, ..self }
    }

    /// Reads a row in which unused columns are null. Returns `None` if the general reader is needed.
    pub fn read_row(&self, text: &[u8], is_used: &dyn Fn(usize) -> bool) -> Option<Row> {
        let mut row = Row::with_capacity(self.columns.len() + ADDED_COLUMNS);
        row.resize_with(self.columns.len(), Datum::default);
        self.scan(text, |index, value| {
            if is_used(index) {
                row[index] = value.to_datum();
            }
        })?;
        Some(row)
    }

    /// Appends a row to vectors that have `rows` rows. Returns false if the general reader is needed.
    pub fn read_into(&self, text: &[u8], vectors: &mut [Option<Vector>], rows: usize) -> bool {
        let found = self.scan(text, |index, value| {
            if let Some(vector) = &mut vectors[index] {
                vector.push_value(value);
            }
        });
        if found != Some(self.columns.len()) {
            for vector in vectors.iter_mut().flatten() {
                vector.resize(rows + usize::from(found.is_some()));
            }
        }
        found.is_some()
    }

    /// Calls `visit` at most once for each column, and returns the number of calls.
    #[inline]
    fn scan(&self, text: &[u8], mut visit: impl FnMut(usize, ValueRef<'_>)) -> Option<usize> {
        if text.len() > DOCUMENT_BYTES_MAX {
            return None;
        }
        let mut scanner = Scanner::new(str::from_utf8(text).ok()?);
        scanner.consume(b'{')?;
        let mut seen: ColumnSet = 0;
        let mut found = 0;
        let mut converted;
        // Members are usually in column order.
        let mut next = 0;
        loop {
            let column = match self.columns.get(next) {
                Some(column) if scanner.skip_name(&column.pattern) => Some(next),
                _ => self.find_column(read_name(&mut scanner)?, next),
            };
            let token = scanner.scalar()?;
            if let Some(index) = column {
                if seen & (1 << index) != 0 {
                    return None;
                }
                seen |= 1 << index;
                found += 1;
                next = index + 1;
                let kind = &self.columns[index].kind;
                let is_instant = || {
                    matches!(token, Token::Null)
                        || matches!(token, Token::String(text) if has_offset(text))
                };
                if !self.skips_unknown_members && *kind == SqlType::Timestamptz && !is_instant() {
                    return None;
                }
                let value = match borrow(token, kind) {
                    Some(value) => value,
                    None => {
                        converted = convert(token, kind)?;
                        ValueRef::from(&converted)
                    }
                };
                visit(index, value);
            } else if !self.skips_unknown_members {
                return None;
            } else if let Token::Other(source) = token {
                Json::parse_exact(source).ok()?;
            }
            if scanner.peek()? == b'}' {
                scanner.consume(b'}')?;
                return scanner.peek().is_none().then_some(found);
            }
            scanner.consume(b',')?;
        }
    }

    /// Finds a member's column. The search starts at `first`.
    fn find_column(&self, member: &str, first: usize) -> Option<usize> {
        (first..self.columns.len()).chain(0..first).find(|index| {
            let name = &self.columns[*index].name;
            let mut pairs = member.bytes().zip(name.bytes());
            name.len() == member.len()
                && (pairs.all(|(byte, expected)| byte.to_ascii_uppercase() == expected)
                    || name == member)
        })
    }
}

/// Reads a member's name and its colon.
fn read_name<'a>(scanner: &mut Scanner<'a>) -> Option<&'a str> {
    let Token::String(name) = scanner.scalar()? else { return None };
    scanner.consume(b':')?;
    // Any other name may match a column in uppercase: `ß` becomes `SS`.
    name.is_ascii().then_some(name)
}

/// Returns a token's value if it is written in the usual way for the column's type.
#[inline(always)]
fn borrow<'a>(token: Token<'a>, kind: &SqlType) -> Option<ValueRef<'a>> {
    Some(match (token, kind) {
        (Token::Null, _) => ValueRef::Null,
        (Token::String(text), SqlType::String) => ValueRef::String(text),
        // A string of digits is a number of days or milliseconds.
        (Token::String(text), SqlType::Date) if has_date(text) => {
            ValueRef::Integer(IntegerKind::Date, time::parse_date(text)?.into())
        }
        (Token::String(text), SqlType::Timestamp) if has_date(text) => {
            ValueRef::Integer(IntegerKind::Timestamp, time::parse_timestamp(text)?)
        }
        (Token::String(text), SqlType::Timestamptz) if has_date(text) => {
            ValueRef::Integer(IntegerKind::Timestamptz, read_record_text(text, kind)?)
        }
        (Token::String(text), SqlType::LocalTimestamp) if has_date(text) => {
            ValueRef::Integer(IntegerKind::LocalTimestamp, read_record_text(text, kind)?)
        }
        (Token::Number(SmallDecimal { unscaled, scale: 0 }, _), SqlType::Timestamptz) => {
            ValueRef::Integer(IntegerKind::Timestamptz, unscaled.checked_mul(1000)?)
        }
        (Token::Boolean(value), SqlType::Boolean) => ValueRef::boolean(value),
        (Token::Number(number, _), SqlType::Double) => ValueRef::Double(number.to_double()?),
        (Token::Number(number, _), SqlType::Numeric) => ValueRef::Decimal(number),
        (Token::Number(number, _), SqlType::Decimal(precision, scale)) => {
            ValueRef::Decimal(number.fit(*precision, *scale)?)
        }
        (Token::Number(SmallDecimal { unscaled, scale: 0 }, _), _) => {
            let kind = match kind {
                SqlType::Bigint => IntegerKind::Bigint,
                SqlType::Timestamp => IntegerKind::Timestamp,
                SqlType::Integer if i32::try_from(unscaled).is_ok() => IntegerKind::Integer,
                SqlType::Date if i32::try_from(unscaled).is_ok() => IntegerKind::Date,
                _ => return None,
            };
            ValueRef::Integer(kind, unscaled)
        }
        _ => return None,
    })
}

fn has_date(text: &str) -> bool {
    text.as_bytes().get(4) == Some(&b'-')
}

/// Converts a token as the general reader does. Returns `None` if it is invalid for the type.
fn convert(token: Token<'_>, kind: &SqlType) -> Option<Datum> {
    let value = match token {
        Token::Null => Json::Null,
        Token::Boolean(value) => Json::Boolean(value),
        Token::String(text) => Json::from(text),
        Token::Number(_, source) => Json::Number(source.to_owned()),
        Token::Other(source) => Json::parse_exact(source).ok()?,
    };
    Reader::new(&Scales::new(), Budget::unlimited(), false).read(&value, kind).ok()
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::super::JsonCodec;
    use super::*;
    use crate::stored::write_row;

    const NAMES: &str = r"A a ID id Id MASS maß \u0041 other LONG_NAME long_name";
    const VALUES: &str = r#"0 -0 7 -12 007 +1 1.50 1e3 4294967297 9223372036854775808 true null nul
        -0.0 0.1 -0.005 1. .5 - 9999.99 10000 1.5E1 0.30000000000000004 -9223372036854775808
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
            for _ in 0..3000 {
                let column =
                    |_| (word(&rng, NAMES).to_owned(), rng.pick(&TYPES.each_ref()).clone());
                let mut codec = JsonCodec::new((0..3).map(column).collect(), false);
                let unused = rng.below(4) as usize;
                let is_used = |index| index != unused;
                let text = document(&rng);
                let Some(flat) = codec.flat.take() else { continue };
                let vector =
                    |index: usize| is_used(index).then(|| Vector::new(&codec.columns[index].1));
                let mut vectors = [0, 1, 2].map(vector);
                let is_read = flat.read_into(&text, &mut vectors, 0);
                assert!(
                    vectors.iter().flatten().all(|vector| vector.len() == usize::from(is_read))
                );
                if let Some(row) = flat.read_row(&text, &is_used) {
                    fast_reads += 1;
                    let expected =
                        codec.parse_used_columns(&text, &is_used).map(|row| write_row(&row));
                    assert_eq!(Ok(write_row(&row)), expected, "{}", text.escape_ascii());
                    assert_eq!(
                        row,
                        vectors.map(|vector| vector.map_or(Datum::Null, |vector| vector.get(0)))
                    );
                }
            }
            assert!(fast_reads > 20, "only {fast_reads} documents took the fast path");
        }
    }
}
