//! The seeds of the checkers, and the shrinking of a failure.

use std::ops::Range;

/// Returns `count` seeds, times `KZC_CHECKER_FACTOR`, from `KZC_CHECKER_SEED` on.
pub(super) fn seeds(count: u64) -> Range<u64> {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().expect(name));
    let first = setting("KZC_CHECKER_SEED", 0);
    first..first + count * setting("KZC_CHECKER_FACTOR", 1)
}

/// Removes steps as long as the rest `fails`.
pub(super) fn shrink<T: Clone>(mut steps: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    loop {
        let length = steps.len();
        for width in [8, 2, 1] {
            for start in (0..steps.len()).rev() {
                let Some(after) = steps.get(start + width..) else {
                    continue;
                };
                let fewer = [&steps[..start], after].concat();
                if fails(&fewer) {
                    steps = fewer;
                }
            }
        }
        if steps.len() == length {
            return steps;
        }
    }
}
