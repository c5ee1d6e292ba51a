//! Folds a repetition of a repetition, for names on which the exact expression backtracks too often.
//!
//! `(\w+)+-\1` tries every way to split a name, which exceeds the limit from about 15 characters on. One such topic
//! would fail the whole filter. The folded `(\w+)-\1` needs few steps. It can miss a name, because its group captures
//! all repetitions instead of the last, so it decides only after the exact expression has failed.

use fancy_regex::Expr;

/// Returns the `translation` with `(x+)` for each `(x+)+`, and with `(x+?)?` for each `(x+?)*`. `None` if it has neither.
pub(super) fn fold(translation: &str) -> Option<String> {
    let has_back_references = !Expr::parse_tree(translation).ok()?.backrefs.is_empty();
    let exact = translation.replace("{1,}", "+").replace("{0,}", "*");
    let mut folded = String::new();
    let mut open_groups = Vec::new();
    let mut closed_group = None;
    // A translation writes literal punctuation as numbers, so each of these characters is syntax.
    let mut chars = exact.chars().peekable();
    while let Some(c) = chars.next() {
        let group = closed_group.take().and_then(|start| folded.get(start..));
        let inner = match c {
            '+' | '*' => group.and_then(only_repetition),
            _ => None,
        };
        match (c, inner) {
            ('+', Some(Repetition::Greedy)) if chars.peek() != Some(&'?') => {}
            ('*', Some(_)) if !has_back_references => folded.push('?'),
            ('(', _) => {
                open_groups.push(folded.len());
                folded.push(c);
            }
            (')', _) => {
                closed_group = open_groups.pop();
                folded.push(c);
            }
            _ => folded.push(c),
        }
    }
    (folded != exact).then_some(folded)
}

/// A repetition without an upper limit.
enum Repetition {
    Greedy,
    Lazy,
}

/// Returns the repetition that is the whole content of `group`.
fn only_repetition(group: &str) -> Option<Repetition> {
    let tree = Expr::parse_tree(group).ok()?;
    let mut content = &tree.expr;
    while let Expr::Group(inner) = content {
        content = inner;
    }
    match content {
        Expr::Repeat {
            hi: usize::MAX,
            greedy: true,
            ..
        } => Some(Repetition::Greedy),
        Expr::Repeat {
            hi: usize::MAX,
            greedy: false,
            ..
        } => Some(Repetition::Lazy),
        _ => None,
    }
}
