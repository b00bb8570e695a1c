//! Binlog positions, stored in Debezium's offset format. Performs no I/O.

use std::fmt::Write as _;

use ottla_connect_api::json::Json;

use super::transaction::Transaction;
use crate::binlog::{Gtid, GtidSet};

/// Field of a compact offset that holds the other fields, serialized as a string.
const COMPACT: &str = "";

/// The start of a transaction and how much of it has been read. A reader cannot start
/// mid-transaction because it would miss the table maps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub file: String,
    pub pos: u64,
    /// GTIDs of the preceding transactions, or `None` if GTIDs are not tracked.
    pub gtids: Option<GtidSet>,
    /// The MySQL server whose log `file` and `pos` refer to, if it has no GTIDs. Debezium's offsets
    /// lack it.
    pub server_uuid: Option<String>,
    /// The last GTIDs that a MariaDB server has received from its peers, if it does not log them.
    pub replicated: Option<String>,
    /// The transaction that `event` and `row` refer to. Debezium's offsets lack it.
    pub gtid: Option<Gtid>,
    /// Whether `event` counts MariaDB's annotations, which the server sends only with
    /// `include.query=true`.
    pub has_annotations: bool,
    /// Number of events to skip, counted from `BEGIN`.
    pub event: u64,
    /// Number of rows to skip in the next event.
    pub row: u64,
    pub seconds: i64,
    /// Zero during a snapshot.
    pub server_id: u32,
    /// Whether the initial snapshot is still incomplete.
    pub is_snapshotting: bool,
}

impl Position {
    /// Parses an offset. Returns `None` if it is not a valid offset for this source.
    pub fn from_json(offset: &Json) -> Option<Position> {
        let number = |name: &str| match offset.get(name) {
            None | Some(Json::Null) => Some(0),
            Some(Json::String(digits)) => digits.parse::<u64>().ok(),
            Some(number) => u64::try_from(number.as_i64()?).ok(),
        };
        let gtids = offset.get("gtids").and_then(Json::as_str).filter(|text| !text.is_empty());
        let is_uuid =
            |text: &&str| text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        let is_set = |name: &str| match offset.get(name) {
            Some(Json::Boolean(flag)) => *flag,
            Some(Json::String(kind)) => !["false", "BLOCKING", "INCREMENTAL"].contains(&&**kind),
            _ => false,
        };
        Some(Position {
            file: offset.get("file")?.as_str()?.to_owned(),
            pos: offset.get("pos").and(number("pos"))?,
            gtids: gtids.map(GtidSet::parse).transpose().ok()?,
            gtid: offset.get("gtid").and_then(Json::as_str).map(Gtid::parse).transpose().ok()?,
            server_uuid: offset
                .get("server_uuid")
                .and_then(Json::as_str)
                .filter(is_uuid)
                .map(str::to_owned),
            replicated: offset.get("replicated").and_then(Json::as_str).map(str::to_owned),
            has_annotations: is_set("annotations"),
            event: number("event")?,
            row: number("row")?,
            seconds: i64::try_from(number("ts_sec")?).ok()?,
            server_id: u32::try_from(number("server_id")?).ok()?,
            is_snapshotting: is_set("snapshot") && !is_set("snapshot_completed"),
        })
    }

    /// Returns the full offset.
    pub fn to_json(&self) -> Json {
        expand_offset(self.compact())
    }

    /// Returns a compact offset that is cheap to attach to each record; see [`expand_offset`].
    pub fn compact(&self) -> Json {
        compact(&self.head(), self.event, self.row)
    }

    /// Serializes the fields shared by all offsets in a transaction.
    pub fn head(&self) -> String {
        let seconds = self.seconds;
        let file = Json::from(self.file.as_str());
        let pos = self.pos;
        let mut head = format!(r#"{{"ts_sec":{seconds},"file":{file},"pos":{pos}"#);
        // Writing to a string cannot fail.
        if let Some(gtids) = self.known_gtids() {
            let _ = write!(head, r#","gtids":"{gtids}""#);
        } else if let Some(uuid) = &self.server_uuid {
            let _ = write!(head, r#","server_uuid":"{uuid}""#);
        }
        if let Some(gtid) = &self.gtid {
            let _ = write!(head, r#","gtid":"{gtid}""#);
        }
        if let Some(gtids) = &self.replicated {
            let _ = write!(head, r#","replicated":{}"#, Json::from(gtids.as_str()));
        }
        if self.has_annotations {
            head.push_str(r#","annotations":true"#);
        }
        if self.server_id != 0 {
            let _ = write!(head, r#","server_id":{}"#, self.server_id);
        }
        if self.is_snapshotting {
            head.push_str(r#","snapshot":"INITIAL""#);
        }
        head
    }

    /// Returns the GTIDs before this position, if a reader can resume from them.
    pub fn known_gtids(&self) -> Option<&GtidSet> {
        self.gtids.as_ref().filter(|gtids| !gtids.is_empty())
    }

    /// Returns true if part of a transaction has been read.
    pub fn is_mid_transaction(&self) -> bool {
        self.event > 0 || self.row > 0
    }

    /// Returns true if `event` and `row` were counted in this transaction, at this position in this
    /// server's log.
    pub fn is_within(&self, transaction: &Transaction, has_annotations: bool) -> bool {
        let starts = [transaction.first.position(), transaction.begin_pos];
        let gtid = transaction.gtid.as_ref().map(|(gtid, _)| gtid);
        self.file == transaction.file
            && starts.into_iter().flatten().any(|pos| u64::from(pos) == self.pos)
            && [0, transaction.first.server_id].contains(&self.server_id)
            && (self.gtid.is_none() || self.gtid.as_ref() == gtid)
            && (has_annotations || !self.has_annotations)
    }

    /// Returns the position before the current transaction.
    pub fn transaction_start(&self) -> Position {
        Position { gtid: None, has_annotations: false, event: 0, row: 0, ..self.clone() }
    }

    /// Moves past the current transaction. `end_pos` is its end position, if known.
    pub fn leave_transaction(&mut self, end_pos: Option<u32>) {
        match (self.gtid.take(), &mut self.gtids) {
            (Some(gtid), Some(gtids)) => gtids.add(&gtid),
            _ => self.gtids = None,
        }
        self.pos = end_pos.map_or(self.pos, u64::from);
        self.has_annotations = false;
        self.event = 0;
        self.row = 0;
    }

    /// Returns true if this position precedes `file` and `pos` in the same series of binlog files.
    pub fn is_before(&self, file: &str, pos: u64) -> bool {
        let (series, own) = numbered(&self.file);
        let (other_series, other) = numbered(file);
        series == other_series && (own, self.pos) < (other, pos)
    }

    /// Returns true if a reader that starts here will not encounter the schema change stored at
    /// `recorded`.
    ///
    /// A change from the binlog is recorded with the file position after it and the GTIDs before
    /// it.
    pub fn has_passed(&self, recorded: &Position) -> bool {
        match (self.known_gtids(), recorded.known_gtids()) {
            (Some(own), Some(before)) => {
                own.contains_all(before) && (recorded.is_snapshotting || !before.contains_all(own))
            }
            (Some(_), None) => true,
            (None, _) => !self.is_before(&recorded.file, recorded.pos),
        }
    }
}

/// Splits a file name into its base name and sequence number.
pub fn numbered(file: &str) -> (&str, u64) {
    let (series, number) = file.rsplit_once('.').unwrap_or((file, ""));
    (series, number.parse().unwrap_or(0))
}

/// Returns the compact offset after `event` events and `row` rows of the transaction with this
/// [head](Position::head).
pub fn compact(head: &str, event: u64, row: u64) -> Json {
    let mut text = String::with_capacity(head.len() + 32);
    text.push_str(head);
    for (name, count) in [(r#","event":"#, event), (r#","row":"#, row)] {
        if count > 0 {
            text.push_str(name);
            // Writing to a string cannot fail.
            let _ = write!(text, "{count}");
        }
    }
    text.push('}');
    Json::Object(vec![(COMPACT.to_owned(), Json::String(text))])
}

/// Expands a compact offset for committing, keeping any fields that were added to it.
pub fn expand_offset(offset: Json) -> Json {
    let Json::Object(members) = offset else { return offset };
    let expanded = |(name, value): (String, Json)| match value {
        Json::String(text) if name == COMPACT => {
            Json::parse(text.as_bytes()).map(|all| all.members().to_vec()).unwrap_or_default()
        }
        value => vec![(name, value)],
    };
    Json::Object(members.into_iter().flat_map(expanded).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::Header;

    fn position(members: &str) -> Option<Position> {
        Position::from_json(&Json::parse(format!("{{{members}}}").as_bytes()).expect("JSON"))
    }

    #[test]
    fn offsets_match_debeziums_format() {
        let members = r#""ts_sec":7,"file":"b.000002","pos":90,"gtids":"0-1-5","server_id":1,"event":4,"row":2"#;
        let read = position(members).expect("an offset");
        assert_eq!(read.to_json().to_string(), format!("{{{members}}}"));
        for (mark, is_snapshotting) in [(r#""INITIAL""#, true), ("true", true), ("false", false)] {
            let read = position(&format!(r#""file":"b","pos":4,"snapshot":{mark}"#));
            assert_eq!(read.map(|read| read.is_snapshotting), Some(is_snapshotting));
        }
        for broken in [r#""file":"b""#, r#""pos":4"#, r#""file":"b","pos":4,"gtids":"x""#] {
            assert_eq!(position(broken), None, "{broken}");
        }
    }

    #[test]
    fn counts_inside_a_transaction_apply_only_to_the_same_transaction_at_the_same_position() {
        let mut transaction = Transaction::default();
        transaction.file = "b.1".to_owned();
        transaction.first =
            Header { server_id: 1, size: 10, next_position: 100, ..Header::default() };
        transaction.begin_pos = Some(100);
        transaction.gtid = Some((Gtid::parse("0-1-6").expect("valid"), String::new()));
        for (members, applies) in [
            (r#""b.1","pos":90,"gtid":"0-1-6","server_id":1"#, true),
            (r#""b.1","pos":90,"server_id":1"#, true),
            (r#""b.1","pos":100,"server_id":1"#, true),
            (r#""b.1","pos":90,"gtid":"0-1-7","server_id":1"#, false),
            (r#""b.1","pos":90,"server_id":2"#, false),
            (r#""b.1","pos":91,"gtid":"0-1-6","server_id":1"#, false),
            (r#""b.2","pos":90,"gtid":"0-1-6","server_id":1"#, false),
            (r#""b.1","pos":90,"gtid":"0-1-6","annotations":true,"server_id":1"#, false),
        ] {
            let offset = position(&format!(r#""file":{members},"event":2"#)).expect("an offset");
            assert_eq!(Position::from_json(&offset.to_json()).as_ref(), Some(&offset));
            assert_eq!(offset.is_within(&transaction, false), applies, "{members}");
        }
    }

    #[test]
    fn history_applies_up_to_the_resume_position() {
        for (offset, recorded, has_passed) in [
            (r#""b.9","pos":50"#, r#""b.9","pos":50"#, true),
            (r#""b.9","pos":50"#, r#""b.10","pos":4"#, false),
            (r#""b.9","pos":50"#, r#""old.10","pos":4"#, true),
            // Debezium's offset after a change does not include that change's GTID.
            (r#""b.9","pos":50,"gtids":"0-1-5""#, r#""b.9","pos":50,"gtids":"0-1-5""#, false),
            (r#""b.1","pos":4,"gtids":"0-2-6""#, r#""b.9","pos":50,"gtids":"0-1-5""#, true),
            (
                r#""b.9","pos":4,"gtids":"0-1-5""#,
                r#""b.9","pos":4,"gtids":"0-1-5","snapshot":true"#,
                true,
            ),
            (r#""b.9","pos":4,"gtids":"0-1-5""#, r#""b.9","pos":4,"gtids":"0-1-5,1-1-1""#, false),
        ] {
            let read = |text: &str| position(&format!(r#""file":{text}"#)).expect("an offset");
            assert_eq!(read(offset).has_passed(&read(recorded)), has_passed, "{offset} {recorded}");
        }
    }
}
