//! One function for each parser that reads external input. `fuzz/` calls them with libFuzzer's
//! inputs, and this crate's tests call them with seeded mutations of valid inputs.
//!
//! A function panics only if it finds a bug. It returns true if the parser accepted the input, so that a test can tell
//! that its samples are valid and that its mutations get past the first check.

use ottla_connectors_mongodb::bson::{Bson, Document, Style};
use ottla_connectors_mysql::binlog::{Body, Decoder, Rows, Value, json_text, patched_json_text};
use ottla_connectors_mysql::client::{Flavor, MySqlError};
use ottla_file_formats::avro::Reader;
use ottla_kerberos::{Config, Keytab, TicketCache};
use ottla_registry::schema::avro::AvroSchema;
use ottla_security::stores::{KeystoreConfig, TruststoreConfig};
use ottla_serializers::avro::{Form, decode};
use ottla_sql::parser::{self, CustomTypes};

pub use ottla_connectors_postgres::fuzzing::pgoutput;
pub use ottla_diskless::fuzzing::{journal_index, manifest as snapshot_manifest};
pub use ottla_iceberg::fuzzing::manifest_list as iceberg_manifest;
pub use ottla_kerberos::gss::fuzzing::ap_request as kerberos_ap_request;
pub use ottla_tiered::fuzzing::manifest as segment_manifest;

const AVRO_BLOCK_BYTES_MAX: usize = 1 << 20;

/// The input is a flavor byte followed by events, each consisting of a type, a 16-bit length and a
/// body. This function adds the headers and checksums.
pub fn mysql_binlog(input: &[u8]) -> bool {
    let Some((flavor, mut rest)) = input.split_first() else { return false };
    let mut decoder = Decoder::new(if flavor & 1 == 0 { Flavor::MySql } else { Flavor::MariaDb });
    let mut is_accepted = true;
    while let Some((&[kind, low, high], after)) = rest.split_first_chunk() {
        let length = usize::from(u16::from_le_bytes([low, high]));
        let body;
        (body, rest) = after.split_at(length.min(after.len()));
        let Ok(is_readable) = binlog_event(&mut decoder, kind, body) else { return false };
        is_accepted &= is_readable;
    }
    is_accepted
}

/// Decodes an event, or all events in a compressed transaction. Returns false if any of them is
/// unreadable.
fn binlog_event(decoder: &mut Decoder, kind: u8, body: &[u8]) -> Result<bool, MySqlError> {
    let size = (body.len() as u32 + 23).to_le_bytes();
    let mut bytes = [&[0, 0, 0, 0, kind, 7, 0, 0, 0][..], &size, &[0; 6], body].concat();
    bytes.extend(crc_fast::crc32_iso_hdlc(&bytes).to_le_bytes());
    let mut next = Some(decoder.decode(bytes.into())?);
    while let Some(event) = next {
        match event.body {
            Body::Rows(rows) => binlog_values(&rows)?,
            Body::Unreadable(_) => return Ok(false),
            _ => {}
        }
        next = decoder.unpack()?;
    }
    Ok(true)
}

fn binlog_values(rows: &Rows) -> Result<(), MySqlError> {
    let mut images = rows.images();
    let mut values = Vec::new();
    while images.read(&mut values)? {
        for value in &values {
            match value {
                Value::Json(json) => drop(json_text(json)?),
                Value::JsonDiff { before, diff } => drop(patched_json_text(before, diff)?),
                Value::Decimal(number) => drop((number.text(), number.unscaled_bytes())),
                _ => {}
            }
        }
    }
    Ok(())
}

/// The input is one statement per line, for both MySQL and MariaDB.
pub fn mysql_ddl(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let accepted = [false, true]
        .map(|is_mariadb| ottla_connectors_mysql::fuzzing::mysql_ddl(text.lines(), is_mariadb));
    accepted.contains(&true)
}

/// Any decoded document must print in every style and re-encode to bytes that decode again.
pub fn bson(input: &[u8]) -> bool {
    let Some(document) = Document::decode(input) else { return false };
    for style in [Style::Legacy, Style::Canonical, Style::Relaxed, Style::Simplified] {
        document.to_json(style);
    }
    let encoded = document.encode().expect("decoded names have no zero byte");
    assert_eq!(Document::decode(&encoded).and_then(|again| again.encode()), Some(encoded));
    true
}

/// MongoDB's extended JSON, as used in records and pipelines.
pub fn bson_json(input: &[u8]) -> bool {
    let Ok(value) = Bson::parse(&String::from_utf8_lossy(input)) else { return false };
    value.to_json(Style::Relaxed);
    true
}

/// The decoded packets do not depend on how the network splits the bytes.
pub fn mqtt(input: &[u8]) -> bool {
    let packets = ottla_connectors::fuzzing::mqtt(input, input.len().max(1));
    assert_eq!(ottla_connectors::fuzzing::mqtt(input, 3), packets);
    packets.is_some()
}

/// The input is a schema, a line feed and a datum.
pub fn avro_datum(input: &[u8]) -> bool {
    let mut parts = input.splitn(2, |byte| *byte == b'\n');
    let schema = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let Ok(schema) = AvroSchema::parse(&schema, &[], true) else { return false };
    let datum = parts.next().unwrap_or_default();
    let accepted = [Form::Tagged, Form::Plain].map(|form| decode(&schema, datum, form).is_ok());
    accepted.contains(&true)
}

/// An object container file with any codec.
pub fn avro_file(input: &[u8]) -> bool {
    Reader::new(input, AVRO_BLOCK_BYTES_MAX)
        .is_ok_and(|mut blocks| blocks.all(|block| block.is_ok()))
}

/// Statements for the SQL server.
pub fn sql(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    parser::statement_heads(&text).for_each(drop);
    parser::parse_script_verbatim(&text, &mut CustomTypes::new()).is_ok()
}

/// A JKS, PKCS 12 or PEM store with the password `secret`. It is also read without the password,
/// which skips the integrity check so that a mutated file's contents get parsed.
pub fn key_store(input: &[u8]) -> bool {
    let kind = if input.starts_with(b"-----") { "PEM" } else { "JKS" };
    let trust = TruststoreConfig {
        kind: Some(kind.to_owned()),
        location: Some("store".to_owned()),
        ..TruststoreConfig::default()
    };
    let keys = KeystoreConfig {
        kind: Some(kind.to_owned()),
        location: Some("store".to_owned()),
        password: (kind != "PEM").then(|| "secret".to_owned()),
        key_password: Some("secret".to_owned()),
        ..KeystoreConfig::default()
    };
    let has_certificates = trust.load(Some(input)).is_ok();
    keys.load(Some(input)).is_ok() || has_certificates
}

/// A `krb5.conf`. Every file that it includes has one setting.
pub fn kerberos_config(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input).into_owned();
    let included = "[libdefaults]\nrdns = false";
    let Ok(config) = Config::parse(&[text], &|_| Ok(vec![included.to_owned()])) else {
        return false;
    };
    assert!(config.kdc_timeout_ms > 0 && config.kdc_attempts > 0);
    true
}

/// A keytab must have a key for the principal that it offers, and must be printable.
pub fn kerberos_keytab(input: &[u8]) -> bool {
    let Ok(keytab) = Keytab::parse(input) else { return false };
    assert!(!keytab.to_string().is_empty());
    keytab.any_principal().inspect(|principal| assert!(keytab.contains(principal))).is_some()
}

/// A ticket cache offers only its owner's tickets.
pub fn kerberos_ticket_cache(input: &[u8]) -> bool {
    let Ok(cache) = TicketCache::parse(input) else { return false };
    let ticket = cache.ticket_granting_ticket();
    ticket.inspect(|ticket| assert_eq!(ticket.client, *cache.principal())).is_some()
}
