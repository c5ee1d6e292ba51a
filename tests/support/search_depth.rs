//! The depth of all random searches.

/// Returns the number of seeds or seconds for a search that has `full` of them in CI.
pub(crate) fn search_depth(full: u64) -> u64 {
    match std::env::var("KZC_CHECKER_FACTOR") {
        Ok(factor) => full * factor.parse::<u64>().expect("KZC_CHECKER_FACTOR"),
        Err(_) => full.div_ceil(10),
    }
}
