//! Parses Java's login configuration. Errors never quote it, because any token can be a password.

use std::collections::BTreeMap;

use crate::config::{decode_text, invalid};
use crate::error::Error;
use crate::security::keys::JAAS_FILE;
use crate::security::properties::Properties;
use crate::security::secret::Secret;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// One login module with its options.
pub(super) struct JaasLogin {
    /// The key that configures this login, for errors.
    pub(super) key: &'static str,
    /// `None` for `sasl.username`, which fits every mechanism.
    module: Option<String>,
    options: BTreeMap<String, Secret>,
}

enum JaasToken {
    Text(Secret),
    Symbol(char),
}

impl JaasLogin {
    /// Reads the value of `key`, or else a section of the JAAS file.
    pub(super) fn load(
        properties: &Properties,
        key: &'static str,
        section: &str,
    ) -> Result<Option<Self>, Error> {
        if let Some(text) = properties.get(key) {
            let login = tokenize(text).and_then(|tokens| Self::parse(key, &tokens));
            return login.map(Some).map_err(|reason| invalid(key, reason));
        }
        let Some(path) = properties.get(JAAS_FILE) else {
            return Ok(None);
        };
        tokenize(&decode_text(&properties.file(JAAS_FILE)?))
            .and_then(|tokens| {
                find_section(&tokens, section)?
                    .map(|body| Self::parse(JAAS_FILE, body))
                    .transpose()
            })
            .map_err(|reason| {
                invalid(
                    JAAS_FILE,
                    format!("cannot read section {section} of `{path}`: {reason}"),
                )
            })
    }

    /// Converts librdkafka's `sasl.username` and `sasl.password`.
    pub(super) fn from_account_keys(properties: &Properties) -> Result<Option<Self>, Error> {
        let key = "sasl.username";
        match (properties.get(key), properties.get("sasl.password")) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(invalid(key, "is required with sasl.password")),
            (Some(_), None) => Err(invalid("sasl.password", "is required with sasl.username")),
            (Some(user), Some(password)) => {
                let options = [("username", user), ("password", password)]
                    .map(|(name, value)| (name.to_owned(), Secret::new(value)));
                Ok(Some(Self {
                    key,
                    module: None,
                    options: options.into(),
                }))
            }
        }
    }

    pub(super) fn missing(key: &str, section: &str) -> Error {
        invalid(
            key,
            format!(
                "is required for the login, unless {JAAS_FILE} names a file with a section {section}"
            ),
        )
    }

    pub(super) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::expose)
    }

    /// Returns user and password. Fails unless the module is one of the `modules` for `purpose`.
    pub(super) fn account(
        &self,
        modules: &[&str],
        purpose: &str,
    ) -> Result<(String, Secret), Error> {
        if let Some(module) = &self.module
            && !modules.iter().any(|name| module.ends_with(name))
        {
            let cause = if module.ends_with("Krb5LoginModule") {
                String::from("GSSAPI (Kerberos) is not supported")
            } else {
                format!("{module} is the wrong module")
            };
            return Err(invalid(
                self.key,
                format!("{cause}; {purpose} needs {}", modules.join(" or ")),
            ));
        }
        let required = |name| {
            self.option(name)
                .filter(|value| !value.is_empty() && !value.contains('\0'))
                .ok_or_else(|| {
                    invalid(
                        self.key,
                        format!("the {name} is missing, empty or contains NUL"),
                    )
                })
        };
        Ok((
            required("username")?.to_owned(),
            Secret::new(required("password")?),
        ))
    }

    fn parse(key: &'static str, tokens: &[JaasToken]) -> Result<Self, &'static str> {
        use JaasToken::{Symbol, Text};
        let is_flag = |text: &Secret| {
            FLAGS
                .iter()
                .any(|flag| flag.eq_ignore_ascii_case(text.expose()))
        };
        let (module, mut rest) = match tokens {
            [Text(module), Text(flag), rest @ ..] if is_flag(flag) => {
                (Some(module.expose().to_owned()), rest)
            }
            _ => return Err("expected the class of a login module, followed by `required`"),
        };
        let mut options = BTreeMap::new();
        while let [Text(name), Symbol('='), Text(value), after @ ..] = rest {
            options.insert(name.expose().to_owned(), value.clone());
            rest = after;
        }
        match rest {
            [Symbol(';')] => Ok(Self {
                key,
                module,
                options,
            }),
            [Symbol(';'), ..] => Err("expected exactly one login module"),
            [] => Err("expected `;` after the last option"),
            _ => Err("expected options of the form name=\"value\""),
        }
    }
}

fn find_section<'a>(
    tokens: &'a [JaasToken],
    wanted: &str,
) -> Result<Option<&'a [JaasToken]>, &'static str> {
    use JaasToken::{Symbol, Text};
    const MALFORMED: &str = "expected sections of the form `Name { ... };`";
    let mut rest = tokens;
    while let [Text(name), Symbol('{'), after @ ..] = rest {
        let mut parts = after.splitn(2, |token| matches!(token, Symbol('}')));
        let (body, Some([Symbol(';'), after @ ..])) = (parts.next(), parts.next()) else {
            return Err(MALFORMED);
        };
        if name.expose() == wanted {
            return Ok(body);
        }
        rest = after;
    }
    rest.is_empty().then_some(None).ok_or(MALFORMED)
}

fn tokenize(text: &str) -> Result<Vec<JaasToken>, &'static str> {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '.' | '_' | '-' | '$');
    let mut tokens = Vec::new();
    let mut rest = text.chars();
    loop {
        let text = rest.as_str();
        match rest.next() {
            None => return Ok(tokens),
            Some(c) if c.is_whitespace() => {}
            Some('/') if text.starts_with("//") => {
                rest = text.split_once('\n').unwrap_or_default().1.chars()
            }
            Some('/') if text.starts_with("/*") => {
                rest = text
                    .split_once("*/")
                    .ok_or("a comment is not closed")?
                    .1
                    .chars()
            }
            Some(quote @ ('"' | '\'')) => tokens.push(JaasToken::Text(
                quoted(&mut rest, quote).ok_or("a quote is not closed")?,
            )),
            Some(c) if is_word(c) => {
                let (word, after) = text.split_at(text.find(|c| !is_word(c)).unwrap_or(text.len()));
                tokens.push(JaasToken::Text(Secret::new(word)));
                rest = after.chars();
            }
            Some(symbol) => tokens.push(JaasToken::Symbol(symbol)),
        }
    }
}

fn quoted(rest: &mut impl Iterator<Item = char>, quote: char) -> Option<Secret> {
    let mut value = String::new();
    loop {
        value.push(match rest.next()? {
            '\\' => match rest.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                c => c,
            },
            c if c == quote => return Some(Secret::new(value)),
            c => c,
        });
    }
}
