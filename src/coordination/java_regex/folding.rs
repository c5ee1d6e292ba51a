//! Folds a repetition of a repetition, for names on which the exact expression backtracks too often.
//!
//! `(\w+)+-\1` tries every way to split a name, which exceeds the limit from about 15 characters on. One such topic
//! would fail the whole filter. The folded `(\w+)-\1` needs few steps, but its result can differ from Java's, because
//! its group captures all repetitions instead of the last. So it decides only after the exact expression has failed.
//!
//! These are the folds of fancy-regex 0.20, on which filters of released programs rely. Any other expression keeps its
//! error, which is safer than a wrong result.

use fancy_regex::Expr;

/// Returns the folded `translation`, or `None` if it has nothing to fold.
///
/// A greedy `(x+)+` becomes `(x+)`. Without back references, `(x+?)*` also becomes `(x+?)?`.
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
            '+' | '*' => group.and_then(|it| only_repetition(it, has_back_references)),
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
fn only_repetition(group: &str, has_back_references: bool) -> Option<Repetition> {
    let tree = Expr::parse_tree(group).ok()?;
    let content = match &tree.expr {
        Expr::Group(content) => content,
        content => content,
    };
    let Expr::Repeat { hi, greedy, .. } = content else {
        return None;
    };
    // An inner fold leaves `(x+?)?`, which is unlimited too. But a back reference could notice the loss of its repeats.
    if !is_unlimited(content) || (has_back_references && *hi != usize::MAX) {
        return None;
    }
    Some(if *greedy {
        Repetition::Greedy
    } else {
        Repetition::Lazy
    })
}

/// Returns whether `expression` is a repetition without an upper limit, perhaps within groups or optional parts.
fn is_unlimited(expression: &Expr) -> bool {
    match expression {
        Expr::Repeat { hi: usize::MAX, .. } => true,
        Expr::Repeat { hi: 1, child, .. } => is_unlimited(child),
        Expr::Group(content) => is_unlimited(content),
        _ => false,
    }
}
