//! A folder of CAs, as OpenSSL and librdkafka read it.

use std::io;
use std::path::Path;

use crate::config::read_bounded;
use crate::security::key_store::{KeyStore, StoreFormat};

/// Reads only the files that `openssl rehash` has named, because OpenSSL trusts no others.
pub(in crate::security) fn read(folder: &Path) -> Result<KeyStore, String> {
    let unreadable =
        |path: &Path, error: io::Error| format!("cannot read `{}`: {error}", path.display());
    let mut store = KeyStore::default();
    for entry in folder
        .read_dir()
        .map_err(|error| unreadable(folder, error))?
    {
        let path = entry.map_err(|error| unreadable(folder, error))?.path();
        // The link to a removed CA can remain.
        if has_hash_name(&path) && path.is_file() {
            let bytes = read_bounded(&path).map_err(|error| unreadable(&path, error))?;
            let file = StoreFormat::read(&bytes, None).map_err(|_| {
                format!(
                    "`{}` is not valid PEM; replace or remove it",
                    path.display()
                )
            })?;
            store.trusted.extend(file.trusted);
        }
    }
    if store.trusted.is_empty() {
        return Err(format!(
            "no CA in the folder `{}` is named after its hash; run `openssl rehash .` there, or name a file",
            folder.display()
        ));
    }
    Ok(store)
}

/// Returns whether the name is like `5ed36f99.0`.
fn has_hash_name(path: &Path) -> bool {
    let name = path.file_name().and_then(|it| it.to_str()?.split_once('.'));
    name.is_some_and(|(hash, number)| {
        hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
    })
}
