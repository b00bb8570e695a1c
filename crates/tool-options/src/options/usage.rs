//! Formats usage and help as argparse4j does: 75 columns wide, with justified text.
//!
//! An `ottla` subcommand shows its own name in the usage line and does not justify text.

use super::arguments::{Action, Argument, Command};
use super::breaks::pieces;
use crate::mode::{self, Mode};

const WIDTH: usize = 75;
/// Column at which a flag's description starts.
const HELP_COLUMN: usize = 25;
/// If the program name is longer than this, the arguments start on a new line.
const PROGRAM_WIDTH_MAX: usize = 30;

/// Returns the usage line of a command. `parents` holds its parent commands.
pub(super) fn usage(parents: &[&Command], command: &Command) -> String {
    let program = match command.mode {
        Mode::Ottla => mode::command(),
        _ => parents.first().copied().unwrap_or(command).name.to_owned(),
    };
    let mut text = format!("usage: {program}");
    let indent = if text.len() > PROGRAM_WIDTH_MAX {
        text.push_str("\n      ");
        6
    } else {
        text.len()
    };
    let mut parts: Vec<String> = Vec::new();
    for (depth, parent) in parents.iter().enumerate() {
        if depth > 0 {
            parts.push(parent.name.to_owned());
        }
        let required = parent.arguments.iter().filter(|known| known.is_required);
        parts.extend(required.filter(|known| known.group.is_none()).map(short));
        parts.extend(groups(parent, true));
    }
    if !parents.is_empty() {
        parts.push(command.name.to_owned());
    }
    parts.extend(command.arguments.iter().filter(|known| known.group.is_none()).map(short));
    parts.extend(groups(command, false));
    if !command.subcommands.is_empty() {
        parts.push(choice(command));
        parts.push("...".to_owned());
    }
    // After a long program name argparse4j counts the line break as a column.
    let mut width = indent + usize::from(text.contains('\n'));
    for (index, part) in parts.iter().enumerate() {
        if index > 0 && width + part.len() + 1 > WIDTH {
            text.push('\n');
            text.push_str(&" ".repeat(indent));
            width = indent;
        }
        text.push(' ');
        text.push_str(part);
        width += 1 + part.len();
    }
    text.push('\n');
    text
}

/// Returns the full help: usage line, description and arguments.
pub(super) fn help(parents: &[&Command], command: &Command) -> String {
    let mut text = usage(parents, command);
    if !command.description.is_empty() {
        text.push_str(&format!("\n{}\n", wrap(&command.description, 0, 0, command.mode)));
    }
    if command.subcommands_title.is_none() {
        text.push_str(&subcommands(command, "positional arguments"));
    }
    text.push_str("\noptional arguments:\n");
    let apart = |argument: &&Argument| {
        argument.section.is_some()
            || argument.group.is_some_and(|index| !command.groups[index].description.is_empty())
    };
    for argument in command.arguments.iter().filter(|argument| !apart(argument)) {
        text.push_str(&argument_help(command, argument));
    }
    for (index, group) in command.groups.iter().enumerate() {
        if group.description.is_empty() {
            continue;
        }
        text.push_str(&format!("\n  {}\n\n", wrap(group.description, 2, 2, command.mode)));
        for argument in command.arguments.iter().filter(|argument| argument.group == Some(index)) {
            text.push_str(&argument_help(command, argument));
        }
    }
    for (index, (title, description)) in command.sections.iter().enumerate() {
        text.push_str(&format!("\n{title}:\n"));
        if !description.is_empty() {
            text.push_str(&format!("  {}\n\n", wrap(description, 2, 2, command.mode)));
        }
        for argument in command.arguments.iter().filter(|argument| argument.section == Some(index))
        {
            text.push_str(&argument_help(command, argument));
        }
    }
    if let Some((title, _)) = command.subcommands_title {
        text.push_str(&subcommands(command, title));
    }
    text
}

fn subcommands(command: &Command, title: &str) -> String {
    if command.subcommands.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{title}:\n{}", entry(&choice(command), "", command.mode));
    for subcommand in &command.subcommands {
        text.push_str(&entry(&format!("  {}", subcommand.name), &subcommand.help, command.mode));
    }
    text
}

fn argument_help(command: &Command, argument: &Argument) -> String {
    let value = value(argument);
    let titles: Vec<String> = argument
        .flags
        .iter()
        .map(|flag| if value.is_empty() { (*flag).to_owned() } else { format!("{flag} {value}") })
        .collect();
    let help = match &argument.default {
        Some(default) if command.shows_defaults => {
            format!("{} (default: {default})", argument.help).trim_start().to_owned()
        }
        _ => argument.help.clone(),
    };
    entry(&titles.join(", "), &help, command.mode)
}

fn entry(title: &str, help: &str, mode: Mode) -> String {
    if help.is_empty() {
        return format!("  {title}\n");
    }
    let lead = if title.len() <= HELP_COLUMN - 4 {
        " ".repeat(HELP_COLUMN - 2 - title.len())
    } else {
        format!("\n{}", " ".repeat(HELP_COLUMN))
    };
    format!("  {title}{lead}{}\n", wrap(help, HELP_COLUMN, HELP_COLUMN, mode))
}

fn groups(command: &Command, only_required: bool) -> Vec<String> {
    let mut parts = Vec::new();
    for (index, group) in command.groups.iter().enumerate() {
        if only_required && !group.is_required {
            continue;
        }
        let members: Vec<&Argument> =
            command.arguments.iter().filter(|argument| argument.group == Some(index)).collect();
        let (open, close) = if group.is_required { ("(", ")") } else { ("[", "]") };
        let last = members.len() - 1;
        for (nth, member) in members.iter().enumerate() {
            let lead = if nth == 0 { open } else { "" };
            let tail = if nth == last { close } else { "" };
            parts.push(format!("{lead}{}{tail}", bare(member)));
            if nth != last {
                parts.push("|".to_owned());
            }
        }
    }
    parts
}

fn short(argument: &Argument) -> String {
    let bare = bare(argument);
    if argument.is_required { bare } else { format!("[{bare}]") }
}

fn bare(argument: &Argument) -> String {
    let value = value(argument);
    format!("{} {value}", argument.flags[0]).trim_end().to_owned()
}

fn value(argument: &Argument) -> String {
    if !argument.takes_value() {
        return String::new();
    }
    let name = match argument.placeholder {
        Some(placeholder) => placeholder.to_owned(),
        None => argument.name().replace('-', "_").to_uppercase(),
    };
    if argument.action == Action::StoreMany { format!("{name} [{name} ...]") } else { name }
}

fn choice(command: &Command) -> String {
    if let Some((_, placeholder)) = command.subcommands_title {
        return placeholder.to_owned();
    }
    let names: Vec<&str> = command.subcommands.iter().map(|command| command.name).collect();
    format!("{{{}}}", names.join(","))
}

/// Wraps `text` into lines. argparse4j justifies every line of a paragraph except the last.
pub(super) fn wrap(text: &str, offset: usize, indent: usize, mode: Mode) -> String {
    let goal = if mode == Mode::Ottla { 0 } else { WIDTH };
    let indent = " ".repeat(indent);
    let mut wrapped = String::new();
    let mut line = String::new();
    let mut width = offset;
    for piece in pieces(text) {
        if width + piece.chars().count() > WIDTH {
            wrapped.push_str(&justify(&line, goal, width));
            wrapped.push('\n');
            wrapped.push_str(&indent);
            line.clear();
            width = indent.len();
        }
        width += piece.chars().count();
        line.push_str(piece);
        if piece.ends_with('\n') {
            wrapped.push_str(&line);
            wrapped.push_str(&indent);
            line.clear();
            width = indent.len();
        }
    }
    wrapped.push_str(&line);
    wrapped
}

/// Widens the gaps between words until the line ends at column `goal`. Leftover spaces go to the
/// middle gaps.
fn justify(line: &str, goal: usize, width: usize) -> String {
    let trimmed = line.trim_matches(' ');
    let width = width - (line.chars().count() - trimmed.chars().count());
    let gaps = trimmed.split(' ').filter(|word| !word.is_empty()).count().saturating_sub(1);
    if gaps == 0 {
        return trimmed.to_owned();
    }
    let missing = goal.saturating_sub(width);
    let each = missing / gaps;
    let left = missing % gaps;
    let from = (gaps - left).div_ceil(2);
    let mut justified = String::new();
    let mut gap = 0;
    let mut in_gap = false;
    for character in trimmed.chars() {
        if character == ' ' && !in_gap {
            let more = usize::from((from..from + left).contains(&gap));
            justified.push_str(&" ".repeat(each + more));
            gap += 1;
        }
        in_gap = character == ' ';
        justified.push(character);
    }
    justified
}
