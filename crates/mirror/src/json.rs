//! The JSON encoding of requests and responses in a tagged field.

use ottla_wire::codec::RawTaggedField;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The tag of all requests and responses for mirrors (`docs/adr/0009`).
pub const TAG: u32 = 0x4f85;

/// A message that travels as JSON in a tagged field of a Kafka request or response.
pub trait Tagged: Serialize + DeserializeOwned {
    /// Encodes the message.
    fn field(&self) -> RawTaggedField {
        RawTaggedField { tag: TAG, data: encode(self).into() }
    }

    /// Decodes the message. Returns `None` if there is no such field.
    fn find(fields: &[RawTaggedField]) -> Option<Result<Self, String>> {
        let field = fields.iter().find(|field| field.tag == TAG)?;
        // The parser's own message can quote a secret.
        Some(serde_json::from_slice(&field.data).map_err(|error| {
            format!(
                "A mirror message is malformed or from a newer release (at byte {}).",
                error.column()
            )
        }))
    }
}

pub(crate) fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("every map has string keys")
}

/// Encodes an ID in Kafka's text form.
pub(crate) mod uuid {
    use ottla_wire::Uuid;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(id: &Uuid, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Uuid, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
