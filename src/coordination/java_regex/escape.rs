//! Escape sequences of Java.

use crate::coordination::java_regex::scanner::{Scanner, Token};

pub(super) enum Escape {
    Literal(char),
    /// A translated character class.
    Set(String),
    /// An assertion, which consumes no character.
    Assertion(&'static str),
    /// A translated reference to a group.
    BackReference(String),
}

impl Escape {
    /// Reads the rest of an escape sequence after the backslash.
    pub(super) fn read(input: &mut Scanner, in_class: bool) -> Result<Escape, String> {
        let Some(Token::Plain(c)) = input.next() else {
            return Err(String::from("unfinished escape"));
        };
        if let Some(set) = set_of(c) {
            return Ok(Escape::Set(String::from(set)));
        }
        match c {
            'p' | 'P' => property(input, c == 'P'),
            '0' | 'x' | 'u' | 'c' => numbered(input, c).map(Escape::Literal),
            'a' => Ok(Escape::Literal('\u{7}')),
            'e' => Ok(Escape::Literal('\u{1b}')),
            'f' => Ok(Escape::Literal('\u{c}')),
            'n' => Ok(Escape::Literal('\n')),
            'r' => Ok(Escape::Literal('\r')),
            't' => Ok(Escape::Literal('\t')),
            'b' if !in_class && input.peek(0) != Some(Token::Plain('{')) => {
                Ok(Escape::Assertion(r"\b"))
            }
            'B' if !in_class => Ok(Escape::Assertion(r"\B")),
            'A' if !in_class => Ok(Escape::Assertion(r"\A")),
            'Z' | 'z' if !in_class => Ok(Escape::Assertion(r"\z")),
            'k' if !in_class && input.next_if('<') => {
                let name = input.group_name()?;
                Ok(Escape::BackReference(format!(r"\k<{name}>")))
            }
            '1'..='9' if !in_class => match input.peek(0) {
                Some(Token::Plain('0'..='9')) => Err(String::from("unsupported back reference")),
                // The group separates the number from digits that follow in the translation.
                _ => Ok(Escape::BackReference(format!(r"(?:\{c})"))),
            },
            c if c.is_ascii_alphanumeric() => {
                Err(format!("illegal or unsupported escape sequence `\\{c}`"))
            }
            c => Ok(Escape::Literal(c)),
        }
    }
}

/// Reads a character number after `\0`, `\x`, `\u` or `\c`.
fn numbered(input: &mut Scanner, kind: char) -> Result<char, String> {
    let illegal = || format!("illegal escape sequence `\\{kind}`");
    let number = match kind {
        'c' => input
            .next_where(|c| c.is_ascii())
            .map(|c| u32::from(c) ^ 64),
        '0' => octal(input),
        'x' if input.next_if('{') => {
            let digits = input.take_while(|c| c.is_ascii_hexdigit());
            let number = u32::from_str_radix(&digits, 16).ok();
            number.filter(|_| input.next_if('}'))
        }
        'x' => hexadecimal(input, 2),
        _ => hexadecimal(input, 4),
    };
    number.and_then(char::from_u32).ok_or_else(illegal)
}

fn hexadecimal(input: &mut Scanner, length: usize) -> Option<u32> {
    let digits: String = (0..length)
        .map_while(|_| input.next_where(|c| c.is_ascii_hexdigit()))
        .collect();
    let number = u32::from_str_radix(&digits, 16).ok();
    number.filter(|_| digits.len() == length)
}

/// Reads one to three digits, at most 377.
fn octal(input: &mut Scanner) -> Option<u32> {
    let length = match input.peek(0) {
        Some(Token::Plain('0'..='3')) => 3,
        _ => 2,
    };
    let digits: String = (0..length)
        .map_while(|_| input.next_where(|c| matches!(c, '0'..='7')))
        .collect();
    u32::from_str_radix(&digits, 8).ok()
}

/// Reads a POSIX class or a Unicode category after `\p` or `\P`.
fn property(input: &mut Scanner, negated: bool) -> Result<Escape, String> {
    input.case_matters = true;
    let name = if input.next_if('{') {
        let name = input.take_while(|c| c.is_ascii_alphanumeric());
        let is_closed = input.next_if('}');
        is_closed.then_some(name)
    } else {
        input
            .next_where(|c| c.is_ascii_alphabetic())
            .map(String::from)
    };
    let name = name.ok_or("illegal or unsupported property")?;
    let set = match posix(&name) {
        Some(set) => String::from(set),
        None => format!(r"\p{{{}}}", category(&name)?),
    };
    Ok(Escape::Set(if negated {
        format!("[^{set}]")
    } else {
        format!("[{set}]")
    }))
}

/// Returns a predefined class. Without flags it covers only ASCII.
fn set_of(letter: char) -> Option<&'static str> {
    Some(match letter {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        'w' => "[0-9A-Z_a-z]",
        'W' => "[^0-9A-Z_a-z]",
        's' => r"[\x{9}-\x{d}\x{20}]",
        'S' => r"[^\x{9}-\x{d}\x{20}]",
        // Names have no characters beyond ASCII.
        'h' => r"[\x{9}\x{20}]",
        'H' => r"[^\x{9}\x{20}]",
        'v' => r"[\x{a}-\x{d}]",
        'V' => r"[^\x{a}-\x{d}]",
        _ => return None,
    })
}

fn posix(name: &str) -> Option<&'static str> {
    Some(match name {
        "Lower" => "a-z",
        "Upper" => "A-Z",
        "ASCII" => r"\x{0}-\x{7f}",
        "Alpha" => "A-Za-z",
        "Digit" => "0-9",
        "Alnum" => "0-9A-Za-z",
        "Punct" => r"\x{21}-\x{2f}\x{3a}-\x{40}\x{5b}-\x{60}\x{7b}-\x{7e}",
        "Graph" => r"\x{21}-\x{7e}",
        "Print" => r"\x{20}-\x{7e}",
        "Blank" => r"\x{9}\x{20}",
        "Cntrl" => r"\x{0}-\x{1f}\x{7f}",
        "XDigit" => "0-9A-Fa-f",
        "Space" => r"\x{9}-\x{d}\x{20}",
        _ => return None,
    })
}

/// Returns a Unicode category. Java allows the prefix `Is`.
fn category(name: &str) -> Result<&str, String> {
    const CATEGORIES: [&str; 36] = [
        "C", "Cc", "Cf", "Cn", "Co", "L", "Ll", "Lm", "Lo", "Lt", "Lu", "M", "Mc", "Me", "Mn", "N",
        "Nd", "Nl", "No", "P", "Pc", "Pd", "Pe", "Pf", "Pi", "Po", "Ps", "S", "Sc", "Sk", "Sm",
        "So", "Z", "Zl", "Zp", "Zs",
    ];
    let short = name.trim_prefix("Is");
    if CATEGORIES.contains(&short) {
        Ok(short)
    } else {
        Err(format!("unknown or unsupported property `{name}`"))
    }
}
