//! Positions in the replication stream, stored in Debezium's offset format. Performs no I/O.

use ottla_connect_api::json::Json;
use ottla_connectors_cdc::envelope::Operation;

use super::pgoutput::Lsn;
use super::restore::Witness;

/// Field with the [start](Position::start) of the offset that the witness was stored with.
const WITNESS_FOR: &str = "witness_for";

/// Initial snapshot state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Snapshot {
    Running,
    /// The last record of the snapshot has been emitted.
    Done,
}

/// The position after an event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// LSN of the event itself.
    pub lsn: Lsn,
    pub transaction: i64,
    pub commit_us: i64,
    /// End of the last fully read transaction. Everything before it has been processed.
    pub last_commit: Option<Lsn>,
    /// Number of events with this `lsn`, up to and including this event. Many rows can share one
    /// LSN.
    pub same_lsn: i64,
    /// The event's operation, or `COMMIT`.
    pub message: Option<String>,
    pub snapshot: Option<Snapshot>,
    /// The slot, which has not been confirmed beyond this position. Missing in offsets written by
    /// Debezium or by version 0.1.0.
    pub slot: Option<String>,
    /// LSN of a snapshot that was taken ahead of the stream's position. The snapshot covers all
    /// earlier changes except deletes.
    pub snapshot_lsn: Option<Lsn>,
    /// The timeline that the LSNs belong to. Absent from Debezium's offsets and from offsets read
    /// from a standby.
    pub timeline: Option<u32>,
    /// Absent until streaming starts, and from offsets written by Debezium or earlier versions.
    pub witness: Option<Witness>,
}

impl Position {
    /// Parses a stored offset. Returns `None` if it has no LSN.
    pub fn from_json(json: &Json) -> Option<Position> {
        let number = |name: &str| json.get(name).and_then(Json::as_i64);
        let lsn = |name: &str| number(name).map(|number| Lsn(number as u64));
        let flag = |name: &str| matches!(json.get(name), Some(Json::Boolean(true)));
        let is_done = flag("snapshot_completed") || flag("last_snapshot_record");
        // Debezium's offsets may also have `true` here.
        let snapshot = json.get("snapshot").filter(|value| !matches!(value, Json::Null));
        let witness = || {
            Some(Witness {
                stream: json.get("witness_stream")?.as_str()?.into(),
                lsn: lsn("witness_lsn")?,
                commit_us: number("witness_usec"),
            })
        };
        let mut position = Position {
            lsn: record_boundary(lsn("lsn")?),
            transaction: number("txId").unwrap_or(0),
            commit_us: number("ts_usec").unwrap_or(0),
            last_commit: lsn("lsn_commit").map(record_boundary),
            same_lsn: number("lsn_events_processed").unwrap_or(0),
            message: json.get("messageType").and_then(Json::as_str).map(str::to_owned),
            snapshot: snapshot.map(|_| if is_done { Snapshot::Done } else { Snapshot::Running }),
            slot: json.get("slot").and_then(Json::as_str).map(str::to_owned),
            snapshot_lsn: lsn("copied"),
            timeline: number("timeline").and_then(|timeline| u32::try_from(timeline).ok()),
            witness: witness(),
        };
        // A user has moved the offset, so the witness no longer describes the WAL before it.
        if lsn(WITNESS_FOR).is_some_and(|start| start != position.start()) {
            position.witness = None;
        }
        Some(position)
    }

    /// Serializes the offset for storage.
    pub fn to_json(&self) -> Json {
        let lsn = |lsn: Lsn| Json::Integer(lsn.0 as i64);
        let mut members: Vec<(&str, Json)> = Vec::with_capacity(16);
        let slot = self.slot.as_deref().map(|slot| ("slot", slot.into()));
        let copied = self.snapshot_lsn.map(|snapshot_lsn| ("copied", lsn(snapshot_lsn)));
        let timeline = self.timeline.map(|timeline| ("timeline", i64::from(timeline).into()));
        if let Some(snapshot) = self.snapshot {
            let is_done = snapshot == Snapshot::Done;
            members.push(("last_snapshot_record", is_done.into()));
            members.push(("lsn", lsn(self.lsn)));
            members.push(("txId", self.transaction.into()));
            members.push(("ts_usec", self.commit_us.into()));
            members.push(("snapshot", "INITIAL".into()));
            members.push(("snapshot_completed", is_done.into()));
        } else {
            members.push(("lsn_proc", lsn(self.lsn)));
            if self.same_lsn > 0 {
                members.push(("lsn_events_processed", self.same_lsn.into()));
            }
            members.extend(self.message.as_deref().map(|message| ("messageType", message.into())));
            members.extend(self.last_commit.map(|commit| ("lsn_commit", lsn(commit))));
            members.push(("lsn", lsn(self.lsn)));
            members.push(("txId", self.transaction.into()));
            members.push(("ts_usec", self.commit_us.into()));
        }
        members.extend(slot.into_iter().chain(copied).chain(timeline));
        if let Some(witness) = &self.witness {
            members.push(("witness_stream", (&*witness.stream).into()));
            members.push(("witness_lsn", lsn(witness.lsn)));
            members.extend(witness.commit_us.map(|time| ("witness_usec", time.into())));
        }
        Json::object(members)
    }

    /// Returns the LSN from which the server must resume streaming.
    pub fn start(&self) -> Lsn {
        match self.snapshot {
            Some(_) => self.lsn,
            // Without a commit, the slot's own position applies.
            None => self.last_commit.unwrap_or_default(),
        }
    }

    /// Returns the position after the next event.
    fn after(&self, lsn: Lsn, operation: Operation) -> Position {
        let is_same = self.snapshot.is_none() && self.lsn == lsn;
        Position {
            lsn,
            same_lsn: if is_same { self.same_lsn + 1 } else { 1 },
            message: Some(operation.name().to_owned()),
            snapshot: None,
            ..self.clone()
        }
    }

    /// Returns the position after the next event, which is part of a transaction.
    pub fn within(
        &self,
        transaction: i64,
        commit_us: i64,
        lsn: Lsn,
        operation: Operation,
    ) -> Position {
        Position {
            transaction,
            commit_us,
            // After an initial snapshot, everything before its LSN has been processed.
            last_commit: self.last_commit.or(self.snapshot.map(|_| self.lsn)),
            ..self.after(lsn, operation)
        }
    }

    /// Returns the position after a transaction.
    pub fn committed(&self, end: Lsn) -> Position {
        Position {
            lsn: end,
            last_commit: Some(end),
            same_lsn: 0,
            message: Some("COMMIT".to_owned()),
            snapshot: None,
            snapshot_lsn: self.snapshot_lsn.filter(|snapshot_lsn| *snapshot_lsn > end),
            ..self.clone()
        }
    }
}

/// Ties the witness of an offset that is about to be committed to the offset's position.
pub fn bind_witness(mut offset: Json) -> Json {
    if let Some(position @ Position { witness: Some(_), .. }) = Position::from_json(&offset)
        && let Json::Object(members) = &mut offset
    {
        members.retain(|(name, _)| name != WITNESS_FOR);
        members.push((WITNESS_FOR.to_owned(), Json::Integer(position.start().0 as i64)));
    }
    offset
}

/// Corrects an LSN that lies one byte past a logical decoding message, as earlier versions stored
/// and confirmed it. WAL records are aligned, so the server never reports such an LSN.
pub fn record_boundary(lsn: Lsn) -> Lsn {
    if lsn.0 % 8 == 1 { Lsn(lsn.0 - 1) } else { lsn }
}

/// Detects duplicate events in a partly read transaction, which the server resends from the start.
#[derive(Clone, Debug)]
pub struct DuplicateFilter {
    transaction: i64,
    lsn: Lsn,
    same_lsn: i64,
}

impl DuplicateFilter {
    /// Treats the events up to `position` as already read. Returns `None` unless the position is
    /// inside a transaction.
    pub fn new(position: &Position) -> Option<DuplicateFilter> {
        let is_within = position.snapshot.is_none() && position.same_lsn > 0;
        is_within.then_some(DuplicateFilter {
            transaction: position.transaction,
            lsn: position.lsn,
            same_lsn: position.same_lsn,
        })
    }

    /// Returns true if the next event has already been read.
    pub fn is_duplicate(&mut self, transaction: i64, lsn: Lsn) -> bool {
        if transaction != self.transaction || lsn > self.lsn {
            return false;
        }
        if lsn < self.lsn {
            return true;
        }
        self.same_lsn -= 1;
        self.same_lsn >= 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debezium_offsets_round_trip() {
        for text in [
            r#"{"last_snapshot_record":false,"lsn":22305912,"txId":737,"ts_usec":1797823582843538,"snapshot":"INITIAL","snapshot_completed":false}"#,
            r#"{"lsn_proc":22306864,"lsn_events_processed":1,"messageType":"INSERT","lsn_commit":22306696,"lsn":22306864,"txId":742,"ts_usec":1797823594854422}"#,
            r#"{"lsn_proc":27582976,"messageType":"COMMIT","lsn_commit":27582976,"lsn":27582976,"txId":769,"ts_usec":1797823713124959}"#,
            r#"{"lsn_proc":5,"messageType":"COMMIT","lsn_commit":5,"lsn":5,"txId":7,"ts_usec":1,"slot":"debezium"}"#,
            r#"{"last_snapshot_record":true,"lsn":5,"txId":7,"ts_usec":1,"snapshot":"INITIAL","snapshot_completed":true,"slot":"debezium","copied":9,"timeline":2}"#,
            r#"{"lsn_proc":8,"lsn":8,"txId":7,"ts_usec":1,"witness_stream":"p","witness_lsn":16,"witness_usec":1}"#,
        ] {
            let json = Json::parse(text.as_bytes()).expect("JSON");
            let position = Position::from_json(&json).expect("a valid position");
            assert_eq!(position.to_json().to_string(), text);
        }
        assert_eq!(Position::from_json(&Json::Null), None);
    }

    #[test]
    fn an_offset_past_a_message_resumes_at_the_next_record() {
        let json = Json::parse(br#"{"lsn_commit":801,"lsn":801}"#).expect("JSON");
        assert_eq!(Position::from_json(&json).expect("a valid position").start(), Lsn(800));
    }

    #[test]
    fn duplicates_in_a_partly_read_transaction_are_detected() {
        let start = Position { transaction: 7, ..Position::default() };
        let first = start.after(Lsn(10), Operation::Create);
        let third = first.after(Lsn(20), Operation::Create).after(Lsn(20), Operation::Create);
        assert_eq!(third.same_lsn, 2);
        let mut duplicates =
            DuplicateFilter::new(&third).expect("the position is within a transaction");
        let known = [(7, 10), (7, 20), (7, 20), (7, 20), (7, 30), (8, 5)]
            .map(|(transaction, lsn)| duplicates.is_duplicate(transaction, Lsn(lsn)));
        assert_eq!(known, [true, true, true, false, false, false]);
        assert!(DuplicateFilter::new(&third.committed(Lsn(30))).is_none());
    }
}
