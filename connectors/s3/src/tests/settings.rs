//! Tests for rejected settings and object storage settings.

use super::*;

#[test]
fn unsupported_settings_are_rejected_by_name() {
    let by_time = format!("{PARTITIONER}.TimeBasedPartitioner partition.duration.ms=1000");
    for (settings, named) in [
        ("s3.acl.canned=bucket-owner-full-control", "s3.acl.canned"),
        ("mode=BACKUP_FULL_RECORD", "mode"),
        ("s3.object.tagging=true", "s3.object.tagging"),
        ("s3.proxy.url=http://ann:xyzzy@proxy", "s3.proxy.url"),
        (
            "s3.credentials.provider.class=io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider",
            "provider.class",
        ),
        ("aws.secret.access.key=xyzzy", "aws.access.key.id"),
        ("s3.ssea.name=aws:kms s3.sse.customer.key=xyzzy", "s3.sse.customer.key"),
        ("s3.bucket.name=bucket/folder", "topics.dir"),
        ("topics.dir=../other", "topics.dir"),
        ("s3.part.size=1000", "s3.part.size"),
        ("behavior.on.null.values=write", "store.kafka.keys"),
        ("s3.compression.type=gzip store.kafka.keys=true", "keys.format.class"),
        ("timezone=Atlantis", "timezone"),
        ("partitioner.class=com.acme.Partitioner", "partitioner.class"),
        (&by_time, "path.format"),
    ] {
        let rejected = S3Sink::new(Environment::default()).task_configs(&properties(settings), 1);
        let message = rejected.expect_err(settings).message;
        assert!(message.contains(named) && !message.contains("xyzzy"), "{message}");
    }
}

#[test]
fn validation_reports_each_error_at_its_setting() {
    let by_time = format!("{PARTITIONER}.TimeBasedPartitioner partition.duration.ms=1000");
    let names = |settings: &str| {
        let errors = S3Sink::new(Environment::default()).validate(&properties(settings));
        errors.into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(",")
    };
    for (settings, expected) in [
        ("topics.dir=/raw/", ""),
        ("topics.dir=timezone/..", "topics.dir"),
        ("timezone=Atlantis", "timezone"),
        ("timestamp.extractor=Other", "timestamp.extractor"),
        (&by_time, "path.format"),
        (&format!("{by_time} path.format=/YYYY/SSS/Z/"), ""),
        (&format!("{by_time} path.format=year=YYYY"), "path.format"),
        (&format!("{by_time} path.format=MMM locale=de"), "path.format"),
        (&format!("{PARTITIONER}.TimeBasedPartitioner path.format=YYYY"), "partition.duration.ms"),
        (&format!("{PARTITIONER}.FieldPartitioner"), "partition.field.name"),
    ] {
        assert_eq!(names(settings), expected, "{settings}");
    }
}

#[test]
fn encryption_settings_reach_the_store() {
    let encryption = |settings| {
        let properties = properties(settings);
        let settings = definition().parse(&properties).unwrap();
        store_settings(&properties, &settings, &Environment::default()).unwrap().encryption
    };
    assert_eq!(encryption(""), None);
    assert_eq!(encryption("s3.ssea.name=AES256"), Some(Encryption::Managed));
    assert_eq!(encryption("s3.sse.kms.key.id=k"), Some(Encryption::Kms(Some("k".to_owned()))));
    assert!(matches!(
        encryption("s3.ssea.name=AES256 s3.sse.customer.key=k"),
        Some(Encryption::Customer(_))
    ));
}
