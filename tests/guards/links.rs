//! Each link of a page, and each mention of a page in the code, leads to a file and a heading that exist.

use std::fs;
use std::path::Path;

use crate::source_tree::{files, markdown, root};
use crate::violations::assert_none;

const ADVICE: &str = "correct the link, or restore its target; keep each heading that kzc prints";

#[test]
fn each_link_of_a_page_has_its_target() {
    let mut violations = Vec::new();
    for page in markdown() {
        let text = fs::read_to_string(&page).unwrap();
        for rest in prose(&text).flat_map(|line| line.split("](").skip(1)) {
            let (link, _) = rest.split_once(')').unwrap();
            let (file, anchor) = split_anchor(link);
            let target = match file {
                "" => page.clone(),
                _ => page.parent().unwrap().join(file),
            };
            if !link.contains("://") && !exists(&target, anchor) {
                violations.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert_none(&violations, ADVICE);
}

#[test]
fn each_page_that_the_code_names_exists() {
    let pages = files("docs", "md");
    let mut violations = Vec::new();
    for source in [files("src", "rs"), files("docs", "rs")].concat() {
        let text = fs::read_to_string(&source).unwrap();
        for link in links_after(&text, "docs/") {
            let (file, anchor) = split_anchor(link);
            if !exists(&root().join("docs").join(file), anchor) {
                violations.push(format!("{}: docs/{link}", source.display()));
            }
        }
        // Rustdoc checks the module of such a link, but not its anchor.
        for link in links_after(&text, "manual::").filter(|it| *it != "examples") {
            let (module, anchor) = split_anchor(link);
            let page = pages.iter().find(|it| it.ends_with(format!("{module}.md")));
            if !page.is_some_and(|it| exists(it, anchor)) {
                violations.push(format!("{}: manual::{link}", source.display()));
            }
        }
    }
    assert_none(&violations, ADVICE);
}

#[test]
fn only_headings_outside_code_have_anchors() {
    let page = "# Is `a_b` 0.8, or set-up?\n```sh\n# comment\n```\ntext\n## End\n";
    assert_eq!(anchors(page), ["is-a_b-08-or-set-up", "end"]);
}

/// Returns the path and anchor after each `prefix`, without the full stop of their sentence.
fn links_after<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let is_end = |c: char| !c.is_alphanumeric() && !"/._-#".contains(c);
    let rests = text.split(prefix).skip(1);
    rests.map(move |rest| rest.split(is_end).next().unwrap().trim_end_matches('.'))
}

/// The anchor is empty if the link has none.
fn split_anchor(link: &str) -> (&str, &str) {
    link.split_once('#').unwrap_or((link, ""))
}

fn exists(file: &Path, anchor: &str) -> bool {
    if anchor.is_empty() {
        return file.exists();
    }
    fs::read_to_string(file).is_ok_and(|page| anchors(&page).iter().any(|it| it == anchor))
}

/// Returns the anchors that rustdoc and Git hosts give the headings of a page.
fn anchors(page: &str) -> Vec<String> {
    let mut anchors = Vec::new();
    for heading in prose(page).filter(|line| line.starts_with('#')) {
        let mut title = heading.trim_start_matches(['#', ' ']).to_lowercase();
        title.retain(|c| c.is_alphanumeric() || " _-".contains(c));
        anchors.push(title.replace(' ', "-"));
    }
    anchors
}

/// Returns the lines outside blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}
