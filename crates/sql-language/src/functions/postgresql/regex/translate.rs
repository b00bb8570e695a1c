//! Translates PostgreSQL's advanced regular expressions to the library's syntax.

use super::class::{Class, Mask, WORD};
use super::fragment::{Fragment, Quantifier};

type Result<T> = std::result::Result<T, String>;

const AMBIGUOUS: &str = "PostgreSQL could choose another of its matches, which is not supported. \
    Start alternatives and repeated groups with distinct characters, and do not mix greedy and lazy \
    quantifiers";
const INVALID_ESCAPE: &str = "invalid or unsupported escape sequence";
const TOO_COMPLEX: &str = "it is too complex";
const TEXT_START: &str = r"\A";
const TEXT_END: &str = r"\z";
const REPETITIONS_MAX: usize = 255;
const DEPTH_MAX: usize = 30;
const PATTERN_BYTES_MAX: usize = 1 << 16;
/// The limit on the translated text of all bracket expressions.
const CLASS_BYTES_MAX: usize = 1 << 20;

/// The settings that flags select.
#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    ignores_case: bool,
    /// Whether `.` and negated classes exclude a line break.
    stops_at_newline: bool,
    /// Whether `^` and `$` match at a line break.
    anchors_lines: bool,
    is_literal: bool,
}

impl Options {
    pub(super) fn set(&mut self, flag: char) -> Result<()> {
        match flag {
            'c' | 'i' => self.ignores_case = flag == 'i',
            'm' | 'n' | 'p' | 's' | 'w' => {
                self.stops_at_newline = matches!(flag, 'm' | 'n' | 'p');
                self.anchors_lines = matches!(flag, 'm' | 'n' | 'w');
            }
            'q' => self.is_literal = true,
            't' => {}
            _ => return Err(format!("The flag '{flag}' is not supported here")),
        }
        Ok(())
    }
}

/// Translates a pattern. If the caller needs the extent of a match, and not only its existence,
/// fails for a pattern for which the library could find another match than PostgreSQL.
pub(super) fn translate(pattern: &str, options: Options, needs_extent: bool) -> Result<String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(TOO_COMPLEX.to_owned());
    }
    let mut parser = Parser { rest: pattern, options, ..Parser::default() };
    parser.embedded_options()?;
    let branches = parser.branches()?;
    if !parser.rest.is_empty() {
        return Err("parentheses are not balanced".to_owned());
    }
    let whole = alternation(&branches);
    let is_ordered = match &branches[..] {
        _ if whole.is_ordered() => true,
        [parts] if parts.last().is_some_and(|last| last.text == TEXT_END) => {
            Fragment::are_groups_ordered(parts)
        }
        [first, second] => trims_both_ends(first, second),
        _ => false,
    };
    if needs_extent && !is_ordered { Err(AMBIGUOUS.to_owned()) } else { Ok(whole.text) }
}

fn alternation(branches: &[Vec<Fragment>]) -> Fragment {
    Fragment::alternation(branches.iter().map(|parts| Fragment::sequence(parts)).collect())
}

/// Returns true for `^x|x$`, where the second branch is never longer than the first.
fn trims_both_ends(first: &[Fragment], second: &[Fragment]) -> bool {
    matches!((first, second), ([start, left], [right, end])
        if start.text == TEXT_START
            && end.text == TEXT_END
            && left.text == right.text
            && left.is_ordered()
            && !left.text.contains('?'))
}

#[derive(Default)]
struct Parser<'a> {
    rest: &'a str,
    options: Options,
    depth: usize,
    is_in_lookaround: bool,
    /// The reference to each capturing group, or `None` while the group is open.
    references: Vec<Option<Fragment>>,
    class_bytes: usize,
}

impl Parser<'_> {
    fn embedded_options(&mut self) -> Result<()> {
        if !self.options.is_literal
            && let Some(rest) = self.rest.strip_prefix("(?")
            && rest.starts_with(char::is_alphabetic)
            && let Some((flags, rest)) = rest.split_once(')')
        {
            self.rest = rest;
            return flags.chars().try_for_each(|flag| self.options.set(flag));
        }
        Ok(())
    }

    /// Parses alternatives up to a closing parenthesis, and returns the parts of each.
    fn branches(&mut self) -> Result<Vec<Vec<Fragment>>> {
        let mut branches = Vec::new();
        let mut parts = Vec::new();
        while !self.rest.is_empty() {
            if self.options.is_literal {
                let character = self.next()?;
                parts.push(self.literal(character)?);
            } else if self.rest.starts_with(')') {
                break;
            } else if self.eat("|") {
                branches.push(std::mem::take(&mut parts));
            } else if let Some(constraint) = self.constraint()? {
                parts.push(Fragment::constraint(constraint));
            } else {
                let atom = self.atom()?;
                parts.push(match self.quantifier()? {
                    Some(quantifier) => atom.repeated(quantifier),
                    None => atom,
                });
            }
        }
        branches.push(parts);
        Ok(branches)
    }

    fn constraint(&mut self) -> Result<Option<String>> {
        if let Some(opening) =
            ["(?=", "(?!", "(?<=", "(?<!"].into_iter().find(|next| self.eat(next))
        {
            let outer = std::mem::replace(&mut self.is_in_lookaround, true);
            let inner = self.parenthesized()?;
            self.is_in_lookaround = outer;
            return Ok(Some(format!("{opening}{})", inner.text)));
        }
        let symbols = ["^", "$", r"\A", r"\Z", r"\m", r"\M", r"\y", r"\Y"];
        let Some(symbol) = symbols.into_iter().find(|next| self.eat(next)) else { return Ok(None) };
        let word = |before: char, after: char| format!("(?<{before}[{WORD}])(?{after}[{WORD}])");
        Ok(Some(match symbol {
            "^" | "$" if self.options.anchors_lines => format!("(?m:{symbol})"),
            "^" | r"\A" => TEXT_START.to_owned(),
            "$" | r"\Z" => TEXT_END.to_owned(),
            r"\m" => word('!', '='),
            r"\M" => word('=', '!'),
            r"\y" => format!("(?:{}|{})", word('!', '='), word('=', '!')),
            _ => format!("(?:{}|{})", word('=', '='), word('!', '!')),
        }))
    }

    fn atom(&mut self) -> Result<Fragment> {
        if self.quantifier()?.is_some() {
            return Err("a quantifier has no operand".to_owned());
        }
        match self.next()? {
            '(' => self.group(),
            '[' => self.bracket_expression(),
            '.' => {
                let text = if self.options.stops_at_newline { r"[^\n]" } else { "(?s:.)" };
                Ok(Fragment::character(text.to_owned(), Mask::MAX))
            }
            '\\' => match self.next()? {
                digit @ '1'..='9' => self.reference(digit),
                letter if let Some(class) = Class::escaped(letter) => {
                    Ok(Fragment::character(class.text(), class.mask))
                }
                letter => {
                    let character = self.escaped_character(letter)?;
                    self.literal(character)
                }
            },
            character => self.literal(character),
        }
    }

    fn literal(&self, character: char) -> Result<Fragment> {
        let mut class = Class::default();
        class.add_range(character, character, self.options.ignores_case)?;
        Ok(Fragment::character(class.text(), class.mask))
    }

    fn group(&mut self) -> Result<Fragment> {
        if self.eat("?:") || self.is_in_lookaround {
            return Ok(self.parenthesized()?.group(false));
        }
        let index = self.references.len();
        self.references.push(None);
        let inner = self.parenthesized()?;
        let flag = if self.options.ignores_case { "i" } else { "" };
        let text = format!(r"(?{flag}:\{})", index + 1);
        self.references[index] = Some(Fragment::reference(text, inner.length()));
        Ok(inner.group(true))
    }

    /// Parses the content of a group and its closing parenthesis.
    fn parenthesized(&mut self) -> Result<Fragment> {
        if self.depth == DEPTH_MAX {
            return Err(TOO_COMPLEX.to_owned());
        }
        self.depth += 1;
        let branches = self.branches()?;
        self.depth -= 1;
        if !self.eat(")") {
            return Err("parentheses are not balanced".to_owned());
        }
        Ok(alternation(&branches))
    }

    fn reference(&self, digit: char) -> Result<Fragment> {
        let is_supported = !self.is_in_lookaround && !self.rest.starts_with(is_digit);
        let group = self.references.get(digit as usize - '1' as usize).filter(|_| is_supported);
        group.cloned().flatten().ok_or_else(|| "invalid or unsupported back reference".to_owned())
    }

    fn quantifier(&mut self) -> Result<Option<Quantifier>> {
        let mut has_preference = true;
        let (min, max) = if self.eat("*") {
            (0, None)
        } else if self.eat("+") {
            (1, None)
        } else if self.eat("?") {
            (0, Some(1))
        } else if let Some(rest) = self.rest.strip_prefix('{')
            && rest.starts_with(is_digit)
        {
            let (bounds, rest) = rest.split_once('}').ok_or("braces are not balanced")?;
            self.rest = rest;
            has_preference = bounds.contains(',');
            parse_bounds(bounds).ok_or("invalid repetition count")?
        } else {
            return Ok(None);
        };
        let is_greedy = !self.eat("?");
        Ok(Some(Quantifier { min, max, is_greedy: has_preference.then_some(is_greedy) }))
    }

    /// Parses the text after `[`.
    fn bracket_expression(&mut self) -> Result<Fragment> {
        let is_negated = self.eat("^");
        let mut class = Class::default();
        while class.text_bytes() == 0 || !self.eat("]") {
            if let Some(named) = self.named_class()? {
                class.add_class(&named);
            } else {
                let first = self.member()?;
                let last =
                    if self.is_range_next() && self.eat("-") { self.member()? } else { first };
                class.add_range(first, last, self.options.ignores_case)?;
            }
            if self.is_range_next() {
                return Err("invalid character range".to_owned());
            }
            if self.class_bytes + class.text_bytes() > CLASS_BYTES_MAX {
                return Err(TOO_COMPLEX.to_owned());
            }
        }
        self.class_bytes += class.text_bytes();
        if is_negated {
            if self.options.stops_at_newline {
                class.add_range('\n', '\n', false)?;
            }
            class = class.negated();
        }
        Ok(Fragment::character(class.text(), class.mask))
    }

    fn is_range_next(&self) -> bool {
        self.rest.starts_with('-') && !self.rest.starts_with("-]")
    }

    /// Parses a member such as `[:alpha:]` or `\d`.
    fn named_class(&mut self) -> Result<Option<Class>> {
        if self.eat("[:") {
            let (name, rest) = self.rest.split_once(":]").ok_or("brackets are not balanced")?;
            self.rest = rest;
            let class = Class::named(name, self.options.ignores_case);
            return class.map(Some).ok_or_else(|| format!("the class {name} is not supported"));
        }
        let class =
            self.rest.strip_prefix('\\').and_then(|rest| Class::escaped(rest.chars().next()?));
        if class.is_some() {
            self.rest = &self.rest[2..];
        }
        Ok(class)
    }

    fn member(&mut self) -> Result<char> {
        match self.next()? {
            '[' if self.rest.starts_with(['.', '=', ':']) => {
                Err("collating elements are not supported".to_owned())
            }
            '\\' => {
                let letter = self.next()?;
                self.escaped_character(letter)
            }
            character => Ok(character),
        }
    }

    /// Parses the rest of an escape sequence that starts with `letter`.
    fn escaped_character(&mut self, letter: char) -> Result<char> {
        let available = || self.rest.bytes().take_while(u8::is_ascii_hexdigit).count();
        let digits = match letter {
            'a' => return Ok('\x07'),
            'b' => return Ok('\x08'),
            'B' => return Ok('\\'),
            'e' => return Ok('\x1b'),
            'f' => return Ok('\x0c'),
            'n' => return Ok('\n'),
            'r' => return Ok('\r'),
            't' => return Ok('\t'),
            'v' => return Ok('\x0b'),
            'u' if available() >= 4 => 4,
            'U' if available() >= 8 => 8,
            'x' => available(),
            _ if letter.is_ascii_alphanumeric() => return Err(INVALID_ESCAPE.to_owned()),
            _ => return Ok(letter),
        };
        let (code, rest) = self.rest.split_at(digits);
        self.rest = rest;
        let character = u32::from_str_radix(code, 16).ok().and_then(char::from_u32);
        character.ok_or_else(|| INVALID_ESCAPE.to_owned())
    }

    fn next(&mut self) -> Result<char> {
        let character = self.rest.chars().next().ok_or("it is incomplete")?;
        self.rest = &self.rest[character.len_utf8()..];
        Ok(character)
    }

    fn eat(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }
}

fn is_digit(character: char) -> bool {
    character.is_ascii_digit()
}

/// Parses `m`, `m,` or `m,n`.
fn parse_bounds(bounds: &str) -> Option<(usize, Option<usize>)> {
    let count = |digits: &str| {
        let count = digits.parse::<usize>().ok().filter(|_| digits.starts_with(is_digit));
        count.filter(|count| *count <= REPETITIONS_MAX)
    };
    let (min, max) = bounds.split_once(',').unwrap_or((bounds, bounds));
    let min = count(min)?;
    if max.is_empty() {
        return Some((min, None));
    }
    Some((min, Some(count(max).filter(|max| *max >= min)?)))
}
