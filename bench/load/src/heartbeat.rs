//! Creates single-member groups, and sends their heartbeats at a fixed rate.

use crate::connections::open;
use crate::membership::{CoordinatorType, Member, Protocol, find_coordinator, for_each, join};
use crate::pace::{Frames, Pace, open_loop};
use crate::peer::encoded;
use anyhow::{Context, Result, ensure};
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, HeartbeatRequest};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;

const CLASSIC_VERSION: i16 = 4;
const CONSUMER_VERSION: i16 = 1;
/// The correlation ID follows the frame length, API key and version.
const CORRELATION_ID_OFFSET: usize = 8;
/// In both protocols, the error code follows the correlation ID, tagged fields and throttle time.
const ERROR_CODE_OFFSET: usize = 4 + 1 + 4;

/// Options for `join`.
#[derive(Debug, clap::Args)]
pub struct JoinOptions {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    /// The topic that all members subscribe to
    #[arg(long)]
    topic: String,
    #[arg(long, value_enum)]
    protocol: Protocol,
    /// Group name prefix
    #[arg(long)]
    group: String,
    #[arg(long, default_value_t = 1000)]
    members: usize,
    #[arg(long, default_value_t = 64)]
    connections: usize,
}

/// Options for `beat`.
#[derive(Debug, clap::Args)]
pub struct HeartbeatOptions {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    /// File with the output of `join`
    #[arg(long)]
    members: PathBuf,
    #[arg(long, value_enum)]
    protocol: Protocol,
    #[arg(long, default_value_t = 64)]
    connections: usize,
    #[command(flatten)]
    pace: Pace,
}

/// Joins the groups and returns the members' IDs and epochs.
pub fn join_all(options: &JoinOptions) -> Result<Value> {
    let names: Vec<String> =
        (0..options.members).map(|index| format!("{}-{index}", options.group)).collect();
    let members = for_each(&options.bootstrap, options.connections, &names, |peer, group| {
        find_coordinator(peer, CoordinatorType::Group, group)?;
        join(peer, options.protocol, group, &options.topic)
    })?;
    let entries = members.iter().map(|member| json!([member.group, member.id, member.epoch]));
    Ok(Value::Array(entries.collect()))
}

/// Sends heartbeats and returns their latencies.
pub fn send_heartbeats(options: &HeartbeatOptions) -> Result<Value> {
    let entries: Vec<(String, String, i32)> = serde_json::from_slice(&fs::read(&options.members)?)?;
    let members = entries.into_iter().map(|(group, id, epoch)| Member { group, id, epoch });
    let frames = members.map(|member| frame(options.protocol, &member));
    let heartbeats = HeartbeatFrames(frames.collect::<Result<_>>()?);
    ensure!(
        !heartbeats.0.is_empty() && options.pace.rate > 0,
        "there are no members to send heartbeats for"
    );
    let connections = open(&options.bootstrap, options.connections)?;
    Ok(open_loop(&options.pace, connections, heartbeats, check)?.report())
}

/// Pre-encoded heartbeats, sent round-robin.
struct HeartbeatFrames(Vec<Vec<u8>>);

impl Frames for HeartbeatFrames {
    fn frame(&mut self, number: u64, _due_ns: u64) -> Result<&[u8]> {
        let index = usize::try_from(number)? % self.0.len();
        let frame = &mut self.0[index];
        let id = (number as u32).to_be_bytes();
        frame[CORRELATION_ID_OFFSET..CORRELATION_ID_OFFSET + id.len()].copy_from_slice(&id);
        Ok(frame)
    }
}

/// Encodes a heartbeat that reports no changes.
fn frame(protocol: Protocol, member: &Member) -> Result<Vec<u8>> {
    let group_id = member.group.clone();
    let member_id = member.id.clone();
    match protocol {
        Protocol::Classic => {
            let generation_id = member.epoch;
            let request =
                HeartbeatRequest { group_id, member_id, generation_id, ..Default::default() };
            encoded(&request, CLASSIC_VERSION, 0)
        }
        Protocol::Consumer => {
            let request = ConsumerGroupHeartbeatRequest {
                group_id,
                member_id,
                member_epoch: member.epoch,
                ..ConsumerGroupHeartbeatRequest::default()
            };
            encoded(&request, CONSUMER_VERSION, 0)
        }
    }
}

fn check(response: &[u8]) -> Result<u32> {
    let id = response.first_chunk::<4>();
    let code = response.get(ERROR_CODE_OFFSET..ERROR_CODE_OFFSET + 2);
    let id = id.context("the response has no correlation ID")?;
    ensure!(code == Some(&[0, 0]), "a heartbeat was rejected: {code:?}");
    Ok(u32::from_be_bytes(*id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use ottla_wire::header::decode_request_header;
    use ottla_wire::{Message, Reader};

    #[test]
    fn heartbeat_has_member_id_and_correlation_id() {
        let member = Member { group: "group".to_owned(), id: "member".to_owned(), epoch: 5 };
        let mut heartbeats =
            HeartbeatFrames(vec![frame(Protocol::Classic, &member).expect("encodes")]);
        let frame =
            Bytes::copy_from_slice(heartbeats.frame(0x0102_0304, 0).expect("a frame")).slice(4..);
        let mut reader = Reader::new(&frame);
        let start = decode_request_header(&mut reader).expect("a header");
        assert_eq!(start.header.correlation_id, 0x0102_0304);
        let request = HeartbeatRequest::decode(&mut reader, CLASSIC_VERSION).expect("a heartbeat");
        assert_eq!((request.member_id.as_str(), request.generation_id), ("member", 5));
    }
}
