//! Offsets in the format used by Confluent's source, with additional fields for late rows. Performs
//! no I/O.

use ottla_connect_api::json::Json;

/// Field that marks the offsets of a connector that rounds neither numbers nor times by default.
pub const EXACT_TYPES: &str = "exact_types";
const SETTLED_TIMESTAMP: &str = "settled_timestamp_us";
const SETTLED_INCREMENTING: &str = "settled_incrementing";
const DIGEST: &str = "unsettled_digest";

/// The position after the last row read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    pub timestamp_us: Option<i64>,
    pub incrementing: Option<i64>,
}

impl Position {
    /// Returns true if no position lies between `previous` and this one.
    pub fn follows(self, previous: Position) -> bool {
        let next = previous.incrementing.and_then(|number| number.checked_add(1));
        self.timestamp_us.is_none() && next.is_some() && next == self.incrementing
    }
}

/// The positions after the first, up to and including the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub after: Position,
    pub last: Position,
}

impl Span {
    /// Returns `None` if the span would be empty.
    pub fn new(after: Position, last: Position) -> Option<Span> {
        (after < last).then_some(Span { after, last })
    }

    pub fn contains(self, position: Position) -> bool {
        self.after < position && position <= self.last
    }
}

/// The committed state of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offset {
    pub position: Position,
    /// The position after which rows may still appear, and a digest of the rows sent after it.
    pub unsettled: Option<(Position, u64)>,
}

impl Offset {
    pub fn from_json(json: &Json) -> Offset {
        let number = |name: &str| json.get(name).and_then(Json::as_i64);
        let nanos = number("timestamp_nanos").unwrap_or(0);
        let seconds = |ms: i64| ms.div_euclid(1000) * 1_000_000;
        let position = Position {
            timestamp_us: number("timestamp").map(|ms| seconds(ms) + nanos / 1000),
            incrementing: number("incrementing"),
        };
        let settled = Position {
            timestamp_us: number(SETTLED_TIMESTAMP),
            incrementing: number(SETTLED_INCREMENTING),
        };
        Offset { position, unsettled: number(DIGEST).map(|digest| (settled, digest as u64)) }
    }

    pub fn to_json(self, has_exact_types: bool) -> Json {
        let mut members = Vec::new();
        let mut add = |name, number: Option<i64>| {
            members.extend(number.map(|number| (name, Json::Integer(number))));
        };
        let Position { timestamp_us, incrementing } = self.position;
        add("incrementing", incrementing);
        add("timestamp_nanos", timestamp_us.map(|us| us.rem_euclid(1_000_000) * 1000));
        add("timestamp", timestamp_us.map(|us| us.div_euclid(1000)));
        if let Some((settled, digest)) = self.unsettled {
            add(SETTLED_INCREMENTING, settled.incrementing);
            add(SETTLED_TIMESTAMP, settled.timestamp_us);
            add(DIGEST, Some(digest as i64));
        }
        add(EXACT_TYPES, has_exact_types.then_some(1));
        Json::object(members)
    }

    /// Converts both positions.
    pub fn map(self, convert: impl Fn(Position) -> Position) -> Offset {
        let unsettled = self.unsettled.map(|(settled, digest)| (convert(settled), digest));
        Offset { position: convert(self.position), unsettled }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_match_confluents_format() {
        let json = r#"{"incrementing":5,"timestamp_nanos":123456000,"timestamp":1709210096123}"#;
        let offset = Offset::from_json(&Json::parse(json.as_bytes()).expect("JSON"));
        assert_eq!(offset.position.timestamp_us, Some(1_709_210_096_123_456));
        assert_eq!(offset.to_json(false).to_string(), json);
        assert_eq!(Offset::default().to_json(false).to_string(), "{}");
        let unsettled = Offset { unsettled: Some((offset.position, u64::MAX)), ..offset };
        assert_eq!(Offset::from_json(&unsettled.to_json(true)), unsettled);
    }
}
