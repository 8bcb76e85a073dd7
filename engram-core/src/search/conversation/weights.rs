//! The weights of the signals, for each kind of chat and question (ADR 0049).

use super::Intent;

/// The columns are: between people; and with an assistant, each [`Intent`] in its order.
#[rustfmt::skip]
pub(super) const SIGNALS: [(&str, [f64; 5]); 24] = [
    ("vector",             [ 2.2,  2.4,  4.3,  1.1,  1.9]),
    ("keyword",            [ 2.7,  2.5,  1.7,  1.5,  0.8]),
    ("clear lead",         [ 0.0,  3.0,  3.0,  0.0,  0.0]),
    ("speaker",            [ 2.3,  0.0,  0.0,  0.0,  0.0]),
    ("previous turn",      [ 0.8, -0.2,  0.0,  0.3,  0.0]),
    ("previous turn asks", [ 1.8,  0.2,  0.0,  0.4,  0.5]),
    ("two turns back",     [ 1.5,  0.0,  0.0,  0.0,  0.0]),
    ("next turn",          [ 0.9,  1.4,  0.6,  0.9,  1.2]),
    ("two turns ahead",    [ 0.5,  0.0,  0.0,  0.0,  0.0]),
    ("best of session",    [ 2.9,  2.4,  3.3,  1.6,  2.7]),
    ("words of session",   [ 0.8,  0.8,  0.8,  0.4,  0.5]),
    ("date",               [ 4.9,  1.2,  1.2,  1.2,  1.2]),
    ("when",               [ 2.3,  0.0,  0.0,  0.0,  0.0]),
    ("length",             [ 1.3, -0.4, -0.4,  0.0, -0.1]),
    ("question",           [-0.5, -0.1, -0.1, -0.3, -0.1]),
    ("first person",       [ 0.4,  0.8,  0.4,  0.0,  0.9]),
    ("opening",            [ 1.0,  0.7,  0.0,  0.0,  1.6]),
    ("role",               [ 0.0,  0.6, -0.4,  0.7,  0.4]),
    ("own words",          [ 0.0,  0.0,  0.0,  1.9,  0.0]),
    ("acknowledgement",    [ 0.0, -0.4,  0.0,  0.0,  0.0]),
    ("number",             [ 0.0,  0.4,  0.0,  0.4,  0.0]),
    ("late in session",    [ 0.0,  0.0,  0.0, -0.6,  0.0]),
    ("recent day",         [ 0.0,  0.0,  0.0,  0.0,  0.4]),
    ("latest match",       [ 0.0,  0.0,  0.0,  0.0,  0.4]),
];

// These follow from the sum of the signals before them.
pub(super) const FEEDBACK: (&str, [f64; 5]) = ("like the best turns", [0.7, 0.0, 0.0, 0.0, 0.0]);
pub(super) const SHARED_NAMES: (&str, [f64; 5]) = ("shared names", [0.0, 0.7, 0.7, 0.7, 0.0]);
pub(super) const DIVERSITY: (&str, [f64; 5]) = ("same session", [-0.3, 0.0, 0.0, -1.0, 0.0]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chat {
    BetweenPeople,
    WithAssistant(Intent),
}

impl Chat {
    pub fn column(self) -> usize {
        match self {
            Self::BetweenPeople => 0,
            Self::WithAssistant(intent) => 1 + intent as usize,
        }
    }

    /// The best candidates, whose neighbours are read.
    pub fn seeds(self) -> usize {
        match self {
            Self::BetweenPeople => 16,
            Self::WithAssistant(_) => 24,
        }
    }

    /// Turns on each side that count as neighbours.
    pub fn reach(self) -> u32 {
        match self {
            Self::BetweenPeople => 2,
            Self::WithAssistant(_) => 1,
        }
    }
}
