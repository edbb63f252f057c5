//! Turns the rows of a CSV file into JSON objects, whose fields the header names.
//!
//! Without a schema every cell is text, so that `007` keeps its zeros. With one, a cell gets the type of its field.

use std::collections::BTreeSet;
use std::sync::Arc;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder};
use dohle_schema::json::{self, Value};
use dohle_schema::typed::{Member, Primitive, Shape};
use dohle_schema::{JsonStyle, Schema};

use super::folded;
use crate::limits::CSV_ROW_BYTES_MAX;

/// The first is the default.
const DELIMITERS: [u8; 3] = *b",;\t";

/// How the header of the console's CSV download begins.
const DOWNLOAD_HEADER: &str = "partition,offset,timestamp,key_encoding,";

pub(super) struct Rows {
    schema: Option<Arc<Schema>>,
    /// Once the delimiter is known.
    cells: Option<Cells>,
    /// Once the header has been read.
    columns: Option<Vec<Column>>,
}

struct Column {
    /// Empty in the unused columns that a spreadsheet may save.
    name: String,
    cell: Cell,
    /// What an empty cell stands for. `None` leaves the field out.
    if_empty: Option<Value>,
}

/// What a column's cells are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cell {
    Text,
    /// A date or time. A small number is a spreadsheet's count of days, or seconds, and would be read in another unit.
    Time,
    Json,
}

/// The digits of a time in milliseconds since 1973.
const TIMESTAMP_DIGITS_MIN: usize = 12;

impl Rows {
    pub(super) fn new(schema: Option<Arc<Schema>>) -> Rows {
        Rows {
            schema,
            cells: None,
            columns: None,
        }
    }

    pub(super) fn is_within_row(&self) -> bool {
        self.cells.as_ref().is_some_and(|cells| cells.is_within_row)
    }

    /// `None` for the header, an empty row, or a line that ends within a cell.
    pub(super) fn read(&mut self, line: &str) -> Result<Option<String>, String> {
        let cells = match (&mut self.cells, line.strip_prefix("sep=").map(str::as_bytes)) {
            (Some(cells), _) => cells,
            (None, _) if line.trim().is_empty() => return Ok(None),
            (None, _) if line.starts_with(DOWNLOAD_HEADER) => {
                return Err("this is the console's download for spreadsheets; only its JSON lines restore records".to_owned());
            }
            // Excel's way to name the delimiter.
            (none, Some(&[delimiter])) => {
                *none = Some(Cells::new(delimiter, ""));
                return Ok(None);
            }
            (none, _) => none.insert(Cells::new(delimiter_of(line), line)),
        };
        let row = cells.read(line)?.filter(|row| row.iter().any(|cell| !cell.trim().is_empty()));
        let Some(row) = row else { return Ok(None) };
        let Some(columns) = &self.columns else {
            self.columns = Some(columns(&row, self.schema.as_deref())?);
            return Ok(None);
        };
        let named = columns
            .iter()
            .rposition(|column| !column.name.is_empty())
            .map_or(0, |last| last + 1);
        if row.len() < named || row.len() > columns.len() && row[columns.len()..].iter().any(|cell| !cell.is_empty()) {
            return Err(format!(
                "it has {} cells, and the header has {named}; the header must be the first line, and a cell with a delimiter needs quotes",
                row.len()
            ));
        }
        let mut members = Vec::with_capacity(named);
        for (number, (column, cell)) in (1..).zip(columns.iter().zip(row)) {
            match column.name.is_empty() {
                true if cell.is_empty() => {}
                true => return Err(format!("column {number} has no name in the header")),
                false => members.extend(column.value(cell).map(|value| (column.name.clone(), value))),
            }
        }
        Ok(Some(Value::Object(members).to_string()))
    }
}

/// The one that splits the header into the most cells.
fn delimiter_of(header: &str) -> u8 {
    let outside_quotes = || header.split('"').step_by(2).flat_map(str::bytes);
    let count = |delimiter: &u8| outside_quotes().filter(|byte| byte == delimiter).count();
    DELIMITERS.into_iter().rev().max_by_key(count).unwrap_or(DELIMITERS[0])
}

fn columns(header: &[&str], schema: Option<&Schema>) -> Result<Vec<Column>, String> {
    let members = match schema
        .map(|schema| schema.shape(None))
        .transpose()
        .map_err(|error| error.to_string())?
    {
        Some(Shape::Struct(fields)) => fields.members,
        _ => Vec::new(),
    };
    let template = schema.and_then(|schema| json::parse(schema.templates().first()?.json.as_ref()?).ok());
    let mut names = BTreeSet::new();
    let columns = header.iter().map(|name| {
        let member = member(&members, name.trim());
        let name = member.map_or(name.trim(), |member| &member.name);
        if !name.is_empty() && !names.insert(name) {
            return Err(format!("the header has the column {name:?} twice"));
        }
        Ok(Column {
            name: name.to_owned(),
            cell: member.map_or(Cell::Text, |member| Cell::of(&member.shape)),
            if_empty: match (schema, &template) {
                (None, _) => Some(Value::String(String::new())),
                (Some(schema), Some(Value::Object(template))) => if_empty(schema, template, name),
                (Some(_), _) => None,
            },
        })
    });
    columns.collect()
}

/// `Order ID` and `orderId` name the field `order_id` too.
fn member<'a>(members: &'a [Member], name: &str) -> Option<&'a Member> {
    let exact = members.iter().find(|member| member.name == name);
    exact.or_else(|| members.iter().find(|member| folded(&member.name) == folded(name)))
}

impl Cell {
    fn of(shape: &Shape) -> Cell {
        use Primitive::{Binary, Date, Fixed, String, Time, Timestamp, TimestampTz, Uuid};
        match shape {
            Shape::Primitive(String | Uuid | Binary | Fixed(_)) => Cell::Text,
            Shape::Primitive(Date | Time | Timestamp | TimestampTz) => Cell::Time,
            _ => Cell::Json,
        }
    }
}

/// The field's default, or else null, or else empty text: the first that the schema takes in an otherwise valid value.
fn if_empty(schema: &Schema, template: &[(String, Value)], name: &str) -> Option<Value> {
    let is_valid = |value: &Option<Value>| {
        let others = template.iter().filter(|(other, _)| other != name).cloned();
        let object = Value::Object(others.chain(value.clone().map(|value| (name.to_owned(), value))).collect());
        schema.encode(&object.to_string(), JsonStyle::Exact, None).is_ok()
    };
    [None, Some(Value::Null), Some(Value::String(String::new()))]
        .into_iter()
        .find(is_valid)
        .flatten()
}

impl Column {
    /// What does not fit the type stays text, for the schema to refuse.
    fn value(&self, cell: &str) -> Option<Value> {
        let cell = if self.cell == Cell::Text { cell } else { cell.trim() };
        let text = || Value::String(cell.to_owned());
        Some(match cell {
            "" => return self.if_empty.clone(),
            _ if self.cell == Cell::Text || self.cell == Cell::Time && cell.len() < TIMESTAMP_DIGITS_MIN => text(),
            "TRUE" | "True" => Value::Bool(true),
            "FALSE" | "False" => Value::Bool(false),
            _ => json::parse(cell).unwrap_or_else(|_| text()),
        })
    }
}

/// Splits lines into cells.
struct Cells {
    reader: Reader,
    /// The delimiter, if a space follows it that belongs to no cell.
    spaced: Option<String>,
    /// The cells of the row so far, and where each ends.
    text: Vec<u8>,
    ends: Vec<usize>,
    is_within_row: bool,
}

impl Cells {
    fn new(delimiter: u8, header: &str) -> Cells {
        let (delimiter_text, mut names) = (
            char::from(delimiter).to_string(),
            header.split(char::from(delimiter)).skip(1).peekable(),
        );
        Cells {
            spaced: (names.peek().is_some() && names.all(|name| name.starts_with(' '))).then_some(delimiter_text),
            reader: ReaderBuilder::new().delimiter(delimiter).build(),
            text: Vec::new(),
            ends: Vec::new(),
            is_within_row: false,
        }
    }

    /// The row, if this line ends one.
    fn read(&mut self, line: &str) -> Result<Option<Vec<&str>>, String> {
        if !self.is_within_row {
            self.text.clear();
            self.ends.clear();
            if line.is_empty() {
                return Ok(None);
            }
        }
        let unspaced = self.spaced.as_ref().map(|delimiter| {
            let pieces = (usize::from(self.is_within_row)..).zip(line.split('"'));
            let pieces = pieces.map(|(quotes, piece)| match quotes % 2 {
                0 => piece.replace(&format!("{delimiter} "), delimiter),
                _ => piece.to_owned(),
            });
            Vec::from_iter(pieces).join("\"")
        });
        let line = unspaced.as_deref().unwrap_or(line);
        for input in [line.as_bytes(), b"\n"].into_iter().filter(|input| !input.is_empty()) {
            let (filled, ended) = (self.text.len(), self.ends.len());
            // With this much room the reader takes all of the input.
            self.text.resize(filled + input.len() + 1, 0);
            self.ends.resize(ended + input.len() + 1, 0);
            let (result, _, written, ends) = self.reader.read_record(input, &mut self.text[filled..], &mut self.ends[ended..]);
            self.text.truncate(filled + written);
            self.ends.truncate(ended + ends);
            self.is_within_row = result != ReadRecordResult::Record;
        }
        if self.text.len() > CSV_ROW_BYTES_MAX {
            return Err(format!(
                "the row has more than {CSV_ROW_BYTES_MAX} bytes; is a quotation mark never closed?"
            ));
        }
        if self.is_within_row {
            return Ok(None);
        }
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let cells = starts.zip(&self.ends).map(|(start, &end)| str::from_utf8(&self.text[start..end]));
        cells.collect::<Result<_, _>>().map(Some).map_err(|error| error.to_string())
    }
}
