//! A Streams application that computes a scenario's outputs.

use std::time::Duration;

use ottla_streams::{
    AutoOffsetReset, BufferConfig, Consumed, KStream, KTable, KafkaStreams, Materialized, Result,
    SessionWindows, State, StreamsBuilder, StreamsConfig, Suppressed, TimeWindows,
};
use tokio::sync::watch;

use super::application::Settings;
use crate::model::{GRACE_MS, INITIAL_THRESHOLD, SESSION_GAP_MS, WINDOW_MS};
use crate::scenario::Output;
use crate::topics::{BALANCES, EVENTS, NAMES, parse_event};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
const WINDOW: Duration = Duration::from_millis(WINDOW_MS as u64);
const SESSION_GAP: Duration = Duration::from_millis(SESSION_GAP_MS as u64);
const GRACE: Duration = Duration::from_millis(GRACE_MS as u64);

/// Runs the application. `outputs` contains the names of the variants of [`Output`] to compute.
pub async fn run(
    settings: &Settings,
    outputs: &str,
    is_stopping: &mut watch::Receiver<bool>,
) -> Result<()> {
    let config = StreamsConfig::new(settings.clone());
    let builder = StreamsBuilder::new(&config);
    add_outputs(&builder, |output| outputs.contains(&format!("{output:?}")))?;
    let streams = KafkaStreams::new(&builder.build()?, config)?;
    streams.start()?;
    let outcome = tokio::select! {
        ended = streams.wait_for(State::NotRunning) => ended,
        _ = is_stopping.changed() => Ok(()),
    };
    streams.close(CLOSE_TIMEOUT).await;
    outcome
}

fn add_outputs(builder: &StreamsBuilder, has: impl Fn(Output) -> bool) -> Result<()> {
    let field = |event: &str, index: usize| parse_event(event).expect("an event")[index].to_owned();
    let concatenate = |list: &str, more: &str| format!("{list},{more}");
    // A table always starts at its earliest offset.
    let table = |topic| -> KTable<String, String> {
        let offset_reset_policy = Some(AutoOffsetReset::Earliest);
        let consumed = Consumed { offset_reset_policy, ..Consumed::default() };
        builder.table_with(topic, consumed, Materialized::default())
    };
    let events: KStream<String, String> = builder.stream(EVENTS);
    let items = events.map_values(move |event| field(event, 1));
    let windows = TimeWindows::of_size_and_grace(WINDOW, GRACE)?;
    if has(Output::Copied) {
        items.to(&Output::Copied.name());
    }
    if has(Output::Regrouped) {
        let regrouped = events.map(move |_, event| (field(event, 2), field(event, 1)));
        regrouped.group_by_key().reduce(concatenate).to_stream().to(&Output::Regrouped.name());
    }
    if has(Output::Windowed) {
        let windowed = items.group_by_key().windowed_by(windows).reduce(concatenate);
        windowed.to_stream().to(&Output::Windowed.name());
    }
    if has(Output::Closed) {
        let windowed = items.group_by_key().windowed_by(windows).reduce(concatenate);
        let closed = windowed.suppress(Suppressed::until_window_closes(BufferConfig::unbounded())?);
        closed.to_stream().to(&Output::Closed.name());
    }
    if has(Output::Sessions) {
        let sessions = SessionWindows::of_inactivity_gap_and_grace(SESSION_GAP, GRACE)?;
        let sessions = items.group_by_key().windowed_by(sessions).reduce(concatenate);
        sessions.to_stream().to(&Output::Sessions.name());
    }
    if has(Output::Joined) {
        let join = |item: &str, name: Option<&str>| format!("{item}:{}", name.unwrap_or("none"));
        items.left_join_table(&table(NAMES), join).to(&Output::Joined.name());
    }
    if has(Output::Filtered) {
        let filtered = table(BALANCES)
            .filter(|_, amount| amount.parse().is_ok_and(|amount: i64| amount > INITIAL_THRESHOLD));
        filtered.to_stream().to(&Output::Filtered.name());
    }
    Ok(())
}
