//! Computes the column counts and bounds for a data file's manifest entry.

use ottla_file_formats::parquet::{Primitive, Summary, Value};

use crate::manifest::{DATA, DataFile};

/// Only this many leading fields have statistics, because every query reads the statistics of all
/// files.
const FIELDS_MAX: usize = 100;

/// Maximum length of a bound, in characters for strings and in bytes for binary values.
const BOUND_LENGTH_MAX: usize = 32;

pub fn describe(location: String, summary: &Summary) -> DataFile {
    let mut file = DataFile {
        content: DATA,
        location,
        format: "PARQUET".to_owned(),
        rows: summary.row_count as i64,
        bytes: summary.bytes as i64,
        ..DataFile::default()
    };
    // Queries cannot use the bounds of list elements.
    for leaf in summary.leaves.iter().filter(|leaf| !leaf.is_repeated).take(FIELDS_MAX) {
        let id = leaf.id.expect("every table field has an ID").into();
        file.column_sizes.insert(id, leaf.bytes as i64);
        file.value_counts.insert(id, leaf.value_count as i64);
        file.null_counts.insert(id, leaf.null_count as i64);
        if matches!(leaf.primitive, Primitive::Float | Primitive::Double) {
            file.nan_counts.insert(id, leaf.nan_count as i64);
        }
        // Some readers treat a manifest that has only one of the two bounds as corrupt.
        if let Some((min, max)) = &leaf.bounds
            && let (Some(lower), Some(upper)) = (lower_bound(min), upper_bound(max))
        {
            file.lower_bounds.insert(id, lower);
            file.upper_bounds.insert(id, upper);
        }
    }
    file
}

/// Encodes a lower bound in Iceberg's single-value serialization, truncating long values.
fn lower_bound(value: &Value) -> Option<Vec<u8>> {
    Some(match value {
        Value::Boolean(flag) => vec![u8::from(*flag)],
        Value::Int(number) => number.to_le_bytes().into(),
        Value::Long(number) => number.to_le_bytes().into(),
        Value::Float(number) => number.to_le_bytes().into(),
        Value::Double(number) => number.to_le_bytes().into(),
        Value::Decimal(digits) => {
            let sign_bits = digits.leading_zeros().max(digits.leading_ones()) as usize;
            digits.to_be_bytes()[(sign_bits - 1) / 8..].into()
        }
        Value::String(text) => String::from_iter(text.chars().take(BOUND_LENGTH_MAX)).into(),
        Value::Bytes(bytes) => bytes.iter().copied().take(BOUND_LENGTH_MAX).collect(),
        Value::Null | Value::Struct(_) | Value::List(_) | Value::Map(_) => return None,
    })
}

fn upper_bound(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => {
            let next = |character: char| char::from_u32(u32::from(character) + 1);
            truncate_upper_bound(text.chars(), next).map(|bound| String::from_iter(bound).into())
        }
        Value::Bytes(bytes) => {
            truncate_upper_bound(bytes.iter().copied(), |byte| byte.checked_add(1))
        }
        other => lower_bound(other),
    }
}

/// Returns an upper bound for a sequence. For a long sequence, truncates it and increments the last
/// element that can be incremented. Returns `None` if there is no such element.
fn truncate_upper_bound<T: Copy>(
    mut parts: impl Iterator<Item = T>,
    next: impl Fn(T) -> Option<T>,
) -> Option<Vec<T>> {
    let mut bound: Vec<T> = parts.by_ref().take(BOUND_LENGTH_MAX).collect();
    if parts.next().is_some() {
        let incremented = std::iter::from_fn(|| bound.pop()).find_map(next)?;
        bound.push(incremented);
    }
    Some(bound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_lie_between_their_short_bounds() {
        let text = Value::String(format!("{}\u{10ffff}tail", "é".repeat(31)));
        assert_eq!(lower_bound(&text).unwrap(), format!("{}\u{10ffff}", "é".repeat(31)).as_bytes());
        assert_eq!(upper_bound(&text).unwrap(), format!("{}ê", "é".repeat(30)).as_bytes());
        assert_eq!(upper_bound(&Value::Bytes([vec![7], vec![255; 40]].concat())), Some(vec![8]));
        assert_eq!(upper_bound(&Value::Bytes(vec![255; 32])), Some(vec![255; 32]));
        assert_eq!(upper_bound(&Value::Bytes(vec![255; 33])), None);
    }

    #[test]
    fn decimals_take_the_fewest_bytes() {
        let cases =
            [(0, &[0][..]), (127, &[127]), (128, &[0, 128]), (-1, &[255]), (-129, &[255, 127])];
        for (digits, bytes) in cases {
            assert_eq!(lower_bound(&Value::Decimal(digits)).unwrap(), bytes, "{digits}");
        }
    }
}
