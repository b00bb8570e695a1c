//! The text of the file to load, which can be read any number of times.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, Encoding};
use ottla_tool_options::progress::ProgressLine;

use super::cli::FileFormat;
use super::error::{FileError, FileResult};

const PIECE_BYTES: u64 = 64 << 10;
/// Smaller files are read too quickly to show the progress.
const PROGRESS_BYTES_MIN: u64 = 4 << 20;

/// The first bytes of files that are often mistaken for text, their formats, and the remedies.
const SIGNATURES: [(&[u8], &str, &str); 4] = [
    (b"PK\x03\x04", "a workbook or a ZIP archive", "save it as CSV, or extract it"),
    (b"\xd0\xcf\x11\xe0", "a workbook", "save it as CSV"),
    (b"\x1f\x8b", "compressed with gzip", "run `gunzip -c FILE | ottla load - --topic TOPIC`"),
    (b"PAR1", "in the Parquet format", "convert it to CSV or JSON Lines"),
];

pub(super) struct Input {
    file: File,
    /// The size when the file was opened. Text that is appended later is not loaded.
    size: u64,
    encoding: &'static Encoding,
}

impl Input {
    /// Opens a file. Standard input and pipes are copied to a temporary file.
    pub(super) fn open(path: &str, encoding: &'static Encoding) -> FileResult<Self> {
        let file = if path == "-" { copy(&mut io::stdin().lock())? } else { open_seekable(path)? };
        let input = Self { size: file.metadata()?.len(), file, encoding };
        let start = input.read_piece(0)?;
        if let Some((_, format, hint)) = SIGNATURES.iter().find(|row| start.starts_with(row.0)) {
            return Err(FileError::new(format!("the file is {format}")).hint(*hint));
        }
        Ok(input)
    }

    /// Derives the format from the file's extension, or else from its first character.
    pub(super) fn guess_format(&self, path: &str) -> FileResult<FileFormat> {
        let extension = Path::new(path).extension().unwrap_or_default().to_ascii_lowercase();
        let start = self.text("").next().transpose()?.unwrap_or_default();
        let start = start.trim_start();
        let is_array =
            start.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('{'));
        let is_json = ["json", "jsonl", "ndjson"].iter().any(|known| extension == *known)
            || start.starts_with('{')
            || is_array;
        Ok(if is_json { FileFormat::JsonLines } else { FileFormat::Csv })
    }

    /// Returns the text in pieces. A terminal shows the progress, unless `activity` is empty.
    pub(super) fn text(&self, activity: &'static str) -> Text<'_> {
        let shows_progress =
            !activity.is_empty() && self.size >= PROGRESS_BYTES_MIN && ProgressLine::is_available();
        Text {
            input: self,
            decoder: Some(self.encoding.new_decoder()),
            position: 0,
            line: 1,
            activity,
            progress: shows_progress.then(ProgressLine::default),
        }
    }

    fn read_piece(&self, position: u64) -> FileResult<Vec<u8>> {
        let length = PIECE_BYTES.min(self.size - position);
        let mut file = &self.file;
        file.seek(SeekFrom::Start(position))?;
        let mut piece = Vec::new();
        if file.take(length).read_to_end(&mut piece)? as u64 != length {
            return Err(FileError::new("the file became shorter while it was read"));
        }
        Ok(piece)
    }
}

fn open_seekable(path: &str) -> FileResult<File> {
    let mut file = File::open(path)?;
    if file.metadata()?.is_file() { Ok(file) } else { copy(&mut file) }
}

fn copy(source: &mut dyn io::Read) -> FileResult<File> {
    let mut copy = || {
        let mut file = tempfile::tempfile()?;
        io::copy(source, &mut file).map(|_| file)
    };
    copy().map_err(|error| FileError::new(format!("cannot copy it to a temporary file: {error}")))
}

/// One pass over a file's text. It ends after the first error.
pub(super) struct Text<'a> {
    input: &'a Input,
    /// Follows a byte order mark, if there is one. `None` at the end.
    decoder: Option<Decoder>,
    position: u64,
    line: u64,
    activity: &'static str,
    progress: Option<ProgressLine>,
}

impl Iterator for Text<'_> {
    type Item = FileResult<String>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut decoder = self.decoder.take()?;
        let piece = self.decode_piece(&mut decoder);
        if piece.is_ok() && self.position < self.input.size {
            self.decoder = Some(decoder);
        }
        Some(piece)
    }
}

impl Text<'_> {
    fn decode_piece(&mut self, decoder: &mut Decoder) -> FileResult<String> {
        let bytes = self.input.read_piece(self.position)?;
        let is_first = self.position == 0;
        self.advance(bytes.len() as u64);
        let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.expect("a piece is small"));
        let is_last = self.position == self.input.size;
        let (result, _) = decoder.decode_to_string_without_replacement(&bytes, &mut text, is_last);
        self.line += text.matches('\n').count() as u64;
        if is_first && text.chars().take(2).any(|character| character == '\0') {
            return Err(FileError::new("the file starts with a NUL character")
                .hint("if it is UTF-16, pass --encoding utf-16le or --encoding utf-16be"));
        }
        if result != DecoderResult::InputEmpty {
            let message = format!("the text is not {}", decoder.encoding().name());
            return Err(FileError::at(self.line, message).hint(
                "name the file's encoding, as in --encoding windows-1252 for Excel in Western Europe \
                 and the Americas",
            ));
        }
        Ok(text)
    }

    fn advance(&mut self, length: u64) {
        let percent = |position: u64| position * 100 / self.input.size.max(1);
        let before = percent(self.position);
        self.position += length;
        let after = percent(self.position);
        if let Some(progress) = self.progress.as_mut().filter(|_| after > before) {
            progress.show(&format!("{}: {after}%", self.activity));
        }
    }
}
