//! The tokens of Amazon MSK's IAM login.
//!
//! A token is the URL of the action `kafka-cluster:Connect`, presigned with Signature Version 4 and
//! encoded in Base64. The client sends it with OAUTHBEARER. It names a region but no cluster, so
//! whoever receives a token can log in to all of the signer's clusters in that region until the
//! token expires.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_java::calendar::DateTime;
use ottla_java::hex::to_hex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::{digest, hmac};

use crate::{Credentials, Secret};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const LIFETIME_SECONDS: &str = "900";
const USER_AGENT: &str = concat!("ottla%2F", env!("CARGO_PKG_VERSION"));

/// The characters that Signature Version 4 encodes in a query string.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns the region in a broker's host name, such as
/// `b-1.orders.a1b2c3.c2.kafka.eu-west-1.amazonaws.com`, or `None` for a name outside AWS's domains.
#[must_use]
pub fn region_of_host(host: &str) -> Option<String> {
    const DOMAINS: [&str; 3] = [".amazonaws.com", ".amazonaws.com.cn", ".aws"];
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let labels = DOMAINS.iter().find_map(|domain| host.strip_suffix(domain))?;
    labels.rsplit('.').find(|label| is_region(label)).map(str::to_owned)
}

/// Accepts two or more words and a number. The check is strict, because the region becomes part of
/// the host name of STS.
fn is_region(label: &str) -> bool {
    label.rsplit_once('-').is_some_and(|(words, number)| {
        words.contains('-')
            && words.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
            && number.parse::<u8>().is_ok()
    })
}

/// Signs a token that is valid for 15 minutes from `now_ms`.
#[must_use]
pub fn token(credentials: &Credentials, region: &str, now_ms: i64) -> Secret {
    let DateTime { year, month, day, ms_of_day } = DateTime::from_ms(now_ms);
    let hour = ms_of_day / 3_600_000;
    let minute = ms_of_day / 60_000 % 60;
    let second = ms_of_day / 1000 % 60;
    let date = format!("{year:04}{month:02}{day:02}");
    let time = format!("{date}T{hour:02}{minute:02}{second:02}Z");
    let scope = format!("{date}/{region}/kafka-cluster/aws4_request");
    let credential = format!("{}/{scope}", credentials.key_id);
    // The signature requires the parameters to be sorted by name.
    let parameters = [
        ("Action", Some("kafka-cluster:Connect")),
        ("X-Amz-Algorithm", Some(ALGORITHM)),
        ("X-Amz-Credential", Some(credential.as_str())),
        ("X-Amz-Date", Some(time.as_str())),
        ("X-Amz-Expires", Some(LIFETIME_SECONDS)),
        ("X-Amz-Security-Token", credentials.session_token.as_ref().map(|token| token.0.as_str())),
        ("X-Amz-SignedHeaders", Some("host")),
    ];
    let query = parameters
        .into_iter()
        .filter_map(|(name, value)| {
            Some(format!("{name}={}", utf8_percent_encode(value?, RESERVED)))
        })
        .collect::<Vec<_>>()
        .join("&");
    // AWS's signer uses this domain in all regions, including China's.
    let host = format!("kafka.{region}.amazonaws.com");
    let request = format!("GET\n/\n{query}\nhost:{host}\n\nhost\n{}", sha256(""));
    let string_to_sign = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(&request));
    let secret = format!("AWS4{}", credentials.secret.0).into_bytes();
    let key = scope.split('/').fold(secret, |key, part| hmac_sha256(&key, part));
    let signature = to_hex(&hmac_sha256(&key, &string_to_sign));
    let url =
        format!("https://{host}/?{query}&X-Amz-Signature={signature}&User-Agent={USER_AGENT}");
    Secret(URL_SAFE_NO_PAD.encode(url))
}

fn sha256(text: &str) -> String {
    to_hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn hmac_sha256(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}
