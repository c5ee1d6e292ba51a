//! Translates Java syntax to that of the crates `regex` and `fancy-regex`.

use crate::coordination::java_regex::character_class::translate_class;
use crate::coordination::java_regex::escape::Escape;
use crate::coordination::java_regex::scanner::{Scanner, Token};

/// The longest pattern in bytes, enough for thousands of topics.
const MAX_LENGTH: usize = 256 * 1024;

/// The largest count, or product of nested counts, in a pattern that backtracks.
///
/// A repetition of an empty match needs no backtrack, so the limit on backtracks would not end it.
const MAX_COUNT: u64 = 100_000;

/// The most characters and classes in such a pattern, with all their repetitions. Each compiles to about 24 bytes.
///
/// `fancy-regex` limits the size of each look-around alone, and together they could still fill the memory.
const MAX_ATOMS: u64 = (10 << 20) / 24;

/// An expression in the syntax that `regex` and `fancy-regex` share.
pub(crate) struct Translation {
    /// The translation. Special characters are written as numbers and classes as sets, which both crates read alike.
    pub(crate) regex: String,
    /// Whether it needs `fancy-regex`.
    pub(crate) backtracks: bool,
    input: Scanner,
    /// Start in `regex` of the part that a quantifier repeats. `None` where Java allows no quantifier.
    atom: Option<usize>,
    /// Start in `regex` of each open group.
    groups: Vec<usize>,
    counts: NestedCounts,
    /// Whether the flag `i` is used.
    folds_case: bool,
}

type Outcome = Result<(), String>;

impl Translation {
    /// Fails if the pattern is invalid in Java or cannot be translated.
    pub(crate) fn of(pattern: &str) -> Result<Self, String> {
        if pattern.len() > MAX_LENGTH {
            return Err(format!("longer than {MAX_LENGTH} bytes, unsupported"));
        }
        let mut translation = Self {
            regex: String::new(),
            backtracks: false,
            input: Scanner::new(pattern),
            atom: None,
            groups: Vec::new(),
            counts: NestedCounts::default(),
            folds_case: false,
        };
        if let Err(reason) = translation.run() {
            let position = translation.input.position();
            return Err(format!("{reason} before character {position}"));
        }
        if translation.backtracks && translation.counts.largest_product() > MAX_COUNT {
            return Err(format!(
                "a count or a product of nested counts above {MAX_COUNT} is unsupported; use smaller counts"
            ));
        }
        if translation.backtracks && translation.counts.atoms() > MAX_ATOMS {
            return Err(String::from(
                "compiles to more than 10 MiB; use smaller counts",
            ));
        }
        Ok(translation)
    }

    fn run(&mut self) -> Outcome {
        while let Some(token) = self.input.next() {
            match token {
                Token::Quoted(c) => self.literal(c),
                Token::Plain(c) => self.plain(c)?,
            }
        }
        if !self.groups.is_empty() {
            return Err(String::from("unclosed group"));
        }
        if self.folds_case && self.input.case_matters {
            let reason = "the flag `i` together with `\\p` or characters beyond ASCII, unsupported";
            return Err(String::from(reason));
        }
        Ok(())
    }

    fn plain(&mut self, c: char) -> Outcome {
        match c {
            '\\' => self.escape()?,
            '[' => {
                self.begin_atom();
                translate_class(&mut self.input, &mut self.regex)?;
            }
            '(' => self.group()?,
            ')' => self.close_group()?,
            '*' | '+' | '?' => self.repeat(&c.to_string())?,
            '{' => self.repeat_counted()?,
            '.' => self.repeatable("."),
            '|' => self.unrepeatable("|"),
            '^' => self.unrepeatable(r"\A"),
            '$' => self.unrepeatable(r"\z"),
            c => self.literal(c),
        }
        Ok(())
    }

    fn begin_atom(&mut self) {
        self.atom = Some(self.regex.len());
        self.counts.add_atom(self.regex.len());
    }

    fn literal(&mut self, c: char) {
        self.begin_atom();
        self.input.write_literal(c, &mut self.regex);
    }

    fn repeatable(&mut self, text: &str) {
        self.begin_atom();
        self.regex.push_str(text);
    }

    fn unrepeatable(&mut self, text: &str) {
        self.atom = None;
        self.regex.push_str(text);
    }

    fn group(&mut self) -> Outcome {
        let start = self.regex.len();
        self.atom = None;
        if !self.input.next_if('?') {
            self.regex.push('(');
            self.groups.push(start);
            return Ok(());
        }
        let opening = match self.input.peek(0) {
            Some(Token::Plain(c @ (':' | '=' | '!' | '>'))) => {
                self.input.next();
                self.backtracks |= c != ':';
                format!("(?{c}")
            }
            Some(Token::Plain('<')) => {
                self.input.next();
                self.name_or_look_behind()?
            }
            _ => return self.flags(start),
        };
        self.regex.push_str(&opening);
        self.groups.push(start);
        Ok(())
    }

    /// Reads a group name or a look-behind after `(?<`.
    fn name_or_look_behind(&mut self) -> Result<String, String> {
        if let Some(c) = self.input.next_where(|c| matches!(c, '=' | '!')) {
            self.backtracks = true;
            return Ok(format!("(?<{c}"));
        }
        Ok(format!("(?<{}>", self.input.group_name()?))
    }

    /// Reads flags after `(?`, for the rest of the group or for a new group.
    ///
    /// Flags for line ends and non-ASCII characters have no effect on topic names.
    fn flags(&mut self, start: usize) -> Outcome {
        let flags = self
            .input
            .take_while(|c| matches!(c, 'i' | 'd' | 'm' | 's' | 'u' | 'U' | '-'));
        let (on, off) = flags.split_once('-').unwrap_or((&flags, ""));
        let fold = match (on.contains('i'), off.contains('i')) {
            (_, true) => "-i",
            (true, false) => "i",
            (false, false) => "",
        };
        self.folds_case |= fold == "i";
        if self.input.next_if(':') {
            self.regex.push_str(&format!("(?{fold}:"));
            self.groups.push(start);
            return Ok(());
        }
        if !self.input.next_if(')') {
            return Err(String::from("unknown or unsupported kind of group"));
        }
        if !fold.is_empty() {
            self.regex.push_str(&format!("(?{fold})"));
        }
        Ok(())
    }

    fn close_group(&mut self) -> Outcome {
        let start = self.groups.pop().ok_or("unmatched closing `)`")?;
        self.regex.push(')');
        self.atom = Some(start);
        Ok(())
    }

    /// Reads a count after `{`.
    fn repeat_counted(&mut self) -> Outcome {
        let mut count = self.input.take_while(|c| c.is_ascii_digit());
        let mut is_legal = !count.is_empty();
        if self.input.next_if(',') {
            count.push(',');
            count.push_str(&self.input.take_while(|c| c.is_ascii_digit()));
        }
        is_legal &= self.input.next_if('}');
        if !is_legal {
            return Err(String::from("illegal repetition"));
        }
        if let Some(start) = self.atom {
            let bounds = count.split_terminator(',');
            let largest = bounds.map(|it| it.parse().unwrap_or(u64::MAX)).max();
            self.counts.add(start, largest.unwrap_or(1));
        }
        self.repeat(&format!("{{{count}}}"))
    }

    /// Adds a quantifier. Unlike the crates, Java allows no second one.
    fn repeat(&mut self, quantifier: &str) -> Outcome {
        let start = self
            .atom
            .take()
            .ok_or_else(|| format!("dangling `{quantifier}`"))?;
        self.regex.push_str(quantifier);
        if self.input.next_if('?') {
            self.regex.push('?');
        } else if self.input.next_if('+') {
            self.backtracks = true;
            self.regex.insert_str(start, "(?>");
            self.regex.push(')');
        }
        Ok(())
    }

    fn escape(&mut self) -> Outcome {
        match Escape::read(&mut self.input, false)? {
            Escape::Literal(c) => self.literal(c),
            Escape::Set(set) => self.repeatable(&set),
            Escape::Assertion(text) => self.unrepeatable(text),
            Escape::BackReference(text) => {
                self.backtracks = true;
                self.repeatable(&text);
            }
        }
        Ok(())
    }
}

/// The parts of a pattern that no count encloses so far, from left to right.
#[derive(Default)]
struct NestedCounts(Vec<CountedPart>);

struct CountedPart {
    /// Its index in the translation.
    start: usize,
    /// The most repetitions of anything in it.
    product: u64,
    /// The number of its characters and classes, if each repetition is written out.
    atoms: u64,
}

impl NestedCounts {
    /// Records a character, a class or a back reference at `start`.
    fn add_atom(&mut self, start: usize) {
        self.0.push(CountedPart {
            start,
            product: 1,
            atoms: 1,
        });
    }

    /// Records that everything from `start` on is repeated `count` times.
    fn add(&mut self, start: usize, count: u64) {
        let first_enclosed = self.0.partition_point(|it| it.start < start);
        let enclosed = self.0.split_off(first_enclosed);
        let inner = enclosed.iter().map(|it| it.product).max().unwrap_or(1);
        // A part with the count 0 is still compiled.
        let product = inner.saturating_mul(count.max(1));
        let atoms = atoms_in(&enclosed).saturating_mul(count.max(1));
        self.0.push(CountedPart {
            start,
            product,
            atoms,
        });
    }

    fn atoms(&self) -> u64 {
        atoms_in(&self.0)
    }

    fn largest_product(&self) -> u64 {
        self.0.iter().map(|it| it.product).max().unwrap_or(1)
    }
}

fn atoms_in(parts: &[CountedPart]) -> u64 {
    parts.iter().map(|it| it.atoms).fold(0, u64::saturating_add)
}
