//! Paths in `file:` URLs, as Java programs write them in their settings.

/// Returns the path of a `file:` URL, or `None` for any other text. `file:/path` and `file:///path` are the same.
#[must_use]
pub fn path_of(url: &str) -> Option<&str> {
    let path = url.strip_prefix("file:")?;
    let path = path.strip_prefix("//").unwrap_or(path);
    Some(if cfg!(windows) { without_slash_before_drive(path) } else { path })
}

/// Turns `/C:/kafka`, the path of the URL `file:///C:/kafka`, into `C:/kafka`.
fn without_slash_before_drive(path: &str) -> &str {
    match path.as_bytes() {
        [b'/', drive, b':', ..] if drive.is_ascii_alphabetic() => &path[1..],
        _ => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_file_urls_have_a_path() {
        assert_eq!(path_of("file:/run/token"), Some("/run/token"));
        assert_eq!(path_of("file:///run/token"), Some("/run/token"));
        assert_eq!(path_of("https://localhost/token"), None);
    }

    #[test]
    fn windows_paths_start_with_their_drive_letter() {
        assert_eq!(without_slash_before_drive("/C:/kafka"), "C:/kafka");
        assert_eq!(without_slash_before_drive(r"C:\kafka"), r"C:\kafka");
        assert_eq!(without_slash_before_drive("/etc/kafka"), "/etc/kafka");
    }
}
