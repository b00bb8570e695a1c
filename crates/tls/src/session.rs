//! The TLS record layer after the handshake, with in-place encryption and decryption.
//!
//! rustls performs the handshake and exports the keys through its kernel TLS interface. Using
//! rustls's own buffers would add two copies of every byte. This module implements the rest: RFC
//! 8446 sections 5.2 and 4.6.3 for TLS 1.3, and RFC 5246 section 6.2.3.3 for TLS 1.2.
//!
//! Each direction has its own key and sequence number. An outgoing nonce is the IV XORed with the
//! sequence number, so it never repeats under one key. When the write key reaches its record limit,
//! or the peer requests an update, `Session::seal_own` sends a KeyUpdate and switches keys. TLS 1.2
//! has no key update, so the session fails at that limit.

use std::ops::Range;

use ottla_security::certificate::Certificate;
use ring::aead::{
    AES_128_GCM, AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey,
};
use rustls::kernel::KernelConnection;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::{
    AlertDescription, ConnectionTrafficSecrets, Error, ExtractedSecrets, InvalidMessage,
    PeerMisbehaved, ProtocolVersion,
};

use crate::failure::TlsFailure;

/// Maximum plaintext bytes per record.
pub const PLAINTEXT_MAX: usize = 1 << 14;

/// Maximum overhead bytes per record: header, nonce, content type and tag.
pub const RECORD_EXTRA_MAX: usize = HEADER + EXPLICIT_NONCE + 1 + TAG;

const HEADER: usize = 5;
const EXPLICIT_NONCE: usize = 8;
const TAG: usize = 16;

/// Maximum record size excluding the header. This is the TLS 1.2 limit, the larger of the two.
const BODY_MAX: usize = PLAINTEXT_MAX + 2048;

/// Maximum record size in bytes.
pub const RECORD_MAX: usize = HEADER + BODY_MAX;

/// Maximum records per key. AES-GCM is safe for twice as many.
const RECORDS_MAX: u64 = 1 << 23;

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const DATA: u8 = 23;

/// Returns the end of the first record in `bytes`, or `None` if it is incomplete. If the header is
/// invalid, all of `bytes` is treated as the record.
pub(crate) fn record_end(bytes: &[u8]) -> Option<usize> {
    let header = bytes.first_chunk::<HEADER>()?;
    let body = usize::from(u16::from_be_bytes([header[3], header[4]]));
    if !(20..=DATA).contains(&header[0]) || body > BODY_MAX {
        return Some(bytes.len());
    }
    Some(HEADER + body).filter(|end| *end <= bytes.len())
}

/// An established server-side TLS session.
pub struct Session {
    reading: Keys,
    writing: Keys,
    kernel: KernelConnection<ServerConnectionData>,
    /// Whether the next outgoing record must be a KeyUpdate.
    needs_key_update: bool,
    certificate: Option<Vec<u8>>,
}

/// Record contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Application data in this byte range.
    Data(Range<usize>),
    /// A TLS control message that has already been handled.
    Own,
    /// The peer has ended the session.
    End,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Session").finish_non_exhaustive()
    }
}

impl Session {
    /// Takes over the connection after the handshake.
    pub(crate) fn new(connection: UnbufferedServerConnection) -> Result<Self, Error> {
        let certificate = connection
            .peer_certificates()
            .and_then(|chain| chain.first())
            .map(|leaf| leaf.to_vec());
        let (secrets, kernel) = connection.dangerous_into_kernel_connection()?;
        let ExtractedSecrets { tx, rx } = secrets;
        let version = kernel.protocol_version();
        Ok(Self {
            reading: Keys::new(version, rx)?,
            writing: Keys::new(version, tx)?,
            kernel,
            needs_key_update: false,
            certificate,
        })
    }

    /// Returns the subject of the client's certificate, before the mapping rules are applied.
    #[must_use]
    pub fn certificate_subject(&self) -> Option<String> {
        Some(Certificate::from_der(self.certificate()?.to_vec()).ok()?.subject())
    }

    /// Returns the client's DER-encoded certificate, if it presented one.
    pub(crate) fn certificate(&self) -> Option<&[u8]> {
        self.certificate.as_deref()
    }

    /// Decrypts the first record in `bytes` in place. Returns its length and content, or `None` if
    /// it is incomplete.
    ///
    /// # Errors
    /// Fails if the record is invalid or is a fatal alert.
    pub fn open(&mut self, bytes: &mut [u8]) -> Result<Option<(usize, Content)>, TlsFailure> {
        let Some(end) = record_end(bytes) else { return Ok(None) };
        let content = self.open_record(&mut bytes[..end]).map_err(TlsFailure::new)?;
        Ok(Some((end, content)))
    }

    fn open_record(&mut self, record: &mut [u8]) -> Result<Content, Error> {
        let (kind, plaintext_range) = self.reading.open(record)?;
        let message = &record[plaintext_range.clone()];
        match (kind, message) {
            (DATA, _) => Ok(Content::Data(plaintext_range)),
            (ALERT, [_, 0]) => Ok(Content::End),
            (ALERT, [_, 90]) => Ok(Content::Own),
            (ALERT, [_, code]) => Err(Error::AlertReceived(AlertDescription::from(*code))),
            // A KeyUpdate: the peer has switched keys and may ask us to do the same.
            (HANDSHAKE, [24, 0, 0, 1, update_requested @ (0 | 1)])
                if self.reading.format == Format::Tls13 =>
            {
                self.needs_key_update |= *update_requested == 1;
                let secrets = self.kernel.update_rx_secret()?;
                self.reading = Keys::new(ProtocolVersion::TLSv1_3, secrets)?;
                Ok(Content::Own)
            }
            _ => Err(InvalidMessage::UnexpectedMessage("a session that is open").into()),
        }
    }

    /// Returns whether a control message must be sent before more data.
    #[must_use]
    pub fn has_own(&self) -> bool {
        self.needs_key_update || self.writing.next >= RECORDS_MAX
    }

    /// Writes any pending control message into `buffer`, to be sent before the next data. Returns its
    /// length, which is usually zero and at most [`RECORD_EXTRA_MAX`] plus 5 bytes.
    ///
    /// # Errors
    /// Fails if the key has reached its record limit in TLS 1.2, which cannot update keys.
    pub fn seal_own(&mut self, buffer: &mut [u8]) -> Result<usize, TlsFailure> {
        if !self.has_own() {
            return Ok(0);
        }
        let begin = self.writing.lead();
        buffer[begin..begin + 5].copy_from_slice(&[24, 0, 0, 1, 0]);
        let sealed = self.writing.seal(HANDSHAKE, 5, buffer).and_then(|length| {
            let secrets = self.kernel.update_tx_secret()?;
            self.writing = Keys::new(ProtocolVersion::TLSv1_3, secrets)?;
            self.needs_key_update = false;
            Ok(length)
        });
        sealed.map_err(TlsFailure::new)
    }

    /// Returns the offset of the plaintext within a record.
    #[must_use]
    pub fn lead(&self) -> usize {
        self.writing.lead()
    }

    /// Encrypts the `length` bytes at offset [`lead`](Self::lead) of `buffer` into a record in place,
    /// and returns the record's length. `buffer` must be [`RECORD_EXTRA_MAX`] bytes longer than the
    /// data.
    ///
    /// # Errors
    /// Fails if the data is too long for one record.
    pub fn seal(&mut self, length: usize, buffer: &mut [u8]) -> Result<usize, TlsFailure> {
        self.writing.seal(DATA, length, buffer).map_err(TlsFailure::new)
    }

    /// Writes the `close_notify` record that ends the session, and returns the record's length.
    ///
    /// # Errors
    /// Fails if `buffer` is too small.
    pub fn seal_end(&mut self, buffer: &mut [u8]) -> Result<usize, TlsFailure> {
        let begin = self.writing.lead();
        buffer[begin..begin + 2].copy_from_slice(&[1, 0]);
        self.writing.seal(ALERT, 2, buffer).map_err(TlsFailure::new)
    }
}

/// The record format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Tls13,
    /// TLS 1.2 with AES, where each record carries part of its nonce.
    ExplicitNonce,
    /// TLS 1.2 with ChaCha20.
    ImplicitNonce,
}

/// The key and next sequence number for one direction.
struct Keys {
    key: LessSafeKey,
    iv: [u8; 12],
    next: u64,
    format: Format,
}

impl Keys {
    fn new(
        version: ProtocolVersion,
        (next, secrets): (u64, ConnectionTrafficSecrets),
    ) -> Result<Self, Error> {
        let (algorithm, key, iv, tls12_format) = match &secrets {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => {
                (&AES_128_GCM, key, iv, Format::ExplicitNonce)
            }
            ConnectionTrafficSecrets::Aes256Gcm { key, iv } => {
                (&AES_256_GCM, key, iv, Format::ExplicitNonce)
            }
            ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => {
                (&CHACHA20_POLY1305, key, iv, Format::ImplicitNonce)
            }
            _ => return Err(Error::General("unsupported cipher suite".to_owned())),
        };
        let wrong = |_| Error::General("invalid key length".to_owned());
        let key = UnboundKey::new(algorithm, key.as_ref()).map_err(wrong)?;
        let mut own_iv = [0; 12];
        own_iv.copy_from_slice(iv.as_ref());
        let format = if version == ProtocolVersion::TLSv1_3 { Format::Tls13 } else { tls12_format };
        Ok(Self { key: LessSafeKey::new(key), iv: own_iv, next, format })
    }

    fn lead(&self) -> usize {
        HEADER + if self.format == Format::ExplicitNonce { EXPLICIT_NONCE } else { 0 }
    }

    /// Returns the nonce for the next record.
    fn nonce(&self) -> [u8; 12] {
        let mut nonce = self.iv;
        for (byte, number) in nonce[4..].iter_mut().zip(self.next.to_be_bytes()) {
            *byte ^= number;
        }
        nonce
    }

    /// Returns the additional authenticated data and its length. In TLS 1.3 this is the record
    /// header. In TLS 1.2 it is the sequence number, type, version and plaintext length.
    fn aad(&self, kind: u8, length: usize) -> ([u8; 13], usize) {
        let mut aad = [0; 13];
        let [high, low] = (length as u16).to_be_bytes();
        if self.format == Format::Tls13 {
            aad[..HEADER].copy_from_slice(&[kind, 3, 3, high, low]);
            return (aad, HEADER);
        }
        aad[..8].copy_from_slice(&self.next.to_be_bytes());
        aad[8..].copy_from_slice(&[kind, 3, 3, high, low]);
        (aad, aad.len())
    }

    fn seal(&mut self, kind: u8, length: usize, buffer: &mut [u8]) -> Result<usize, Error> {
        let begin = self.lead();
        let is_tls13 = self.format == Format::Tls13;
        let inner = length + usize::from(is_tls13);
        let end = begin + inner;
        if length > PLAINTEXT_MAX || buffer.len() < end + TAG {
            return Err(Error::EncryptError);
        }
        let nonce = self.nonce();
        let body = end + TAG - HEADER;
        let (shown, tagged) = if is_tls13 { (DATA, body) } else { (kind, length) };
        if is_tls13 {
            buffer[end - 1] = kind;
        }
        let [high, low] = (body as u16).to_be_bytes();
        buffer[..HEADER].copy_from_slice(&[shown, 3, 3, high, low]);
        buffer[HEADER..begin].copy_from_slice(&nonce[12 - (begin - HEADER)..]);
        let (aad, aad_length) = self.aad(shown, tagged);
        let tag = self.key.seal_in_place_separate_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(&aad[..aad_length]),
            &mut buffer[begin..end],
        );
        buffer[end..end + TAG].copy_from_slice(tag.map_err(|_| Error::EncryptError)?.as_ref());
        self.next += 1;
        Ok(end + TAG)
    }

    /// Decrypts a complete record, and returns its content type and plaintext range.
    fn open(&mut self, record: &mut [u8]) -> Result<(u8, Range<usize>), Error> {
        let begin = self.lead();
        let kind = *record.first().ok_or(Error::DecryptError)?;
        let inner = record.len().checked_sub(begin + TAG).ok_or(Error::DecryptError)?;
        let mut nonce = self.nonce();
        if self.format == Format::ExplicitNonce {
            nonce[4..].copy_from_slice(&record[HEADER..begin]);
        }
        let is_tls13 = self.format == Format::Tls13;
        let tagged = if is_tls13 { record.len() - HEADER } else { inner };
        let (aad, aad_length) = self.aad(kind, tagged);
        let opened = self
            .key
            .open_in_place(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(&aad[..aad_length]),
                &mut record[begin..],
            )
            .map_err(|_| Error::DecryptError)?;
        self.next += 1;
        let (kind, length) = if is_tls13 {
            // The content type follows the data, and may be followed by zero padding.
            let last = opened
                .iter()
                .rposition(|byte| *byte != 0)
                .ok_or(PeerMisbehaved::IllegalTlsInnerPlaintext)?;
            (opened[last], last)
        } else {
            (kind, opened.len())
        };
        if length > PLAINTEXT_MAX {
            return Err(Error::PeerSentOversizedRecord);
        }
        Ok((kind, begin..begin + length))
    }
}
