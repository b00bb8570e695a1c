//! `ottla sql`, which runs statements from a prompt, a file or the command line against any
//! ksqlDB-compatible server.
//!
//! # Layout
//! - `arguments`: command-line parsing
//! - `shell`: the interactive prompt and its built-in commands
//! - `completion`: tab completion
//! - `session`: sending statements to the server
//! - `client`: HTTP requests and streaming responses
//! - `entities`: formatting response entities
//! - `table`: fitting tables to the terminal
//! - `output`: output formats for rows
mod arguments;
mod client;
mod completion;
mod entities;
mod output;
mod progress;
mod session;
mod shell;
mod table;

use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};

pub use arguments::OPTIONS;
use arguments::{Arguments, InputSource};
use session::Session;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    let arguments = match Arguments::parse(arguments) {
        Ok(arguments) => arguments,
        Err(stop) => return finish(Err(stop)),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return finish(Err(EarlyExit::error(format_args!("error: {error}")))),
    };
    let mut session = Session::new(&arguments);
    let text = match &arguments.source {
        InputSource::Prompt => return shell::run(&runtime, session),
        InputSource::Text(text) => text.clone(),
        InputSource::File(path) => match ottla_tool_options::files::text(path) {
            Ok(text) => text,
            Err(error) => return finish(Err(EarlyExit::error(format_args!("error: {error}")))),
        },
    };
    match runtime.block_on(session.run(&text, false)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(1)
        }
    }
}
