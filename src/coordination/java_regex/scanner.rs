//! Reads the characters of a pattern.

/// A character of a pattern, after `\Q...\E` is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// It may have a special meaning.
    Plain(char),
    /// A literal between `\Q` and `\E`.
    Quoted(char),
}

/// The position in a pattern.
pub(super) struct Scanner {
    tokens: Vec<Token>,
    /// Index of the next token.
    position: usize,
    /// Whether Java versions or the crates disagree about upper and lower case in the part that was read.
    pub(super) case_matters: bool,
}

impl Scanner {
    pub(super) fn new(pattern: &str) -> Self {
        Self {
            tokens: tokens(pattern),
            position: 0,
            case_matters: false,
        }
    }

    pub(super) fn position(&self) -> usize {
        self.position
    }

    pub(super) fn next(&mut self) -> Option<Token> {
        let token = self.peek(0)?;
        self.position += 1;
        Some(token)
    }

    pub(super) fn peek(&self, ahead: usize) -> Option<Token> {
        self.tokens
            .get(self.position.saturating_add(ahead))
            .copied()
    }

    pub(super) fn next_if(&mut self, c: char) -> bool {
        self.next_where(|next| next == c).is_some()
    }

    /// Returns the next token if it is unquoted and `wanted`.
    pub(super) fn next_where(&mut self, wanted: impl Fn(char) -> bool) -> Option<char> {
        match self.peek(0) {
            Some(Token::Plain(c)) if wanted(c) => {
                self.position += 1;
                Some(c)
            }
            _ => None,
        }
    }

    pub(super) fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> String {
        std::iter::from_fn(|| self.next_where(&wanted)).collect()
    }

    /// Reads a group name and the `>`.
    pub(super) fn group_name(&mut self) -> Result<String, String> {
        let name = self.take_while(|c| c.is_ascii_alphanumeric());
        let is_legal = name.starts_with(|c: char| c.is_ascii_alphabetic());
        if is_legal && self.next_if('>') {
            Ok(name)
        } else {
            Err(String::from("invalid group name"))
        }
    }

    /// Appends the translation of a literal that was read to `out`.
    pub(super) fn write_literal(&mut self, c: char, out: &mut String) {
        self.case_matters |= !c.is_ascii();
        if c.is_ascii_alphanumeric() || c == '_' {
            out.push(c);
        } else {
            out.push_str(&format!(r"\x{{{:x}}}", u32::from(c)));
        }
    }
}

/// Returns the tokens of `pattern`. As in Java, a quotation without `\E` ends with the pattern.
fn tokens(pattern: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut chars = pattern.chars().peekable();
    let mut is_quoted = false;
    while let Some(c) = chars.next() {
        let next = chars.peek().copied();
        match (is_quoted, c, next) {
            (false, '\\', Some('Q')) | (true, '\\', Some('E')) => {
                chars.next();
                is_quoted = !is_quoted;
            }
            (true, c, _) => tokens.push(Token::Quoted(c)),
            (false, '\\', Some(escaped)) => {
                chars.next();
                tokens.extend([Token::Plain(c), Token::Plain(escaped)]);
            }
            (false, c, _) => tokens.push(Token::Plain(c)),
        }
    }
    tokens
}
