//! Lists the Markdown files.

use std::path::{Path, PathBuf};

use crate::source_tree::files;

/// All pages of the project.
pub(crate) fn markdown() -> Vec<PathBuf> {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    [vec![readme], files("docs", "md"), files("tests", "md")].concat()
}
