use proptest::prelude::*;

use super::*;
use crate::model::PropertyValue;

/// A Wednesday.
fn now() -> Now {
    Now::parse("2024-03-13T15:00:00Z").unwrap()
}

fn named(question: &str) -> Option<String> {
    let Period { start, end } = period_in(question, now())?.period;
    let side = |millis| match millis {
        i64::MIN | i64::MAX => String::new(),
        _ => shown(millis),
    };
    Some(format!("{}..{}", side(start), side(end)))
}

#[test]
fn written_times_are_read_with_and_without_a_zone() {
    for text in [
        "2026-05-01T12:00:00Z",
        "2026-05-01 14:00+02:00",
        "2026-05-01T12:00",
        " 2026-05-01 12:00:00.000 UTC",
    ] {
        assert_eq!(format(parse(text).unwrap()), "2026-05-01T12:00:00Z");
    }
    assert_eq!(shown(parse("1961-08").unwrap()), "1961-08-01");
    for text in [
        "",
        "May",
        "2026-02-30",
        "5/1/2026",
        "2026-05-01T12:00[Europe/Oslo]",
    ] {
        assert!(parse(text).is_err(), "{text}");
    }
}

#[test]
fn the_dates_of_a_question_are_resolved() {
    for (question, period) in [
        ("Where did I live in May 2023?", "2023-05-01..2023-06-01"),
        (
            "What happened on 8th of May, 2023?",
            "2023-05-08..2023-05-09",
        ),
        ("And on Oct 3, 2021?", "2021-10-03..2021-10-04"),
        ("the meeting of 2023-05-08", "2023-05-08..2023-05-09"),
        ("Who led it in 2019?", "2019-01-01..2020-01-01"),
        ("What did we do in June?", "2023-06-01..2023-07-01"),
        ("Last week's plan", "2024-03-04..2024-03-11"),
        ("last Wednesday", "2024-03-06..2024-03-07"),
        ("last weekend", "2024-03-09..2024-03-11"),
        ("last March", "2023-03-01..2023-04-01"),
        ("yesterday", "2024-03-12..2024-03-13"),
        ("two months ago", "2024-01-01..2024-02-01"),
        ("in the last 3 days", "2024-03-10..2024-03-13 15:00 UTC"),
        ("the last week of May 2023", "2023-05-01..2023-06-01"),
        ("between 2019 and 2021", "2019-01-01..2022-01-01"),
        ("after 2019 and before 2022", "2020-01-01..2022-01-01"),
        ("before May 2023", "..2023-05-01"),
    ] {
        assert_eq!(named(question).as_deref(), Some(period), "{question}");
    }
    for question in [
        "May I march on?",
        "It costs 2000 euros, says the 1999 report",
        "my last name",
        "the report by Jan, in 2048 bytes",
        "this day",
    ] {
        assert_eq!(named(question), None, "{question}");
    }
}

#[test]
fn a_day_is_that_of_the_zone_of_now() {
    let now = Now::parse("2024-03-13T01:00:00+09:00").unwrap();
    let yesterday = now.period("yesterday").unwrap();
    assert_eq!(format(yesterday.start), "2024-03-11T15:00:00Z");
    assert_eq!(now.period("2024-03-12"), Ok(yesterday));
    assert!(now.period("yesterday or so").is_err());
}

#[test]
fn a_month_without_a_year_is_near_in_every_year() {
    let june = period_in("in June", now()).unwrap();
    assert_eq!(june.distance(parse("2015-06-20").unwrap(), 0), 0);
    assert!(june.distance(parse("2015-12-20").unwrap(), 0) > 150 * DAY_MILLIS);
}

#[test]
fn a_validity_is_stored_as_integers_in_order() {
    let text = |text: &str| PropertyValue::Text(text.to_owned());
    let mut simple = SimpleValues::from([(VALID_FROM.to_owned(), text("1970-01-02"))]);
    let mut exact = Values::new();
    assert_eq!(normalise_validity(&mut simple, &mut exact), Ok(()));
    assert_eq!(exact[VALID_FROM], Value::Integer(DAY_MILLIS.into()));
    for wrong in ["1970-01-01", "soon"] {
        let mut simple = SimpleValues::from([(VALID_TO.to_owned(), text(wrong))]);
        assert!(normalise_validity(&mut simple, &mut exact.clone()).is_err());
    }
}

proptest! {
    #[test]
    fn no_question_panics(
        question in "((in|last|past|of|ago|may|years|feb|29|65535|1900|9999-12-31|before|é|-) ){0,8}",
        millis in any::<i64>(),
    ) {
        for now in [now(), Now::utc(millis >> 15)] {
            let distance = period_in(&question, now).map(|it| it.distance(millis >> 15, DAY_MILLIS));
            prop_assert!(distance.is_none_or(|it| it >= 0));
        }
    }
}
