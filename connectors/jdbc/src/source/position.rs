//! Offsets in the format used by Confluent's source. Performs no I/O.

use ottla_connect_api::json::Json;

/// The position after the last row read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub timestamp_us: Option<i64>,
    pub incrementing: Option<i64>,
}

impl Position {
    pub fn from_json(json: &Json) -> Position {
        let number = |name: &str| json.get(name).and_then(Json::as_i64);
        let nanos = number("timestamp_nanos").unwrap_or(0);
        let seconds = |ms: i64| ms.div_euclid(1000) * 1_000_000;
        Position {
            timestamp_us: number("timestamp").map(|ms| seconds(ms) + nanos / 1000),
            incrementing: number("incrementing"),
        }
    }

    pub fn to_json(self) -> Json {
        let mut members = Vec::new();
        members.extend(self.incrementing.map(|number| ("incrementing", Json::Integer(number))));
        if let Some(us) = self.timestamp_us {
            members.push(("timestamp_nanos", Json::Integer(us.rem_euclid(1_000_000) * 1000)));
            members.push(("timestamp", Json::Integer(us.div_euclid(1000))));
        }
        Json::object(members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_match_confluents_format() {
        let json = r#"{"incrementing":5,"timestamp_nanos":123456000,"timestamp":1709210096123}"#;
        let position = Position::from_json(&Json::parse(json.as_bytes()).expect("JSON"));
        assert_eq!(position.timestamp_us, Some(1_709_210_096_123_456));
        assert_eq!(position.to_json().to_string(), json);
        assert_eq!(Position::default().to_json().to_string(), "{}");
    }
}
