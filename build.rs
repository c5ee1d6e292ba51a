//! Converts the pages and examples in `docs` into the module `manual`, which only rustdoc reads.
//!
//! `include_str!` alone would keep the links between the pages, which lead nowhere in HTML.

use std::path::Path;
use std::{env, fs, io};

/// Pages that only contributors need.
const OMITTED: [&str; 1] = ["CONTRIBUTING"];

fn main() -> io::Result<()> {
    // Cargo would take a missing folder for a change in each build.
    let has_docs = Path::new("docs").is_dir();
    let watched = if has_docs { "docs" } else { "build.rs" };
    println!("cargo::rerun-if-changed={watched}");
    let mut code = String::new();
    for (name, text) in files("docs", "md") {
        if !OMITTED.contains(&name.as_str()) {
            code += &module(&name, &with_html_links(&text));
        }
    }
    code +=
        "/// Programs that need no cluster, and a script that moves a topic.\npub mod examples {\n";
    for (extension, language) in [("rs", "rust"), ("sh", "sh")] {
        for (name, text) in files("docs/examples", extension) {
            let page = format!("The file `{name}.{extension}`.\n\n````{language}\n{text}````");
            code += &module(&name, &page);
        }
    }
    code += "}\n";
    let folder = env::var_os("OUT_DIR").unwrap_or_default();
    fs::write(Path::new(&folder).join("manual.rs"), code)
}

/// Returns the stem and the text of each file. Omits stray files, such as backups, so that they fail no build.
fn files(folder: &str, extension: &str) -> Vec<(String, String)> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let named = entries.filter_map(|entry| {
        let file = entry.file_name().into_string().ok()?;
        let name = file.strip_suffix(extension)?.strip_suffix('.')?;
        let is_identifier = name.starts_with(|it: char| it.is_ascii_alphabetic())
            && name
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || it == b'_');
        let text = fs::read_to_string(entry.path()).ok()?;
        is_identifier.then(|| (name.to_owned(), text))
    });
    named.collect()
}

fn module(name: &str, page: &str) -> String {
    format!("#[doc = {page:?}]\npub mod r#{name} {{}}\n")
}

/// Points each link at the HTML of its page or example, and embeds pictures. Other files are only named.
fn with_html_links(page: &str) -> String {
    let (mut converted, mut rest) = (String::new(), page);
    while let Some((before, after)) = rest.split_once("](")
        && let Some((prose, text)) = before.rsplit_once('[')
        && let Some((target, after)) = after.split_once(')')
    {
        converted += &match url_of(target) {
            Some(url) => format!("{prose}[{text}]({url})"),
            None => {
                let file = target.split('#').next().unwrap_or(target);
                let folder = if file.starts_with("../") { "" } else { "docs/" };
                let file = file.trim_start_matches("../");
                format!("{prose}{text} (`{folder}{file}` in the crate's source)")
            }
        };
        rest = after;
    }
    converted + rest
}

fn url_of(target: &str) -> Option<String> {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    if file.is_empty() || file.contains("://") {
        return Some(target.to_owned());
    }
    if file.ends_with(".svg") {
        // rustdoc copies no pictures.
        let bytes = fs::read(Path::new("docs").join(file)).ok()?;
        let encoded = String::from_iter(bytes.iter().map(|it| format!("%{it:02x}")));
        return Some(format!("data:image/svg+xml,{encoded}"));
    }
    let name = [".md", ".rs", ".sh"]
        .iter()
        .find_map(|it| file.strip_suffix(it));
    let name = name.filter(|it| !it.starts_with("..") && !OMITTED.contains(it))?;
    Some(format!("../{name}/index.html{anchor}"))
}
