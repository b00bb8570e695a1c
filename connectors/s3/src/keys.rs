//! The sink's settings, with the names and defaults of Confluent's connector. Performs no I/O.

use std::ops::RangeInclusive;

use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, checks, invalid,
};
use ottla_object_store::PART_BYTES_MIN;

pub(crate) const PARTITION_DURATION_MS: &str = "partition.duration.ms";

/// The base64-encoded customer encryption key, the only setting that is not in the definition.
pub const CUSTOMER_KEY: &str = "s3.sse.customer.key";

pub const JSON: &str = "io.confluent.connect.s3.format.json.JsonFormat";
pub const AVRO: &str = "io.confluent.connect.s3.format.avro.AvroFormat";
pub const PARQUET: &str = "io.confluent.connect.s3.format.parquet.ParquetFormat";
pub const BYTES: &str = "io.confluent.connect.s3.format.bytearray.ByteArrayFormat";

const STORAGE: &str = "io.confluent.connect.s3.storage.S3Storage";
const PARTITIONERS: [&str; 5] = [
    "io.confluent.connect.storage.partitioner.DefaultPartitioner",
    "io.confluent.connect.storage.partitioner.FieldPartitioner",
    "io.confluent.connect.storage.partitioner.TimeBasedPartitioner",
    "io.confluent.connect.storage.partitioner.HourlyPartitioner",
    "io.confluent.connect.storage.partitioner.DailyPartitioner",
];
/// The default credential provider classes of both AWS SDK versions.
const DEFAULT_CREDENTIAL_PROVIDERS: [&str; 2] = [
    "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
    "com.amazonaws.auth.DefaultAWSCredentialsProviderChain",
];

pub fn definition() -> ConfigDef {
    let keys = [
        bucket_keys(),
        format_keys(),
        record_keys(),
        name_keys(),
        rotation_keys(),
        unsupported_keys(),
    ];
    ConfigDef::new(keys.into_iter().flatten())
}

fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation)
}

fn flag(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation)
}

fn int(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Int, documentation)
}

fn long(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Long, documentation)
}

fn bucket_keys() -> Vec<ConfigKey> {
    vec![
        text("s3.bucket.name", "Bucket name.")
            .importance(Importance::High)
            .check(checks::non_empty),
        text("s3.region", "Bucket region.").or("us-west-2"),
        text("store.url", "URL of an S3-compatible server, such as http://localhost:9000.")
            .or_null(),
        flag(
            "s3.path.style.access.enabled",
            "Put the bucket name in the path of store.url instead of in the host name.",
        )
        .or("true"),
        text(
            "aws.access.key.id",
            "Access key ID. By default, the worker's environment variables, profile file or role \
             are used.",
        )
        .or(""),
        text("aws.secret.access.key", "Secret access key.").or(""),
        text(
            "s3.ssea.name",
            "Server-side encryption: AES256 (optionally with s3.sse.customer.key) or aws:kms.",
        )
        .or("")
        .check(|name, value| checks::one_of(name, value, &["", "AES256", "aws:kms"])),
        text("s3.sse.kms.key.id", "ID of the KMS key for server-side encryption.").or(""),
        int("s3.part.size", "Part size for multipart uploads, in bytes. At least 5 MiB.")
            .or("26214400")
            .check(|name, value| within(name, value, PART_BYTES_MIN as i64..=i32::MAX.into())),
        long(
            "s3.buffer.memory",
            "Maximum bytes buffered in a task's open files. Above this, the files of the largest \
             partition are rotated.",
        )
        .or("268435456")
        .check(checks::at_least_one),
        long(
            "s3.retry.backoff.ms",
            "Initial backoff after a failed request. The backoff doubles, and requests are retried \
             indefinitely.",
        )
        .or("200")
        .check(checks::at_least_zero),
        flag(
            "enable.conditional.writes",
            "Fail instead of overwriting a larger object that another task has written in the \
             meantime.",
        )
        .or("true"),
        text("storage.class", "Storage implementation. Only Confluent's S3 class is supported.")
            .or(STORAGE)
            .check(|name, value| checks::one_of(name, value, &[STORAGE])),
    ]
}

fn format_keys() -> Vec<ConfigKey> {
    vec![
        text("format.class", "Value format: Confluent's class for JSON, Avro, Parquet or bytes.")
            .importance(Importance::High)
            .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET, BYTES])),
        text("s3.compression.type", "Compression type for JSON and byte files: none or gzip.")
            .or("none")
            .check(|name, value| checks::one_of(name, value, &["none", "gzip"])),
        int("s3.compression.level", "Gzip compression level, from 0 to 9. -1 selects level 6.")
            .or("-1")
            .check(|name, value| within(name, value, -1..=9)),
        text("json.decimal.format", "Format of decimals in JSON: BASE64 or NUMERIC.")
            .or("BASE64")
            .check(|name, value| checks::one_of_any_case(name, value, &["BASE64", "NUMERIC"])),
        text("avro.codec", "Compression codec for Avro files: null, deflate, snappy or zstandard.")
            .or("null")
            .check(|name, value| {
                checks::one_of(name, value, &["null", "deflate", "snappy", "zstandard"])
            }),
        flag("enhanced.avro.schema.support", "Preserve enums and package names in Avro schemas.")
            .or("true"),
        flag(
            "connect.meta.data",
            "Include Connect schema names, versions and parameters in Avro schemas.",
        )
        .or("true"),
        text("parquet.codec", "Compression codec for Parquet files: none, snappy, gzip or zstd.")
            .or("snappy")
            .check(|name, value| {
                checks::one_of_any_case(
                    name,
                    value,
                    &["none", "uncompressed", "snappy", "gzip", "zstd"],
                )
            }),
        text("format.bytearray.extension", "File extension for ByteArrayFormat.").or(".bin"),
        text(
            "format.bytearray.separator",
            "Separator written after each record by ByteArrayFormat. Defaults to a line feed.",
        )
        .or_null(),
    ]
}

fn record_keys() -> Vec<ConfigKey> {
    vec![
        flag("store.kafka.keys", "Write record keys to a separate object alongside the values.")
            .or("false"),
        text("keys.format.class", "Key format.")
            .or(AVRO)
            .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET, BYTES])),
        flag(
            "store.kafka.headers",
            "Write record headers to a separate object alongside the values.",
        )
        .or("false"),
        text("headers.format.class", "Header format. ByteArrayFormat is not supported.")
            .or(AVRO)
            .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET])),
        text(
            "behavior.on.null.values",
            "How to handle a record with a null value: fail, ignore, or write (which stores its \
             key in the tombstone directory).",
        )
        .or("fail")
        .check(|name, value| checks::one_of_any_case(name, value, &["fail", "ignore", "write"])),
        flag(
            "report.null.values.to.dlq",
            "Send ignored records to the dead-letter queue, if one is configured and errors are \
             tolerated.",
        )
        .or("true"),
        flag(
            "replace.null.with.default",
            "Replace null in an optional field with the field's default.",
        )
        .or("false"),
        text(
            "schema.compatibility",
            "Which schema versions are projected onto an open file's schema: none with NONE, older \
             versions with BACKWARD or FULL, newer versions with FORWARD. A record that would lose \
             data is never projected.",
        )
        .or("NONE")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["NONE", "BACKWARD", "FORWARD", "FULL"])
        }),
    ]
}

fn name_keys() -> Vec<ConfigKey> {
    vec![
        text("topics.dir", "Top-level directory in the bucket, which contains one directory per topic.").or("topics"),
        text("directory.delim", "Directory delimiter.").or("/").check(checks::non_empty),
        text("file.delim", "Delimiter between the topic, partition and offset in a file name.").or("+").check(checks::non_empty),
        int("filename.offset.zero.pad.width", "Width to which the offset in a file name is zero-padded.")
            .or("10")
            .check(|name, value| within(name, value, 0..=100)),
        text("partitioner.class", "Confluent partitioner class that lays out each topic's directories: by partition, \
             field, time, hour or day.")
            .or(PARTITIONERS[0])
            .importance(Importance::High)
            .check(|name, value| checks::one_of(name, value, &PARTITIONERS)),
        ConfigKey::new("partition.field.name", ConfigType::List, "Fields that FieldPartitioner partitions by. Use dots for nested fields.").or(""),
        long(PARTITION_DURATION_MS, "Time span covered by each TimeBasedPartitioner directory.").or("-1"),
        text("path.format", "Joda-Time pattern for TimeBasedPartitioner directories, such as 'year'=YYYY/'month'=MM.").or(""),
        text("locale", "Language of the names of months and days in path.format, which must be English.").or(""),
        text("timezone", "Time zone for directory names and rotate.schedule.interval.ms. Defaults to UTC.").or(""),
        text("timestamp.extractor", "Source of a record's timestamp: Wallclock, Record or RecordField.").or("Wallclock"),
        text("timestamp.field", "Field that RecordField reads. It must contain epoch milliseconds or an ISO 8601 string.").or("timestamp"),
        text("tombstone.encoded.partition", "Directory for the keys of tombstones.").or("tombstone"),
        text("s3.schema.partition.affix.type", "Where to add a directory named after the value's schema: NONE, PREFIX or SUFFIX.")
            .or("NONE")
            .check(|name, value| checks::one_of_any_case(name, value, &["NONE", "PREFIX", "SUFFIX"])),
    ]
}

fn rotation_keys() -> Vec<ConfigKey> {
    vec![
        int("flush.size", "Number of records per partition after which its files are rotated.").importance(Importance::High).check(checks::at_least_one),
        long("rotate.interval.ms", "Rotate files once their record timestamps span this interval, or no record has \
             arrived for this long. -1 disables this.").or("-1"),
        long("rotate.schedule.interval.ms", "Rotate files at every multiple of this interval since midnight, by the wall clock. -1 \
             disables this.").or("-1"),
        flag("rotate.file.on.partition.change", "With rotate.interval.ms and time-based partitioning, rotate files when a record \
             belongs to a different directory.").or("true"),
        int("partitioner.max.open.files", "Maximum number of open files per partition before they are rotated, or -1 for no limit.").or("-1"),
    ]
}

/// Returns the unsupported settings that cannot safely be ignored, such as those for access
/// control, proxies and credentials.
fn unsupported_keys() -> Vec<ConfigKey> {
    let keys = [
        flag("format.json.schema.enable", "Has no effect: JSON objects contain no schemas.")
            .or("false"),
        text("mode", "Must be GENERIC: backup envelopes are not supported.")
            .or("GENERIC")
            .check(|name, value| checks::one_of_any_case(name, value, &["GENERIC"])),
        text("s3.acl.canned", "Must be empty or private: no ACL is sent.").or("").check(
            |name, value| {
                only(
                    name,
                    value,
                    &["", "private"],
                    "no ACL is sent: grant access with a bucket policy",
                )
            },
        ),
        flag("s3.object.tagging", "Must be false: object tagging is not supported.")
            .or("false")
            .check(|name, value| only(name, value, &["false"], "object tagging is not supported")),
        text("s3.proxy.url", "Must be empty: proxies are not supported.")
            .or("")
            .check(|name, value| only(name, value, &[""], "proxies are not supported")),
        text(
            "s3.credentials.provider.class",
            "Must be the default AWS credentials provider chain: a connector cannot assume its \
             own role.",
        )
        .or(DEFAULT_CREDENTIAL_PROVIDERS[0])
        .check(|name, value| {
            only(
                name,
                value,
                &DEFAULT_CREDENTIAL_PROVIDERS,
                "credentials come from aws.access.key.id and its secret, or from the worker's \
                 environment",
            )
        }),
        flag(
            "allow.optional.map.keys",
            "Must be false: a map with optional keys is a list of entries.",
        )
        .or("false")
        .check(|name, value| {
            only(name, value, &["false"], "a map with optional keys is a list of entries")
        }),
    ];
    keys.map(|key| key.importance(Importance::Low)).into()
}

fn within(name: &str, value: &ConfigValue, range: RangeInclusive<i64>) -> Result<(), String> {
    match value {
        ConfigValue::Number(number) if range.contains(number) => Ok(()),
        _ => {
            let reason = format!("Value must be from {} to {}", range.start(), range.end());
            Err(invalid(name, &value.to_string(), &reason))
        }
    }
}

/// Accepts only the supported values. The error omits the value, because a proxy URL may contain
/// credentials.
fn only(name: &str, value: &ConfigValue, supported: &[&str], reason: &str) -> Result<(), String> {
    if supported.contains(&value.to_string().as_str()) {
        Ok(())
    } else {
        Err(format!("Invalid value for configuration {name}: {reason}"))
    }
}
