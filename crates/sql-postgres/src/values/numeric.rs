//! The binary format of `numeric`: a header, followed by groups of four decimal digits.

use bytes::{Buf as _, BufMut as _, BytesMut};
use ottla_java::decimal::{Decimal, Rounding};

use super::parse::DIGITS_MAX;

const GROUP_DIGITS: usize = 4;
const POSITIVE: u16 = 0;
const NEGATIVE: u16 = 0x4000;

/// Appends a number, or returns `None` if it has too many digits.
pub(super) fn encode(number: &Decimal, out: &mut BytesMut) -> Option<()> {
    let text = number.plain();
    let digits = text.trim_start_matches('-');
    let (integer, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let integer_width = integer.len().next_multiple_of(GROUP_DIGITS);
    let fraction_width = fraction.len().next_multiple_of(GROUP_DIGITS);
    let padded = format!("{integer:0>integer_width$}{fraction:0<fraction_width$}");
    let group =
        |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'));
    let all: Vec<u16> = padded.as_bytes().chunks(GROUP_DIGITS).map(group).collect();
    let first = all.iter().position(|group| *group != 0).unwrap_or(0);
    let end = all.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1);
    let weight =
        i16::try_from(integer_width / GROUP_DIGITS).ok()? - 1 - i16::try_from(first).ok()?;
    out.put_u16(u16::try_from(end - first).ok()?);
    out.put_i16(weight);
    out.put_u16(if number.is_negative() { NEGATIVE } else { POSITIVE });
    out.put_u16(u16::try_from(fraction.len()).ok()?);
    all[first..end].iter().for_each(|group| out.put_u16(*group));
    Some(())
}

/// Reads a finite number.
pub(super) fn decode(bytes: &mut &[u8]) -> Option<Decimal> {
    let count = bytes.try_get_u16().ok()?;
    let weight = bytes.try_get_i16().ok()?;
    let mut text = match bytes.try_get_u16().ok()? {
        POSITIVE => "0".to_owned(),
        NEGATIVE => "-0".to_owned(),
        _ => return None,
    };
    let scale = bytes.try_get_u16().ok().filter(|scale| usize::from(*scale) <= DIGITS_MAX)?;
    for _ in 0..count {
        let group = bytes.try_get_u16().ok().filter(|group| *group < 10_000)?;
        text += &format!("{group:04}");
    }
    let exponent = (i32::from(weight) + 1 - i32::from(count)) * GROUP_DIGITS as i32;
    let number = super::parse::decimal(&format!("{text}e{exponent}"))?;
    Some(number.with_scale(scale.into(), Rounding::Down))
}
