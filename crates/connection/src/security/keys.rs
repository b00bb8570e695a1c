//! The TLS and SASL settings that all Kafka clients share.

use ottla_settings::Kind::{Boolean, Class, Double, Int, List, Long, Password, Short, String};
use ottla_settings::Rule::{AnyItems, Between, Fraction, OneOfAnyCase};
use ottla_settings::{Effect, Key};

/// Settings grouped by importance: `HIGH`, `MEDIUM` or `LOW`.
pub type Ranked = &'static [(&'static str, &'static [Key])];

/// The reason why settings that name Java classes have no effect.
pub const CLASSES: Effect = Effect::None("Java classes are not loaded");
const KINIT: Effect = Effect::None("tickets are renewed without running `kinit`");
const TOKENS: Effect = Effect::None("brokers check tokens, clients do not");

/// The setting definitions. They are formatted by hand, because rustfmt would put every argument on
/// a separate line.
#[rustfmt::skip]
pub const KEYS: Ranked = &[
    ("HIGH", &[
        Key::new("sasl.oauthbearer.expected.audience", List, "Accepted token audiences.")
            .or("").rule(AnyItems).effect(TOKENS),
        Key::new("sasl.oauthbearer.expected.issuer", String, "Required token issuer.").effect(TOKENS),
        Key::new("ssl.key.password", Password, "Password of the private key."),
        Key::new("ssl.keystore.certificate.chain", Password, "The client's certificate chain, in PEM format."),
        Key::new("ssl.keystore.key", Password, "The client's private key, in PEM format."),
        Key::new("ssl.keystore.location", String, "File with the client's private key and certificates."),
        Key::new("ssl.keystore.password", Password, "Key store password. Not used with PEM."),
        Key::new("ssl.truststore.certificates", Password, "Trusted certificates for verifying brokers, in PEM format."),
        Key::new("ssl.truststore.location", String, "File with the trusted certificates for verifying brokers."),
        Key::new("ssl.truststore.password", Password, "Trust store password. Not used with PEM."),
    ]),
    ("MEDIUM", &[
        Key::new("sasl.client.callback.handler.class", Class, "Kafka or Amazon MSK class that handles SASL client callbacks."),
        Key::new("sasl.jaas.config", Password, "Login module with its options, as in a JAAS file."),
        Key::new("sasl.kerberos.service.name", String, "First part of the brokers' Kerberos principals, such as `kafka`."),
        Key::new("sasl.login.callback.handler.class", Class, "Kafka or Amazon MSK class that obtains the authentication token."),
        Key::new("sasl.login.class", Class, "Built-in Kafka class that manages the SASL login."),
        Key::new("sasl.mechanism", String, "`PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER`, `GSSAPI` or `AWS_MSK_IAM`.").or("GSSAPI"),
        Key::new("sasl.oauthbearer.allow.unverified.audience", Boolean, "Accepts tokens for any audience.")
            .or("false").effect(TOKENS),
        Key::new("sasl.oauthbearer.allow.unverified.issuer", Boolean, "Accepts tokens from any issuer.")
            .or("false").effect(TOKENS),
        Key::new("sasl.oauthbearer.assertion.algorithm", String, "Signature algorithm for the client's assertions.")
            .or("RS256").rule(OneOfAnyCase(&["ES256", "RS256"])),
        Key::new("sasl.oauthbearer.assertion.claim.aud", String, "Audience of the client's assertions."),
        Key::new("sasl.oauthbearer.assertion.claim.iss", String, "Issuer of the client's assertions."),
        Key::new("sasl.oauthbearer.assertion.claim.jti.include", Boolean, "Adds a unique ID to each assertion.").or("false"),
        Key::new("sasl.oauthbearer.assertion.claim.sub", String, "Subject of the client's assertions."),
        Key::new("sasl.oauthbearer.assertion.file", String, "File with a pre-generated assertion."),
        Key::new("sasl.oauthbearer.assertion.private.key.file", String, "PEM file with the key that signs assertions."),
        Key::new("sasl.oauthbearer.assertion.private.key.passphrase", Password, "Passphrase of the key that signs assertions."),
        Key::new("sasl.oauthbearer.assertion.template.file", String, "JSON file with additional headers and claims for assertions."),
        Key::new("sasl.oauthbearer.client.credentials.client.id", String, "OAuth client ID for token requests."),
        Key::new("sasl.oauthbearer.client.credentials.client.secret", Password, "OAuth client secret for token requests."),
        Key::new("sasl.oauthbearer.jwks.endpoint.url", String, "URL of the issuer's JSON Web Key Set (JWKS).").effect(TOKENS),
        Key::new("sasl.oauthbearer.jwt.retriever.class", Class, "Built-in Kafka class that retrieves tokens.")
            .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"),
        Key::new("sasl.oauthbearer.jwt.validator.class", Class, "Built-in Kafka class that validates tokens.")
            .or("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"),
        Key::new("sasl.oauthbearer.scope", String, "Scope to include in token requests."),
        Key::new("sasl.oauthbearer.token.endpoint.url", String, "URL of the token endpoint, or of a file that contains a token."),
        Key::new("security.protocol", String, "Whether connections use TLS, SASL authentication, both or neither.")
            .or("PLAINTEXT").rule(OneOfAnyCase(&["SASL_SSL", "PLAINTEXT", "SSL", "SASL_PLAINTEXT"])),
        Key::new("ssl.enabled.protocols", List, "Enabled TLS versions.").or("TLSv1.2,TLSv1.3").rule(AnyItems),
        Key::new("ssl.keystore.type", String, "`JKS`, `PKCS12` or `PEM`.").or("JKS"),
        Key::new("ssl.protocol", String, "Highest TLS version.").or("TLSv1.3"),
        Key::new("ssl.provider", String, "Java TLS provider.").effect(CLASSES).idle(&["", "null"]),
        Key::new("ssl.truststore.type", String, "`JKS`, `PKCS12` or `PEM`.").or("JKS"),
    ]),
    ("LOW", &[
        Key::new("java.security.auth.login.config", String, "Path of a JAAS file. Equivalent to the Java system property."),
        Key::new("org.apache.kafka.sasl.oauthbearer.allowed.urls", String, "Allowed token endpoint URLs. Equivalent to the Java system property."),
        Key::new("sasl.kerberos.kinit.cmd", String, "Path of `kinit`.").or("/usr/bin/kinit").effect(KINIT),
        Key::new("sasl.kerberos.min.time.before.relogin", Long, "Minimum time between Kerberos logins, unless the ticket would expire first.")
            .or("60000"),
        Key::new("sasl.kerberos.ticket.renew.jitter", Double, "Random jitter added to the ticket renewal time.")
            .or("0.05"),
        Key::new("sasl.kerberos.ticket.renew.window.factor", Double, "Fraction of a ticket's lifetime after which it is renewed.")
            .or("0.8"),
        Key::new("sasl.login.connect.timeout.ms", Int, "Connection timeout for the token endpoint; 10000 if not set."),
        Key::new("sasl.login.read.timeout.ms", Int, "Read timeout for the token endpoint; 30000 if not set."),
        Key::new("sasl.login.refresh.buffer.seconds", Short, "A token is refreshed at least this long before it expires.")
            .or("300").rule(Between(0, 3600)),
        Key::new("sasl.login.refresh.min.period.seconds", Short, "Minimum time between token refreshes.")
            .or("60").rule(Between(0, 900)),
        Key::new("sasl.login.refresh.window.factor", Double, "Fraction of a token's lifetime after which it is refreshed.")
            .or("0.8").rule(Fraction(0.5, 1.0)),
        Key::new("sasl.login.refresh.window.jitter", Double, "Maximum random jitter added to `sasl.login.refresh.window.factor`.")
            .or("0.05").rule(Fraction(0.0, 0.25)),
        Key::new("sasl.login.retry.backoff.max.ms", Long, "Maximum backoff before retrying a token request.")
            .or("10000"),
        Key::new("sasl.login.retry.backoff.ms", Long, "Initial backoff before retrying a token request.")
            .or("100"),
        Key::new("sasl.oauthbearer.assertion.claim.exp.seconds", Int, "Lifetime of an assertion.")
            .or("300").rule(Between(0, 86_400)),
        Key::new("sasl.oauthbearer.assertion.claim.nbf.seconds", Int, "How long before its issue time an assertion becomes valid.")
            .or("60").rule(Between(0, 3600)),
        Key::new("sasl.oauthbearer.clock.skew.seconds", Int, "Allowed clock skew relative to the token issuer.")
            .or("30").effect(TOKENS),
        Key::new("sasl.oauthbearer.header.urlencode", Boolean, "URL-encodes the client ID and secret, as RFC 6749 requires.")
            .or("false"),
        Key::new("sasl.oauthbearer.jwks.endpoint.refresh.ms", Long, "Interval between JWKS refreshes.")
            .or("3600000").effect(TOKENS),
        Key::new("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Long, "Maximum backoff before retrying a JWKS request.")
            .or("10000").effect(TOKENS),
        Key::new("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Long, "Initial backoff before retrying a JWKS request.")
            .or("100").effect(TOKENS),
        Key::new("sasl.oauthbearer.scope.claim.name", String, "Claim with a token's scopes.")
            .or("scope").effect(TOKENS),
        Key::new("sasl.oauthbearer.sub.claim.name", String, "Claim with the name of a token's principal.")
            .or("sub").effect(TOKENS),
        Key::new("security.providers", String, "Java's security providers.").effect(CLASSES).idle(&["", "null"]),
        Key::new("ssl.cipher.suites", List, "Enabled cipher suites, by their Java names. If empty, all secure suites are enabled.")
            .or("").rule(AnyItems),
        Key::new("ssl.endpoint.identification.algorithm", String, "`https` verifies the broker's host name. An empty value disables verification.")
            .or("https"),
        Key::new("ssl.engine.factory.class", Class, "Built-in Kafka class that creates TLS connections."),
        Key::new("ssl.keymanager.algorithm", String, "Java key manager algorithm.")
            .or("SunX509").effect(CLASSES).idle(&["PKIX"]),
        Key::new("ssl.secure.random.implementation", String, "Java's source of randomness.")
            .effect(CLASSES).idle(&["", "null"]),
        Key::new("ssl.trustmanager.algorithm", String, "Java trust manager algorithm.")
            .or("PKIX").effect(CLASSES).idle(&["SunX509"]),
    ]),
];
