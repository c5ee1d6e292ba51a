//! Lists the public API from rustdoc's JSON, with one line for each fact that a program can rely on.
//!
//! A closed type has one line with all its members, so that line also disappears if the type grows.
//!
//! The test reads only the fields of that unstable JSON that it needs, because the crate public-api requires one
//! version of the format.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::cargo::cargo;
use crate::listing::assert_nothing_removed;
use crate::signature::{Signatures, elements, kind, text};

/// `Drop` promises nothing. Stable programs cannot name the others, which differ between toolchains.
const IGNORED_TRAITS: [&str; 5] = [
    "Drop",
    "Freeze",
    "StructuralPartialEq",
    "TrivialClone",
    "UnsafeUnpin",
];

#[test]
#[ignore = "runs rustdoc, which first checks all dependencies; .ci/run includes it"]
fn released_api_is_unchanged() {
    let document = rustdoc_json();
    let mut api = Api {
        document: &document,
        signatures: Signatures::new(&document),
        lines: BTreeSet::new(),
    };
    api.add_item(api.item(&document["root"]).unwrap(), "crate");
    assert_nothing_removed("api.txt", &api.lines);
}

fn rustdoc_json() -> Value {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let file = target.join("doc/kafka_zk_consumer.json");
    let mut cargo = cargo();
    cargo
        .args(["rustdoc", "--quiet", "--lib", "--all-features"])
        .arg("--target-dir")
        .arg(target)
        .args(["--", "-Zunstable-options", "--output-format=json"])
        // A hidden item still compiles in programs.
        .arg("--document-hidden-items")
        .env("RUSTDOC", root.join("tests/released/rustdoc.sh"));
    // Cargo tracks only the HTML page, and would skip rustdoc although the JSON is missing or of other sources.
    let _ = fs::remove_file(&file);
    let _ = fs::remove_file(target.join("doc/kafka_zk_consumer/index.html"));
    assert!(cargo.status().unwrap().success(), "rustdoc failed");
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// Collects the lines of all items, under each path by which a program can name them.
struct Api<'a> {
    document: &'a Value,
    signatures: Signatures<'a>,
    lines: BTreeSet<String>,
}

impl<'a> Api<'a> {
    fn add_item(&mut self, item: &'a Value, path: &str) {
        let (kind, inner) = kind(&item["inner"]);
        let signatures = self.signatures.clone();
        let generics = || signatures.generics(&inner["generics"]);
        let fact = match kind {
            // It exists only in the documentation, so no program can name it.
            "module" if path == "crate::manual" => return,
            // The parts of the producer that the tool uses are no API.
            "module" if path.ends_with("::for_kzc") => return,
            "module" => {
                self.add_members(inner, path);
                String::from("mod")
            }
            "struct" => {
                self.add_impls(inner, path);
                self.add_fields(item, path);
                format!("struct{}", generics())
            }
            "enum" => {
                self.add_impls(inner, path);
                self.add_variants(item, path);
                format!("enum{}", generics())
            }
            "variant" => {
                self.add_fields(item, path);
                String::from("variant")
            }
            "trait" => {
                self.add_trait_members(inner, path);
                format!(
                    "trait{} {}",
                    generics(),
                    signatures.bounds(&inner["bounds"])
                )
            }
            "function" => {
                if inner["header"]["is_const"] == true {
                    self.add(path, "const fn");
                }
                signatures.function(inner)
            }
            "constant" | "assoc_const" => format!("const {}", signatures.of(&inner["type"])),
            "static" => format!("static {}", signatures.of(&inner["type"])),
            "type_alias" => format!("type{} = {}", generics(), signatures.of(&inner["type"])),
            "assoc_type" => format!("type {}", signatures.bounds(&inner["bounds"])),
            "macro" => String::from("macro"),
            _ => panic!("{path} is an item of the unknown kind {kind}"),
        };
        self.add(path, &fact);
    }

    fn add_members(&mut self, module: &'a Value, path: &str) {
        for member in self.items(&module["items"]) {
            let Some(export) = member["inner"].get("use") else {
                self.add_item(member, &child(path, member));
                continue;
            };
            match self.item(&export["id"]) {
                Some(item) if export["is_glob"] == true => {
                    self.add_members(&item["inner"]["module"], path);
                }
                Some(item) => self.add_item(item, &child(path, export)),
                None => self.add(
                    &child(path, export),
                    &format!("use {}", text(&export["source"])),
                ),
            }
        }
    }

    /// Adds the fields of a struct or variant, and the whole list if a literal or pattern can name it.
    fn add_fields(&mut self, item: &'a Value, path: &str) {
        let (shape, content) = kind(&kind(&item["inner"]).1["kind"]);
        let ids = content.get("fields").unwrap_or(content);
        let fields = self.items(ids);
        for field in &fields {
            let of = self.signatures.of(&field["inner"]["struct_field"]);
            self.add(&child(path, field), &format!("field {of}"));
        }
        let is_complete =
            fields.len() == elements(ids).len() && content["has_stripped_fields"] != true;
        if is_complete && is_exhaustive(item) {
            let literal = match shape {
                "tuple" => format!("({})", names(&fields)),
                _ if content.is_null() => String::from("none"),
                _ => format!("{{ {} }}", names(&fields)),
            };
            self.add(path, &format!("fields {literal}"));
        }
    }

    fn add_variants(&mut self, item: &'a Value, path: &str) {
        let variants = self.items(&item["inner"]["enum"]["variants"]);
        if is_exhaustive(item) {
            self.add(path, &format!("variants {}", names(&variants)));
        }
        for variant in variants {
            self.add_item(variant, &child(path, variant));
        }
    }

    fn add_trait_members(&mut self, inner: &'a Value, path: &str) {
        let mut members = self.items(&inner["items"]);
        for member in &members {
            self.add_item(member, &child(path, member));
        }
        members.retain(|member| member["inner"]["function"]["has_body"] != true);
        self.add(path, &format!("requires [{}]", names(&members)));
        if inner["is_dyn_compatible"] == true {
            self.add(path, "usable with dyn");
        }
        for id in elements(&inner["implementations"]) {
            if let Some(block) = self.item(id) {
                self.add_trait_impl(&block["inner"]["impl"], path);
            }
        }
    }

    fn add_impls(&mut self, inner: &'a Value, path: &str) {
        for block in self.items(&inner["impls"]) {
            let block = &block["inner"]["impl"];
            if !block["trait"].is_null() {
                self.add_trait_impl(block, path);
                continue;
            }
            let outside = self.signatures.clone();
            self.signatures = outside.within(block);
            for member in self.items(&block["items"]) {
                self.add_item(member, &child(path, member));
                // Bounds of the block apply to each of its methods.
                let bounds = outside.generics(&block["generics"]);
                if !bounds.is_empty() {
                    let of = outside.of(&block["for"]);
                    self.add(&child(path, member), &format!("in impl{bounds} {of}"));
                }
            }
            self.signatures = outside;
        }
    }

    fn add_trait_impl(&mut self, block: &'a Value, path: &str) {
        let name = self.signatures.path(&block["trait"]);
        let is_private = self.document["paths"][block["trait"]["id"].to_string()]["crate_id"] == 0
            && self.item(&block["trait"]["id"]).is_none();
        if !block["blanket_impl"].is_null()
            || block["is_negative"] == true
            || is_private
            || IGNORED_TRAITS.contains(&name.as_str())
        {
            return;
        }
        let generics = self.signatures.generics(&block["generics"]);
        let of = self.signatures.of(&block["for"]);
        let mut fact = format!("impl{generics} {name}");
        if !path.ends_with(&format!("::{of}")) {
            fact += &format!(" for {of}");
        }
        for member in self.items(&block["items"]) {
            if let Some(associated) = member["inner"].get("assoc_type") {
                let value = self.signatures.of(&associated["type"]);
                fact += &format!(", {} = {value}", text(&member["name"]));
            }
        }
        self.add(path, &fact);
    }

    fn add(&mut self, path: &str, fact: &str) {
        let line = format!("{}: {fact}", path.trim_start_matches("crate::"));
        self.lines.insert(line.trim_end().to_owned());
    }

    /// Returns `None` for a private item, and for one of another crate.
    fn item(&self, id: &Value) -> Option<&'a Value> {
        self.document["index"].get(id.to_string())
    }

    fn items(&self, ids: &Value) -> Vec<&'a Value> {
        elements(ids)
            .iter()
            .filter_map(|id| self.item(id))
            .collect()
    }
}

fn child(path: &str, item: &Value) -> String {
    format!("{path}::{}", text(&item["name"]))
}

/// Returns the sorted names of the items.
fn names(items: &[&Value]) -> String {
    let mut names: Vec<&str> = items.iter().map(|item| text(&item["name"])).collect();
    names.sort_unstable();
    names.join(", ")
}

fn is_exhaustive(item: &Value) -> bool {
    // An attribute is "non_exhaustive" or "#[non_exhaustive]", depending on the toolchain.
    !item["attrs"].to_string().contains("non_exhaustive")
}
