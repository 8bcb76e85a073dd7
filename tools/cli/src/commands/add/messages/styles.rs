//! Lines of a WhatsApp chat whose stamps have another style than its first: messages of another export that was joined
//! to it, or text that somebody pasted. Messages are in the order of their times, so the times tell which.

use std::ops::RangeInclusive;

use jiff::civil::DateTime;

use super::super::input::Problem;
use super::stamp::{DateOrder, ORDERS, Stamp};

/// A stamp in each of [`ORDERS`].
type Times = [Option<DateTime>; 3];

/// The lines whose stamps begin messages, and the order of their dates.
pub(super) type Joined = Vec<(RangeInclusive<u64>, DateOrder)>;

/// The stamps of other styles between two messages of the chat's own.
struct Passage {
    lines: RangeInclusive<u64>,
    written: String,
    has_speaker: bool,
    /// The first and the last time, in each order that reads all stamps.
    spans: [Option<(DateTime, DateTime)>; 3],
    before: Times,
    after: Option<Times>,
}

#[derive(Default)]
pub(super) struct Passages {
    all: Vec<Passage>,
    /// Of the last message in the chat's own style.
    last: Times,
}

/// Android writes no seconds.
fn minutes(stamp: &Stamp<'_>) -> Times {
    ORDERS.map(|order| stamp.read(order)?.with().second(0).build().ok())
}

impl Passages {
    fn open(&mut self) -> Option<&mut Passage> {
        self.all.last_mut().filter(|it| it.after.is_none())
    }

    pub fn add_own(&mut self, stamp: &Stamp<'_>) {
        let times = minutes(stamp);
        self.last = times;
        if let Some(passage) = self.open() {
            passage.after = Some(times);
        }
    }

    pub fn add_other(&mut self, line: u64, stamp: &Stamp<'_>, has_speaker: bool) {
        let times = minutes(stamp);
        let Some(passage) = self.open() else {
            self.all.push(Passage {
                lines: line..=line,
                written: stamp.written.to_owned(),
                has_speaker,
                spans: times.map(|it| it.zip(it)),
                before: self.last,
                after: None,
            });
            return;
        };
        passage.lines = *passage.lines.start()..=line;
        passage.has_speaker |= has_speaker;
        for (span, time) in passage.spans.iter_mut().zip(times) {
            *span = (span.zip(time)).map(|((first, last), it)| (first.min(it), last.max(it)));
        }
    }

    /// `own` is the order of the chat's own dates.
    pub fn joined(self, own: DateOrder, is_given: bool) -> Result<Joined, Problem> {
        let mut joined = Vec::new();
        for passage in self.all.into_iter().filter(|it| it.has_speaker) {
            let order = passage.order_of_messages(own, is_given)?;
            joined.extend(order.map(|it| (passage.lines, it)));
        }
        Ok(joined)
    }
}

impl Passage {
    /// `None` for pasted text.
    fn order_of_messages(
        &self,
        own: DateOrder,
        is_given: bool,
    ) -> Result<Option<DateOrder>, Problem> {
        let span = |order: DateOrder| self.spans[order as usize];
        let mut orders = [own].into_iter().chain(ORDERS);
        let reading = orders.find_map(|it| Some((it, span(it)?)));
        let before = self.before[own as usize];
        let after = self.after.and_then(|it| it[own as usize]);
        // Without a later message, nothing confirms the order of day and month.
        let both = span(DateOrder::Dmy).zip(span(DateOrder::Mdy));
        let is_clear = is_given || after.is_some() || both.is_none_or(|(one, other)| one == other);
        match reading {
            Some((_, (first, last)))
                if after.is_some_and(|it| it < last || Some(first) < before) =>
            {
                Ok(None)
            }
            Some((order, (first, _))) if is_clear && before < Some(first) => Ok(Some(order)),
            _ => Err(Problem::new(
                Some(*self.lines.start()),
                format!(
                    "{:?} is not written like the chat's first date, and may begin a message or be pasted text; add \
                     each export as a file of its own with one --session, or begin each pasted line with \"> \"",
                    self.written
                ),
            )),
        }
    }
}
