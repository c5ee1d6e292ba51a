//! Reads a range that the code has computed itself.

use std::slice::SliceIndex;

/// Returns `range` of `items`. The caller must ensure that it is in bounds for any input.
///
/// A wrong range is empty in a release build, and panics in tests, so that the checkers find it.
#[inline]
#[cfg_attr(debug_assertions, track_caller)]
pub(crate) fn known_range<T>(items: &[T], range: impl SliceIndex<[T], Output = [T]>) -> &[T] {
    let part = items.get(range);
    debug_assert!(part.is_some(), "a range exceeds {} items", items.len());
    part.unwrap_or_default()
}
