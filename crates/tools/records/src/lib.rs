//! The records of a topic, as `dohle consume`, `dohle produce` and the console read and write them.
//!
//! To read, [`bounds`] finds the offsets of a range, and [`reader`] runs a [`scan`] over them. Its [`printer`] passes each record through
//! [`decoding`] and the [`filter`], and writes its [`line`](mod@line). What could not be read is [`missing`].
//!
//! To write, [`import`] turns lines into records, and [`tombstones`] reaches every partition that has a deleted key.
//!
//! The crate is a client of any cluster. It must not know the broker, terminals or HTTP servers.

pub mod bounds;
pub mod decoding;
mod field_filter;
pub mod filter;
pub mod import;
mod json_escapes;
mod latest;
pub mod limits;
pub mod line;
pub mod missing;
mod newest;
pub mod printer;
pub mod reader;
pub mod scan;
pub mod subjects;
pub mod tombstones;
