//! Places a number's digits and sign in a template.

use super::digits::Digits;
use super::{NumberTemplate, Sign, Symbol};

pub(super) struct Writer<'t> {
    template: &'t NumberTemplate,
    digits: Digits,
    output: String,
    /// The index of the template's next digit or point.
    position: usize,
    /// The index of the next character in the number's text.
    next: usize,
    /// In an unpadded fraction, the index of the last character that is not a needless zero.
    last_relevant: Option<usize>,
    /// The number of positions after which a trailing sign is written.
    end: usize,
    needs_sign: bool,
    has_brackets: bool,
    has_trailing_sign: bool,
    /// Whether the previous position got a digit, so that a group separator can follow.
    follows_digit: bool,
}

impl<'t> Writer<'t> {
    pub(super) fn new(template: &'t NumberTemplate, digits: Digits) -> Self {
        let integer_digits = template.integer_digits + template.shifted_digits;
        let has_own_sign = template.has_minus || template.has_plus;
        let omits_plus = !digits.is_negative && template.is_unpadded && !has_own_sign;
        let is_explicit = matches!(template.sign, Sign::Explicit { .. });
        let needs_sign = !template.has_minus && (is_explicit || !omits_plus);
        let mut last_relevant = None;
        if template.is_unpadded && template.has_point && digits.text.contains('.') {
            let last_digit = digits.text.trim_end_matches('0').len() - 1;
            let last_zero = template.zeros_end.saturating_sub(digits.leading);
            last_relevant = Some(last_digit.max(last_zero.min(digits.text.len() - 1)));
        }
        let positions = integer_digits + digits.places + usize::from(template.has_point);
        Self {
            template,
            output: String::new(),
            position: 0,
            next: 0,
            last_relevant,
            end: positions.saturating_sub(usize::from(!needs_sign && digits.leading == 0)),
            needs_sign,
            has_brackets: template.sign == Sign::Brackets && !omits_plus,
            has_trailing_sign: matches!(template.sign, Sign::Explicit { preceding_digits } if preceding_digits >= integer_digits),
            follows_digit: false,
            digits,
        }
    }

    pub(super) fn write(mut self) -> Result<String, String> {
        let is_negative = self.digits.is_negative;
        for symbol in &self.template.symbols {
            match *symbol {
                Symbol::Digit { is_required } => self.write_position(is_required),
                Symbol::Point => self.write_position(false),
                Symbol::GroupSeparator if self.follows_digit => self.output.push(','),
                Symbol::Minus if is_negative => self.output.push('-'),
                Symbol::Plus if !is_negative => self.output.push('+'),
                Symbol::GroupSeparator | Symbol::Minus | Symbol::Plus => self.pad(),
                Symbol::PlusOrMinus => self.write_sign(),
                Symbol::Ordinal { is_lowercase } => self.write_ordinal(is_lowercase)?,
                Symbol::Literal(character) => self.output.push(character),
                _ => {}
            }
        }
        // PostgreSQL's text ends at the first position for which the number has no digit.
        self.output.truncate(self.output.find('\0').unwrap_or(self.output.len()));
        Ok(self.output)
    }

    fn write_position(&mut self, is_required: bool) {
        let template = self.template;
        let text = self.digits.text.as_bytes();
        let is_leading = self.position < self.digits.leading;
        let is_zero_filled = template.first_zero.is_some_and(|first| first <= self.position);
        // A fraction such as 0.5 starts with its point, unless nothing follows that.
        let is_optional_zero = template.first_zero.is_none()
            && self.next == 0
            && text[0] == b'0'
            && self.digits.places > 0;
        let ends_with_point = self.last_relevant.is_some_and(|last| text[last] == b'.');
        let character = text.get(self.next).copied().map_or('\0', char::from);
        if (!is_leading || is_zero_filled) && (!is_optional_zero || ends_with_point) {
            self.write_leading_sign();
        }
        self.follows_digit = false;
        if is_leading && is_zero_filled {
            self.write_digit('0');
        } else if is_leading {
            self.pad();
        } else {
            let is_needless =
                !is_required && self.last_relevant.is_some_and(|last| self.next > last);
            match character {
                '.' => self.output.push('.'),
                _ if is_needless => {}
                _ if is_optional_zero && ends_with_point => self.output.push('0'),
                _ if is_optional_zero => self.pad(),
                _ => self.write_digit(character),
            }
            self.next += usize::from(character != '\0');
        }
        self.position += 1;
        if self.position == self.end && self.last_relevant != Some(self.next) {
            self.write_trailing_sign();
        }
    }

    fn write_leading_sign(&mut self) {
        if !self.needs_sign || self.has_trailing_sign {
            return;
        }
        self.needs_sign = false;
        match (self.template.sign, self.digits.is_negative) {
            (Sign::Brackets, is_negative) => self.output.push(if is_negative { '<' } else { ' ' }),
            (Sign::Default, false) => self.pad(),
            _ => self.write_sign(),
        }
    }

    fn write_trailing_sign(&mut self) {
        if self.has_brackets && !self.needs_sign {
            self.output.push(if self.digits.is_negative { '>' } else { ' ' });
        } else if self.has_trailing_sign {
            self.write_sign();
        }
    }

    fn write_ordinal(&mut self, is_lowercase: bool) -> Result<(), String> {
        let Digits { text, is_negative, .. } = &self.digits;
        if *is_negative || self.template.has_point || text.starts_with('#') {
            return Ok(());
        }
        let suffix = match text.as_bytes() {
            [.., last] if !last.is_ascii_digit() => {
                return Err(format!("Cannot convert '{text}' to an ordinal number"));
            }
            [.., b'1', _] => "TH",
            [.., b'1'] => "ST",
            [.., b'2'] => "ND",
            [.., b'3'] => "RD",
            _ => "TH",
        };
        self.output += &if is_lowercase { suffix.to_lowercase() } else { suffix.to_owned() };
        Ok(())
    }

    fn write_digit(&mut self, digit: char) {
        self.output.push(digit);
        self.follows_digit = true;
    }

    fn write_sign(&mut self) {
        self.output.push(if self.digits.is_negative { '-' } else { '+' });
    }

    fn pad(&mut self) {
        if !self.template.is_unpadded {
            self.output.push(' ');
        }
    }
}
