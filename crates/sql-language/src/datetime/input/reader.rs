//! Interprets the tokens of a date, a time or a timestamp. Each part can occur only once.

use super::date_fields::DateFields;
use super::{Session, Written};
use crate::datetime::calendar::{DAY_US, JULIAN_EPOCH, SECOND_US, split, time_of_day};
use crate::datetime::tokens::{
    Clock, InputError, InputResult, Token, fraction_us, is_weekday, month_number, number,
    offset_us, split_fraction, starts_with_digit, tokenize,
};
use crate::datetime::zone::Zone;

/// The parts that have been read.
pub struct Reader<'z> {
    session: Session<'z>,
    date: DateFields,
    clock: Option<Clock>,
    /// The fraction of a date's field, which PostgreSQL takes for that of the second.
    stray_fraction_us: Option<i64>,
    zone: Option<Zone>,
    is_pm: Option<bool>,
    is_bc: Option<bool>,
    weekday: Option<()>,
}

impl<'z> Reader<'z> {
    fn new(session: Session<'z>) -> Self {
        Self {
            session,
            date: DateFields::default(),
            clock: None,
            stray_fraction_us: None,
            zone: None,
            is_pm: None,
            is_bc: None,
            weekday: None,
        }
    }

    /// Reads lowercase text that has a date.
    pub fn timestamp(text: &str, session: Session<'z>) -> InputResult<Written> {
        let mut reader = Self::new(session);
        let mut tokens = tokenize(text)?.into_iter();
        while let Some(token) = tokens.next() {
            match token {
                Token::Word("t") if reader.date.is_complete() => reader.add_time(tokens.next())?,
                Token::Word("j" | "jd" | "julian") => reader.add_julian_day(tokens.next())?,
                Token::Word(word) => reader.add_date_word(word)?,
                Token::Number(digits) => reader.add_number(digits)?,
                Token::Compound(text) if !reader.date.has_month_and_day() => {
                    reader.add_date(text)?;
                }
                _ => reader.add_time_or_zone(token)?,
            }
        }
        let day = reader.date.finish(reader.is_bc == Some(true))?;
        Ok(Written::Finite { day, time_us: reader.time_us()?, zone: reader.zone })
    }

    /// Reads lowercase text that has a time. A date and a zone are checked and ignored.
    pub fn time(text: &str, session: Session<'z>) -> InputResult<i64> {
        let mut reader = Self::new(session);
        let tokens = tokenize(text)?;
        let mut tokens = match tokens[..] {
            [Token::Compound(date), Token::Clock(_), ..] => {
                reader.add_date(date)?;
                tokens[1..].iter().copied()
            }
            _ => tokens.iter().copied(),
        };
        while let Some(token) = tokens.next() {
            match token {
                Token::Word("t") => reader.add_time(tokens.next())?,
                _ => reader.add_time_or_zone(token)?,
            }
        }
        let time_us = reader.time_us()?;
        let needs_date = reader.zone.is_some_and(|zone| zone.is_region());
        if needs_date || !reader.date.is_empty() {
            reader.date.finish(reader.is_bc == Some(true))?;
        }
        reader.clock.map(|_| time_us).ok_or(InputError::Syntax)
    }

    fn add_date_word(&mut self, word: &str) -> InputResult<()> {
        let days_from_today = match word {
            "yesterday" => -1,
            "today" => 0,
            "tomorrow" => 1,
            _ if let Some(month) = month_number(word) => return self.date.add_month_name(month),
            _ if is_weekday(word) => return set_once(&mut self.weekday, ()),
            _ => return self.add_word(word),
        };
        let (today, _) = split(self.now_us()? + self.current_offset_us()?);
        self.date.set_epoch_day(today + days_from_today)
    }

    fn add_word(&mut self, word: &str) -> InputResult<()> {
        match word {
            "at" | "on" => Ok(()),
            "am" | "pm" => set_once(&mut self.is_pm, word == "pm"),
            "ad" | "bc" => set_once(&mut self.is_bc, word == "bc"),
            "allballs" => {
                set_once(&mut self.clock, Clock::default())?;
                set_once(&mut self.zone, Zone::UTC)
            }
            "now" => {
                let offset_us = self.current_offset_us()?;
                let (day, time_us) = split(self.now_us()? + offset_us);
                self.date.set_epoch_day(day)?;
                self.set_time_of_day(time_us)?;
                set_once(&mut self.zone, Zone::from_offset_us(offset_us))
            }
            _ => {
                let zone = Zone::from_argument(word).map_err(|_| InputError::Syntax)?;
                set_once(&mut self.zone, zone)
            }
        }
    }

    fn add_number(&mut self, text: &str) -> InputResult<()> {
        let has_fraction = text.contains('.');
        if has_fraction && self.date.is_empty() {
            self.add_date(text)
        } else if matches!(text.find('.'), Some(1..=2)) {
            let (digits, fraction) = split_fraction(text)?;
            self.stray_fraction_us = Some(fraction_us(fraction));
            // The fraction counts toward the length, which decides whether the field is a year.
            self.date.add_number(&format!("{digits:0>width$}", width = text.len()))
        } else if has_fraction || self.date.is_complete() {
            self.add_compact_time(text)
        } else if text.len() >= 6 && (self.date.is_empty() || self.clock.is_none()) {
            self.date.add_compact(text)
        } else {
            self.date.add_number(text)
        }
    }

    /// Adds a date with separators, which only an offset can precede.
    fn add_date(&mut self, text: &str) -> InputResult<()> {
        let is_first = self.clock.is_none()
            && self.weekday.is_none()
            && self.is_pm.is_none()
            && self.is_bc.is_none()
            && self.zone.as_ref().is_none_or(Zone::is_fixed);
        if is_first { self.date.add_compound(text) } else { Err(InputError::Syntax) }
    }

    /// Adds the token after `J`, such as `2451187`, `2451187.5` or `2451187-08`.
    fn add_julian_day(&mut self, token: Option<Token<'_>>) -> InputResult<()> {
        let text = match token {
            Some(Token::Number(text)) => text,
            Some(Token::Compound(text)) => self.take_offset(text)?,
            _ => return Err(InputError::Syntax),
        };
        let (whole, fraction) = split_fraction(text)?;
        self.date.set_epoch_day(number(whole)? - JULIAN_EPOCH)?;
        fraction.map_or(Ok(()), |fraction| self.set_time_of_day((fraction * DAY_US as f64) as i64))
    }

    fn add_time_or_zone(&mut self, token: Token<'_>) -> InputResult<()> {
        match token {
            Token::Word(word) => self.add_word(word),
            Token::Signed { is_negative, digits } => {
                set_once(&mut self.zone, Zone::from_offset_us(offset_us(is_negative, digits)?))
            }
            Token::Compound(name) if !starts_with_digit(name) => {
                let zone = Zone::from_name(name);
                set_once(&mut self.zone, zone.ok_or_else(|| InputError::UnknownZone(name.into()))?)
            }
            _ => self.add_time(Some(token)),
        }
    }

    fn add_time(&mut self, token: Option<Token<'_>>) -> InputResult<()> {
        match token {
            Some(Token::Clock(text)) => {
                let clock = Clock::parse(text, false)?;
                checked_time_us(clock)?;
                self.stray_fraction_us = None;
                set_once(&mut self.clock, clock)
            }
            Some(Token::Number(text)) => self.add_compact_time(text),
            Some(Token::Compound(text)) => {
                let text = self.take_offset(text)?;
                self.add_compact_time(text)
            }
            _ => Err(InputError::Syntax),
        }
    }

    /// Adds a time without colons, such as `0405` or `040506.789`.
    fn add_compact_time(&mut self, text: &str) -> InputResult<()> {
        let (digits, fraction) = split_fraction(text)?;
        let value = match digits.len() {
            4 => number(digits)? * 100,
            6 => number(digits)?,
            _ => return Err(InputError::Syntax),
        };
        self.stray_fraction_us.take_if(|_| fraction.is_some());
        let seconds_us = value % 100 * SECOND_US + fraction_us(fraction);
        let clock = Clock { hours: value / 10_000, minutes: value / 100 % 100, seconds_us };
        set_once(&mut self.clock, clock)
    }

    /// Adds the offset at the end of text such as `040506-08`, and returns the text before it.
    fn take_offset<'t>(&mut self, text: &'t str) -> InputResult<&'t str> {
        let (start, digits) = text.split_once('-').ok_or(InputError::Syntax)?;
        let offset_us = if digits.is_empty() { 0 } else { offset_us(true, digits)? };
        set_once(&mut self.zone, Zone::from_offset_us(offset_us))?;
        Ok(start)
    }

    fn set_time_of_day(&mut self, time_us: i64) -> InputResult<()> {
        let minutes = time_us / SECOND_US / 60;
        let seconds_us = time_us - minutes * 60 * SECOND_US;
        set_once(&mut self.clock, Clock { hours: minutes / 60, minutes: minutes % 60, seconds_us })
    }

    fn time_us(&self) -> InputResult<i64> {
        let mut clock = self.clock.unwrap_or_default();
        if let Some(fraction_us) = self.stray_fraction_us {
            clock.seconds_us += fraction_us - clock.seconds_us % SECOND_US;
        }
        if let Some(is_pm) = self.is_pm {
            if clock.hours > 12 {
                return Err(InputError::FieldOutOfRange);
            }
            clock.hours = clock.hours % 12 + if is_pm { 12 } else { 0 };
        }
        checked_time_us(clock)
    }

    fn now_us(&self) -> InputResult<i64> {
        self.session.now_us.ok_or(InputError::NeedsClock)
    }

    fn current_offset_us(&self) -> InputResult<i64> {
        Ok(self.session.zone.offset_us(self.now_us()?))
    }
}

fn checked_time_us(clock: Clock) -> InputResult<i64> {
    time_of_day(clock.hours, clock.minutes, clock.seconds_us).ok_or(InputError::FieldOutOfRange)
}

fn set_once<T>(part: &mut Option<T>, value: T) -> InputResult<()> {
    if part.replace(value).is_some() { Err(InputError::Syntax) } else { Ok(()) }
}
