//! Replaces values that inherently differ between the servers with symbols. Corresponding values
//! get the same symbol on both sides.

use super::variables::Variables;
use ottla_wire::Uuid;
use ottla_wire::codec::Tree;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::{SystemTime, UNIX_EPOCH};

/// Timestamps this close to the current time are assumed to come from the clock.
const NOW_TOLERANCE_MS: u64 = 2 * 60 * 60 * 1_000;

/// Fields whose values each server chooses freely, with the lowest value that is not a sentinel.
const CHOSEN: [(&str, i64); 5] = [
    ("producerId", 0),
    ("sessionId", 1),
    ("totalBytes", 0),
    ("usableBytes", 0),
    ("brokerEpoch", 0),
];

/// A delegation token's expiration timestamps.
const EXPIRING: [&str; 4] =
    ["expiryTimestamp", "expiryTimestampMs", "maxTimestamp", "maxTimestampMs"];
const HOUR_MS: i64 = 60 * 60 * 1_000;

/// The symbols assigned to one side's values.
#[derive(Clone, Debug, Default)]
pub struct Symbols {
    /// Server-specific strings and their symbols: the address, the directory and the cluster ID.
    substitutions: Vec<(String, &'static str)>,
    port: i64,
    assigned: BTreeMap<(&'static str, String), usize>,
    counts: BTreeMap<&'static str, usize>,
}

impl Symbols {
    /// Creates the symbol table for a server with this port and these server-specific strings.
    pub fn new(port: u16, substitutions: Vec<(String, &'static str)>) -> Symbols {
        Symbols { substitutions, port: i64::from(port), ..Symbols::default() }
    }

    /// Resets the symbol numbering.
    pub fn forget(&mut self) {
        self.assigned.clear();
        self.counts.clear();
    }

    /// Returns the tree with symbols substituted.
    pub fn apply(&mut self, variables: &Variables, tree: &Tree) -> Tree {
        self.field(variables, "", tree)
    }

    fn field(&mut self, variables: &Variables, name: &'static str, tree: &Tree) -> Tree {
        match tree {
            Tree::Struct(fields) => Tree::Struct(
                fields
                    .iter()
                    .map(|(name, field)| (*name, self.field(variables, name, field)))
                    .collect(),
            ),
            Tree::List(elements) => Tree::List(
                elements.iter().map(|element| self.field(variables, name, element)).collect(),
            ),
            Tree::Uuid(id) if !id.is_zero() => match variables.name_of("topicId", tree) {
                Some(name) => Tree::Text(format!("<id of {name}>")),
                None => self.symbol("id", id.to_string()),
            },
            Tree::Integer(number) => self.number(variables, name, *number),
            // A random consumer protocol member ID.
            Tree::Text(text)
                if matches!(name, "memberId" | "leader") && Uuid::from_str(text).is_ok() =>
            {
                self.symbol("member", text.clone())
            }
            Tree::Text(text) if name == "tokenId" && !text.is_empty() => {
                self.symbol("token", text.clone())
            }
            Tree::Bytes(bytes) if name == "hmac" && !bytes.is_empty() => {
                self.symbol("hmac", format!("{bytes:?}"))
            }
            Tree::Text(text) => Tree::Text(self.text(text)),
            leaf => leaf.clone(),
        }
    }

    fn number(&mut self, variables: &Variables, name: &'static str, number: i64) -> Tree {
        if name == "port" && number == self.port {
            return Tree::Text("<port>".to_owned());
        }
        // This is a metadata log offset, and the servers write different metadata records.
        if name == "finalizedFeaturesEpoch" && number >= 0 {
            return Tree::Text("<epoch>".to_owned());
        }
        // The hash includes topic IDs.
        if name == "metadataHash" && number != 0 {
            return self.symbol(name, number.to_string());
        }
        if let Some((field, first)) = CHOSEN.iter().find(|(field, _)| *field == name)
            && number >= *first
        {
            let value = Tree::Integer(number);
            return match variables.name_of(field, &value) {
                Some(name) => Tree::Text(format!("<{field} {name}>")),
                None => self.symbol(field, number.to_string()),
            };
        }
        if is_now(number) {
            Tree::Text("<now>".to_owned())
        } else if EXPIRING.contains(&name) && number > 0 {
            let hours = (number - now_ms() + HOUR_MS / 2).div_euclid(HOUR_MS);
            Tree::Text(format!("<in {hours} hours>"))
        } else {
            Tree::Integer(number)
        }
    }

    fn text(&mut self, text: &str) -> String {
        let mut text = text.to_owned();
        for (index, symbol) in &self.substitutions {
            text = text.replace(index, symbol);
        }
        text = without_times(&text);
        while let Some(at) = find_guid(&text) {
            let guid = text[at..at + GUID_BYTES].to_owned();
            let number = self.number_of("guid", guid);
            text.replace_range(at..at + GUID_BYTES, &format!("<guid {number}>"));
        }
        for id in random_members(&text) {
            let number = self.number_of("member", id.clone());
            text = text.replace(&id, &format!("<member {number}>"));
        }
        text
    }

    fn symbol(&mut self, kind: &'static str, value: String) -> Tree {
        Tree::Text(format!("<{kind} {}>", self.number_of(kind, value)))
    }

    fn number_of(&mut self, kind: &'static str, value: String) -> usize {
        let count = self.counts.entry(kind).or_default();
        *self.assigned.entry((kind, value)).or_insert_with(|| {
            *count += 1;
            *count
        })
    }
}

/// Returns the random consumer protocol member IDs in a message.
fn random_members(message: &str) -> Vec<String> {
    let is_message = message.contains(' ');
    let words = message.split(|dead_letter: char| {
        !dead_letter.is_ascii_alphanumeric() && !"-_".contains(dead_letter)
    });
    let is_id = |word: &&str| is_message && Uuid::from_str(word).is_ok();
    words.filter(is_id).map(str::to_owned).collect()
}

/// Returns whether a number is a timestamp from this run, directly or when offset by `i64::MAX`.
fn is_now(number: i64) -> bool {
    [number, number.wrapping_add(i64::MAX)]
        .iter()
        .any(|time| (time.wrapping_sub(now_ms())).unsigned_abs() <= NOW_TOLERANCE_MS)
}

/// Replaces every timestamp from this run with `<now>`.
fn without_times(text: &str) -> String {
    let mut found = String::new();
    let mut digits = String::new();
    let is_number = |character: char| character.is_ascii_digit() || character == '-';
    for character in text.chars().chain(['\0']) {
        if is_number(character) {
            digits.push(character);
            continue;
        }
        match digits.parse() {
            Ok(number) if is_now(number) => found.push_str("<now>"),
            _ => found.push_str(&digits),
        }
        digits.clear();
        if character != '\0' {
            found.push(character);
        }
    }
    found
}

const GUID_BYTES: usize = 36;

/// Returns the position of the first UUID in `8-4-4-4-12` hexadecimal form.
fn find_guid(text: &str) -> Option<usize> {
    let is_guid = |window: &[u8]| {
        window.iter().enumerate().all(|(at, byte)| match at {
            8 | 13 | 18 | 23 => *byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
    };
    text.as_bytes().windows(GUID_BYTES).position(is_guid)
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::Uuid;

    #[test]
    fn times_in_texts() {
        let text = format!("in [{}, {}] not 1700000000000 of a-1", now_ms() - 5, now_ms() + 5);
        assert_eq!(without_times(&text), "in [<now>, <now>] not 1700000000000 of a-1");
    }

    #[test]
    fn the_same_value_has_the_same_symbol() {
        let mut variables = Variables::default();
        variables.learn("t", "topicId", Tree::Uuid(Uuid::from_bytes([1; 16])));
        let mut symbols = Symbols::new(9092, vec![("localhost:9092".to_owned(), "<address>")]);
        let tree = |fields| Tree::Struct(fields);
        let other = Uuid::from_bytes([2; 16]);
        let member = "c-0a1b2c3d-0a1b-0a1b-0a1b-0123456789ab";
        let found = symbols.apply(
            &variables,
            &tree(vec![
                ("topicId", Tree::Uuid(Uuid::from_bytes([1; 16]))),
                ("other", Tree::Uuid(other)),
                ("again", Tree::Uuid(other)),
                ("none", Tree::Uuid(Uuid::ZERO)),
                ("memberId", Tree::Text(member.to_owned())),
                ("message", Tree::Text("at localhost:9092".to_owned())),
                ("memberId", Tree::Text("PZdulNtaTYC6im22RKgIkA".to_owned())),
                ("errorMessage", Tree::Text("fenced by member PZdulNtaTYC6im22RKgIkA.".to_owned())),
                ("port", Tree::Integer(9092)),
                ("producerId", Tree::Integer(4000)),
                ("sessionId", Tree::Integer(0)),
                ("timestamp", Tree::Integer(now_ms())),
                ("offset", Tree::Integer(12)),
            ]),
        );
        let text = |text: &str| Tree::Text(text.to_owned());
        let expected = tree(vec![
            ("topicId", text("<id of t>")),
            ("other", text("<id 1>")),
            ("again", text("<id 1>")),
            ("none", Tree::Uuid(Uuid::ZERO)),
            ("memberId", text("c-<guid 1>")),
            ("message", text("at <address>")),
            ("memberId", text("<member 1>")),
            ("errorMessage", text("fenced by member <member 1>.")),
            ("port", text("<port>")),
            ("producerId", text("<producerId 1>")),
            ("sessionId", Tree::Integer(0)),
            ("timestamp", text("<now>")),
            ("offset", Tree::Integer(12)),
        ]);
        assert_eq!(found, expected);
    }
}
