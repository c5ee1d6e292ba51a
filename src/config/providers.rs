//! Replaces variables of the form `${provider:path:key}`, as Java's `config.providers` do (KIP-421).

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};

use regex::Regex;

use crate::config::key_table::trimmed;
use crate::config::pipe_cache::PipeCache;
use crate::config::property_file;
use crate::config::text_file::TextFile;
use crate::config::value::invalid;
use crate::error::Error;

const KEY: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Each provider with its usual name and its class.
const SOURCES: [(VariableSource, &str, &str); 3] = [
    (VariableSource::File, "file", "FileConfigProvider"),
    (VariableSource::Environment, "env", "EnvVarConfigProvider"),
    (
        VariableSource::Directory,
        "directory",
        "DirectoryConfigProvider",
    ),
];

/// The providers of a configuration, by name. An unusable one fails only where a value needs it.
pub(super) struct ConfigProviders(BTreeMap<String, Result<ConfigProvider, Error>>);

struct ConfigProvider {
    source: VariableSource,
    /// The parameter `allowed.paths`.
    allowed_paths: Option<Vec<PathBuf>>,
    /// The parameter `allowlist.pattern`.
    allowed_names: Option<Regex>,
    pipes: PipeCache,
}

#[derive(Clone, Copy)]
enum VariableSource {
    File,
    Environment,
    Directory,
}

impl ConfigProviders {
    /// Removes the keys that define providers from `properties`.
    pub(super) fn take(properties: &mut BTreeMap<String, String>, pipes: &PipeCache) -> Self {
        let list = properties.remove(KEY).unwrap_or_default();
        let mut providers = BTreeMap::new();
        for name in list.split(',').map(trimmed).filter(|it| !it.is_empty()) {
            providers
                .entry(name.to_owned())
                .or_insert_with(|| ConfigProvider::take(name, properties, pipes));
        }
        Self(providers)
    }

    /// Replaces the variables in the value of a key. Replacements are not searched again.
    ///
    /// Unlike Java, fails for a variable without a value, which would otherwise be sent as a password.
    pub(super) fn replace(&self, value: &str) -> Result<String, String> {
        let mut replaced = String::new();
        for piece in value.split_inclusive('}') {
            let variable = piece.strip_suffix('}').and_then(|it| it.rsplit_once("${"));
            let variable = variable.and_then(|(before, it)| Some((before, it.split_once(':')?)));
            let Some((before, (name, rest))) = variable else {
                replaced.push_str(piece);
                continue;
            };
            if let Some(provider) = self.0.get(name) {
                let (path, key) = rest.split_once(':').unwrap_or(("", rest));
                let failed = |cause| format!("cannot replace ${{{name}:{rest}}}: {cause}");
                let provider = provider
                    .as_ref()
                    .map_err(|error| failed(error.to_string()))?;
                replaced.extend([before, &provider.get(path, key).map_err(failed)?]);
            } else if SOURCES.iter().any(|(_, usual, _)| *usual == name) {
                return Err(format!("contains ${{{name}:...}}; add {name} to {KEY}"));
            } else {
                replaced.push_str(piece);
            }
        }
        Ok(replaced)
    }
}

impl ConfigProvider {
    fn take(
        name: &str,
        properties: &mut BTreeMap<String, String>,
        pipes: &PipeCache,
    ) -> Result<Self, Error> {
        let key = |suffix| format!("{KEY}.{name}.{suffix}");
        let mut take = |suffix| {
            let value = properties.remove(&key(suffix))?;
            Some(trimmed(&value).to_owned()).filter(|it| !it.is_empty())
        };
        let class = take("class");
        let found = SOURCES.iter().find(|(_, usual, known)| match &class {
            Some(class) => class.trim_prefix(PACKAGE) == *known,
            None => name == *usual,
        });
        let Some(&(source, ..)) = found else {
            let cause = class.map_or("is missing".into(), |it| format!("`{it}` is not supported"));
            let classes = SOURCES.map(|(_, _, class)| class).join(", ");
            return Err(invalid(
                &key("class"),
                format!("{cause}; use one of {classes}"),
            ));
        };
        let paths = take("param.allowed.paths");
        let paths = paths.map(|list| list.split(',').map(|it| trimmed(it).into()).collect());
        let suffix = "param.allowlist.pattern";
        let names = take(suffix).map(|pattern| Regex::new(&format!("^(?:{pattern})$")));
        let malformed = |_| invalid(&key(suffix), "is not a supported regular expression");
        Ok(Self {
            source,
            allowed_paths: paths,
            allowed_names: names.transpose().map_err(malformed)?,
            pipes: pipes.clone(),
        })
    }

    fn get(&self, path: &str, key: &str) -> Result<String, String> {
        match self.source {
            VariableSource::Environment if path.is_empty() => self.variable(key),
            VariableSource::Environment => Err("this provider takes no path".into()),
            _ if path.is_empty() => Err("expected a path, a colon and a key".into()),
            VariableSource::File => {
                let properties = property_file::read(self.allowed(path)?, &self.pipes);
                // The file has only secrets, so report just the line, although the parser's reasons quote nothing.
                let properties = properties.map_err(|error| match error {
                    Error::PropertyFile {
                        line: Some(line), ..
                    } => format!("line {line} is malformed"),
                    other => other.to_string(),
                })?;
                let found = properties.into_iter().rfind(|it| it.key == key);
                let found = found.ok_or("the file has no such key")?;
                if found.is_undecodable {
                    return Err(format!(
                        "line {}: {}",
                        found.line,
                        property_file::UNDECODABLE
                    ));
                }
                Ok(found.value)
            }
            VariableSource::Directory => {
                if Path::new(key).file_name().is_none_or(|name| name != key) {
                    return Err("the key must be a file name without a folder".into());
                }
                let file = self.allowed(path)?.join(key);
                let bytes = self.pipes.read(&file, property_file::read_bounded);
                whole_value(&TextFile::decode(
                    &bytes.map_err(|error| error.to_string())?,
                ))
            }
        }
    }

    fn variable(&self, name: &str) -> Result<String, String> {
        if self
            .allowed_names
            .as_ref()
            .is_some_and(|it| !it.is_match(name))
        {
            return Err("the name does not match allowlist.pattern".into());
        }
        // The error for invalid Unicode contains the value.
        env::var(name).map_err(|_| "the environment variable is not set, or not UTF-8".into())
    }

    fn allowed<'a>(&self, path: &'a str) -> Result<&'a Path, String> {
        let path = Path::new(path);
        if let Some(allowed) = &self.allowed_paths {
            let real = path.canonicalize().map_err(|error| error.to_string())?;
            let mut allowed = allowed.iter().filter_map(|it| it.canonicalize().ok());
            if !allowed.any(|it| real.starts_with(it)) {
                return Err("the path is outside of allowed.paths".into());
            }
        }
        Ok(path)
    }
}

/// Returns the text of a file that contains only one value.
fn whole_value(file: &TextFile) -> Result<String, String> {
    // UTF-16 without a byte order mark is valid UTF-8 with NUL, which would be a wrong password.
    let is_misread = |line: &str| file.is_undecodable(line) || line.contains('\0');
    if let Some(index) = file.text().lines().position(is_misread) {
        let line = index + 1;
        return Err(format!("line {line} is not UTF-8; save the file as UTF-8"));
    }
    // `echo` and editors add a line end, which would end a quote in `sasl.jaas.config`.
    Ok(file.text().trim_end_matches('\n').to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::config::ConsumerConfig;

    use super::*;

    /// Builds a configuration with `client.id=value`, where `@` is a folder with secrets.
    fn client_id(value: &str, more: &str) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("public")).unwrap();
        for (name, text) in [
            (
                "secrets",
                "a=old\na=one\nb:${env:CARGO_PKG_NAME}\nprotocol=PLAINTEXT\nmode=implicit",
            ),
            ("malformed", "a=\\uhunter2"),
            ("token", "two\r\n"),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        fs::write(folder.path().join("latin1"), b"a=plain\nb=hunt\xe4r2").unwrap();
        fs::write(folder.path().join("utf16"), b"h\0i\0").unwrap();
        let text = format!(
            "{KEY}=f,env,directory,f {KEY}.f.class={PACKAGE}FileConfigProvider client.id={value} {more}"
        );
        let text = text.replace('@', folder.path().to_str().unwrap());
        let pairs = text
            .split_whitespace()
            .map(|it| it.split_once('=').unwrap());
        let builder = ConsumerConfig::builder().bootstrap_servers("b:1");
        let config = builder.group_id("g").properties(pairs).build();
        let config = config.map_err(|error| error.to_string())?;
        assert!(!config.unrecognised_keys().concat().contains(KEY));
        Ok(config.client_id().to_owned())
    }

    #[test]
    fn replaces_variables_of_all_providers() {
        let limits = format!(
            "{KEY}.f.param.allowed.paths=/missing,@ {KEY}.env.param.allowlist.pattern=CARGO.*"
        );
        for (value, more, expected) in [
            ("<${f:@/secrets:a}}${directory:@:token}>", "", "<one}two>"),
            ("${f:@/latin1:a}", "", "plain"),
            ("${env:CARGO_PKG_NAME}", &limits, env!("CARGO_PKG_NAME")),
            (
                "a",
                "consumer.security.protocol=${f:@/secrets:protocol}",
                "a",
            ),
            ("a", "share.acknowledgement.mode=${f:@/secrets:mode}", "a"),
            ("${f:@/secrets:b}", &limits, "${env:CARGO_PKG_NAME}"),
            (
                "${a}${b:c}${env:",
                "other=${f:missing:a}",
                "${a}${b:c}${env:",
            ),
        ] {
            println!("value {value:?}, more {more:?}");
            assert_eq!(client_id(value, more).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_variable_without_a_value_is_an_error() {
        let paths = format!("{KEY}.f.param.allowed.paths=@/public");
        let pattern = format!("{KEY}.env.param.allowlist.pattern=CARGO");
        let class = format!("{KEY}.f.class=com.example.Vault");
        for (value, more, expected) in [
            ("${f:@/secrets:c}", "", "no such key"),
            ("${f:@/missing:a}", "", "missing"),
            ("${f:@/malformed:a}", "", "line 1 is malformed"),
            ("${f:@/latin1:b}", "", "line 2: the value is not UTF-8"),
            ("${directory:@:latin1}", "", "line 2 is not UTF-8"),
            ("${directory:@:utf16}", "", "line 1 is not UTF-8"),
            ("${f:a}", "", "expected a path"),
            ("${f:@/public/../secrets:a}", &paths, "allowed.paths"),
            ("${directory:@/public:../token}", "", "a file name"),
            ("${env:KZC_NOT_SET}", "", "is not set"),
            ("${env:CARGO_PKG_NAME}", &pattern, "allowlist.pattern"),
            ("${file:@/secrets:a}", "", "add file to config.providers"),
            ("${f:a}", &class, "`com.example.Vault` is not supported"),
            (
                "${vault:a}",
                "config.providers=vault",
                "vault.class`: is missing",
            ),
        ] {
            println!("value {value:?}, more {more:?}");
            let error = client_id(value, more).unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("hunt"),
                "{error}"
            );
        }
    }
}
