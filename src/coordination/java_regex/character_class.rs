//! Character classes of Java: `[...]`.

use crate::coordination::java_regex::escape::Escape;
use crate::coordination::java_regex::translation::{Outcome, Token, Translator};

/// An open character class.
struct OpenClass {
    negated: bool,
    /// A `]` at the start is a literal.
    is_empty: bool,
}

impl Translator {
    /// Translates a class after `[`.
    ///
    /// Java versions disagree about negated classes with `&&` or nested classes, so these are errors.
    pub(super) fn class(&mut self) -> Outcome {
        let start = self.out.len();
        let mut levels = vec![self.open_level()];
        while let Some(level) = levels.last_mut() {
            let Some(token) = self.next() else {
                return Err(String::from("unclosed character class"));
            };
            match token {
                Token::Plain(']') if !level.is_empty => {
                    self.out.push(']');
                    levels.pop();
                }
                Token::Plain('[') => {
                    level.check_not_negated()?;
                    level.is_empty = false;
                    levels.push(self.open_level());
                }
                Token::Plain('&') if self.next_if('&') => {
                    level.check_not_negated()?;
                    let is_last = matches!(self.peek(0), Some(Token::Plain('&' | ']')));
                    if level.is_empty || is_last {
                        return Err(String::from("`&&` without two operands, unsupported"));
                    }
                    self.out.push_str("&&");
                }
                token => {
                    level.is_empty = false;
                    self.class_item(token)?;
                }
            }
        }
        self.atom = Some(start);
        Ok(())
    }

    fn open_level(&mut self) -> OpenClass {
        let negated = self.next_if('^');
        self.out.push_str(if negated { "[^" } else { "[" });
        OpenClass {
            negated,
            is_empty: true,
        }
    }

    /// Translates a character, a range or a predefined class.
    fn class_item(&mut self, token: Token) -> Outcome {
        let first = match self.class_escape(token)? {
            Escape::Literal(c) => c,
            Escape::Set(set) => {
                self.out.push_str(&set);
                return Ok(());
            }
            Escape::Assertion(_) | Escape::BackReference(_) => {
                return Err(String::from("illegal escape sequence in a character class"));
            }
        };
        self.write_literal(first);
        let is_range = self.peek(0) == Some(Token::Plain('-'))
            && !matches!(self.peek(1), None | Some(Token::Plain(']' | '[')));
        if !is_range {
            return Ok(());
        }
        self.next();
        let end = self.next().ok_or("unclosed character class")?;
        match self.class_escape(end)? {
            Escape::Literal(last) if first <= last => {
                self.out.push('-');
                self.write_literal(last);
                Ok(())
            }
            _ => Err(String::from("illegal range of characters")),
        }
    }

    fn class_escape(&mut self, token: Token) -> Result<Escape, String> {
        match token {
            Token::Plain('\\') => self.escaped(true),
            Token::Plain(c) | Token::Quoted(c) => Ok(Escape::Literal(c)),
        }
    }
}

impl OpenClass {
    fn check_not_negated(&self) -> Outcome {
        if self.negated {
            Err(String::from(
                "a negated character class with a nested one, unsupported",
            ))
        } else {
            Ok(())
        }
    }
}
