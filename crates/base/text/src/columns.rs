//! Aligns the cells of a table in columns.

use unicode_width::UnicodeWidthStr;

/// How many columns of a terminal `text` takes: two for a Hangul syllable or a Chinese character, none for a combining accent.
pub fn width(text: &str) -> usize {
    text.width()
}

/// Appends spaces up to `columns`. A wider text is not cut.
pub fn pad(text: &str, columns: usize) -> String {
    // `format!` counts characters, and panics at a width above 65,535.
    text.to_owned() + &" ".repeat(columns.saturating_sub(width(text)))
}

/// The width of each column of `rows`: that of its widest cell.
pub fn widths<Row: AsRef<[String]>>(rows: &[Row]) -> Vec<usize> {
    let mut widths = Vec::new();
    for row in rows.iter().map(Row::as_ref) {
        widths.resize(widths.len().max(row.len()), 0);
        for (widest, cell) in widths.iter_mut().zip(row) {
            *widest = width(cell).max(*widest);
        }
    }
    widths
}

/// Pads each cell of `row` to the width of its column, and joins the cells with `separator`. A wider cell is not cut.
pub fn line(row: &[impl AsRef<str>], widths: &[usize], separator: &str) -> String {
    let cells = row.iter().zip(widths).map(|(cell, width)| pad(cell.as_ref(), *width));
    cells.collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_padded_and_never_cut() {
        let rows = [["NAME", "N"], ["größer", "10"]].map(|row| row.map(str::to_owned));
        assert_eq!(widths(&rows), [6, 2]);
        assert_eq!(rows.each_ref().map(|row| line(row, &[6, 2], "|")), ["NAME  |N ", "größer|10"]);
        assert_eq!(line(&rows[1], &[2, 0], " "), "größer 10");
    }

    #[test]
    fn wide_and_combining_characters_take_their_columns() {
        let rows = [["주문", "1"], ["e\u{301}", "2"], ["abc", "3"]].map(|row| row.map(str::to_owned));
        let lines = rows.each_ref().map(|row| line(row, &widths(&rows), "|"));
        assert_eq!(lines, ["주문|1", "e\u{301}   |2", "abc |3"]);
    }
}
