//! Parses dates and times.

use super::fields::{DateFields, Field};
use super::{Class, ERAS, Item, MONTHS, Pattern, WEEKDAYS};
use crate::calendar::{DAY_MS, days_in_month};

/// Two-digit years up to this value are in the 2000s. `SimpleDateFormat` uses a window from 80
/// years ago to 20 years from now, but this crate has no clock.
const TWO_DIGIT_YEAR_PIVOT: i64 = 46;

/// A parsed date and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parsed<'t> {
    /// Local time in milliseconds since 1970-01-01T00:00, which also supplies the defaults for
    /// missing fields.
    pub local_ms: i64,
    /// The time zone in the input, if any.
    pub zone: Option<Zone<'t>>,
}

/// A parsed time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zone<'t> {
    /// Milliseconds ahead of UTC.
    Offset(i64),
    /// A zone name, such as `Europe/Berlin`.
    Named(&'t str),
}

impl Parsed<'_> {
    /// Returns milliseconds since the Unix epoch, assuming UTC if the input has no offset. Returns
    /// `None` for a named zone.
    pub fn utc_ms(&self) -> Option<i64> {
        match self.zone {
            None => Some(self.local_ms),
            Some(Zone::Offset(offset_ms)) => Some(self.local_ms.saturating_sub(offset_ms)),
            Some(Zone::Named(_)) => None,
        }
    }
}

impl Pattern {
    /// Parses a string. `SimpleDateFormat` patterns ignore trailing text.
    ///
    /// # Errors
    /// Returns Java's error message if the string does not match.
    pub fn parse<'t>(&self, text: &'t str) -> Result<Parsed<'t>, String> {
        let mut fields = Fields::default();
        let rest = self.read(&self.items, text, &mut fields);
        let zone = fields.zone;
        match (rest, rest.and_then(|_| fields.local_ms(self.class))) {
            (Some(""), Some(local_ms)) => Ok(Parsed { local_ms, zone }),
            (Some(_), Some(local_ms)) if self.is_simple() => Ok(Parsed { local_ms, zone }),
            (Some(_), Some(_)) => {
                Err(format!("Text '{text}' could not be parsed, unparsed text found"))
            }
            _ if self.is_simple() => Err(format!("Unparseable date: \"{text}\"")),
            _ => Err(format!("Text '{text}' could not be parsed")),
        }
    }

    /// Parses `items` from the start of `text` and returns the remaining input.
    fn read<'t>(
        &self,
        items: &[Item],
        mut text: &'t str,
        fields: &mut Fields<'t>,
    ) -> Option<&'t str> {
        for (number, item) in items.iter().enumerate() {
            text = match item {
                Item::Text(literal) => {
                    let (start, rest) = text.split_at_checked(literal.len())?;
                    let is_same = if self.is_simple() {
                        start == literal
                    } else {
                        start.eq_ignore_ascii_case(literal)
                    };
                    is_same.then_some(rest)?
                }
                Item::Optional(inner) => {
                    let mut tried = fields.clone();
                    match self.read(inner, text, &mut tried) {
                        Some(rest) => {
                            *fields = tried;
                            rest
                        }
                        None => text,
                    }
                }
                Item::Field(letter, count) => {
                    self.read_field((*letter, *count), &items[number + 1..], text, fields)?
                }
            };
        }
        Some(text)
    }

    fn read_field<'t>(
        &self,
        (letter, count): (char, usize),
        following: &[Item],
        text: &'t str,
        fields: &mut Fields<'t>,
    ) -> Option<&'t str> {
        let is_simple = self.is_simple();
        let text = if is_simple { text.trim_start_matches([' ', '\t']) } else { text };
        match letter {
            'M' | 'L' if count >= 3 => {
                let (month, rest) = match_name(text, &MONTHS)?;
                fields.date.set(Field::Month, month + 1);
                return Some(rest);
            }
            'E' | 'e' | 'c' if letter == 'E' || count >= 3 => {
                let (weekday, rest) = match_name(text, &WEEKDAYS)?;
                if is_simple {
                    fields.date.set(Field::Weekday, weekday);
                }
                return Some(rest);
            }
            'G' => {
                let (era, rest) = match_name(text, &ERAS)?;
                fields.date.set(Field::Era, era);
                return Some(rest);
            }
            'a' => {
                let (half, rest) = match_name(text, &["AM", "PM"])?;
                fields.is_afternoon = half == 1;
                return Some(rest);
            }
            'z' | 'V' | 'Z' | 'X' | 'x' | 'O' => {
                let (zone, rest) = read_zone(text)?;
                let is_expected = matches!(zone, Zone::Offset(_)) || matches!(letter, 'z' | 'V');
                fields.zone = Some(zone);
                return is_expected.then_some(rest);
            }
            _ => {}
        }
        let is_year = matches!(letter, 'y' | 'Y') || letter == 'u' && !is_simple;
        let is_adjacent = matches!(following.first(), Some(Item::Field(..)));
        let is_signed = match text.bytes().next()? {
            b'-' => {
                if is_simple {
                    !is_adjacent
                } else {
                    is_year
                }
            }
            b'+' => is_year && !is_simple,
            _ => false,
        };
        let unsigned = &text[usize::from(is_signed)..];
        let available = unsigned.bytes().take_while(u8::is_ascii_digit).count();
        let width = match is_simple {
            true if is_adjacent => available.min(count),
            true => available,
            false => width((letter, count), following, available)?,
        };
        let (digits, rest) = unsigned.split_at(width);
        let number = i64::from(digits.parse::<i32>().ok()?);
        let number = if is_signed && text.starts_with('-') { -number } else { number };
        if self.class != Class::SimpleDateFormat && !is_in_range(letter, number) {
            return None;
        }
        let is_short = width == 2 && !is_signed && (count == 2 || count == 1 && is_simple);
        let century = if is_simple && number > TWO_DIGIT_YEAR_PIVOT { 1900 } else { 2000 };
        let year = if is_short { century + number } else { number };
        match letter {
            'y' => fields.date.set(Field::Year, year),
            'u' if is_simple => fields.date.set(Field::Weekday, number % 7),
            // Java does not support `r`, but earlier releases did.
            'u' | 'r' => fields.date.set(Field::Year, year),
            'M' | 'L' => fields.date.set(Field::Month, number),
            // The quarter is not used to resolve the date.
            'Q' | 'q' => {}
            'd' => fields.date.set(Field::Day, number),
            'D' => fields.date.set(Field::DayOfYear, number),
            'H' => fields.hour = Some(number),
            'k' => fields.hour = Some(number % 24),
            'h' | 'K' => fields.hour_of_half_day = number % 12,
            'm' => fields.minute = number,
            's' => fields.second = number,
            'S' if is_simple => fields.ms = number,
            'S' => fields.ms = format!("{digits:0<3}")[..3].parse().ok()?,
            'n' => fields.ms = number / 1_000_000,
            'A' => fields.ms_of_day = Some(number),
            // Week-based fields are not resolved for `DateTimeFormatter` patterns.
            _ if !is_simple => return None,
            'Y' => fields.date.set(Field::WeekYear, year),
            'w' => fields.date.set(Field::WeekOfYear, number),
            'W' => fields.date.set(Field::WeekOfMonth, number),
            _ => fields.date.set(Field::WeekdayInMonth, number),
        }
        Some(rest)
    }
}

/// The fields parsed so far.
#[derive(Clone, Debug, Default)]
struct Fields<'t> {
    date: DateFields,
    hour: Option<i64>,
    hour_of_half_day: i64,
    is_afternoon: bool,
    minute: i64,
    second: i64,
    ms: i64,
    ms_of_day: Option<i64>,
    zone: Option<Zone<'t>>,
}

impl Fields<'_> {
    fn local_ms(mut self, class: Class) -> Option<i64> {
        let last = days_in_month(self.date.year(), self.date.month());
        if self.date.get(Field::Day).is_some_and(|day| day > last) {
            match class {
                Class::DateTimeFormatter => self.date.set(Field::Day, last),
                Class::SimpleDateFormat => {}
                Class::Strict => return None,
            }
        }
        let hour = self.hour.unwrap_or(self.hour_of_half_day + 12 * i64::from(self.is_afternoon));
        let time = ((hour * 60 + self.minute) * 60 + self.second) * 1000 + self.ms;
        self.date.days().checked_mul(DAY_MS)?.checked_add(self.ms_of_day.unwrap_or(time))
    }
}

/// Returns how many of the `available` digits `DateTimeFormatter` consumes for a field.
fn width((letter, count): (char, usize), following: &[Item], available: usize) -> Option<usize> {
    let is_fixed = |letter: char, count: usize| match count {
        _ if letter == 'S' => true,
        2 => "MLdHhkKmsyu".contains(letter),
        _ => count == 3 && letter == 'D',
    };
    // Reserve digits for the fixed-width fields that directly follow.
    let reserved = following.iter().map_while(|item| match item {
        Item::Field(letter, count) if is_fixed(*letter, *count) => Some(*count),
        _ => None,
    });
    let width = if is_fixed(letter, count) {
        count
    } else {
        available.saturating_sub(reserved.sum()).max(1)
    };
    let least = if matches!(letter, 'y' | 'u') { count } else { 1 };
    (least..=available).contains(&width).then_some(width)
}

fn is_in_range(letter: char, number: i64) -> bool {
    let range = match letter {
        'M' | 'L' => 1..=12,
        'd' => 1..=31,
        'D' => 1..=366,
        'H' => 0..=23,
        // `DateTimeFormatter` accepts 0 in place of 24 and 12.
        'k' => 0..=24,
        'h' => 0..=12,
        'K' => 0..=11,
        'm' | 's' => 0..=59,
        'A' => 0..=DAY_MS - 1,
        _ => return true,
    };
    range.contains(&number)
}

/// Matches a full or abbreviated name at the start of `text`. Returns its index and the remaining
/// input.
fn match_name<'t>(text: &'t str, names: &[&str]) -> Option<(i64, &'t str)> {
    names.iter().zip(0..).find_map(|(name, number)| {
        [name.len(), name.len().min(3)].into_iter().find_map(|length| {
            let (start, rest) = text.split_at_checked(length)?;
            start.eq_ignore_ascii_case(&name[..length]).then_some((number, rest))
        })
    })
}

/// Parses `Z`, `UTC`, `+01`, `+0130`, `+01:30`, `GMT+1` or a name such as `Europe/Berlin`. Returns
/// the zone and the remaining input, or `None` if there is no zone.
pub fn read_zone(text: &str) -> Option<(Zone<'_>, &str)> {
    let after_prefix = text.strip_prefix("UTC").or_else(|| text.strip_prefix("GMT"));
    if let Some((offset_ms, rest)) =
        read_offset(after_prefix.unwrap_or(text), after_prefix.is_some())
    {
        return Some((Zone::Offset(offset_ms), rest));
    }
    let is_end = |rest: &&str| !rest.starts_with(|next: char| next.is_ascii_alphanumeric());
    if let Some(rest) = after_prefix.or_else(|| text.strip_prefix(['Z', 'z'])).filter(is_end) {
        return Some((Zone::Offset(0), rest));
    }
    let is_part = |next: char| next.is_ascii_alphanumeric() || "+-:/_".contains(next);
    let (name, rest) = text.split_at(text.find(|next| !is_part(next)).unwrap_or(text.len()));
    let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic());
    is_name.then_some((Zone::Named(name), rest))
}

/// Parses a signed offset: two-digit hours (or one digit if `is_short`), then optional minutes and
/// seconds.
fn read_offset(text: &str, is_short: bool) -> Option<(i64, &str)> {
    let mut rest = text.strip_prefix(['+', '-'])?;
    let mut seconds = 0;
    for unit in [3600, 60, 1] {
        let digits = if unit == 3600 { rest } else { rest.strip_prefix(':').unwrap_or(rest) };
        let count = digits.bytes().take_while(u8::is_ascii_digit).count().min(2);
        let number = digits[..count].parse::<i64>().unwrap_or(0);
        if count < 2 && !(unit == 3600 && is_short && count == 1) || number > 59 {
            if unit == 3600 {
                return None;
            }
            break;
        }
        seconds += number * unit;
        rest = &digits[count..];
    }
    let sign = if text.starts_with('-') { -1000 } else { 1000 };
    (seconds < 86_400).then_some((sign * seconds, rest))
}
