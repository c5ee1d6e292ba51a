//! The depth of all random searches.

/// Returns the number of seeds or seconds for a search that has `full` of them at its full depth.
pub(crate) fn search_depth(full: u64) -> u64 {
    let factor = std::env::var("KZC_CHECKER_FACTOR").unwrap_or_default();
    match factor.parse::<u64>() {
        _ if factor.is_empty() => full.div_ceil(10),
        Ok(factor @ 1..) => full * factor,
        _ => panic!(
            "KZC_CHECKER_FACTOR is `{factor}`; set a whole number from 1, or none for a tenth"
        ),
    }
}
