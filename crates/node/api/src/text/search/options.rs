//! The options of a search, with their times resolved before anything is read.

use engram_core::time::{self, NamedPeriod, Now, Period, Validity, period_in};
use engram_proto::v1;

use crate::base::failure::InputError;
use crate::base::input;

/// The value of `valid_at` that finds superseded memories too.
const ANY_TIME: &str = "any";
/// A fact that another node has just superseded counts as superseded here, although this clock may be behind.
const CLOCK_SLACK_MILLIS: i64 = 250;
/// The least hits among which recency, the reranker or a date chooses.
const REORDERED_HITS: usize = 32;
/// Hits beyond the limit, among which a later version of the last hit may be.
const SPARE_VERSIONS: usize = 4;

#[derive(Clone, Copy)]
pub(super) struct Options {
    pub now: i64,
    /// The dates in the question.
    pub period: Option<NamedPeriod>,
    /// `None`: any time.
    valid_in: Option<Period>,
    /// The period that the question names, if it is not the present. It is a guess, so it finds more and hides nothing.
    pub also_valid_in: Option<Period>,
    since: Option<i64>,
    before: Option<i64>,
    pub half_life_millis: Option<u64>,
    pub min_relevance: f64,
    pub rerank: bool,
}

impl Options {
    /// In a past state, "now" is the time of that state.
    pub fn checked(
        request: &v1::SearchRequest,
        past_millis: Option<u64>,
        clock: u64,
    ) -> Result<Self, InputError> {
        let none = v1::SearchOptions::default();
        let given = request.options.as_ref().unwrap_or(&none);
        let wrong = |what: &str, why| InputError::Invalid(format!("{what}: {why}"));
        let (now, slack) = match (given.now.as_str(), past_millis) {
            ("", None) => (Now::utc(clock as i64), CLOCK_SLACK_MILLIS),
            ("", Some(millis)) => (Now::utc(millis as i64), 0),
            (text, _) => (Now::parse(text).map_err(|why| wrong("now", why))?, 0),
        };
        let period_of = |what, text: &str| {
            let period = (!text.is_empty()).then(|| now.period(text));
            period.transpose().map_err(|why| wrong(what, why))
        };
        let (period, present) = (
            period_in(&request.query, now),
            Period::instant(now.millis + slack),
        );
        let valid_in = match given.valid_at.as_str() {
            ANY_TIME => None,
            "" | "now" => Some(present),
            text => period_of("valid_at", text)?.map(|it| Period::instant(it.start)),
        };
        let named = period.filter(|_| given.valid_at.is_empty());
        let also_valid_in = named.and_then(|it| validity_asked(it, present));
        let since = period_of("since", &given.since)?.map(|it| it.start);
        let before = period_of("until", &given.until)?.map(|it| it.end);
        if since
            .zip(before)
            .is_some_and(|(since, before)| before <= since)
        {
            return Err(InputError::Invalid(
                "until is earlier than since; swap them".into(),
            ));
        }
        input::unit("min_relevance", Some(given.min_relevance))?;
        if given.rerank && request.query.trim().is_empty() {
            return Err(InputError::Missing("the query that the reranker reads"));
        }
        Ok(Self {
            now: now.millis,
            period,
            valid_in,
            also_valid_in,
            since,
            before,
            half_life_millis: Some(given.half_life_millis).filter(|it| *it > 0),
            min_relevance: given.min_relevance,
            rerank: given.rerank,
        })
    }

    /// Adds the conditions on time to a filter. A space without validity pays nothing for it.
    pub fn narrow(&self, filter: &mut String, has_validity: bool) {
        let bounds = [(">=", self.since), ("<", self.before)].into_iter();
        let bounds =
            bounds.filter_map(|(how, it)| Some(format!("time {how} {:?}", time::format(it?))));
        let validity = self.valid_in.filter(|_| has_validity).map(Validity::filter);
        let validity = validity.map(|valid| match self.also_valid_in {
            Some(named) => format!("({valid} or {})", Validity::filter(named)),
            None => valid,
        });
        let conditions = Vec::from_iter(bounds.chain(validity));
        if !conditions.is_empty() {
            *filter = both(filter, &conditions.join(" and "));
        }
    }

    pub fn reorders(&self) -> bool {
        self.rerank || self.half_life_millis.is_some()
    }

    /// The reranker and a past date decide between versions better than their order in time.
    pub fn prefers_later(&self) -> bool {
        !self.rerank && self.period.is_none_or(|it| it.period.contains(self.now))
    }

    /// How many hits to rank for an answer with `limit`.
    pub fn candidates(&self, limit: usize, states_times: bool, has_validity: bool) -> usize {
        let spare = if states_times { SPARE_VERSIONS } else { 0 };
        let reorders = self.reorders() || has_validity && self.also_valid_in.is_some();
        (limit + spare).max(if reorders { REORDERED_HITS } else { 0 })
    }
}

/// `None` for today. Without a year, "5 December" lasts until now.
fn validity_asked(
    NamedPeriod { period, is_yearly }: NamedPeriod,
    present: Period,
) -> Option<Period> {
    let is_today = period.contains(present.start)
        && period.end.saturating_sub(period.start) <= time::DAY_MILLIS;
    match (is_today, is_yearly) {
        (true, _) => None,
        (false, true) => Some(Period {
            end: period.end.max(present.end),
            ..period
        }),
        (false, false) => Some(period),
    }
}

/// `condition` has no `or` at its top.
pub(super) fn both(filter: &str, condition: &str) -> String {
    match filter {
        "" => condition.to_owned(),
        filter => format!("({filter}) and {condition}"),
    }
}
