//! The quota and credential names listed in the `kafka-configs.sh` help.

/// Settings for users.
pub(super) const USER: [&str; 6] = [
    "SCRAM-SHA-256",
    "SCRAM-SHA-512",
    "consumer_byte_rate",
    "controller_mutation_rate",
    "producer_byte_rate",
    "request_percentage",
];

/// Settings for clients.
pub(super) const CLIENT: [&str; 4] =
    ["consumer_byte_rate", "controller_mutation_rate", "producer_byte_rate", "request_percentage"];

/// Settings for IP addresses.
pub(super) const IP: [&str; 1] = ["connection_creation_rate"];
