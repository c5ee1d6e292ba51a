//! Character classes of Java: `[...]`.

use crate::coordination::java_regex::escape::Escape;
use crate::coordination::java_regex::scanner::{Scanner, Token};

const NESTED_IN_NEGATED: &str = "a negated character class with a nested one, unsupported";

struct OpenClass {
    negated: bool,
    /// A `]` at the start is a literal.
    is_empty: bool,
}

/// Translates a class after `[`.
///
/// Java versions disagree about negated classes with `&&` or nested classes, so these are errors.
pub(super) fn translate_class(input: &mut Scanner, out: &mut String) -> Result<(), String> {
    let mut levels = vec![open_level(input, out)];
    while let Some(level) = levels.last_mut() {
        let Some(token) = input.next() else {
            return Err(String::from("unclosed character class"));
        };
        match token {
            Token::Plain(']') if !level.is_empty => {
                out.push(']');
                levels.pop();
            }
            Token::Plain('[') if level.negated => return Err(NESTED_IN_NEGATED.into()),
            Token::Plain('[') => {
                level.is_empty = false;
                levels.push(open_level(input, out));
            }
            Token::Plain('&') if input.next_if('&') => {
                if level.negated {
                    return Err(NESTED_IN_NEGATED.into());
                }
                let is_last = matches!(input.peek(0), Some(Token::Plain('&' | ']')));
                if level.is_empty || is_last {
                    return Err(String::from("`&&` without two operands, unsupported"));
                }
                out.push_str("&&");
            }
            token => {
                level.is_empty = false;
                class_item(input, out, token)?;
            }
        }
    }
    Ok(())
}

fn open_level(input: &mut Scanner, out: &mut String) -> OpenClass {
    let negated = input.next_if('^');
    out.push_str(if negated { "[^" } else { "[" });
    OpenClass {
        negated,
        is_empty: true,
    }
}

/// Translates a character, a range or a predefined class.
fn class_item(input: &mut Scanner, out: &mut String, token: Token) -> Result<(), String> {
    let first = match class_escape(input, token)? {
        Escape::Literal(c) => c,
        Escape::Set(set) => {
            out.push_str(&set);
            return Ok(());
        }
        Escape::Assertion(_) | Escape::BackReference(_) => {
            return Err(String::from("illegal escape sequence in a character class"));
        }
    };
    input.write_literal(first, out);
    let is_range = input.peek(0) == Some(Token::Plain('-'))
        && !matches!(input.peek(1), None | Some(Token::Plain(']' | '[')));
    if !is_range {
        return Ok(());
    }
    input.next();
    let end = input.next().ok_or("unclosed character class")?;
    match class_escape(input, end)? {
        Escape::Literal(last) if first <= last => {
            out.push('-');
            input.write_literal(last, out);
            Ok(())
        }
        _ => Err(String::from("illegal range of characters")),
    }
}

fn class_escape(input: &mut Scanner, token: Token) -> Result<Escape, String> {
    match token {
        Token::Plain('\\') => Escape::read(input, true),
        Token::Plain(c) | Token::Quoted(c) => Ok(Escape::Literal(c)),
    }
}
