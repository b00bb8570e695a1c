//! Formats dates and times.

use super::{ERAS, Item, MONTHS, Pattern, WEEKDAYS};
use crate::calendar::DateTime;

/// An instant and the time zone to format it in.
#[derive(Clone, Copy, Debug)]
pub struct ZonedTime<'a> {
    /// Milliseconds since the Unix epoch.
    pub ms: i64,
    /// The zone's offset ahead of UTC, in milliseconds.
    pub offset_ms: i64,
    /// The zone ID, such as `Europe/Berlin`, or `None` for a fixed offset.
    pub zone_id: Option<&'a str>,
    /// The zone abbreviation, such as `CET`.
    pub zone_name: &'a str,
}

impl ZonedTime<'static> {
    /// Creates a UTC time from milliseconds since the Unix epoch.
    pub const fn utc(ms: i64) -> Self {
        Self { ms, offset_ms: 0, zone_id: Some("UTC"), zone_name: "UTC" }
    }
}

impl Pattern {
    /// Formats a time with this pattern.
    pub fn format(&self, time: &ZonedTime<'_>) -> String {
        let local = DateTime::from_ms(time.ms.saturating_add(time.offset_ms));
        let mut text = String::new();
        self.write(&self.items, local, time, &mut text);
        text
    }

    fn write(&self, items: &[Item], local: DateTime, time: &ZonedTime<'_>, text: &mut String) {
        for item in items {
            match item {
                Item::Text(literal) => text.push_str(literal),
                Item::Optional(inner) => self.write(inner, local, time, text),
                Item::Field(letter, count) => {
                    text.push_str(&match letter {
                        'V' | 'z' | 'O' | 'X' | 'x' | 'Z' => self.zone_text(*letter, *count, time),
                        _ => self.field_text(*letter, *count, local),
                    });
                }
            }
        }
    }

    fn field_text(&self, letter: char, count: usize, local: DateTime) -> String {
        let is_simple = self.is_simple();
        let DateTime { year, month, ms_of_day, .. } = local;
        let hour = ms_of_day / 3_600_000;
        let ms = ms_of_day % 1000;
        let name = |name: &str| match count {
            5 if !is_simple => name[..1].to_owned(),
            4.. => name.to_owned(),
            _ => name[..3].to_owned(),
        };
        // Year 0 is 1 BC, year -1 is 2 BC, and so on.
        let (era, year_of_era) = if year > 0 { (1, year) } else { (0, 1 - year) };
        let number = match letter {
            'G' => return ERAS[era].to_owned(),
            'y' => year_of_era,
            'u' if is_simple => (local.weekday() + 6) % 7 + 1,
            'u' | 'r' => year,
            'Y' => local.week().0,
            'w' => local.week().1,
            'W' => local.week_of_month(),
            'F' => (local.day - 1) / 7 + 1,
            'Q' | 'q' if count == 3 => return format!("Q{}", (month + 2) / 3),
            'Q' | 'q' => (month + 2) / 3,
            'M' | 'L' if count >= 3 => return name(MONTHS[month as usize - 1]),
            'M' | 'L' => month,
            'd' => local.day,
            'D' => local.day_of_year(),
            'e' | 'c' if count < 3 => local.weekday() + 1,
            'E' | 'e' | 'c' => return name(WEEKDAYS[local.weekday() as usize]),
            'a' => return if hour < 12 { "AM" } else { "PM" }.to_owned(),
            'H' => hour,
            'k' => (hour + 23) % 24 + 1,
            'K' => hour % 12,
            'h' => (hour + 11) % 12 + 1,
            'm' => ms_of_day / 60_000 % 60,
            's' => ms_of_day / 1000 % 60,
            'S' if !is_simple => return format!("{:0<count$.count$}", format!("{ms:03}")),
            'S' => ms,
            'n' => ms * 1_000_000,
            // The only other letter is A.
            _ => ms_of_day,
        };
        let is_year = matches!(letter, 'y' | 'Y') || letter == 'u' && !is_simple;
        if is_year && count == 2 {
            return format!("{:02}", number.abs() % 100);
        }
        let digits = format!("{:0count$}", number.abs());
        let is_long = is_year && !is_simple && count >= 4 && digits.len() > count;
        let sign = match number {
            ..0 => "-",
            _ if is_long => "+",
            _ => "",
        };
        format!("{sign}{digits}")
    }

    fn zone_text(&self, letter: char, count: usize, time: &ZonedTime<'_>) -> String {
        let named = match letter {
            'V' => time.zone_id,
            'z' if count >= 4 && time.zone_name == "UTC" => Some("Coordinated Universal Time"),
            'z' => Some(time.zone_name).filter(|name| !name.starts_with(['+', '-'])),
            _ => None,
        };
        let (letter, count) = match letter {
            'V' | 'z' => ('x', 3),
            'Z' if self.is_simple() => ('Z', 1),
            _ => (letter, count),
        };
        named.map_or_else(|| offset_text(letter, count, time.offset_ms), str::to_owned)
    }
}

/// Formats an offset, such as `Z`, `+01` or `+01:00`.
fn offset_text(letter: char, count: usize, offset_ms: i64) -> String {
    let sign = if offset_ms < 0 { '-' } else { '+' };
    let minutes = offset_ms.abs() / 60_000;
    let hours = minutes / 60;
    let minutes = minutes % 60;
    match (letter, count) {
        ('X', _) | ('Z', 5) if offset_ms == 0 => "Z".to_owned(),
        ('O', _) | ('Z', 4) if offset_ms == 0 => "GMT".to_owned(),
        ('O', 1) if minutes == 0 => format!("GMT{sign}{hours}"),
        ('O', 1) => format!("GMT{sign}{hours}:{minutes:02}"),
        ('O', _) | ('Z', 4) => format!("GMT{sign}{hours:02}:{minutes:02}"),
        ('X' | 'x', 1) if minutes == 0 => format!("{sign}{hours:02}"),
        (_, 3 | 5) if letter != 'Z' || count == 5 => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    }
}
