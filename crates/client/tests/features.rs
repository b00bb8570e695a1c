//! Tests for settings that need a Cargo feature. Run with `--no-default-features` and with each
//! feature individually.

use ottla_client::ProducerConfig;

const OAUTH: [(&str, &str); 3] = [
    ("security.protocol", "SASL_PLAINTEXT"),
    ("sasl.mechanism", "OAUTHBEARER"),
    (
        "sasl.jaas.config",
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=a clientSecret=b;",
    ),
];

fn read(settings: &[(&str, &str)]) -> Result<ProducerConfig, String> {
    let pairs = settings.iter().copied().chain([("bootstrap.servers", "127.0.0.1:1")]);
    ProducerConfig::from_pairs(pairs).map_err(|error| error.to_string())
}

/// Asserts that the settings are accepted if the feature is enabled, and that the error names it otherwise.
#[track_caller]
fn assert_needs(settings: &[(&str, &str)], feature: &str, is_enabled: bool) {
    let result = read(settings);
    if is_enabled {
        result.expect("the feature is enabled");
    } else {
        let error = result.expect_err("the feature is disabled");
        assert!(error.contains(&format!("enable the Cargo feature `{feature}`")), "{error}");
    }
}

#[test]
fn scram_and_rust_codecs_need_no_feature() {
    for codec in ["gzip", "snappy", "lz4"] {
        let config = read(&[("compression.type", codec)]).expect("the codec is always built");
        assert_eq!(config.compression.kind().name(), codec);
    }
    let scram = read(&[
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "SCRAM-SHA-512"),
        (
            "sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=a password=b;",
        ),
    ]);
    assert!(scram.expect("SCRAM is always built").client.security.login.is_some());
}

#[test]
fn oauthbearer_needs_the_oauth_feature() {
    assert_needs(&OAUTH, "oauth", cfg!(feature = "oauth"));
}

#[test]
fn c_codecs_need_their_features() {
    assert_needs(&[("compression.type", "zstd")], "zstd", cfg!(feature = "zstd"));
    let high = [("compression.type", "lz4"), ("compression.lz4.level", "12")];
    assert_needs(&high, "lz4-hc", cfg!(feature = "lz4-hc"));
}

#[cfg(not(feature = "tls"))]
#[test]
fn ssl_needs_the_tls_feature() {
    for protocol in ["SSL", "SASL_SSL"] {
        assert_needs(&[("security.protocol", protocol)], "tls", false);
    }
}

#[cfg(all(feature = "oauth", not(feature = "tls")))]
#[test]
fn https_token_endpoint_needs_the_tls_feature() {
    let mut settings = OAUTH.to_vec();
    settings.push(("sasl.oauthbearer.token.endpoint.url", "https://127.0.0.1:1/token"));
    assert_needs(&settings, "tls", false);
}

#[cfg(not(feature = "zstd"))]
#[tokio::test]
async fn producer_rejects_zstd_that_is_set_in_code() {
    use ottla_client::{Compression, CompressionType, Producer};

    let mut config = ProducerConfig::new("127.0.0.1:1");
    config.compression = Compression::new(CompressionType::Zstd);
    let Err(error) = Producer::new(config) else { panic!("zstd is disabled") };
    assert!(error.to_string().contains("Cargo feature `zstd`"), "{error}");
}

#[cfg(not(feature = "zstd"))]
#[test]
fn reading_a_zstd_batch_names_the_feature() {
    use ottla_client::CompressionType;
    use ottla_client::wire::records::{Batch, BatchBuilder, BatchOptions};

    /// The low byte of a batch's attributes, which holds the codec.
    const CODEC_OFFSET: usize = 22;

    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(0, None, Some(b"value"), &[]).expect("the record fits");
    let mut bytes = builder.build().expect("the batch is not compressed");
    bytes[CODEC_OFFSET] |= CompressionType::Zstd.id();
    let batch = Batch::first(&bytes.freeze()).expect("the header is valid");
    for error in [batch.reader().err(), batch.records(1024).err()] {
        let error = error.expect("zstd is disabled");
        assert!(error.to_string().contains("Cargo feature `zstd`"), "{error}");
    }
}

#[test]
fn compression_fails_exactly_when_it_is_reported_as_unsupported() {
    use ottla_client::wire::records::compression::compress;
    use ottla_client::{Compression, CompressionType};

    let high = Compression::with_level(CompressionType::Lz4, 12).expect("LZ4 has this level");
    for compression in CompressionType::ALL.map(Compression::new).into_iter().chain([high]) {
        let error = compress(compression, b"value", &mut Vec::new()).err();
        let expected = compression.unsupported_reason();
        assert_eq!(
            error.map(|error| error.to_string()),
            expected.map(|reason| format!("cannot compress: {reason}"))
        );
    }
}
