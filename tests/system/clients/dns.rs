//! A loopback DNS server with fixed records. It sends SRV records only over TCP, as servers do with
//! large responses.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, UdpSocket};
use tokio::runtime::Runtime;

const HEADER_BYTES: usize = 12;
const A: u16 = 1;
const TXT: u16 = 16;
const SRV: u16 = 33;

/// A record, with its name and data in wire format.
pub struct Record {
    name: Vec<u8>,
    kind: u16,
    data: Vec<u8>,
}

impl Record {
    /// Creates an A record for 127.0.0.1.
    pub fn loopback(name: &str) -> Record {
        Record { name: encode(name), kind: A, data: vec![127, 0, 0, 1] }
    }

    pub fn srv(name: &str, target: &str, port: u16) -> Record {
        let data = [&[0; 4][..], &port.to_be_bytes(), &encode(target)].concat();
        Record { name: encode(name), kind: SRV, data }
    }

    /// Creates a single TXT record from these strings.
    pub fn txt(name: &str, strings: &[&str]) -> Record {
        Record {
            name: encode(name),
            kind: TXT,
            data: strings.iter().flat_map(|text| with_length(text)).collect(),
        }
    }
}

/// Serves records until the runtime is dropped, and returns the server's address.
pub fn serve(runtime: &Runtime, records: Vec<Record>) -> SocketAddr {
    let (listener, socket) = runtime.block_on(async {
        loop {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            if let Ok(socket) =
                UdpSocket::bind(listener.local_addr().expect("the socket is bound")).await
            {
                return (listener, socket);
            }
        }
    });
    let address = listener.local_addr().expect("the socket is bound");
    let records = Arc::new(records);
    let udp_records = Arc::clone(&records);
    runtime.spawn(async move {
        let mut query = [0; 512];
        while let Ok((size, client)) = socket.recv_from(&mut query).await {
            // The client may be gone.
            let _ = socket.send_to(&respond(&udp_records, &query[..size], true), client).await;
        }
    });
    runtime.spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let exchange = async {
                let mut query = vec![0; usize::from(stream.read_u16().await?)];
                stream.read_exact(&mut query).await?;
                let response = respond(&records, &query, false);
                stream.write_u16(response.len() as u16).await?;
                stream.write_all(&response).await
            };
            let _ = exchange.await;
        }
    });
    address
}

fn respond(records: &[Record], query: &[u8], is_udp: bool) -> Vec<u8> {
    let question = &query[HEADER_BYTES..];
    let (name, kind_and_class) = question.split_at(question.len() - 4);
    let kind = u16::from_be_bytes([kind_and_class[0], kind_and_class[1]]);
    let is_truncated = is_udp && kind == SRV;
    let is_answer = |record: &&Record| record.name == name && record.kind == kind && !is_truncated;
    let answers: Vec<&Record> = records.iter().filter(is_answer).collect();
    let flags = if is_truncated { 0x83 } else { 0x81 };
    let header = [query[0], query[1], flags, 0x80, 0, 1, 0, answers.len() as u8, 0, 0, 0, 0];
    let mut response = [&header[..], question].concat();
    for Record { data, .. } in answers {
        let time_to_live = 60_u32.to_be_bytes();
        response
            .extend([question, &time_to_live, &(data.len() as u16).to_be_bytes(), data].concat());
    }
    response
}

fn encode(name: &str) -> Vec<u8> {
    name.split('.').chain([""]).flat_map(with_length).collect()
}

fn with_length(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}
