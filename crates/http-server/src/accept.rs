//! Content negotiation with the `Accept` header (RFC 9110, section 12.5.1).

use std::cmp::Reverse;

use axum::http::HeaderMap;
use axum::http::header::ACCEPT;

/// The highest quality. Qualities have three decimal places, so they are stored in thousandths.
const QUALITY_MAX: u16 = 1000;

/// Decides between media types to which the client gives the same quality.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TieBreak {
    /// The type that the server offers first wins, as in Jersey.
    ServerOrder,
    /// The type that the client lists first wins, as in Vert.x.
    ClientOrder,
}

/// Returns the index of the `offered` media type that the client prefers, or `None` if it accepts
/// none of them. A request without an `Accept` header gets the first type.
#[must_use]
pub fn negotiate(headers: &HeaderMap, offered: &[&str], tie_break: TieBreak) -> Option<usize> {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut ranges: Vec<_> =
        values.flat_map(|value| value.split(',')).filter_map(MediaRange::parse).collect();
    if ranges.is_empty() {
        ranges.push(MediaRange { kind: "*", subtype: "*", quality: QUALITY_MAX });
    }
    let rank = |(index, media_type): (usize, &&str)| {
        // The most specific range decides, so `*/*` does not override a type's own quality.
        let matching = ranges.iter().enumerate().filter(|(_, range)| range.matches(media_type));
        let (position, range) =
            matching.min_by_key(|(_, range)| (range.wildcards(), Reverse(range.quality)))?;
        let client_order =
            (tie_break == TieBreak::ClientOrder).then(|| (range.wildcards(), position));
        (range.quality > 0).then_some((Reverse(range.quality), client_order, index))
    };
    offered.iter().enumerate().filter_map(rank).min().map(|(_, _, index)| index)
}

/// An element of an `Accept` header, such as `application/*; q=0.5`.
struct MediaRange<'a> {
    kind: &'a str,
    subtype: &'a str,
    quality: u16,
}

impl<'a> MediaRange<'a> {
    /// Returns `None` for an empty element.
    fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split(';').map(str::trim);
        let name = parts.next().filter(|name| !name.is_empty())?;
        let (kind, subtype) = name.split_once('/').unwrap_or((name, ""));
        let quality = parts.find_map(parse_quality).unwrap_or(QUALITY_MAX);
        Some(Self { kind, subtype, quality })
    }

    fn matches(&self, media_type: &str) -> bool {
        let (kind, subtype) = media_type.split_once('/').unwrap_or_default();
        // Java's `HttpURLConnection` sends a bare `*`.
        self.kind == "*"
            || self.kind.eq_ignore_ascii_case(kind)
                && (self.subtype == "*" || self.subtype.eq_ignore_ascii_case(subtype))
    }

    fn wildcards(&self) -> u8 {
        if self.kind == "*" { 2 } else { u8::from(self.subtype == "*") }
    }
}

fn parse_quality(parameter: &str) -> Option<u16> {
    let (name, value) = parameter.split_once('=')?;
    let value: f32 = value.trim().parse().ok()?;
    let is_quality = name.trim().eq_ignore_ascii_case("q") && (0.0..=1.0).contains(&value);
    is_quality.then(|| (value * f32::from(QUALITY_MAX)).round() as u16)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn quality_decides_before_order() {
        let offered = ["application/lines", "application/json", "text/csv"];
        // Each case has the header lines, and the results in server order and in client order.
        let cases: &[(&[&'static str], Option<usize>, Option<usize>)] = &[
            (&[], Some(0), Some(0)),
            (&[""], Some(0), Some(0)),
            (&["*/*"], Some(0), Some(0)),
            (&["*/json"], Some(0), Some(0)),
            (&["text/html, *; q=.2"], Some(0), Some(0)),
            (&["text/*"], Some(2), Some(2)),
            (&["Application/JSON; charset=utf-8"], Some(1), Some(1)),
            (&["application/json, application/lines"], Some(0), Some(1)),
            (&["*/*, application/json"], Some(0), Some(1)),
            (&["application/json;q=0.5, application/lines"], Some(0), Some(0)),
            (&["application/lines; Q=0.5", "application/json"], Some(1), Some(1)),
            (&["application/json, */*; q=0.1"], Some(1), Some(1)),
            (&["application/lines;q=0, */*"], Some(1), Some(1)),
            (&["application/*;q=0.1, */*"], Some(2), Some(2)),
            (&["application/json;q=NaN"], Some(1), Some(1)),
            (&["application/json; q=0"], None, None),
            (&["application/json-seq"], None, None),
            (&["json"], None, None),
        ];
        for (lines, server, client) in cases {
            let lines_of = lines.iter().map(|line| (ACCEPT, HeaderValue::from_static(line)));
            let headers: HeaderMap = lines_of.collect();
            assert_eq!(negotiate(&headers, &offered, TieBreak::ServerOrder), *server, "{lines:?}");
            assert_eq!(negotiate(&headers, &offered, TieBreak::ClientOrder), *client, "{lines:?}");
        }
    }
}
