//! Checks the calendar against `jiff`, and that text and arithmetic agree with their inverses.

use proptest::prelude::*;

use super::*;
use crate::Value;

const FARTHEST_DAY: i64 = 365_000_000_000;

fn zones() -> impl Strategy<Value = Zone> {
    let names = [
        "Europe/Paris",
        "America/St_Johns",
        "Australia/Lord_Howe",
        "Pacific/Apia",
        "UTC",
    ];
    prop_oneof![
        prop::sample::select(names.to_vec()).prop_map(|name| Zone::from_name(name).unwrap()),
        (-64_800..=64_800_i64).prop_map(|seconds| Zone::from_offset(seconds).unwrap()),
    ]
}

fn instants() -> impl Strategy<Value = DateTime> {
    let days = prop_oneof![-40_000..40_000_i64, -FARTHEST_DAY..FARTHEST_DAY];
    (days, 0..NANOS_PER_DAY, zones()).prop_map(|(days, nanos, zone)| {
        let nanos = i128::from(days) * i128::from(NANOS_PER_DAY) + i128::from(nanos);
        DateTime::from_epoch_nanos(nanos, zone).unwrap()
    })
}

fn assert_survives_text(value: &Value) {
    let (tag, text) = value.to_tagged_text().unwrap();
    assert_eq!(
        &Value::from_tagged_text(tag, &text).unwrap(),
        value,
        "{text}"
    );
}

#[test]
fn the_calendar_agrees_with_jiff_for_a_whole_cycle() {
    let mut expected = jiff::civil::date(-200, 1, 1);
    let mut date = Date::from_calendar(-200, 1, 1).unwrap();
    for _ in 0..calendar::DAYS_PER_400_YEARS {
        let week = expected.iso_week_date();
        let (year, month, day) = date.calendar();
        assert_eq!(
            (year, month, day),
            (
                expected.year().into(),
                expected.month().into(),
                expected.day().into()
            )
        );
        assert_eq!(
            (date.week_year(), date.week(), date.day_of_week()),
            (
                week.year().into(),
                week.week().into(),
                week.weekday().to_monday_one_offset().into()
            )
        );
        (date, expected) = (date.add_days(1).unwrap(), expected.tomorrow().unwrap());
    }
    assert_eq!(Date::from_calendar(1970, 1, 1).unwrap().epoch_days(), 0);
}

#[test]
fn summer_time_continues_beyond_the_database() {
    let offset = |text: &str| text.parse::<DateTime>().unwrap().offset_seconds();
    assert_eq!(offset("+500000-01-15T12:00[Europe/Paris]"), 3600);
    assert_eq!(offset("+500000-07-15T12:00[Europe/Paris]"), 7200);
}

#[test]
fn stored_text_keeps_its_instant_when_the_rules_of_its_zone_change() {
    let text = "2030-07-01T12:00+01:00[Europe/Paris]";
    assert!(text.parse::<DateTime>().is_err());
    assert_eq!(
        DateTime::from_stored(text).unwrap().to_string(),
        "2030-07-01T13:00+02:00[Europe/Paris]"
    );
}

proptest! {
    #[test]
    fn every_form_of_a_date_names_the_same_day(days in -FARTHEST_DAY..FARTHEST_DAY) {
        let date = Date::from_epoch_days(days).unwrap();
        let (year, month, day) = date.calendar();
        prop_assert_eq!(Date::from_calendar(year, month, day), Ok(date));
        prop_assert_eq!(Date::from_week(date.week_year(), date.week(), date.day_of_week()), Ok(date));
        prop_assert_eq!(Date::from_quarter(year, date.quarter(), date.day_of_quarter()), Ok(date));
        prop_assert_eq!(Date::from_ordinal(year, date.ordinal_day()), Ok(date));
    }

    #[test]
    fn dates_and_times_survive_text(instant in instants()) {
        let local = instant.local();
        let time = Time::new(local.time, instant.offset_seconds().into()).unwrap();
        for value in [local.date.into(), local.time.into(), time.into(), local.into(), instant.into()] {
            assert_survives_text(&value);
        }
    }

    #[test]
    fn durations_survive_text(parts in prop_oneof![any::<[i64; 3]>(), [-99..99_i64, -99..99, -99..99]], nanos in 0..NANOS_PER_SECOND) {
        assert_survives_text(&Duration::new(parts[0], parts[1], parts[2], nanos).unwrap().into());
    }

    #[test]
    fn adding_the_duration_between_two_instants_gives_the_second(from in instants(), to in instants()) {
        let expected = Value::from(to.in_zone(from.zone().clone()).unwrap());
        let (from, to) = (Value::from(from), Value::from(to));
        for span in [Span::All, Span::Seconds] {
            prop_assert_eq!(&shift(&from, &between(span, &from, &to).unwrap()).unwrap().unwrap(), &expected);
        }
    }

    #[test]
    fn text_is_refused_or_survives(text in "[-+P]?[0-9]{0,9}([-:.,TWQZYMDHS+é\\[\\]][0-9]{0,4}){0,7}") {
        for tag in ["date", "time", "localtime", "datetime", "localdatetime", "duration"] {
            if let Ok(value) = Value::from_tagged_text(tag, &text) {
                assert_survives_text(&value);
            }
        }
    }
}
