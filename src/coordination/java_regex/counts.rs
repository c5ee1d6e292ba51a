//! Multiplies the nested counts of a pattern: `(a{3}b{4}){5}` repeats `b` 20 times.

/// The parts of a pattern that no count encloses so far, from left to right.
#[derive(Default)]
pub(super) struct NestedCounts(Vec<CountedPart>);

struct CountedPart {
    /// Its position in the translation.
    start: usize,
    /// The most repetitions of anything in it.
    product: u64,
    /// The number of its characters and classes, if each repetition is written out.
    atoms: u64,
}

impl NestedCounts {
    /// Records a character, a class or a back reference at `start`.
    pub(super) fn add_atom(&mut self, start: usize) {
        self.0.push(CountedPart {
            start,
            product: 1,
            atoms: 1,
        });
    }

    /// Records that everything from `start` on is repeated `count` times.
    pub(super) fn add(&mut self, start: usize, count: u64) {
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

    pub(super) fn atoms(&self) -> u64 {
        atoms_in(&self.0)
    }

    pub(super) fn largest_product(&self) -> u64 {
        self.0.iter().map(|it| it.product).max().unwrap_or(1)
    }
}

fn atoms_in(parts: &[CountedPart]) -> u64 {
    parts.iter().map(|it| it.atoms).fold(0, u64::saturating_add)
}
