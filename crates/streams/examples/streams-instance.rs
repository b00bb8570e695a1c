//! An `ottla-streams` application instance, equivalent to `Instance.java`. It prints its state
//! transitions and shuts down on SIGTERM (Ctrl-C on Windows).
//!
//! - `TOPOLOGY KEY=VALUE...` runs an instance with these settings
//! - `describe TOPOLOGY KEY=VALUE...` prints the topology
//! - `feed TOPIC KEY=VALUE...` writes input to a topic; `feed judged` writes to all input topics of
//!   the `judged` topology

mod instance;

use std::process::ExitCode;
use std::time::Duration;

use instance::feed::{self, Settings};
use instance::topologies;
use ottla_streams::{
    Error, ErrorKind, KafkaStreams, Result, State, StreamsBuilder, StreamsConfig, Topology,
};
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_ansi(false).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words[..] {
        ["feed", "judged", ..] => {
            feed::write_reference_input(&Settings::new(&arguments)).await.map_err(failed)
        }
        ["feed", topic, ..] => {
            feed::write_plain_input(topic, &Settings::new(&arguments)).await.map_err(failed)
        }
        ["describe", name, ..] => {
            topology(name, &config(&arguments)).map(|topology| print!("{}", topology.describe()))
        }
        [name, ..] => run(name, config(&arguments)).await,
        [] => {
            eprintln!("usage: streams-instance TOPOLOGY KEY=VALUE...");
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("failed: {error}");
            ExitCode::FAILURE
        }
    }
}

fn failed(error: impl ToString) -> Error {
    Error::new(ErrorKind::Streams, error.to_string())
}

fn config(arguments: &[String]) -> StreamsConfig {
    StreamsConfig::new(arguments.iter().filter_map(|argument| argument.split_once('=')))
}

fn topology(name: &str, config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    topologies::add(name, &builder, config.application_id())?;
    builder.build()
}

async fn run(name: &str, config: StreamsConfig) -> Result<()> {
    let streams = KafkaStreams::new(&topology(name, &config)?, config)?;
    streams.set_state_listener(|state, _| println!("{state}"))?;
    #[cfg(unix)]
    let mut stop = signal(SignalKind::terminate()).map_err(failed)?;
    #[cfg(windows)]
    let mut stop = tokio::signal::windows::ctrl_c().map_err(failed)?;
    streams.start()?;
    tokio::select! {
        ended = streams.wait_for(State::NotRunning) => ended,
        _ = stop.recv() => {
            streams.close(Duration::from_secs(60)).await;
            Ok(())
        }
    }
}
