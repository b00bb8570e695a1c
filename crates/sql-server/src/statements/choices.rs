//! Asks the cluster for the facts that a new ksqlDB query depends on: how the keys of a join's sources
//! are partitioned, and whether transactions are allowed.
//!
//! A statement does not fail if the cluster gives no answer. Its join is then repartitioned, and its
//! query reports denied transactions.

use std::collections::BTreeSet;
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
/// A sample shows the default partitioner if another one would agree with it less often than this.
const CONCLUSIVE_ODDS: i64 = 1000;
/// A denial arrives at once, whereas the first transaction coordinator can take long to start.
const DENIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if a sample shows that each source's keys are in the partitions to which a query
/// would write them. A producer may have another partitioner or serialize keys differently, so a
/// topic with too few keys proves nothing, unless a query writes it.
pub(crate) async fn have_default_placement(
    server: &Server,
    engine: &Engine,
    sources: &[impl AsRef<Source>],
) -> bool {
    let mut samples: Vec<_> =
        sources.iter().filter_map(|source| KeySample::new(engine, source.as_ref())).collect();
    if samples.is_empty() {
        return true;
    }
    let topics: Vec<_> = samples.iter().map(|sample| &*sample.source.format.topic).collect();
    let client = server.config.client.clone();
    let config = ConsumerConfig { client, ..ConsumerConfig::new("", None) };
    let mut positions = Offsets::new();
    let read = read_tails(&server.admin, &config, &topics, &mut positions, |record, key, count| {
        for sample in samples.iter_mut().filter(|each| each.source.format.topic == *record.topic) {
            sample.add(key, record.partition, count);
        }
    });
    let outcome = tokio::time::timeout(SAMPLE_TIMEOUT, read).await;
    if !matches!(outcome, Ok(Ok(()))) {
        tracing::warn!(?topics, ?outcome, "cannot sample all keys of a new join");
    }
    samples.iter().all(KeySample::has_default_placement)
}

/// The evidence about the partitioner of a source's producers.
struct KeySample<'s> {
    source: &'s Source,
    codec: CodecRef,
    /// Distinct keys that are in their default partitions.
    placed: BTreeSet<Bytes>,
    /// The odds against another partitioner putting all of these keys there.
    odds: i64,
    has_misplaced_key: bool,
}

impl<'s> KeySample<'s> {
    /// Returns `None` if the keys cannot be read without the schema registry.
    fn new(engine: &Engine, source: &'s Source) -> Option<Self> {
        let format = &source.format;
        let columns: Vec<_> =
            source.key().map(|key| (key.name.clone(), key.kind.clone())).collect();
        let layout =
            Layout { columns: &columns, is_unwrapped: format.is_key_unwrapped, subject: "" };
        let codec = codec(&format.key, &layout, &engine.schemas).ok()?;
        Some(Self { source, codec, placed: BTreeSet::new(), odds: 1, has_misplaced_key: false })
    }

    fn add(&mut self, key: &Bytes, partition: i32, partition_count: i32) {
        // The query skips a record whose key it cannot read.
        let Ok(key) = self.codec.read(key).and_then(|key| self.codec.write(&key)) else { return };
        if partition_for_key(&key, partition_count) != partition {
            self.has_misplaced_key = true;
        } else if self.odds < CONCLUSIVE_ODDS && self.placed.insert(key) {
            self.odds *= i64::from(partition_count);
        }
    }

    fn has_default_placement(&self) -> bool {
        !self.has_misplaced_key && (self.source.query.is_some() || self.odds >= CONCLUSIVE_ODDS)
    }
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
