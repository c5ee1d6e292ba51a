//! Results of all rounds, and their summary.

use std::fmt::Write;

/// The values of each figure, one for each round.
#[derive(Default)]
pub(crate) struct Report {
    figures: Vec<Figure>,
}

struct Figure {
    benchmark: String,
    name: String,
    goal: Goal,
    /// Sorted.
    values: Vec<f64>,
}

/// The required median of a figure.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    Any,
    AtLeast(f64),
    AtMost(f64),
}

impl Report {
    /// Adds the value of one round. Ratios must be computed within a round, because the speed of the host varies.
    pub(crate) fn add(&mut self, benchmark: &str, name: &str, goal: Goal, value: f64) {
        let is_same = |it: &&mut Figure| it.benchmark == benchmark && it.name == name;
        match self.figures.iter_mut().find(is_same) {
            Some(figure) => {
                figure.values.push(value);
                figure.values.sort_by(f64::total_cmp);
            }
            None => self.figures.push(Figure {
                benchmark: benchmark.to_owned(),
                name: name.to_owned(),
                goal,
                values: vec![value],
            }),
        }
    }

    /// Returns each benchmark that has a figure, with its median.
    pub(crate) fn medians(&self, name: &str) -> impl Iterator<Item = (&str, f64)> {
        let figures = self.figures.iter().filter(move |it| it.name == name);
        figures.map(|it| (it.benchmark.as_str(), percentile(&it.values, 50)))
    }

    pub(crate) fn table(&self) -> String {
        let mut table = String::from(
            "| benchmark | figure | median | least | most | goal |\n|---|---|--:|--:|--:|---|\n",
        );
        for figure in &self.figures {
            let [least, median, most] = [0, 50, 100].map(|it| percentile(&figure.values, it));
            let verdict = |is_met| if is_met { "met" } else { "MISSED" };
            let goal = match figure.goal {
                Goal::Any => String::new(),
                Goal::AtLeast(goal) => format!(">= {goal}, {}", verdict(median >= goal)),
                Goal::AtMost(goal) => format!("<= {goal}, {}", verdict(median <= goal)),
            };
            let (benchmark, name) = (&figure.benchmark, &figure.name);
            let values = format!("{median:.3} | {least:.3} | {most:.3}");
            writeln!(table, "| {benchmark} | {name} | {values} | {goal} |").unwrap();
        }
        table
    }
}

pub(crate) fn percentile(sorted: &[f64], percent: usize) -> f64 {
    sorted[(sorted.len() - 1) * percent / 100]
}
