//! Lists the Markdown files.

use std::path::{Path, PathBuf};

use crate::source_tree::files;

/// All pages of the project.
pub(crate) fn markdown() -> Vec<PathBuf> {
    let readme = root().join("README.md");
    [vec![readme], files("docs", "md"), files("tests", "md")].concat()
}

/// The top folder of the project.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
