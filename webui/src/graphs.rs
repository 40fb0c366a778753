//! Graphs of the last minutes of a task or a machine.

use model::usage::{Amounts, History, Sample};

use crate::format::{ago, bytes, cpus, percent};
use crate::tasks::float;

/// Width and height of a graph, in the units of its SVG.
const SIZE: f64 = 100.0;
/// Height of a graph relative to its highest value.
const HEADROOM: f64 = 1.15;

/// The section of a page that shows usage.
#[derive(Debug, Clone, Default)]
pub struct Graphs {
    pub(crate) graphs: Vec<Graph>,
    pub(crate) note: &'static str,
}

#[derive(Debug, Clone)]
pub(crate) struct Graph {
    pub(crate) title: &'static str,
    /// The latest value. `None` if there is none.
    pub(crate) latest: Option<String>,
    /// The requested amount in words, or the reason why there is no value.
    pub(crate) remark: String,
    pub(crate) peak: String,
    /// The time that the graph covers.
    pub(crate) span: String,
    /// Points of an SVG polyline.
    pub(crate) points: String,
    /// Distance of the requested amount from the top.
    pub(crate) mark: Option<f64>,
}

struct Figure {
    title: &'static str,
    value: fn(&Sample) -> Option<f64>,
    requested: fn(&Amounts) -> f64,
    show: fn(f64) -> String,
    /// Minimum of the highest value, so that noise looks flat.
    floor: f64,
    /// The reason why an agent may not measure it.
    needs: &'static str,
}

const CPUS: Figure = Figure {
    title: "CPUs",
    value: |it| it.cpus,
    requested: |it| it.cpus,
    show: cpus,
    floor: 0.1,
    needs: "not measured yet",
};
const MEMORY: Figure = Figure {
    title: "Memory",
    value: |it| float(it.mem_bytes),
    requested: |it| it.mem_bytes as f64,
    show: bytes,
    floor: 1e6,
    needs: "not measured yet",
};
const DISK: Figure = Figure {
    title: "Disk",
    value: |it| float(it.disk_bytes),
    requested: |it| it.disk_bytes as f64,
    show: bytes,
    floor: 1e6,
    needs: "measured with the isolator disk/du",
};
const THROTTLED: Figure = Figure {
    title: "Throttled",
    value: |it| it.throttled,
    requested: |_| 0.0,
    show: percent,
    floor: 1.0,
    needs: "measured with the isolator cgroups/cpu",
};

impl Graphs {
    /// Draws the history of a task beside its resources.
    pub fn of_task(history: &History, requested: &Amounts) -> Self {
        let mut graphs = Self::of(&[CPUS, MEMORY, DISK, THROTTLED], history, requested);
        if history.is_shared {
            graphs.note =
                "These are the figures of the task's executor, divided equally among its tasks.";
        }
        graphs
    }

    /// Draws the history of a machine beside the resources of its tasks and executors.
    pub fn of_machine(history: &History, requested: &Amounts) -> Self {
        let mut graphs = Self::of(&[CPUS, MEMORY, DISK], history, requested);
        if !graphs.graphs.is_empty() {
            graphs.note =
                "These figures cover the whole machine. The disk is the one with --work_dir.";
        }
        graphs
    }

    /// Creates a section that only says why there are no graphs.
    pub const fn missing(reason: &'static str) -> Self {
        Self {
            graphs: Vec::new(),
            note: reason,
        }
    }

    fn of(figures: &[Figure], history: &History, requested: &Amounts) -> Self {
        if history.samples.is_empty() {
            return Self::missing("Nothing was measured in the last 15 minutes.");
        }
        let draw = |figure: &Figure| figure.draw(&history.samples, (figure.requested)(requested));
        Self {
            graphs: figures.iter().map(draw).collect(),
            note: "",
        }
    }
}

impl Figure {
    fn draw(&self, samples: &[Sample], requested: f64) -> Graph {
        let value = |sample: &Sample| Some((sample.time, (self.value)(sample)?));
        let values: Vec<_> = samples.iter().filter_map(value).collect();
        let peak = values.iter().map(|(_, it)| *it).fold(0.0, f64::max);
        let top = peak.max(requested).max(self.floor) * HEADROOM;
        let height = |value: f64| SIZE - value / top * SIZE;
        let start = values.first().map_or(0.0, |(time, _)| *time);
        let span = values.last().map_or(0.0, |(time, _)| time - start);
        let point = |x: f64, value: f64| format!("{x:.1},{:.1}", height(value));
        let points: Vec<_> = match values.last() {
            Some((_, value)) if span <= 0.0 => vec![point(0.0, *value), point(SIZE, *value)],
            _ => values
                .iter()
                .map(|(time, value)| point((time - start) / span * SIZE, *value))
                .collect(),
        };
        Graph {
            title: self.title,
            latest: values.last().map(|(_, value)| (self.show)(*value)),
            remark: match (values.is_empty(), requested > 0.0) {
                (true, _) => self.needs.to_owned(),
                (false, true) => format!("{} requested", (self.show)(requested)),
                (false, false) => String::new(),
            },
            peak: (self.show)(peak),
            span: ago(span),
            points: points.join(" "),
            mark: (requested > 0.0).then(|| (height(requested) * 10.0).round() / 10.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_drawn_to_scale_beside_the_request() {
        let sample = |time, cpus| Sample {
            time,
            cpus,
            ..Sample::default()
        };
        let samples = [
            sample(5.0, None),
            sample(10.0, Some(0.0)),
            sample(20.0, Some(2.0)),
            sample(50.0, Some(1.15)),
        ];
        let graph = CPUS.draw(&samples, 1.15);
        assert_eq!(graph.points, "0.0,100.0 25.0,13.0 100.0,50.0");
        assert_eq!((graph.mark, graph.peak.as_str()), (Some(50.0), "2"));
        assert_eq!(graph.span, "40 s");
        let disk = DISK.draw(&samples, 0.0);
        assert!(disk.latest.is_none() && disk.remark.contains("disk/du"));
    }
}
