//! Parses Java's login configuration. Errors never quote it, because any token can be a password.

use std::collections::BTreeMap;
use std::env;
use std::iter::Peekable;
use std::path::MAIN_SEPARATOR_STR;

use crate::config::{PipeCache, TextFile, invalid};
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

/// A token with its position in the text.
enum JaasToken {
    Text(Secret, usize),
    Symbol(char, usize),
    /// The value of an option with an undecodable byte.
    Undecodable(usize),
}

/// The reason why a text is invalid, and the position of the first token that does not fit.
#[derive(Debug)]
struct SyntaxError {
    position: usize,
    reason: &'static str,
}

impl SyntaxError {
    /// `token` is `None` only in an empty text.
    fn at(token: Option<&JaasToken>, reason: &'static str) -> Self {
        use JaasToken::{Symbol, Text, Undecodable};
        let position = match token {
            Some(Text(_, position) | Symbol(_, position) | Undecodable(position)) => *position,
            None => 0,
        };
        Self { position, reason }
    }

    /// Returns the reason with the number of its line in `text`.
    fn describe(&self, text: &str) -> String {
        let line = line_at(text, self.position);
        let is_comment = text
            .lines()
            .nth(line - 1)
            .is_some_and(|it| it.trim_start().starts_with('#'));
        if is_comment {
            return format!("line {line}: a comment must start with //");
        }
        format!("line {line}: {}", self.reason)
    }
}

impl JaasLogin {
    /// Reads the value of `key`, or else a section of the JAAS file.
    pub(super) fn load(
        properties: &Properties,
        key: &'static str,
        section: &str,
    ) -> Result<Option<Self>, Error> {
        if let Some(text) = properties.get(key) {
            let login = tokenize(text, |_| false)
                .and_then(|tokens| Self::parse(key, &tokens, |it| Ok(it.to_owned())));
            return login.map(Some).map_err(|error| invalid(key, error.reason));
        }
        let Some(path) = properties.get(JAAS_FILE) else {
            return Ok(None);
        };
        Self::from_file(&properties.file(JAAS_FILE)?, section).map_err(|reason| {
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
                "is required for the login, unless the property {JAAS_FILE} names a file with a section {section}"
            ),
        )
    }

    /// Returns the text to append to a rejection if the secret comes from a pipe, which a reload does not read again.
    pub(super) fn pipe_note(&self, properties: &Properties) -> Option<String> {
        let path = properties.get(JAAS_FILE)?;
        let has_secret = self.option("password").is_some() || self.option("clientSecret").is_some();
        if self.key != JAAS_FILE || !has_secret || !PipeCache::is_pipe(path.as_ref()) {
            return None;
        }
        Some(format!(
            "; the client reads the pipe `{path}` only once, so a new password needs a restart, or a regular file"
        ))
    }

    pub(super) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::expose)
    }

    /// Returns the options whose names start with `prefix`, without it.
    pub(super) fn options_after(&self, prefix: &str) -> impl Iterator<Item = (&str, &str)> {
        let options = self.options.iter();
        options.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.expose())))
    }

    pub(super) fn has_module(&self, name: &str) -> bool {
        self.module.as_ref().is_some_and(|it| it.ends_with(name))
    }

    /// Fails unless the module is one of the `modules` for `purpose`.
    pub(super) fn check_module(&self, modules: &[&str], purpose: &str) -> Result<(), Error> {
        if let Some(module) = &self.module
            && !modules.iter().any(|name| module.ends_with(name))
        {
            return Err(invalid(
                self.key,
                format!(
                    "{module} is the wrong module; {purpose} needs {}",
                    modules.join(" or ")
                ),
            ));
        }
        Ok(())
    }

    /// Returns user and password. Fails unless the module is one of the `modules` for `purpose`.
    pub(super) fn account(
        &self,
        modules: &[&str],
        purpose: &str,
    ) -> Result<(String, Secret), Error> {
        self.check_module(modules, purpose)?;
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

    fn from_file(bytes: &[u8], section: &str) -> Result<Option<Self>, String> {
        let file = TextFile::decode(bytes);
        let not_utf8 = |position| {
            let line = line_at(file.text(), position);
            format!("line {line} is not UTF-8; save the file as UTF-8")
        };
        let explained = |error: SyntaxError| match file.text().find('\0') {
            // UTF-16 without a byte order mark is valid UTF-8 with NUL, which splits each word.
            Some(position) => not_utf8(position),
            None => error.describe(file.text()),
        };
        let tokens = tokenize(file.text(), |it| file.is_undecodable(it)).map_err(explained)?;
        let body = find_section(&tokens, section).map_err(explained)?;
        let Some(body) = body.filter(|body| !body.is_empty()) else {
            return Ok(None);
        };
        for token in body {
            if let JaasToken::Undecodable(position) = token {
                return Err(not_utf8(*position));
            }
        }
        // Java replaces system properties in a file, but not in `sasl.jaas.config`.
        Self::parse(JAAS_FILE, body, expand)
            .map(Some)
            .map_err(explained)
    }

    /// Parses one login module. `convert` returns the value for the text of an option.
    fn parse(
        key: &'static str,
        tokens: &[JaasToken],
        convert: fn(&str) -> Result<String, &'static str>,
    ) -> Result<Self, SyntaxError> {
        use JaasToken::{Symbol, Text};
        let is_flag = |text: &Secret| {
            FLAGS
                .iter()
                .any(|flag| flag.eq_ignore_ascii_case(text.expose()))
        };
        let (module, mut rest) = match tokens {
            [Text(module, _), Text(flag, _), rest @ ..] if is_flag(flag) => {
                (Some(module.expose().to_owned()), rest)
            }
            _ => {
                let reason = "expected the class of a login module, followed by `required`";
                return Err(SyntaxError::at(tokens.first(), reason));
            }
        };
        let mut options = BTreeMap::new();
        while let [Text(name, _), Symbol('=', _), Text(value, _), after @ ..] = rest {
            let value = convert(value.expose()).map_err(|it| SyntaxError::at(rest.first(), it))?;
            options.insert(name.expose().to_owned(), Secret::new(value));
            rest = after;
        }
        check_end(rest, tokens.last())?;
        Ok(Self {
            key,
            module,
            options,
        })
    }
}

/// Fails unless `rest`, which follows the options of a module, has only semicolons. The module ends with `last`.
fn check_end(rest: &[JaasToken], last: Option<&JaasToken>) -> Result<(), SyntaxError> {
    let is_end = |token: &JaasToken| matches!(token, JaasToken::Symbol(';', _));
    let Some(first) = rest.first() else {
        return Err(SyntaxError::at(last, "expected `;` after the last option"));
    };
    if !is_end(first) {
        let reason = "expected options of the form name=\"value\"";
        return Err(SyntaxError::at(Some(first), reason));
    }
    match rest.iter().find(|it| !is_end(it)) {
        None => Ok(()),
        more => Err(SyntaxError::at(more, "expected exactly one login module")),
    }
}

fn find_section<'a>(
    tokens: &'a [JaasToken],
    wanted: &str,
) -> Result<Option<&'a [JaasToken]>, SyntaxError> {
    use JaasToken::{Symbol, Text};
    let malformed = |token| SyntaxError::at(token, "expected sections of the form `Name { ... };`");
    let mut rest = tokens;
    while let [Text(name, _), Symbol('{', _), after @ ..] = rest {
        let length = after
            .iter()
            .take_while(|it| !matches!(it, Symbol('}', _)))
            .count();
        let (body, end) = after.split_at(length);
        let [_, Symbol(';', _), after @ ..] = end else {
            return Err(malformed(end.first().or(rest.first())));
        };
        if name.expose() == wanted {
            return Ok(Some(body));
        }
        rest = after;
    }
    match rest.first() {
        None => Ok(None),
        token => Err(malformed(token)),
    }
}

/// Returns the number, from 1, of the line that has the byte at `position`.
fn line_at(text: &str, position: usize) -> usize {
    text.get(..position).unwrap_or_default().split('\n').count()
}

/// Replaces `${user.home}` and the other system properties that exist without a JVM.
///
/// Another name is an error, as in Java. If it stayed as text, each login would send a wrong password.
fn expand(value: &str) -> Result<String, &'static str> {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${")
        && !after.starts_with('{')
        && let Some((name, after)) = after.split_once('}')
    {
        let value = match name {
            "/" | "file.separator" => Some(MAIN_SEPARATOR_STR.into()),
            "user.home" => env::home_dir(),
            "user.dir" => env::current_dir().ok(),
            "user.name" => ["USER", "LOGNAME", "USERNAME"]
                .into_iter()
                .find_map(env::var_os)
                .map(Into::into),
            _ => None,
        };
        let value = value.ok_or(
            "an option contains `${...}` with an unknown system property; \
             write its value, or use sasl.jaas.config with config.providers",
        )?;
        expanded.extend([before, &value.to_string_lossy()]);
        rest = after;
    }
    Ok(expanded + rest)
}

/// Splits a text like Java's `StreamTokenizer`, except that a number is a word.
fn tokenize(
    text: &str,
    is_undecodable: impl Fn(&str) -> bool,
) -> Result<Vec<JaasToken>, SyntaxError> {
    let is_blank = |c: char| c <= ' ' || c.is_whitespace();
    let is_word =
        |c: char| !is_blank(c) && (!c.is_ascii() || c.is_alphanumeric() || "._-$*".contains(c));
    let mut tokens = Vec::new();
    let mut rest = text;
    loop {
        let token = rest.trim_start_matches(is_blank);
        let follows_blank = token.len() < rest.len() || tokens.is_empty();
        let position = text.len() - token.len();
        let mut characters = token.chars();
        let Some(first) = characters.next() else {
            return Ok(tokens);
        };
        let after = characters.as_str();
        rest = match (first, after.strip_prefix('*')) {
            ('/', Some(comment)) => comment.split_once("*/").unwrap_or_default().1,
            // One slash starts a comment, too. Unlike in Java, it does not cut an unquoted path or password.
            ('/', None) if follows_blank || after.starts_with('/') => {
                after.split_once(['\n', '\r']).unwrap_or_default().1
            }
            ('"' | '\'', _) => {
                let value = quoted(&mut characters.by_ref().peekable(), first);
                let reason = "a quote is not closed";
                let value = value.ok_or(SyntaxError { position, reason })?;
                tokens.push(JaasToken::Text(value, position));
                characters.as_str()
            }
            _ if is_word(first) => {
                let (word, after) =
                    token.split_at(token.find(|c| !is_word(c)).unwrap_or(token.len()));
                tokens.push(JaasToken::Text(Secret::new(word), position));
                after
            }
            _ => {
                tokens.push(JaasToken::Symbol(first, position));
                after
            }
        };
        if let [.., JaasToken::Symbol('=', _), last] = tokens.as_mut_slice()
            && matches!(last, JaasToken::Text(value, _) if is_undecodable(value.expose()))
        {
            *last = JaasToken::Undecodable(position);
        }
    }
}

/// Reads up to the closing quote or, as in Java, the end of the line.
fn quoted(rest: &mut Peekable<impl Iterator<Item = char>>, quote: char) -> Option<Secret> {
    let mut value = String::new();
    loop {
        value.push(match rest.next()? {
            '\\' => escaped(rest)?,
            c if c == quote || matches!(c, '\n' | '\r') => return Some(Secret::new(value)),
            c => c,
        });
    }
}

/// Reads the character after a backslash. Octal numbers end at `\377`.
fn escaped(rest: &mut Peekable<impl Iterator<Item = char>>) -> Option<char> {
    Some(match rest.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            let mut code = first.to_digit(8)?;
            for _ in 0..if first <= '3' { 2 } else { 1 } {
                if let Some(digit) = rest.next_if(|c| c.is_digit(8)) {
                    code = code * 8 + digit.to_digit(8)?;
                }
            }
            char::from_u32(code)?
        }
        other => other,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::tests::mutated_bytes::Sample;

    const FILE: &str = "/* a */ Other { K required keyTab=/a; };\r\n// b\n / c\nClient { };\n\
        KafkaClient { M required a=b*c d='\\141\\b' e=\"${/}x${{y}}\"\n f=\"open\n; }; /*/ g";

    pub(crate) fn samples() -> Vec<Sample> {
        let decode = |bytes: &[u8]| drop(JaasLogin::from_file(bytes, "KafkaClient"));
        let marked = format!("\u{feff}{FILE}");
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let files = [("UTF-8", FILE.as_bytes().to_vec()), ("UTF-16", utf16)];
        Vec::from(files.map(|(name, bytes)| Sample {
            decoder: "JAAS",
            name: name.into(),
            bytes,
            decode: Box::new(decode),
        }))
    }

    #[test]
    fn reads_a_file_with_the_oddities_of_java() {
        let login = JaasLogin::from_file(FILE.as_bytes(), "KafkaClient")
            .unwrap()
            .unwrap();
        let expanded = format!("{MAIN_SEPARATOR_STR}x${{{{y}}}}");
        assert_eq!(
            ["a", "d", "e", "f"].map(|name| login.option(name).unwrap()),
            ["b*c", "a\x08", &expanded, "open"]
        );
        assert!(
            JaasLogin::from_file(FILE.as_bytes(), "Client")
                .unwrap()
                .is_none()
        );
    }

    #[test]
    fn escapes_are_those_of_java() {
        let tokens = tokenize(r#""\a\b\f\v\q\u0041\1411\477\18\0""#, |_| false).unwrap();
        let [JaasToken::Text(text, _)] = &tokens[..] else {
            panic!("expected one text");
        };
        assert_eq!(text.expose(), "\x07\x08\x0c\x0bqu0041a1'7\x018\0");
    }

    #[test]
    fn a_value_that_would_be_misread_is_an_error() {
        let error = JaasLogin::from_file(b"A { M required password=a/b\n; };", "A")
            .err()
            .unwrap();
        assert!(error.contains("name=\"value\""), "{error}");
    }

    #[test]
    fn an_undecodable_byte_fails_only_its_section() {
        let file =
            b"// \xe4\nA { M required password=a; };\nB { M required\n password=\"\xe4\"; };";
        let login = JaasLogin::from_file(file, "A").unwrap().unwrap();
        assert_eq!(login.option("password"), Some("a"));
        let error = JaasLogin::from_file(file, "B").err().unwrap();
        assert_eq!(error, "line 4 is not UTF-8; save the file as UTF-8");
    }

    #[test]
    fn utf16_without_a_mark_is_refused_with_advice() {
        let file = Vec::from_iter(FILE.encode_utf16().flat_map(u16::to_le_bytes));
        let error = JaasLogin::from_file(&file, "KafkaClient").err().unwrap();
        assert_eq!(error, "line 1 is not UTF-8; save the file as UTF-8");
    }

    #[test]
    fn an_unknown_system_property_is_an_error() {
        let login = JaasLogin::from_file(b"A { M required password=\"x${a}y\"; };", "A");
        let error = login.err().unwrap();
        assert!(error.contains("unknown system property"), "{error}");
    }
}
