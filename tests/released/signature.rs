//! Writes the types in rustdoc's JSON as Rust.
//!
//! The text omits what can change without effect on programs: modules of types, names of parameters, and lifetimes
//! other than `'static`. The JSON is read by field names, so one listing serves all toolchains with these fields.

use serde_json::Value;

#[derive(Clone)]
pub(crate) struct Signatures<'a> {
    document: &'a Value,
    /// The type that replaces `Self`.
    owner: Option<String>,
}

impl<'a> Signatures<'a> {
    pub(crate) fn new(document: &'a Value) -> Self {
        let owner = None;
        Self { document, owner }
    }

    /// Returns a writer for the items of an `impl` block, which replaces `Self` by its type.
    pub(crate) fn within(&self, block: &Value) -> Self {
        let owner = Some(self.of(&block["for"]));
        Self { owner, ..*self }
    }

    pub(crate) fn function(&self, function: &Value) -> String {
        let signature = &function["sig"];
        let inputs = join(&signature["inputs"], ", ", |input| match text(&input[0]) {
            "self" => Some(format!("self: {}", self.of(&input[1]))),
            _ => Some(self.of(&input[1])),
        });
        let is_async = function["header"]["is_async"] == true;
        let keyword = if is_async { "async fn" } else { "fn" };
        let generics = self.generics(&function["generics"]);
        let output = self.output(&signature["output"]);
        format!("{keyword}{generics}({inputs}){output}")
    }

    /// Writes a type.
    pub(crate) fn of(&self, value: &Value) -> String {
        let (kind, inner) = kind(value);
        match kind {
            "resolved_path" => self.path(inner),
            "generic" if inner == "Self" => self.owner.as_deref().unwrap_or("Self").to_owned(),
            "generic" | "primitive" => text(inner).to_owned(),
            "borrowed_ref" => {
                let is_static = inner["lifetime"] == "'static";
                let lifetime = if is_static { "'static " } else { "" };
                let is_mutable = inner["is_mutable"] == true;
                let access = if is_mutable { "mut " } else { "" };
                format!("&{lifetime}{access}{}", self.of(&inner["type"]))
            }
            "tuple" => format!("({})", self.list(inner)),
            "slice" => format!("[{}]", self.of(inner)),
            "array" => format!("[{}; {}]", self.of(&inner["type"]), text(&inner["len"])),
            "impl_trait" => format!("impl {}", self.bounds(inner)),
            "dyn_trait" => {
                let traits = join(&inner["traits"], " + ", |it| Some(self.path(&it["trait"])));
                format!("dyn {traits}")
            }
            "function_pointer" => self.function(inner),
            "qualified_path" => {
                format!("{}::{}", self.of(&inner["self_type"]), text(&inner["name"]))
            }
            _ => panic!("a type of the unknown kind {kind}"),
        }
    }

    /// Writes the name of a type or trait with its arguments. Resolves the aliases of this crate.
    pub(crate) fn path(&self, path: &Value) -> String {
        let id = path["id"].to_string();
        let alias = &self.document["index"][&id]["inner"]["type_alias"];
        if !alias.is_null() && elements(&alias["generics"]["params"]).is_empty() {
            return self.of(&alias["type"]);
        }
        let summary = &self.document["paths"][&id];
        let arguments = self.arguments(&path["args"]);
        match elements(&summary["path"]) {
            // Many modules have an `Error`.
            [_, module, .., name] if name == "Error" && summary["crate_id"] != 0 => {
                format!("{}::Error{arguments}", text(module))
            }
            [.., name] => format!("{}{arguments}", text(name)),
            [] => format!(
                "{}{arguments}",
                text(&path["path"]).rsplit("::").next().unwrap()
            ),
        }
    }

    /// Writes the type parameters, and after them the `where` clauses.
    pub(crate) fn generics(&self, generics: &Value) -> String {
        let bounded = |name: &str, bounds: &Value| match self.bounds(bounds) {
            bounds if bounds.is_empty() => name.to_owned(),
            bounds => format!("{name}: {bounds}"),
        };
        let parameters = join(&generics["params"], ", ", |parameter| {
            let inner = parameter["kind"].get("type")?;
            // The compiler adds a parameter for each `impl Trait`.
            let is_written = inner["is_synthetic"] != true;
            is_written.then(|| bounded(text(&parameter["name"]), &inner["bounds"]))
        });
        let clauses = join(&generics["where_predicates"], ", ", |predicate| {
            let inner = predicate.get("bound_predicate")?;
            Some(bounded(&self.of(&inner["type"]), &inner["bounds"]))
        });
        bracketed([parameters, clauses])
    }

    pub(crate) fn bounds(&self, bounds: &Value) -> String {
        join(bounds, " + ", |bound| match kind(bound) {
            ("trait_bound", inner) => {
                let prefix = if inner["modifier"] == "maybe" {
                    "?"
                } else {
                    ""
                };
                Some(format!("{prefix}{}", self.path(&inner["trait"])))
            }
            (_, lifetime) => (lifetime == "'static").then(|| String::from("'static")),
        })
    }

    fn arguments(&self, arguments: &Value) -> String {
        if let Some(call) = arguments.get("parenthesized") {
            let output = self.output(&call["output"]);
            return format!("({}){output}", self.list(&call["inputs"]));
        }
        let arguments = &arguments["angle_bracketed"];
        let types = join(&arguments["args"], ", ", |argument| match kind(argument) {
            ("type", inner) => Some(self.of(inner)),
            ("const", inner) => Some(text(&inner["expr"]).to_owned()),
            (_, lifetime) => (lifetime == "'static").then(|| String::from("'static")),
        });
        let constraints = join(&arguments["constraints"], ", ", |constraint| {
            let name = text(&constraint["name"]);
            Some(match kind(&constraint["binding"]) {
                ("equality", inner) => format!("{name} = {}", self.of(&inner["type"])),
                (_, bounds) => format!("{name}: {}", self.bounds(bounds)),
            })
        });
        bracketed([types, constraints])
    }

    fn output(&self, output: &Value) -> String {
        match output {
            Value::Null => String::new(),
            _ => format!(" -> {}", self.of(output)),
        }
    }

    fn list(&self, types: &Value) -> String {
        join(types, ", ", |it| Some(self.of(it)))
    }
}

/// Splits a value of an enum into the name of its variant and its content.
pub(crate) fn kind(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|object| object.iter().next()) {
        Some((name, content)) => (name, content),
        None => (text(value), &Value::Null),
    }
}

#[track_caller]
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().expect("rustdoc's JSON has a new format")
}

/// Returns no elements for a value that is not an array.
pub(crate) fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn join(array: &Value, separator: &str, write: impl Fn(&Value) -> Option<String>) -> String {
    let parts: Vec<String> = elements(array).iter().filter_map(write).collect();
    parts.join(separator)
}

fn bracketed(parts: [String; 2]) -> String {
    match parts {
        [first, second] if first.is_empty() && second.is_empty() => first,
        [first, second] if first.is_empty() || second.is_empty() => format!("<{first}{second}>"),
        [first, second] => format!("<{first}, {second}>"),
    }
}
