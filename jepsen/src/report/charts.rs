//! Latency and throughput over time as inline SVG, with the faults as bands.

use super::escape;
use crate::events::{Fault, History, Kind};

const WIDTH: f64 = 1_000.0;
const HEIGHT: f64 = 250.0;
/// The plot area.
const LEFT: f64 = 60.0;
const RIGHT: f64 = WIDTH - 20.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = HEIGHT - 25.0;
/// Points of one outcome in the latency chart; more are sampled evenly.
const POINTS_MAX: usize = 20_000;
/// Intervals of the throughput chart, each at least a second long.
const BUCKETS_MAX: f64 = 300.0;
/// One label per power of ten.
const LATENCIES: [&str; 6] = ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s"];
const OUTCOMES: [(Kind, &str); 3] = [(Kind::Ok, "ok"), (Kind::Fail, "fail"), (Kind::Info, "info")];
const LEGEND: &str = "<p><span class=\"ok\">● acknowledged</span> &nbsp; \
    <span class=\"fail\">● refused</span> &nbsp; <span class=\"info\">● unknown</span> &nbsp; \
    Grey bands are faults.</p>";

pub fn latency(history: &History, faults: &[Fault]) -> String {
    let chart = Chart::new(history);
    let series = OUTCOMES.map(|(kind, class)| {
        let points = spans(history, kind);
        let sampled = points.iter().step_by(points.len() / POINTS_MAX + 1);
        let dots = sampled.map(|(start, end)| {
            let height = ((end - start) / 1e-4).log10() / (LATENCIES.len() - 1) as f64;
            format!("M{:.1} {:.1}h0", chart.x(*start), y(height))
        });
        let path: String = dots.collect();
        format!("<path class=\"points {class}\" d=\"{path}\"/>")
    });
    chart.render("latency", faults, &LATENCIES.map(String::from), &series)
}

pub fn throughput(history: &History, faults: &[Fault]) -> String {
    let chart = Chart::new(history);
    let width = (chart.seconds / BUCKETS_MAX).max(1.0);
    let rates = OUTCOMES.map(|(kind, class)| {
        let mut rates = vec![0.0; (chart.seconds / width) as usize + 1];
        for (_, end) in spans(history, kind) {
            rates[(end / width) as usize] += 1.0 / width;
        }
        (class, rates)
    });
    let greatest = rates
        .iter()
        .flat_map(|it| &it.1)
        .copied()
        .fold(4.0, f64::max);
    let step = round_up(greatest / 4.0);
    let steps = (greatest / step).ceil();
    let labels = (0..=steps as u32).map(|it| (f64::from(it) * step).to_string());
    let series = rates.map(|(class, rates)| {
        let points = rates.iter().enumerate().map(|(bucket, rate)| {
            let x = chart.x((bucket as f64 + 0.5) * width);
            format!("{x:.1},{:.1} ", y(rate / (steps * step)))
        });
        let points: String = points.collect();
        format!("<polyline class=\"line {class}\" points=\"{points}\"/>")
    });
    chart.render("throughput", faults, &labels.collect::<Vec<_>>(), &series)
}

/// When the operations of one outcome began and ended.
fn spans(history: &History, kind: Kind) -> Vec<(f64, f64)> {
    let operations = history.under_load().filter(|it| it.outcome() == kind);
    let spans = operations.filter_map(|it| Some((it.call.seconds(), it.reply?.seconds())));
    spans.collect()
}

/// The next number of the form 1, 2 or 5 times a power of ten.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    let mut round = [1.0, 2.0, 5.0].into_iter().map(|it| it * power);
    round.find(|it| *it >= value).unwrap_or(10.0 * power)
}

/// `height` runs from 0 at the bottom to 1 at the top.
fn y(height: f64) -> f64 {
    BOTTOM - height.clamp(0.0, 1.0) * (BOTTOM - TOP)
}

struct Chart {
    seconds: f64,
}

impl Chart {
    fn new(history: &History) -> Self {
        let seconds = history.seconds().max(1.0);
        Self { seconds }
    }

    fn x(&self, time: f64) -> f64 {
        LEFT + (time / self.seconds).min(1.0) * (RIGHT - LEFT)
    }

    /// `labels` are spread evenly over the vertical axis.
    fn render(&self, id: &str, faults: &[Fault], labels: &[String], series: &[String]) -> String {
        let bands = faults.iter().map(|fault| self.band(fault));
        let rows = labels.iter().enumerate().map(|(place, label)| {
            let y = y(place as f64 / (labels.len() - 1) as f64);
            format!(
                "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{RIGHT}\"/>\
                 <text x=\"{LEFT}\" y=\"{y:.1}\" dx=\"-6\" dy=\"4\" text-anchor=\"end\">{label}</text>"
            )
        });
        let step = round_up((self.seconds / 12.0).max(1.0));
        let times = (0..=(self.seconds / step) as u32).map(|place| {
            let time = f64::from(place) * step;
            let x = self.x(time);
            format!(
                "<text x=\"{x:.1}\" y=\"{BOTTOM}\" dy=\"18\" text-anchor=\"middle\">{time} s</text>"
            )
        });
        let frame: String = bands.chain(rows).chain(times).collect();
        format!(
            "<svg id=\"{id}\" role=\"img\" aria-label=\"{id} over time\" viewBox=\"0 0 {WIDTH} {HEIGHT}\">\
             {frame}{}</svg>{LEGEND}",
            series.concat()
        )
    }

    fn band(&self, fault: &Fault) -> String {
        let (x, height) = (self.x(fault.start), BOTTOM - TOP);
        let width = (self.x(fault.stop) - x).max(1.0);
        let title = escape(&format!("{}: {}", fault.nemesis, fault.description));
        format!(
            "<rect class=\"band\" x=\"{x:.1}\" y=\"{TOP}\" width=\"{width:.1}\" height=\"{height}\">\
             <title>{title}</title></rect>"
        )
    }
}
