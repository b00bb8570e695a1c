//! Elliptic curve private keys, which Java stores without the public key.

use super::store::PrivateKey;
use crate::certificate::der::{
    BIT_STRING, INTEGER, OCTET_STRING, SEQUENCE, context, encode, within,
};
use crate::certificate::{Certificate, Details};

impl PrivateKey {
    /// Returns this key with the public key from `certificate` embedded, as TLS libraries require.
    /// Returns `None` if it is not an EC key.
    #[must_use]
    pub fn with_public_part(&self, certificate: &Certificate) -> Option<Self> {
        let mut fields = within(&self.0, SEQUENCE)?;
        fields.expect(INTEGER)?;
        let algorithm = fields.next().filter(|field| field.tag == SEQUENCE)?;
        let mut key = within(fields.expect(OCTET_STRING)?, SEQUENCE)?;
        key.number().filter(|version| *version == 1)?;
        let secret = key.expect(OCTET_STRING)?;

        let mut public_key = within(Details::read(certificate.der())?.public_key, SEQUENCE)?;
        public_key.next().filter(|other| other.whole == algorithm.whole)?;
        let public_part = public_key.expect(BIT_STRING)?;
        // An uncompressed point has an unused-bits byte, a format byte and two coordinates.
        let len = public_part.len().checked_sub(2)? / 2;
        let zeros = secret.iter().take_while(|byte| **byte == 0).count();
        let digits = &secret[zeros..];
        let mut padded = vec![0; len.checked_sub(digits.len())?];
        padded.extend_from_slice(digits);

        let key = [
            encode(INTEGER, &[1]),
            encode(OCTET_STRING, &padded),
            encode(context(1), &encode(BIT_STRING, public_part)),
        ];
        let fields = [
            encode(INTEGER, &[0]),
            algorithm.whole.to_vec(),
            encode(OCTET_STRING, &encode(SEQUENCE, &key.concat())),
        ];
        Some(Self(encode(SEQUENCE, &fields.concat())))
    }
}
