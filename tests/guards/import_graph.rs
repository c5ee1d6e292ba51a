//! Finds which files of `src` import which, from the paths in their text.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::source_tree::{Source, without_visibility};

/// Files, relative to `src`.
pub(crate) type Files<'a> = BTreeSet<&'a Path>;

/// The imports of each file. Omits tests and `mod.rs`, and follows a re-export to the file of the item.
pub(crate) struct ImportGraph<'a> {
    imports: BTreeMap<&'a Path, Files<'a>>,
}

impl<'a> ImportGraph<'a> {
    pub(crate) fn of(sources: &'a [Source]) -> Self {
        let sources = sources.iter().filter(|it| !it.is_test() && !it.is_stub());
        let modules: Modules<'_> = sources
            .map(Module::of)
            .map(|it| (it.name.clone(), it))
            .collect();
        let with_code = modules.values().filter(|it| !it.file.ends_with("mod.rs"));
        let imports = with_code.map(|module| {
            let files = module.uses.iter().filter_map(|it| resolve(&modules, it));
            (module.file, files.filter(|it| *it != module.file).collect())
        });
        let imports = imports.collect();
        Self { imports }
    }

    /// Returns the largest sets of files in which each file reaches all others.
    pub(crate) fn circles(&self) -> BTreeSet<Files<'a>> {
        let files = self.imports.keys();
        let reach: BTreeMap<_, _> = files.map(|it| (*it, self.reachable(it))).collect();
        let circles = reach.iter().map(|(file, reached)| {
            let leads_back = |other: &&Path| reach.get(other).is_some_and(|it| it.contains(file));
            reached.iter().copied().filter(leads_back).collect()
        });
        circles.filter(|it: &Files<'_>| !it.is_empty()).collect()
    }

    /// Lists the imports within a circle.
    pub(crate) fn describe(&self, circle: &Files<'a>) -> String {
        let mut text = format!("a circle of {} files:", circle.len());
        for file in circle {
            let imports: Vec<_> = self.imports[file].intersection(circle).collect();
            text += &format!("\n  {} imports {imports:?}", file.display());
        }
        text
    }

    fn reachable(&self, start: &'a Path) -> Files<'a> {
        let (mut reached, mut open) = (Files::new(), vec![start]);
        while let Some(file) = open.pop() {
            let imports = self.imports.get(file).into_iter().flatten();
            open.extend(imports.copied().filter(|it| reached.insert(it)));
        }
        reached
    }
}

/// Modules by their path, such as `crate::net::broker::connect`.
type Modules<'a> = BTreeMap<String, Module<'a>>;

struct Module<'a> {
    name: String,
    file: &'a Path,
    /// Paths of the items that the module names.
    uses: Vec<String>,
    /// Paths of the items that the module re-exports.
    exports: Vec<String>,
}

impl<'a> Module<'a> {
    fn of(source: &'a Source) -> Self {
        let path = source.path.with_extension("");
        let parts = path.iter().filter_map(|it| it.to_str());
        let name = parts
            .filter(|it| *it != "mod")
            .fold(String::from("crate"), |name, part| name + "::" + part);
        let (mut uses, mut exports) = (Vec::new(), Vec::new());
        let mut words = BTreeSet::new();
        let mut lines = source.statements();
        let mut previous = "";
        while let Some(line) = lines.next() {
            let is_of_tests = std::mem::replace(&mut previous, line) == "#[cfg(test)]";
            let Some(tree) = without_visibility(line).strip_prefix("use ") else {
                if !without_visibility(line).starts_with("mod ") {
                    words.extend(line.split(|c: char| !c.is_alphanumeric() && c != '_'));
                }
                uses.extend(inline_paths(&name, line));
                continue;
            };
            let mut tree = tree.to_owned();
            while !tree.contains(';') {
                tree += lines.next().unwrap();
            }
            let paths = expand(&prefix(&name, &tree), &tree);
            if !is_of_tests {
                let is_export = line.starts_with("pub");
                (if is_export { &mut exports } else { &mut uses }).extend(paths);
            }
        }
        // A re-export is an import only if the code also uses the item.
        let is_used = |path: &&String| {
            path.rsplit("::")
                .next()
                .is_some_and(|it| words.contains(it))
        };
        uses.extend(exports.iter().filter(is_used).cloned());
        let file = source.path.as_path();
        Self {
            name,
            file,
            uses,
            exports,
        }
    }
}

/// Returns the file that defines the item at `path`.
fn resolve<'a>(modules: &Modules<'a>, path: &str) -> Option<&'a Path> {
    let (mut prefix, mut item) = (path, "");
    while !modules.contains_key(prefix) {
        (prefix, item) = prefix.rsplit_once("::")?;
    }
    let module = &modules[prefix];
    let own = format!("{prefix}::{item}");
    let is_export = |it: &&String| it.ends_with(&format!("::{item}")) && **it != own;
    match module.exports.iter().find(is_export) {
        Some(export) if export != path => resolve(modules, export),
        _ => Some(module.file),
    }
}

/// Returns the paths in the tree of a `use`, such as `a::{b, c::{d, e as f}};`.
fn expand(prefix: &str, tree: &str) -> Vec<String> {
    let (mut prefixes, mut paths) = (vec![prefix.to_owned()], Vec::new());
    for part in tree.split_inclusive(['{', '}', ',', ';']) {
        let name = part
            .split([' ', '{', '}', ',', ';'])
            .find(|it| !it.is_empty());
        let path = name.map(|name| prefixes.concat() + name);
        match name {
            Some(name) if part.ends_with('{') => prefixes.push(name.to_owned()),
            _ => paths.extend(path),
        }
        if part.ends_with('}') {
            prefixes.pop();
        }
    }
    paths
}

/// Returns the paths in a line of code of `module`.
fn inline_paths(module: &str, line: &str) -> impl Iterator<Item = String> {
    let words = line.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    words
        .filter(|it| it.contains("::"))
        .map(move |it| prefix(module, it) + it)
}

/// Returns the text that makes `path` absolute. A path of another crate then leads back to `module`.
fn prefix(module: &str, path: &str) -> String {
    if path.starts_with("crate::") {
        String::new()
    } else {
        format!("{module}::")
    }
}

#[test]
fn finds_a_circle_through_each_kind_of_import() {
    let sources = [
        ("a/mod.rs", "mod one;\npub(crate) use one::{\nOne,\n};"),
        ("a/one.rs", "use crate::{b::{Two as Other, Z}, leaf};"),
        (
            "b.rs",
            "mod inner;\npub use crate::up::Up;\nfn f() { inner::new() }",
        ),
        ("up.rs", "use crate::b::Two;"),
        ("b/inner.rs", "fn new() { crate::a::One::new() }"),
        (
            "leaf.rs",
            "/// See [`crate::b`].\n#[cfg(test)]\nuse crate::b::Two;",
        ),
    ];
    let sources = sources.map(|(path, text)| Source::new(Path::new(path), text.to_owned()));
    let circle = Files::from(["a/one.rs", "b.rs", "b/inner.rs"].map(Path::new));
    assert_eq!(ImportGraph::of(&sources).circles(), [circle].into());
}
