//! Asks the cluster for the facts that a new ksqlDB query depends on: how the keys of a join's sources
//! are partitioned, and whether transactions are allowed.
//!
//! A statement does not fail if the cluster gives no answer. Its query reports both problems too.

use std::time::Duration;

use bytes::Bytes;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{ConsumerConfig, ErrorCode};
use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::engine::StatementPlan;
use ottla_sql::formats::codec::{CodecRef, Layout, codec};
use ottla_sql::parser::syntax::Parsed;

use crate::error::ApiError;
use crate::persistent::{WITHOUT_TRANSACTIONS, read_tails};
use crate::server::Server;
use crate::views::offsets::Offsets;

/// Limits the wait for an unavailable partition or an open transaction.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// A denial arrives at once, whereas the first transaction coordinator can take long to start.
const DENIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if one of the sources' latest keys is not in the partition to which a query would
/// write it, because its producer has another partitioner or serializes keys differently.
pub(crate) async fn has_misplaced_key(
    server: &Server,
    engine: &Engine,
    sources: &[impl AsRef<Source>],
) -> bool {
    if sources.is_empty() {
        return false;
    }
    let codecs: Vec<_> =
        sources.iter().filter_map(|source| key_codec(engine, source.as_ref())).collect();
    let topics: Vec<_> = codecs.iter().map(|(topic, _)| *topic).collect();
    let client = server.config.client.clone();
    let config = ConsumerConfig { client, ..ConsumerConfig::new("", None) };
    let mut positions = Offsets::new();
    let mut is_found = false;
    let sample =
        read_tails(&server.admin, &config, &topics, &mut positions, |record, key, count| {
            for (_, codec) in codecs.iter().filter(|(topic, _)| **topic == *record.topic) {
                // The query skips a record whose key it cannot read.
                is_found |= rewrite(codec, key)
                    .is_some_and(|key| partition_for_key(&key, count) != record.partition);
            }
        });
    let outcome = tokio::time::timeout(SAMPLE_TIMEOUT, sample).await;
    if !matches!(outcome, Ok(Ok(()))) {
        tracing::warn!(?topics, ?outcome, "cannot sample all keys of a new join");
    }
    is_found
}

/// Returns a source's topic and the codec for its keys, which does not use the schema registry.
fn key_codec<'s>(engine: &Engine, source: &'s Source) -> Option<(&'s str, CodecRef)> {
    let format = &source.format;
    let columns: Vec<_> = source.key().map(|key| (key.name.clone(), key.kind.clone())).collect();
    let layout = Layout { columns: &columns, is_unwrapped: format.is_key_unwrapped, subject: "" };
    Some((&format.topic, codec(&format.key, &layout, &engine.schemas).ok()?))
}

fn rewrite(codec: &CodecRef, key: &Bytes) -> Option<Bytes> {
    codec.write(&codec.read(key).ok()?).ok()
}

/// Rejects an exactly-once query if the cluster denies its transactional IDs.
pub(super) async fn check_transactions(
    server: &Server,
    plan: &StatementPlan,
    parsed: &Parsed,
) -> Result<(), ApiError> {
    let query = plan.query.as_ref().filter(|query| query.choices.is_exactly_once);
    let Some(application) = query.and_then(|query| query.application_id.as_ref()) else {
        return Ok(());
    };
    if server.config.setting("ksql.access.validator.enable").eq_ignore_ascii_case("off") {
        return Ok(());
    }
    // The real IDs end with a random process ID. The right to write implies the right to describe.
    let ids = [format!("{application}-")];
    let described = server.admin.describe_transactions(&ids);
    let Ok(Ok(described)) = tokio::time::timeout(DENIAL_TIMEOUT, described).await else {
        return Ok(());
    };
    let mut errors = described.into_iter().filter_map(|(_, outcome)| outcome.err());
    if errors.any(|error| error.code == ErrorCode::TransactionalIdAuthorizationFailed) {
        let message =
            format!("The cluster denies the transactions of this query. {WITHOUT_TRANSACTIONS}");
        return Err(ApiError::for_statement(message, &parsed.text));
    }
    Ok(())
}
