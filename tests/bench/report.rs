//! Results of all rounds, and their summary.

use indexmap::IndexMap;

/// The sorted values of each benchmark and figure, one for each round.
#[derive(Default)]
pub(crate) struct Report {
    figures: IndexMap<(String, String), Vec<f64>>,
}

impl Report {
    /// Adds the value of one round. Ratios must be computed within a round, because the speed of the host varies.
    pub(crate) fn add(&mut self, benchmark: &str, figure: &str, value: f64) {
        let key = (benchmark.to_owned(), figure.to_owned());
        let values = self.figures.entry(key).or_default();
        values.push(value);
        values.sort_by(f64::total_cmp);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.figures.is_empty()
    }

    pub(crate) fn benchmarks_with(&self, figure: &str) -> impl Iterator<Item = &str> {
        let keys = self.figures.keys().filter(move |(_, it)| it == figure);
        keys.map(|(benchmark, _)| benchmark.as_str())
    }

    pub(crate) fn median(&self, benchmark: &str, figure: &str) -> Option<f64> {
        let values = self.figures.get(&(benchmark.to_owned(), figure.to_owned()));
        values.map(|it| percentile(it, 50))
    }

    pub(crate) fn table(&self) -> String {
        let mut table =
            String::from("| benchmark | figure | median | least | most |\n|---|---|--:|--:|--:|\n");
        for ((benchmark, figure), values) in &self.figures {
            let [least, median, most] = [0, 50, 100].map(|it| percentile(values, it));
            table +=
                &format!("| {benchmark} | {figure} | {median:.3} | {least:.3} | {most:.3} |\n");
        }
        table
    }
}

pub(crate) fn percentile(sorted: &[f64], percent: usize) -> f64 {
    sorted[(sorted.len() - 1) * percent / 100]
}
