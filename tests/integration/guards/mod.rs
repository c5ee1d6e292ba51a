//! Do the source tree and the manual follow their rules?

mod conventions;
mod documents;
mod import_graph;
mod layering;
pub(crate) mod source_tree;
