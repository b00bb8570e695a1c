//! The syntax of `krb5.conf`: sections that contain relations (`name = value`) and nested groups
//! (`name = { … }`), and the `include` and `includedir` directives.

use std::rc::Rc;

use super::ConfigError;

/// Maximum depth of includes. The limit ends include cycles.
const INCLUDE_DEPTH_MAX: usize = 5;

/// Maximum number of groups around a relation. Each relation stores its whole path.
const GROUP_DEPTH_MAX: usize = 16;

/// The target of an `include` or `includedir` directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Include<'a> {
    File(&'a str),
    Directory(&'a str),
}

/// A function that returns the contents of the files that a directive names.
pub type ReadInclude<'a> = &'a dyn Fn(Include<'_>) -> Result<Vec<String>, String>;

/// All relations in file order, each with the names of its section and groups.
#[derive(Default)]
pub(super) struct Profile(Vec<(Vec<Rc<str>>, String)>);

impl Profile {
    pub(super) fn parse(files: &[String], read: ReadInclude<'_>) -> Result<Self, ConfigError> {
        let mut profile = Self::default();
        files.iter().try_for_each(|text| profile.add_file(text, read, 0))?;
        Ok(profile)
    }

    /// Returns the path and the value of each relation.
    pub(super) fn relations(&self) -> impl Iterator<Item = (Vec<&str>, &str)> {
        self.0.iter().map(|(path, value)| (path.iter().map(|name| &**name).collect(), &**value))
    }

    /// Returns the first value of a relation in `[libdefaults]`.
    pub(super) fn default_value(&self, name: &str) -> Option<&str> {
        self.relations().find(|(path, _)| *path == ["libdefaults", name]).map(|(_, value)| value)
    }

    fn add_file(
        &mut self,
        text: &str,
        read: ReadInclude<'_>,
        depth: usize,
    ) -> Result<(), ConfigError> {
        let mut path: Vec<Rc<str>> = Vec::new();
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).enumerate();
        let mut lines =
            lines.filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', ';'])).peekable();
        while let Some((index, line)) = lines.next() {
            let syntax = |reason| ConfigError::Syntax { line: index + 1, reason };
            if let Some(include) = directive(line) {
                self.add_include(include, read, depth)?;
            } else if let Some(header) = line.strip_prefix('[') {
                let (section, _) = header.split_once(']').ok_or_else(|| syntax("expected ]"))?;
                path = vec![section.trim().into()];
            } else if path.is_empty() {
                // MIT Kerberos ignores the text before the first section.
            } else if line.starts_with('}') {
                if path.len() == 1 {
                    return Err(syntax("this } has no matching {"));
                }
                path.pop();
            } else {
                let (name, value) =
                    line.split_once('=').ok_or_else(|| syntax("expected NAME = VALUE"))?;
                let value = value.trim();
                path.push(name.trim().trim_end_matches('*').into());
                let opens_group = value == "{"
                    || value.is_empty() && lines.next_if(|(_, next)| *next == "{").is_some();
                if !opens_group {
                    self.0.push((path.clone(), value.trim_matches('"').to_owned()));
                    path.pop();
                } else if path.len() > GROUP_DEPTH_MAX {
                    return Err(syntax("groups are nested too deeply"));
                }
            }
        }
        Ok(())
    }

    fn add_include(
        &mut self,
        include: Include<'_>,
        read: ReadInclude<'_>,
        depth: usize,
    ) -> Result<(), ConfigError> {
        let (Include::File(path) | Include::Directory(path)) = include;
        let failed = |reason| ConfigError::Include { path: path.to_owned(), reason };
        if depth == INCLUDE_DEPTH_MAX {
            return Err(failed("includes are nested too deeply".to_owned()));
        }
        for text in read(include).map_err(failed)? {
            self.add_file(&text, read, depth + 1).map_err(|error| failed(error.to_string()))?;
        }
        Ok(())
    }
}

fn directive(line: &str) -> Option<Include<'_>> {
    let (word, path) = line.split_once(char::is_whitespace)?;
    match word {
        "include" => Some(Include::File(path.trim())),
        "includedir" => Some(Include::Directory(path.trim())),
        _ => None,
    }
}
