//! Reads the visible files of `kzc archive`, without the code of the tool.

use std::path::Path;
use std::{fs, io};

use flate2::read::MultiGzDecoder;
use serde_json::Value;

/// Returns the sorted paths of the visible files, relative to the archive.
pub(crate) fn archived_files(archive: &Path) -> Vec<String> {
    let (mut folders, mut names) = (vec![archive.to_owned()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten() {
            let path = entry.unwrap().path();
            let name = path.strip_prefix(archive).unwrap().to_str().unwrap();
            if path.is_file() {
                names.push(name.to_owned());
            } else if name != "_kzc" && !name.starts_with("_until-") {
                folders.push(path);
            }
        }
    }
    names.sort();
    names
}

/// Returns the lines of a file. Fails if it is empty or torn.
pub(crate) fn archived_lines(path: &Path) -> io::Result<Vec<Value>> {
    let file = fs::File::open(path)?;
    let text = match path.extension().and_then(|it| it.to_str()) {
        Some("zst") => io::read_to_string(zstd::Decoder::new(file)?),
        Some("gz") => io::read_to_string(MultiGzDecoder::new(file)),
        _ => io::read_to_string(file),
    }?;
    if !text.ends_with('\n') {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    text.lines().map(|it| Ok(it.parse()?)).collect()
}
