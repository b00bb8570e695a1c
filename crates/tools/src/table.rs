//! Formats tables whose columns fit their contents, with a tab after each column. Performs no I/O.

/// Formats a table without a trailing newline.
pub(crate) fn table<const N: usize>(headers: [&str; N], rows: &[[String; N]]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.fold(headers[column].chars().count(), usize::max)
    };
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |cells: [&str; N]| {
        let cells = cells.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}\t"));
        cells.collect::<String>()
    };
    let mut lines = vec![line(headers)];
    lines.extend(rows.iter().map(|row| line(std::array::from_fn(|column| row[column].as_str()))));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::table;

    #[test]
    fn column_widths_fit_their_contents() {
        let rows = [["a".to_owned(), "1234567890".to_owned()], ["bb".to_owned(), String::new()]];
        assert_eq!(
            table(["Topic", "Partition"], &rows),
            "Topic\tPartition \t\na    \t1234567890\t\nbb   \t          \t"
        );
    }
}
