//! Offsets as Confluent's source has them, and the condition for the rows behind one. Pure.

use ottla_connect_api::json::Json;

use super::dialect::SourceDialect;
use crate::cdc::time;
use crate::jdbc::Quotes;

/// Columns by which new rows are found. Without any, all rows are read each time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// The first of them that is not null counts.
    pub timestamps: Vec<String>,
    pub incrementing: Option<String>,
}

impl Mode {
    /// Time of a row in SQL.
    fn timestamp(&self, quotes: Quotes) -> Option<String> {
        let names: Vec<String> = self.timestamps.iter().map(|name| quotes.name(name)).collect();
        match names.as_slice() {
            [] => None,
            [name] => Some(name.clone()),
            names => Some(format!("COALESCE({})", names.join(", "))),
        }
    }
}

/// Position after the rows that were read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    pub timestamp_us: Option<i64>,
    pub incrementing: Option<i64>,
}

impl Place {
    pub fn from_json(json: &Json) -> Place {
        let number = |name: &str| json.get(name).and_then(Json::as_i64);
        let nanos = number("timestamp_nanos").unwrap_or(0);
        let seconds = |ms: i64| ms.div_euclid(1000) * 1_000_000;
        Place {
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

/// Condition and order of the rows behind a place.
pub fn condition<D: SourceDialect>(mode: &Mode, place: Place, delay_ms: i64) -> String {
    let quotes = Quotes(Some(D::QUOTE));
    let number = place.incrementing.unwrap_or(-1);
    let since = format!("'{}'", time::timestamp_text(place.timestamp_us.unwrap_or(0)));
    let end = D::time_ago(delay_ms);
    match (mode.timestamp(quotes), mode.incrementing.as_deref().map(|name| quotes.name(name))) {
        (None, None) => String::new(),
        (None, Some(id)) => format!(" WHERE {id} > {number} ORDER BY {id}"),
        (Some(at), None) => format!(" WHERE {at} > {since} AND {at} < {end} ORDER BY {at}"),
        (Some(at), Some(id)) => format!(
            " WHERE {at} < {end} AND (({at} = {since} AND {id} > {number}) OR {at} > {since}) ORDER BY {at}, {id}"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::dialect::Postgres;

    #[test]
    fn places_are_those_of_confluent() {
        let json = r#"{"incrementing":5,"timestamp_nanos":123456000,"timestamp":1709210096123}"#;
        let place = Place::from_json(&Json::parse(json.as_bytes()).expect("JSON"));
        assert_eq!(place.timestamp_us, Some(1_709_210_096_123_456));
        assert_eq!(place.to_json().to_string(), json);
        assert_eq!(Place::default().to_json().to_string(), "{}");
    }

    #[test]
    fn conditions_begin_behind_the_place() {
        let mode = |timestamps: &str, incrementing: &str| {
            let names = |names: &str| names.split_terminator(',').map(str::to_owned).collect();
            let incrementing: Vec<String> = names(incrementing);
            Mode { timestamps: names(timestamps), incrementing: incrementing.into_iter().next() }
        };
        let condition = condition::<Postgres>;
        let changed = condition(&mode("changed,made", ""), Place::default(), 0);
        assert!(changed.ends_with(r#"ORDER BY COALESCE("changed", "made")"#), "{changed}");
        let place = Place { timestamp_us: Some(1_500_000), incrementing: Some(7) };
        assert_eq!(condition(&mode("", ""), place, 0), "");
        assert_eq!(condition(&mode("", "id"), place, 0), r#" WHERE "id" > 7 ORDER BY "id""#);
        assert_eq!(
            condition(&mode("at", ""), place, 10),
            r#" WHERE "at" > '1970-01-01 00:00:01.500000' AND "at" < (now() - interval '10 ms') ORDER BY "at""#
        );
        assert!(condition(&mode("at", "id"), place, 0).contains(r#""id" > 7) OR "at" > '1970"#));
    }
}
