//! Progress bars on standard error; silent when that is no terminal.

use std::time::Duration;

use engram_import_export::Bars;
pub use engram_seams::terminal::{counted, thousands};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

const TEMPLATE: &str = "{prefix:>10} [{bar:30}] {human_pos}/{human_len}  {per_sec}  {eta} left";
const TEMPLATE_OPEN: &str = "{prefix:>10} {spinner} {human_pos}  {per_sec}";
const TEMPLATE_WAIT: &str = "{prefix:>10} {spinner} {elapsed}  {wide_msg}";

/// Whether bars are wanted at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Shown,
    Hidden,
}

impl Progress {
    /// A bar over `total` items, or one without an end.
    #[must_use]
    pub fn bar(self, what: &'static str, total: Option<u64>) -> ProgressBar {
        let template = if total.is_some() {
            TEMPLATE
        } else {
            TEMPLATE_OPEN
        };
        self.line(what, total, template)
    }

    /// For the steps of an import or an export.
    #[must_use]
    pub fn bars(self) -> Bars {
        match self {
            Self::Shown => |what, total| Self::Shown.bar(what, total),
            Self::Hidden => |what, total| Self::Hidden.bar(what, total),
        }
    }

    /// A line with the time that has passed and a message, for a wait whose end nobody can foresee.
    #[must_use]
    pub(crate) fn spinner(self, what: &'static str) -> ProgressBar {
        self.line(what, None, TEMPLATE_WAIT)
    }

    fn line(self, what: &'static str, total: Option<u64>, template: &str) -> ProgressBar {
        let target = match self {
            Self::Shown => ProgressDrawTarget::stderr(),
            Self::Hidden => ProgressDrawTarget::hidden(),
        };
        let style = ProgressStyle::with_template(template)
            .unwrap_or_else(|_| ProgressStyle::default_bar())
            .progress_chars("=> ");
        ProgressBar::with_draw_target(total, target)
            .with_style(style)
            .with_prefix(what)
    }
}

/// Items per second, for summaries.
#[must_use]
pub fn rate(items: u64, time: Duration) -> String {
    let seconds = time.as_secs_f64();
    if seconds <= 0.0 {
        return "-".to_owned();
    }
    format!("{}/s", thousands((items as f64 / seconds).round() as u64))
}

pub(crate) fn count_memories(count: u64) -> String {
    counted(count, "memory", "memories")
}

pub(crate) fn count_associations(count: u64) -> String {
    counted(count, "association", "associations")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        let grouped = [0, 999, 1_000, 107_963, 1_000_000].map(thousands);
        assert_eq!(grouped, ["0", "999", "1,000", "107,963", "1,000,000"]);
        assert_eq!(rate(3_000, Duration::from_millis(1_500)), "2,000/s");
        assert_eq!(rate(3, Duration::ZERO), "-");
    }

    #[test]
    fn the_templates_are_valid() {
        for template in [TEMPLATE, TEMPLATE_OPEN, TEMPLATE_WAIT] {
            assert!(ProgressStyle::with_template(template).is_ok(), "{template}");
        }
    }
}
