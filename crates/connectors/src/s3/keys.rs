//! Pure. Keys of the sink, with the names and defaults of Confluent's.

use std::ops::RangeInclusive;

use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, checks, invalid,
};
use ottla_object_store::PART_BYTES_MIN;

/// The one key that is not in the table: the customer's key of encryption, in Base64.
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
/// Classes of both of Amazon's libraries that look for credentials in the usual places.
const USUAL_CREDENTIALS: [&str; 2] = [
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
        unserved_keys(),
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
        text("s3.bucket.name", "Name of the bucket.").importance(Importance::High).check(checks::non_empty),
        text("s3.region", "Region of the bucket.").or("us-west-2"),
        text("store.url", "Address of a server that is compatible with S3, such as http://localhost:9000.").or_null(),
        flag("s3.path.style.access.enabled", "Name the bucket in the path of store.url, and not in front of its host.").or("true"),
        text("aws.access.key.id", "Id of an access key; without it the worker's variables, profile file or role count.").or(""),
        text("aws.secret.access.key", "Secret of the access key.").or(""),
        text("s3.ssea.name", "Encryption by the server: AES256, also with a key in s3.sse.customer.key, or aws:kms.")
            .or("")
            .check(|name, value| checks::one_of(name, value, &["", "AES256", "aws:kms"])),
        text("s3.sse.kms.key.id", "Key of KMS that the server encrypts with.").or(""),
        int("s3.part.size", "Bytes of a part of an upload, from 5 MiB on.")
            .or("26214400")
            .check(|name, value| within(name, value, PART_BYTES_MIN as i64..=i32::MAX.into())),
        long("s3.buffer.memory", "Bytes that the open files of a task may hold; beyond them, those of the partition with most end.")
            .or("268435456")
            .check(checks::at_least_one),
        long("s3.retry.backoff.ms", "First pause after a failed request; pauses double, and attempts never end.")
            .or("200")
            .check(checks::at_least_zero),
        flag("enable.conditional.writes", "Fail where an object would replace a larger one that another task has written meanwhile.").or("true"),
        text("storage.class", "Confluent's class for S3; there is no other.")
            .or(STORAGE)
            .check(|name, value| checks::one_of(name, value, &[STORAGE])),
    ]
}

fn format_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "format.class",
            "Format of values: Confluent's class for JSON, Avro, Parquet or bytes.",
        )
        .importance(Importance::High)
        .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET, BYTES])),
        text("s3.compression.type", "Compression of JSON and bytes: none or gzip.")
            .or("none")
            .check(|name, value| checks::one_of(name, value, &["none", "gzip"])),
        int("s3.compression.level", "Level of gzip, from 0 to 9; -1 is 6.")
            .or("-1")
            .check(|name, value| within(name, value, -1..=9)),
        text("json.decimal.format", "Decimals in JSON: BASE64 or NUMERIC.")
            .or("BASE64")
            .check(|name, value| checks::one_of_any_case(name, value, &["BASE64", "NUMERIC"])),
        text("avro.codec", "Compression within Avro's files: null, deflate, snappy or zstandard.")
            .or("null")
            .check(|name, value| {
                checks::one_of(name, value, &["null", "deflate", "snappy", "zstandard"])
            }),
        flag(
            "enhanced.avro.schema.support",
            "Keep enums and the packages of names in Avro's schemas.",
        )
        .or("true"),
        flag(
            "connect.meta.data",
            "Keep names, versions and parameters of Connect's schemas in those of Avro.",
        )
        .or("true"),
        text("parquet.codec", "Compression within Parquet's files: none, snappy, gzip or zstd.")
            .or("snappy")
            .check(|name, value| {
                checks::one_of_any_case(
                    name,
                    value,
                    &["none", "uncompressed", "snappy", "gzip", "zstd"],
                )
            }),
        text("format.bytearray.extension", "End of the names of objects with bytes.").or(".bin"),
        text(
            "format.bytearray.separator",
            "Text behind the bytes of each record, in place of a line feed.",
        )
        .or_null(),
    ]
}

fn record_keys() -> Vec<ConfigKey> {
    vec![
        flag("store.kafka.keys", "Write the keys of records into an object beside that of their values.").or("false"),
        text("keys.format.class", "Format of keys.")
            .or(AVRO)
            .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET, BYTES])),
        flag("store.kafka.headers", "Write the headers of records into an object beside that of their values.").or("false"),
        text("headers.format.class", "Format of headers, other than bytes.")
            .or(AVRO)
            .check(|name, value| checks::one_of(name, value, &[JSON, AVRO, PARQUET])),
        text("behavior.on.null.values", "Fate of a record without a value: fail, ignore, or write its key into a folder for tombstones.")
            .or("fail")
            .check(|name, value| checks::one_of_any_case(name, value, &["fail", "ignore", "write"])),
        flag("report.null.values.to.dlq", "Make dead letters of ignored records, where errors are tolerated and there is a topic for them.").or("true"),
        text("schema.compatibility", "Versions of a schema that are written under that of an open file: NONE, older ones with BACKWARD and FULL, newer ones with FORWARD.")
            .or("NONE")
            .check(|name, value| checks::one_of_any_case(name, value, &["NONE", "BACKWARD", "FORWARD", "FULL"])),
    ]
}

fn name_keys() -> Vec<ConfigKey> {
    vec![
        text("topics.dir", "Folder of the bucket that has a folder for each topic.").or("topics"),
        text("directory.delim", "Text between folders.").or("/").check(checks::non_empty),
        text("file.delim", "Text between topic, partition and offset in a name.").or("+").check(checks::non_empty),
        int("filename.offset.zero.pad.width", "Least number of digits of the offset in a name.")
            .or("10")
            .check(|name, value| within(name, value, 0..=100)),
        text("partitioner.class", "Folders within that of a topic: Confluent's class for partitions, fields, times, hours or days.")
            .or(PARTITIONERS[0])
            .importance(Importance::High)
            .check(|name, value| checks::one_of(name, value, &PARTITIONERS)),
        ConfigKey::new("partition.field.name", ConfigType::List, "Fields of FieldPartitioner; a dot leads into a struct or map.").or(""),
        long("partition.duration.ms", "Time that a folder of TimeBasedPartitioner stands for.").or("-1"),
        text("path.format", "Folders of TimeBasedPartitioner in Joda's letters, such as 'year'=YYYY/'month'=MM.").or(""),
        text("locale", "Language of the names of months and days in path.format, which must be English.").or(""),
        text("timezone", "Zone of folders and of rotate.schedule.interval.ms; UTC if it is empty.").or(""),
        text("timestamp.extractor", "Time of a record: Wallclock, Record or RecordField.").or("Wallclock"),
        text("timestamp.field", "Field of RecordField, with milliseconds or a text of ISO 8601.").or("timestamp"),
        text("tombstone.encoded.partition", "Folder for the keys of records without a value.").or("tombstone"),
        text("s3.schema.partition.affix.type", "Place of a folder with the name of the value's schema: NONE, PREFIX or SUFFIX.")
            .or("NONE")
            .check(|name, value| checks::one_of_any_case(name, value, &["NONE", "PREFIX", "SUFFIX"])),
    ]
}

fn rotation_keys() -> Vec<ConfigKey> {
    vec![
        int("flush.size", "Records of a partition after which its files end.").importance(Importance::High).check(checks::at_least_one),
        long("rotate.interval.ms", "Span of the records' times, or time without a record, after which files end; -1 for none.").or("-1"),
        long("rotate.schedule.interval.ms", "Files end at each multiple of this since midnight, by the clock; -1 for never.").or("-1"),
        flag("rotate.file.on.partition.change", "With rotate.interval.ms and folders by time, end files at a record for another folder.").or("true"),
        int("partitioner.max.open.files", "Open files of a partition at which they end before another begins; -1 for any number.").or("-1"),
    ]
}

/// Keys that say who may read objects, or which way and in whose name they are sent.
fn unserved_keys() -> Vec<ConfigKey> {
    let keys = [
        text("s3.acl.canned", "Must be empty or private: no ACL is sent.").or("").check(
            |name, value| {
                only(
                    name,
                    value,
                    &["", "private"],
                    "no ACL is sent: give access by the bucket's policy",
                )
            },
        ),
        flag("s3.object.tagging", "Must be false: objects get no tags.")
            .or("false")
            .check(|name, value| only(name, value, &["false"], "objects get no tags")),
        text("s3.proxy.url", "Must be empty: proxies are not served.")
            .or("")
            .check(|name, value| only(name, value, &[""], "proxies are not served")),
        text(
            "s3.credentials.provider.class",
            "Must be Amazon's usual chain: no role is assumed for one connector.",
        )
        .or(USUAL_CREDENTIALS[0])
        .check(|name, value| {
            only(
                name,
                value,
                &USUAL_CREDENTIALS,
                "credentials are aws.access.key.id and its secret, or the worker's own",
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

/// The sentence does not quote the value: the address of a proxy may hold a login.
fn only(name: &str, value: &ConfigValue, served: &[&str], reason: &str) -> Result<(), String> {
    match served.contains(&value.to_string().as_str()) {
        true => Ok(()),
        false => Err(format!("Invalid value for configuration {name}: {reason}")),
    }
}
