//! Calculates the medians of all rounds, and the ratios between the two masters.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Results of a measurement by name and unit.
pub type Figures = BTreeMap<String, f64>;

/// Returns the figure for the processor time that a daemon has used for `count` units of work.
pub fn processor_time(seconds: f64, count: usize, unit: &str) -> (String, f64) {
    (format!("processor µs/{unit}"), seconds * 1e6 / count as f64)
}

/// Adds the figures of a peer that did the same work, and the ratios of ours to them.
pub fn add_peer(ours: &mut Figures, peer: &str, theirs: Figures) {
    for (name, value) in theirs {
        if let Some(&own) = ours.get(&name) {
            ours.insert(format!("{name}, ratio to {peer}"), own / value);
        }
        ours.insert(format!("{name}, {peer}"), value);
    }
}

/// Results of all rounds of a case.
#[derive(Default)]
pub struct Report {
    pub ours: Vec<Figures>,
    pub reference: Vec<Figures>,
}

impl Report {
    /// Returns a line for each result.
    ///
    /// The ratio is the median of the ratios per round, because the speed of a shared machine
    /// varies more between rounds than within one.
    pub fn lines(&self, case: &str) -> String {
        let mut text = String::new();
        for name in self.ours.first().into_iter().flat_map(Figures::keys) {
            let column =
                |rounds: &[Figures]| rounds.iter().filter_map(|f| f.get(name)).copied().collect();
            let ours: Vec<f64> = column(&self.ours);
            let reference: Vec<f64> = column(&self.reference);
            let _ = write!(text, "{case:18} {name:64} {:24}", summary(&ours));
            if !reference.is_empty() {
                let ratios = ours
                    .iter()
                    .zip(&reference)
                    .map(|(ours, other)| ours / other);
                let ratio = median(&ratios.collect::<Vec<_>>());
                let _ = write!(
                    text,
                    " reference {:24} ratio {}",
                    summary(&reference),
                    rounded(ratio)
                );
            }
            text.truncate(text.trim_end().len());
            text.push('\n');
        }
        text
    }
}

/// Returns the median, with the minimum and maximum if there are several values.
fn summary(values: &[f64]) -> String {
    let middle = rounded(median(values));
    if values.len() < 2 {
        return middle;
    }
    let least = values.iter().copied().fold(f64::INFINITY, f64::min);
    let most = values.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    format!("{middle} ({} to {})", rounded(least), rounded(most))
}

/// Formats a value with three significant digits.
fn rounded(value: f64) -> String {
    let digits = (2.0 - value.abs().max(1e-6).log10().floor()).max(0.0);
    format!("{value:.0$}", digits as usize)
}

/// Returns the median. Of two middle values, returns the upper one.
pub fn median(values: &[f64]) -> f64 {
    percentile(values, 50.0)
}

/// Returns a percentile of samples.
pub fn percentile(samples: &[f64], percent: f64) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    let at = sorted.len().saturating_sub(1) as f64 * percent / 100.0;
    sorted.get(at.round() as usize).copied().unwrap_or(f64::NAN)
}

/// Returns the exponent with which a cost grows with the size: the slope of the regression line
/// through the logarithms.
pub fn exponent(costs: &[(f64, f64)]) -> f64 {
    let count = costs.len() as f64;
    let points = || costs.iter().map(|(size, cost)| (size.ln(), cost.ln()));
    let mean_x = points().map(|(x, _)| x).sum::<f64>() / count;
    let mean_y = points().map(|(_, y)| y).sum::<f64>() / count;
    let covariance: f64 = points().map(|(x, y)| (x - mean_x) * (y - mean_y)).sum();
    covariance / points().map(|(x, _)| (x - mean_x).powi(2)).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponents_are_slopes_of_logarithms() {
        let of = |cost: fn(f64) -> f64| {
            let points = [10.0, 100.0, 1000.0].map(|size| (size, cost(size)));
            (exponent(&points) * 1000.0).round() / 1000.0
        };
        assert_eq!(of(|size| 7.0 * size), 1.0);
        assert_eq!(of(|size| size * size / 3.0), 2.0);
        assert_eq!(of(|_| 5.0), 0.0);
    }

    #[test]
    fn the_ratio_is_the_median_of_ratios() {
        let rounds = |values: [f64; 3]| values.map(|value| Figures::from([("ms".into(), value)]));
        let report = Report {
            ours: rounds([1.0, 20.0, 3.0]).into(),
            reference: rounds([10.0, 100.0, 10.0]).into(),
        };
        let words: Vec<_> = report
            .lines("case")
            .split_whitespace()
            .map(str::to_owned)
            .collect();
        assert_eq!(
            words.join(" "),
            "case ms 3.00 (1.00 to 20.0) reference 10.0 (10.0 to 100) ratio 0.200"
        );
    }
}
