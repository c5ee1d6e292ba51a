//! The files that options of `kzc` name.
//!
//! - `offsets_file`: reads the offsets of `--from-file`
//! - `offsets_export`: writes offsets in the same formats
//! - `class_properties`: the properties of Kafka's formatter and line reader
//! - `ranges_file`: the format of `--ranges` and `--ranges-out`
//! - `text_table`: reads a table as editors and spreadsheets save it
//! - `table_header`, `table_line`: the columns of such a table, and the cells and comments of its lines
//! - `table_cell`: tests and quotes the text of a cell
//! - `result_file`: replaces a file with the results of a run, in one step
//! - `summary_file`: writes the file of `--summary-json` at the start and at the end of a run

pub(crate) mod class_properties;
pub(crate) mod offsets_export;
pub(crate) mod offsets_file;
pub(crate) mod ranges_file;
pub(crate) mod result_file;
pub(crate) mod summary_file;
mod table_cell;
mod table_header;
mod table_line;
mod text_table;
