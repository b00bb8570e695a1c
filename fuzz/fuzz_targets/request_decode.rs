//! Decodes an arbitrary frame as a request header and body, and runs the response decoder on the
//! same bytes.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::header::decode_request_header;
use ottla_wire::{Reader, Writer};

fuzz_target!(|data: &[u8]| {
    let bytes = Bytes::copy_from_slice(data);
    let mut reader = Reader::new(&bytes);
    let Ok(start) = decode_request_header(&mut reader) else { return };
    let version = start.header.request_api_version;
    let _ = ResponseBody::decode(start.api_key, &mut reader.clone(), version);
    if let Ok(body) = RequestBody::decode(start.api_key, &mut reader, version) {
        let written = encoded(&body, version);
        let again = RequestBody::decode(start.api_key, &mut Reader::new(&written), version);
        let again = again.expect("an encoded message should decode");
        // Compare bytes instead of values, because a NaN quota is not equal to itself.
        assert_eq!(encoded(&again, version), written, "the message should round-trip");
    }
});

fn encoded(body: &RequestBody, version: i16) -> Bytes {
    let mut writer = Writer::contiguous(0);
    body.encode(&mut writer, version).expect("a decoded value should re-encode");
    writer.into_bytes()
}
