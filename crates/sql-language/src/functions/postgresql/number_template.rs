//! The templates with which `TO_CHAR` formats numbers, in the locale `C`.

mod digits;
mod writer;

use crate::datum::Datum;
use digits::{Digits, roman, scientific};
use writer::Writer;

/// Limits the work for one number.
const DIGITS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Symbol {
    /// `9`, or `0` if `is_required`.
    Digit {
        is_required: bool,
    },
    Point,
    GroupSeparator,
    /// `S`
    Sign,
    /// `MI`
    Minus,
    /// `PL`
    Plus,
    /// `SG`
    PlusOrMinus,
    /// `PR`
    Brackets,
    /// `FM`
    Unpadded,
    /// `V`
    Shift,
    /// `EEEE`
    Exponent,
    Roman {
        is_lowercase: bool,
    },
    Ordinal {
        is_lowercase: bool,
    },
    /// A keyword that PostgreSQL accepts and ignores.
    Ignored,
    Literal(char),
}

/// Each keyword also exists in lowercase. A longer one precedes its prefix.
const KEYWORDS: [(&str, Symbol); 20] = [
    ("9", Symbol::Digit { is_required: false }),
    ("0", Symbol::Digit { is_required: true }),
    (".", Symbol::Point),
    (",", Symbol::GroupSeparator),
    ("B", Symbol::Ignored),
    ("C", Symbol::Ignored),
    ("D", Symbol::Point),
    ("EEEE", Symbol::Exponent),
    ("FM", Symbol::Unpadded),
    ("G", Symbol::GroupSeparator),
    // The locale has no currency symbol.
    ("L", Symbol::Literal(' ')),
    ("MI", Symbol::Minus),
    ("PL", Symbol::Plus),
    ("PR", Symbol::Brackets),
    ("RN", Symbol::Roman { is_lowercase: false }),
    ("SG", Symbol::PlusOrMinus),
    ("SP", Symbol::Ignored),
    ("S", Symbol::Sign),
    ("TH", Symbol::Ordinal { is_lowercase: false }),
    ("V", Symbol::Shift),
];

/// The notation of a sign that is next to the digits.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Sign {
    /// A minus or a space before the first digit.
    #[default]
    Default,
    /// A minus or a plus, which follows the digits unless an integer digit follows its symbol.
    Explicit {
        preceding_digits: usize,
    },
    Brackets,
}

#[derive(Default)]
pub(super) struct NumberTemplate {
    symbols: Vec<Symbol>,
    /// The digits before the point, or before `V`.
    integer_digits: usize,
    fraction_digits: usize,
    /// The digits after `V`, each of which multiplies the number by ten.
    shifted_digits: usize,
    /// The position from which leading zeros are written.
    first_zero: Option<usize>,
    /// The number of digits up to the last `0`.
    zeros_end: usize,
    sign: Sign,
    has_minus: bool,
    has_plus: bool,
    has_point: bool,
    has_shift: bool,
    has_exponent: bool,
    is_unpadded: bool,
    is_roman: bool,
}

impl NumberTemplate {
    pub(super) fn new(mut text: &str) -> Result<Self, String> {
        let mut template = Self::default();
        let mut is_quoted = false;
        while let Some(first) = text.chars().next() {
            if !is_quoted && let Some((symbol, rest)) = keyword(text) {
                template
                    .add(symbol)
                    .map_err(|reason| format!("Invalid template for a number: {reason}"))?;
                text = rest;
                continue;
            }
            text = &text[first.len_utf8()..];
            match (first, text.chars().next()) {
                ('"', _) => is_quoted = !is_quoted,
                ('\\', Some(escaped)) if is_quoted || escaped == '"' => {
                    template.symbols.push(Symbol::Literal(escaped));
                    text = &text[escaped.len_utf8()..];
                }
                _ => template.symbols.push(Symbol::Literal(first)),
            }
        }
        Ok(template)
    }

    fn add(&mut self, symbol: Symbol) -> Result<(), &'static str> {
        let has_sign = self.sign != Sign::Default || self.has_minus || self.has_plus;
        match symbol {
            _ if self.has_exponent => return Err("EEEE must be its last keyword"),
            Symbol::Digit { .. } if self.sign == Sign::Brackets => {
                return Err("PR must follow the digits");
            }
            Symbol::Digit { is_required } => self.add_digit(is_required)?,
            Symbol::Point if self.has_point => return Err("it has two decimal points"),
            Symbol::Point if self.has_shift => return Err("a decimal point follows V"),
            Symbol::Shift if self.has_point => return Err("V follows a decimal point"),
            Symbol::Point => self.has_point = true,
            Symbol::Shift => self.has_shift = true,
            Symbol::Brackets if self.sign == Sign::Brackets => {}
            Symbol::Sign | Symbol::Brackets if has_sign => return Err("it has two signs"),
            Symbol::Sign => {
                let preceding_digits =
                    if self.has_point { usize::MAX } else { self.integer_digits };
                self.sign = Sign::Explicit { preceding_digits };
            }
            Symbol::Brackets => self.sign = Sign::Brackets,
            Symbol::Minus | Symbol::Plus | Symbol::PlusOrMinus => {
                if matches!(self.sign, Sign::Explicit { .. }) {
                    return Err("it has two signs");
                }
                self.has_minus |= symbol != Symbol::Plus;
                self.has_plus |= symbol != Symbol::Minus;
            }
            Symbol::Exponent if has_sign || self.is_unpadded || self.is_roman || self.has_shift => {
                return Err("EEEE can only follow digits and a decimal point");
            }
            Symbol::Exponent => self.has_exponent = true,
            Symbol::Unpadded => self.is_unpadded = true,
            Symbol::Roman { .. } => self.is_roman = true,
            Symbol::GroupSeparator
            | Symbol::Ordinal { .. }
            | Symbol::Ignored
            | Symbol::Literal(_) => {}
        }
        self.symbols.push(symbol);
        Ok(())
    }

    fn add_digit(&mut self, is_required: bool) -> Result<(), &'static str> {
        if is_required && !self.has_point {
            self.first_zero.get_or_insert(self.integer_digits);
        }
        if self.has_point {
            self.fraction_digits += 1;
        } else if self.has_shift && !is_required {
            self.shifted_digits += 1;
        } else {
            self.integer_digits += 1;
        }
        let digits = self.integer_digits + self.fraction_digits;
        if is_required {
            self.zeros_end = digits;
        }
        if digits + self.shifted_digits > DIGITS_MAX {
            Err("it has too many digits")
        } else {
            Ok(())
        }
    }

    pub(super) fn format(&self, number: &Datum) -> Result<String, String> {
        if self.has_exponent {
            Ok(scientific(self, number))
        } else if self.is_roman {
            Ok(self.format_roman(&roman(number)?))
        } else {
            Writer::new(self, Digits::new(self, number)?).write()
        }
    }

    /// Roman numerals have neither digits nor a sign.
    fn format_roman(&self, numerals: &str) -> String {
        let (width, space) = if self.is_unpadded { (0, "") } else { (digits::ROMAN_WIDTH, " ") };
        let mut text = String::new();
        for symbol in &self.symbols {
            match symbol {
                Symbol::Roman { is_lowercase: true } => {
                    text += &format!("{:>width$}", numerals.to_lowercase());
                }
                Symbol::Roman { .. } => text += &format!("{numerals:>width$}"),
                Symbol::GroupSeparator | Symbol::Minus | Symbol::Plus => text += space,
                // PostgreSQL's text ends at the missing sign.
                Symbol::PlusOrMinus => break,
                Symbol::Literal(character) => text.push(*character),
                _ => {}
            }
        }
        text
    }
}

/// Returns the keyword at the start of a template, and the rest of the template.
fn keyword(text: &str) -> Option<(Symbol, &str)> {
    KEYWORDS.into_iter().find_map(|(word, symbol)| {
        let (start, rest) = text.split_at_checked(word.len())?;
        let is_lowercase = start != word;
        let has_one_case = !is_lowercase || !start.contains(char::is_uppercase);
        let symbol = match symbol {
            Symbol::Roman { .. } => Symbol::Roman { is_lowercase },
            Symbol::Ordinal { .. } => Symbol::Ordinal { is_lowercase },
            other => other,
        };
        (start.eq_ignore_ascii_case(word) && has_one_case).then_some((symbol, rest))
    })
}
