//! The sources of credentials. Every secret contains `hush`.

use std::sync::mpsc;
use std::time::Duration;

use ottla_aws::{Credentials, CredentialsProvider, Secret};
use ottla_java::calendar::DateTime;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

const REGION: &str = "eu-west-1";
const METADATA: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";

/// Creates a provider whose metadata service is either a mock or disabled.
fn provider(pairs: &[(&str, &str)]) -> CredentialsProvider {
    let get = |name: &str| pairs.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
    let variables = |name: &str| match name {
        "AWS_EC2_METADATA_DISABLED" => Some(get(METADATA).is_none().to_string()),
        _ => get(name),
    };
    CredentialsProvider::from_environment(&variables).expect("a source")
}

/// Serves one response per connection. Returns the URL and the requests received.
async fn serve(responses: Vec<(u16, String)>) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let (sender, requests) = mpsc::channel();
    tokio::spawn(async move {
        for (status, body) in responses.into_iter().chain(std::iter::repeat((404, String::new()))) {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut request = String::new();
            while !request.ends_with("\r\n\r\n") {
                request.push(stream.read_u8().await.expect("a header").into());
            }
            let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
            let length: usize = length.map_or(0, |length| length.parse().expect("a number"));
            for _ in 0..length {
                request.push(stream.read_u8().await.expect("a body").into());
            }
            sender.send(request).expect("the test is running");
            let response = format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.expect("a client");
        }
    });
    (url, requests)
}

fn file(text: &str) -> (NamedTempFile, String) {
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), text).expect("written");
    let path = file.path().display().to_string();
    (file, path)
}

/// Returns a response with a key that expires in `minutes`, in a time zone other than UTC.
fn issued(key_id: &str, minutes: i64) -> (u16, String) {
    let now_ms = ottla_clock::milliseconds_since_epoch(std::time::SystemTime::now());
    let DateTime { year, month, day, ms_of_day } =
        DateTime::from_ms(now_ms + (minutes + 90) * 60_000);
    let time = format!("{:02}:{:02}:00.5+01:30", ms_of_day / 3_600_000, ms_of_day / 60_000 % 60);
    let body = serde_json::json!({
        "AccessKeyId": key_id,
        "SecretAccessKey": "hush-key",
        "Token": "hush-session",
        "Expiration": format!("{year}-{month:02}-{day:02}T{time}"),
    });
    (200, body.to_string())
}

async fn assert_key(provider: &CredentialsProvider, key_id: &str) {
    let expected = Credentials {
        key_id: key_id.to_owned(),
        secret: Secret("hush-key".to_owned()),
        session_token: Some(Secret("hush-session".to_owned())),
    };
    assert_eq!(provider.credentials(REGION).await.expect("a key"), expected);
    assert!(!format!("{provider:?}").contains("hush"));
}

async fn skip_refresh_interval() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(11)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn renewed_profile_is_used_and_an_incomplete_file_is_ignored() {
    let profile = |id| format!("[default]\naws_access_key_id={id}\naws_secret_access_key=s\n");
    let (_file, path) = file(&profile("first"));
    let provider = provider(&[("AWS_SHARED_CREDENTIALS_FILE", &path)]);
    for (text, expected) in [(String::new(), "first"), (profile("second"), "second")] {
        std::fs::write(&path, text).expect("written");
        skip_refresh_interval().await;
        assert_eq!(provider.credentials(REGION).await.expect("a key").key_id, expected);
    }
}

#[tokio::test]
async fn instance_role_is_retried_and_cached() {
    let texts = [(503, ""), (200, "hush"), (200, "role\n")];
    let mut responses = texts.map(|(status, text)| (status, text.to_owned())).to_vec();
    responses.push(issued("instance", 60));
    let (url, requests) = serve(responses).await;
    let provider = provider(&[(METADATA, &url)]);
    assert_key(&provider, "instance").await;
    skip_refresh_interval().await;
    assert_key(&provider, "instance").await;
    let requests: Vec<_> = requests.try_iter().collect();
    let [_, token, _, key] = &requests[..] else { panic!("{requests:?}") };
    assert!(token.starts_with("PUT /latest/api/token "), "{token}");
    assert!(key.starts_with("GET /latest/meta-data/iam/security-credentials/role "), "{key}");
    assert!(key.contains("x-aws-ec2-metadata-token: hush\r"), "{key}");
}

#[tokio::test]
async fn container_role_is_renewed_early_and_survives_failures_until_it_expires() {
    let failure = || (403, "hush".to_owned());
    let responses = vec![issued("first", 4), failure(), issued("expired", -1), failure()];
    let (url, requests) = serve(responses).await;
    let (_file, path) = file("hush\n");
    let provider = provider(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &path),
    ]);
    for key_id in ["first", "first", "expired"] {
        skip_refresh_interval().await;
        assert_key(&provider, key_id).await;
        assert!(requests.try_recv().expect("a request").contains("authorization: hush\r"));
    }
    let error = provider.credentials(REGION).await.expect_err("the key has expired").to_string();
    assert!(error.ends_with("the container agent: status 403 (Forbidden)"), "{error}");
}

#[tokio::test]
async fn web_identity_is_exchanged_and_never_quoted() {
    let denied = "<Error><Code>AccessDenied</Code><Message>Bad hush</Message></Error>";
    let granted = "<Credentials><SessionToken>hush-session</SessionToken>\
        <SecretAccessKey>hush-key</SecretAccessKey><Expiration>2999-01-01T00:00:00Z</Expiration>\
        <AccessKeyId>web</AccessKeyId></Credentials>";
    let (url, requests) = serve(vec![(403, denied.to_owned()), (200, granted.to_owned())]).await;
    let (_file, path) = file("hush");
    let provider = provider(&[
        ("AWS_ENDPOINT_URL_STS", &url),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", &path),
        ("AWS_ROLE_ARN", "arn:role/a+b"),
    ]);
    let error = provider.credentials(REGION).await.expect_err("denied");
    assert!(error.is_access_denied() && !format!("{error} {error:?}").contains("hush"), "{error}");
    assert!(error.to_string().ends_with("(AccessDenied): Bad [hidden]"), "{error}");
    assert_key(&provider, "web").await;
    let request = requests.try_recv().expect("a request");
    let form = "\nAction=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=arn%3Arole%2Fa%2Bb\
        &DurationSeconds=3600&RoleSessionName=WebIdentitySession&WebIdentityToken=hush";
    assert!(request.starts_with("POST / ") && request.ends_with(form), "{request}");
}

#[tokio::test]
async fn valid_credentials_do_not_wait_for_a_renewal() {
    let (url, requests) = serve(vec![issued("first", 4), issued("second", 60)]).await;
    let provider = provider(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "hush"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ]);
    assert_key(&provider, "first").await;
    assert!(requests.try_recv().expect("a request").contains("authorization: hush\r"));
    skip_refresh_interval().await;
    tokio::join!(biased; assert_key(&provider, "second"), assert_key(&provider, "first"));
}
