//! JSON that preserves object member order and is serialized as in Kafka Connect.

pub use ottla_java::json::Json;
