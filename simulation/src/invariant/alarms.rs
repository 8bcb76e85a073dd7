//! No node counts what only a defect brings about, whatever the faults.
//!
//! The harm of such a defect may need a coincidence that one seed in thousands has; its cause shows in
//! many. Broken by: a change that is forwarded without saying until when it is good.

use super::Findings;
use crate::world::Coverage;

const ALARMS: [&str; 3] = [
    "engram_forwards_without_expiry_total",
    "engram_overlay_deltas_refused_total",
    "engram_overlay_divergences_total",
];

pub fn alarms(counted: &Coverage, findings: &mut Findings<'_>) {
    for alarm in ALARMS {
        let count = counted.get(alarm);
        if count > 0 {
            findings.report(format!("{alarm} is {count}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_alarm_is_found_and_other_counts_are_not() {
        let found = |name: &'static str, count| {
            let (mut counted, mut found) = (Coverage::default(), Vec::new());
            counted.add(name, count);
            alarms(&counted, &mut Findings::new("", Duration::ZERO, &mut found));
            found.len()
        };
        assert_eq!(found("engram_forwards_without_expiry_total", 1), 1);
        assert_eq!(found("engram_forwards_without_expiry_total", 0), 0);
        assert_eq!(found("engram_forwards_expired_total", 1), 0);
    }
}
