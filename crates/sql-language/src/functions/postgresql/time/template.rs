//! PostgreSQL's templates for formatting and parsing times, such as `YYYY-MM-DD HH24:MI:SS`.

mod format;
mod scan;
mod scanned;

pub use format::Subject;

const ROMAN_MONTHS: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// Each keyword and its pattern. A keyword precedes those that it starts with.
const KEYWORDS: [(&str, Pattern); 53] = [
    ("YYYY", Pattern::Year(4)),
    ("MM", Pattern::Month),
    ("DDD", Pattern::DayOfYear),
    ("DD", Pattern::Day),
    ("HH24", Pattern::Hour),
    ("HH12", Pattern::ClockHour),
    ("HH", Pattern::ClockHour),
    ("MI", Pattern::Minute),
    ("SSSSS", Pattern::SecondOfDay),
    ("SSSS", Pattern::SecondOfDay),
    ("SS", Pattern::Second),
    ("MS", Pattern::Milliseconds),
    ("US", Pattern::Microseconds),
    ("FF1", Pattern::Fraction(1)),
    ("FF2", Pattern::Fraction(2)),
    ("FF3", Pattern::Fraction(3)),
    ("FF4", Pattern::Fraction(4)),
    ("FF5", Pattern::Fraction(5)),
    ("FF6", Pattern::Fraction(6)),
    ("AM", Pattern::Meridiem(["AM", "PM"])),
    ("PM", Pattern::Meridiem(["AM", "PM"])),
    ("A.M.", Pattern::Meridiem(["A.M.", "P.M."])),
    ("P.M.", Pattern::Meridiem(["A.M.", "P.M."])),
    ("AD", Pattern::Era(["AD", "BC"])),
    ("BC", Pattern::Era(["AD", "BC"])),
    ("A.D.", Pattern::Era(["A.D.", "B.C."])),
    ("B.C.", Pattern::Era(["A.D.", "B.C."])),
    ("Y,YYY", Pattern::YearWithComma),
    ("YYY", Pattern::Year(3)),
    ("YY", Pattern::Year(2)),
    ("Y", Pattern::Year(1)),
    ("IYYY", Pattern::IsoYear(4)),
    ("IYY", Pattern::IsoYear(3)),
    ("IY", Pattern::IsoYear(2)),
    ("IW", Pattern::IsoWeek),
    ("IDDD", Pattern::IsoDayOfYear),
    ("ID", Pattern::IsoWeekday),
    ("I", Pattern::IsoYear(1)),
    ("MONTH", Pattern::MonthName { is_short: false }),
    ("MON", Pattern::MonthName { is_short: true }),
    ("DAY", Pattern::WeekdayName { is_short: false }),
    ("DY", Pattern::WeekdayName { is_short: true }),
    ("D", Pattern::Weekday),
    ("WW", Pattern::Week),
    ("W", Pattern::WeekOfMonth),
    ("CC", Pattern::Century),
    ("J", Pattern::Julian),
    ("Q", Pattern::Quarter),
    ("RM", Pattern::RomanMonth),
    ("TZH", Pattern::OffsetHours),
    ("TZM", Pattern::OffsetMinutes),
    ("TZ", Pattern::Zone),
    ("OF", Pattern::Offset),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pattern {
    Century,
    /// Has this number of digits, as have `IsoYear` and `Fraction`.
    Year(usize),
    YearWithComma,
    IsoYear(usize),
    Era([&'static str; 2]),
    Quarter,
    Month,
    MonthName {
        is_short: bool,
    },
    RomanMonth,
    Week,
    WeekOfMonth,
    IsoWeek,
    Julian,
    DayOfYear,
    IsoDayOfYear,
    Day,
    /// Counts from Sunday, which is 1.
    Weekday,
    IsoWeekday,
    WeekdayName {
        is_short: bool,
    },
    Hour,
    /// From 1 to 12.
    ClockHour,
    Meridiem([&'static str; 2]),
    Minute,
    Second,
    SecondOfDay,
    Milliseconds,
    Microseconds,
    Fraction(usize),
    Zone,
    Offset,
    OffsetHours,
    OffsetMinutes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Upper,
    Lower,
    Capitalized,
}

/// A pattern with its modifiers.
#[derive(Clone, Copy)]
struct Placeholder {
    pattern: Pattern,
    keyword: &'static str,
    case: Case,
    /// True after the prefix `FM`, which suppresses padding.
    is_fill_mode: bool,
    /// True after the prefix `TM`. Names are always English, but then have no padding.
    is_translated: bool,
    /// The case of the suffix `TH`.
    ordinal: Option<Case>,
}

#[derive(Clone, Copy)]
enum Part {
    Placeholder(Placeholder),
    /// A space or a punctuation mark outside quotes.
    Separator(char),
    Text(char),
    /// `FX`, after which each separator matches exactly one character.
    FixedFormat,
}

/// A parsed template.
pub struct Template {
    parts: Vec<Part>,
}

impl Template {
    /// Parses a template. Anything that is not a pattern is literal text.
    pub fn new(source: &str) -> Self {
        let mut parts = Vec::with_capacity(source.len().min(32));
        let mut rest = source;
        while !rest.is_empty() {
            let is_fill_mode = take_word(&mut rest, "FM").is_some();
            let is_translated = !is_fill_mode && take_word(&mut rest, "TM").is_some();
            if let Some((keyword, pattern, case)) = take_keyword(&mut rest) {
                let ordinal = take_word(&mut rest, "TH");
                if ordinal.is_none() {
                    // PostgreSQL accepts the suffix for spelling a number, and ignores it.
                    rest = rest.strip_prefix("SP").unwrap_or(rest);
                }
                let placeholder =
                    Placeholder { pattern, keyword, case, is_fill_mode, is_translated, ordinal };
                parts.push(Part::Placeholder(placeholder));
            } else if take_word(&mut rest, "FX").is_some() {
                parts.push(Part::FixedFormat);
            } else {
                rest = push_literal(rest, &mut parts);
            }
        }
        Self { parts }
    }
}

/// Removes a word in uppercase or in lowercase from the start of the text.
fn take_word(text: &mut &str, word: &str) -> Option<Case> {
    let (start, rest) = text.split_at_checked(word.len())?;
    let case = case_of(start, word).filter(|case| *case != Case::Capitalized)?;
    *text = rest;
    Some(case)
}

fn take_keyword(text: &mut &str) -> Option<(&'static str, Pattern, Case)> {
    let first = text.bytes().next().filter(u8::is_ascii_alphabetic)?.to_ascii_uppercase();
    let mut candidates = KEYWORDS.iter().filter(|(keyword, _)| keyword.as_bytes()[0] == first);
    candidates.find_map(|&(keyword, pattern)| {
        let (start, rest) = text.split_at_checked(keyword.len())?;
        let is_name = matches!(pattern, Pattern::MonthName { .. } | Pattern::WeekdayName { .. });
        let case = case_of(start, keyword).filter(|case| is_name || *case != Case::Capitalized)?;
        *text = rest;
        Some((keyword, pattern, case))
    })
}

/// Returns the case in which the text spells an uppercase word.
fn case_of(text: &str, word: &str) -> Option<Case> {
    if text == word {
        return Some(Case::Upper);
    }
    if !text.eq_ignore_ascii_case(word)
        || text.bytes().skip(1).any(|byte| byte.is_ascii_uppercase())
    {
        return None;
    }
    Some(if text.starts_with(char::is_uppercase) { Case::Capitalized } else { Case::Lower })
}

/// Adds the next character, or the text in double quotes. Returns the rest.
fn push_literal<'t>(text: &'t str, parts: &mut Vec<Part>) -> &'t str {
    let mut characters = text.chars();
    match characters.next() {
        Some('"') => {
            while let Some(next) = characters.next().filter(|next| *next != '"') {
                let escaped = if next == '\\' { characters.next() } else { None };
                parts.push(Part::Text(escaped.unwrap_or(next)));
            }
        }
        Some('\\') if text[1..].starts_with('"') => {
            parts.extend(characters.next().map(Part::Separator))
        }
        Some(next) if is_separator(next) => parts.push(Part::Separator(next)),
        next => parts.extend(next.map(Part::Text)),
    }
    characters.as_str()
}

fn is_separator(character: char) -> bool {
    character.is_ascii_punctuation() || character.is_ascii_whitespace()
}
