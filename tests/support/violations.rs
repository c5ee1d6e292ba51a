//! Reports the places that break a rule. The guards include this file, so it uses only `std`.

/// Fails with all violations at once, and then with advice on how to fix them.
#[track_caller]
pub(crate) fn assert_none(violations: &[String], advice: &str) {
    assert!(
        violations.is_empty(),
        "\n{}\n\n{advice}",
        violations.join("\n")
    );
}
