//! Amazon MSK's tokens and regions. `msk_tokens.py` reproduces the expected tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_aws::{Credentials, Secret, msk};

/// 2026-03-04T05:06:07Z.
const NOW_MS: i64 = 1_772_600_767_000;

/// Returns the sorted parts of a token's URL, without the value of the unsigned user agent.
fn parts(token: &str) -> Vec<String> {
    let url = String::from_utf8(URL_SAFE_NO_PAD.decode(token).expect("Base64")).expect("UTF-8");
    let (signed, _) = url.split_once("&User-Agent=").expect("a user agent");
    let mut parts: Vec<_> = signed.split(['?', '&']).map(str::to_owned).collect();
    parts.sort();
    parts
}

#[test]
fn tokens_match_the_aws_signer() {
    let lines: Vec<_> = include_str!("msk_tokens.txt").lines().collect();
    assert_eq!(lines.len(), 3);
    for line in lines {
        let fields: Vec<_> = line.split(',').collect();
        let [region, session_token, expected] = fields[..] else { panic!("{line}") };
        let credentials = Credentials {
            key_id: "AKIDEXAMPLE".to_owned(),
            secret: Secret("example/secret+key".to_owned()),
            session_token: (!session_token.is_empty()).then(|| Secret(session_token.to_owned())),
        };
        assert_eq!(parts(&msk::token(&credentials, region, NOW_MS).0), parts(expected));
    }
}

#[test]
fn region_is_read_only_from_aws_host_names() {
    for (host, region) in [
        ("b-1.copy-of-2.a1.c2.kafka.eu-west-1.amazonaws.com", Some("eu-west-1")),
        ("boot-a1.c1.kafka-serverless.US-GOV-WEST-1.amazonaws.com.", Some("us-gov-west-1")),
        ("b-1.a.b.c2.kafka.cn-north-1.amazonaws.com.cn", Some("cn-north-1")),
        ("kafka.eu-west-1.example.org", None),
        ("bucket.s3-us-west-2.amazonaws.com", None),
        ("ec2-192-0-2-1.compute-1.amazonaws.com", None),
    ] {
        assert_eq!(msk::region_of_host(host).as_deref(), region, "{host}");
    }
}
