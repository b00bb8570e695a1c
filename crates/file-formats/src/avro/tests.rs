use super::binary::{put_long, read_long};
use super::*;

const CODECS: [Codec; 4] = [Codec::Null, Codec::Deflate, Codec::Snappy, Codec::Zstandard];

fn file_of_longs(codec: Codec, count: i64, is_taken_early: bool) -> Vec<u8> {
    let mut writer = Writer::new("\"long\"", &[("owner", "test")], codec, [7; 16]);
    let mut file = Vec::new();
    for number in 0..count {
        let mut datum = Vec::new();
        put_long(&mut datum, number * -1_000_003);
        writer.append(&datum).unwrap();
        if is_taken_early {
            file.extend(writer.take());
            assert!(writer.buffered_bytes() < 64_000);
        }
    }
    [file, writer.finish().unwrap()].concat()
}

#[test]
fn file_has_the_bytes_of_the_specification() {
    let mut writer = Writer::new("\"int\"", &[], Codec::Null, *b"0123456789abcdef");
    writer.append(&[0x02]).unwrap();
    writer.append(&[0x80, 0x01]).unwrap();
    let expected =
        b"Obj\x01\x04\x16avro.schema\x0a\"int\"\x14avro.codec\x08null\x000123456789abcdef\
        \x04\x06\x02\x80\x010123456789abcdef";
    assert_eq!(writer.finish().unwrap(), expected);
}

#[test]
fn datums_round_trip_with_each_codec() {
    for codec in CODECS {
        let file = file_of_longs(codec, 30_000, true);
        assert_eq!(file, file_of_longs(codec, 30_000, false));
        let reader = Reader::new(&file, 1 << 20).unwrap();
        assert_eq!((reader.schema(), reader.metadata("owner")), ("\"long\"", Some("test")));
        let mut numbers = Vec::new();
        for block in reader.map(Result::unwrap) {
            let mut rest = block.bytes.as_slice();
            numbers.extend((0..block.count).map(|_| read_long(&mut rest).unwrap()));
            assert!(rest.is_empty());
        }
        assert!(numbers.into_iter().eq((0..30_000).map(|number| number * -1_000_003)));
    }
}

#[test]
fn oversized_block_ends_iteration_with_an_error() {
    for codec in CODECS {
        let file = file_of_longs(codec, 30_000, false);
        let blocks: Vec<_> = Reader::new(&file, 1_000).unwrap().collect();
        assert_eq!(blocks, [Err(crate::Error::unreadable("a block has more than 1000 bytes"))]);
    }
}

#[test]
fn truncated_file_yields_no_block() {
    for codec in CODECS {
        let file = file_of_longs(codec, 20, false);
        for length in 0..file.len() {
            let mut blocks = Reader::new(&file[..length], 1_000).into_iter().flatten();
            assert!(blocks.all(|block| block.is_err()), "{codec:?} at {length}");
        }
    }
}
