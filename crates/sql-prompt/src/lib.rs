//! `ottla sql`, which runs statements from a prompt, a file or the command line against any
//! ksqlDB-compatible server.
//!
//! # Layout
//! - `arguments`: command-line parsing
//! - `shell`: the interactive prompt and its built-in commands
//! - `completion`: tab completion
//! - `script`: splitting a script into statements, and locating their errors
//! - `session`: sending statements to the server
//! - `client`: HTTP requests and streaming responses
//! - `query`: printing a query's result as it arrives
//! - `headings`: column headings for a terminal
//! - `warnings`: a query's notices and processing errors
//! - `output`: what goes to standard output and to standard error
//! - `error`: the reasons why a statement fails
mod arguments;
mod client;
mod completion;
mod error;
mod headings;
mod output;
mod query;
mod script;
mod session;
mod shell;
mod warnings;

use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};

pub use arguments::OPTIONS;
use arguments::{Arguments, InputSource};
use script::Script;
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
    let script = match &arguments.source {
        InputSource::Prompt => return shell::run(&runtime, session),
        InputSource::Text(text) => Script::new(text, None),
        InputSource::File(path) => match ottla_tool_options::files::text(path) {
            Ok(text) => Script::new(&text, Some(path)),
            Err(error) => return finish(Err(EarlyExit::error(format_args!("error: {error}")))),
        },
    };
    match runtime.block_on(session.run(&script)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::report(error);
            ExitCode::from(1)
        }
    }
}
