//! JSON Lines, in which each line is an object. The lines are loaded unchanged. Performs no I/O.

use ottla_java::json::Json;
use ottla_rows::csv_reader::RECORD_BYTES_MAX;

use super::Row;
use super::error::{FileError, FileResult, quoted};

const HINT: &str = "each line must be one JSON object; `jq -c '.[]'` converts an array, and `jq -c .` \
                    indented objects";

/// Returns a row for each line that is not blank. `key` names the field that holds the key.
pub(super) fn rows<'a>(
    text: impl Iterator<Item = FileResult<String>> + 'a,
    key: Option<&'a str>,
) -> impl Iterator<Item = FileResult<Row>> + 'a {
    let mut lines = Lines { number: 1, pending: String::new(), follows_return: false };
    text.chain([Ok("\n".to_owned())]).flat_map(move |piece| match piece {
        Ok(piece) => lines.read(&piece, key),
        Err(error) => vec![Err(error)],
    })
}

/// Splits text at each kind of line break.
struct Lines {
    number: u64,
    /// The incomplete line.
    pending: String,
    /// Whether the previous character was a carriage return, whose line feed ends no other line.
    follows_return: bool,
}

impl Lines {
    fn read(&mut self, piece: &str, key: Option<&str>) -> Vec<FileResult<Row>> {
        let mut rows = Vec::new();
        for part in piece.split_inclusive(['\r', '\n']) {
            if std::mem::replace(&mut self.follows_return, part.ends_with('\r')) && part == "\n" {
                continue;
            }
            self.pending += part;
            if self.pending.len() > RECORD_BYTES_MAX {
                let error = FileError::at(self.number, "the line is larger than 8 MiB");
                rows.push(Err(error.hint(HINT)));
                break;
            }
            if part.ends_with(['\r', '\n']) {
                // Concatenated files have a byte order mark at the start of each.
                let text = self.pending.trim_start_matches('\u{feff}').trim();
                rows.extend((!text.is_empty()).then(|| row(self.number, text, key)));
                self.pending.clear();
                self.number += 1;
            }
        }
        rows
    }
}

fn row(line: u64, text: &str, key: Option<&str>) -> FileResult<Row> {
    if !text.starts_with('{') {
        return Err(
            FileError::at(line, format!("{} is not a JSON object", quoted(text))).hint(HINT)
        );
    }
    let object = Json::parse_exact(text)
        .map_err(|reason| FileError::at(line, format!("invalid JSON: {reason}")).hint(HINT))?;
    let key = key.map(|name| match object.get(name) {
        None | Some(Json::Null) => {
            Err(FileError::at(line, format!("the key field {name} is missing or null"))
                .hint("--key names a top-level field, and is case-sensitive"))
        }
        Some(Json::String(text)) => Ok(text.clone()),
        Some(other) => Ok(format!("{other:#}")),
    });
    Ok(Row { line, key: key.transpose()?, value: text.to_owned() })
}
