//! Functions of dates, times and durations.

use super::{Body, Call, Function, Parameter, Source, optional, required, scalar};
use crate::temporal::{
    self, DateTime, Duration, Kind, NANOS_PER_MILLI, NANOS_PER_SECOND, Span, Zone,
};
use crate::value::Types;
use crate::{Result, Value};

const TEXT_OR_MAP: Types = Types::STRING.or(Types::MAP);

const fn constructor(name: &'static str, result: Types, description: &'static str) -> Function {
    const INPUT: &[Parameter] = &[optional("input", TEXT_OR_MAP.or(Types::TEMPORAL))];
    scalar(name, INPUT, result, description, construct).reading(Source::Clock)
}

const fn clock(name: &'static str, result: Types) -> Function {
    const ZONE: &[Parameter] = &[optional("timezone", TEXT_OR_MAP)];
    scalar(
        name,
        ZONE,
        result,
        "The present. All clocks stand still during a statement.",
        current,
    )
    .reading(Source::Clock)
}

const fn truncation(name: &'static str, result: Types) -> Function {
    const INPUT: &[Parameter] = &[
        required("unit", Types::STRING),
        optional("input", Types::TEMPORAL),
        optional("fields", Types::MAP),
    ];
    let description = "The input, or the present, rounded down to a unit such as `'day'`, with `fields` then set.";
    scalar(name, INPUT, result, description, truncate).reading(Source::Clock)
}

const fn difference(name: &'static str, description: &'static str, body: Body) -> Function {
    const ENDS: &[Parameter] = &[
        required("from", Types::TEMPORAL),
        required("to", Types::TEMPORAL),
    ];
    scalar(name, ENDS, Types::DURATION, description, body)
}

pub(super) const FUNCTIONS: &[Function] = &[
    constructor(
        "date",
        Types::DATE,
        "A date from ISO 8601 text, a map of fields or another value. Without input, today in UTC.",
    ),
    clock("date.realtime", Types::DATE),
    clock("date.statement", Types::DATE),
    clock("date.transaction", Types::DATE),
    truncation("date.truncate", Types::DATE),
    constructor(
        "datetime",
        Types::DATE_TIME,
        "An instant in a time zone, by default UTC. The input is as for `date`.",
    ),
    scalar(
        "datetime.fromEpoch",
        &[
            required("seconds", Types::INTEGER),
            required("nanoseconds", Types::INTEGER),
        ],
        Types::DATE_TIME,
        "The instant so long after the start of 1970, in UTC.",
        |call| {
            from_epoch(
                i128::from(call.int(0)) * i128::from(NANOS_PER_SECOND) + i128::from(call.int(1)),
            )
        },
    ),
    scalar(
        "datetime.fromEpochMillis",
        &[required("milliseconds", Types::INTEGER)],
        Types::DATE_TIME,
        "The instant so long after the start of 1970, in UTC.",
        |call| from_epoch(i128::from(call.int(0)) * i128::from(NANOS_PER_MILLI)),
    ),
    clock("datetime.realtime", Types::DATE_TIME),
    clock("datetime.statement", Types::DATE_TIME),
    clock("datetime.transaction", Types::DATE_TIME),
    truncation("datetime.truncate", Types::DATE_TIME),
    scalar(
        "duration",
        &[required("input", TEXT_OR_MAP.or(Types::DURATION))],
        Types::DURATION,
        "A duration from text such as `'P1DT2H'`, or a map such as `{days: 1, hours: 2}`.",
        duration,
    ),
    difference(
        "duration.between",
        "The whole months, then whole days, then seconds between two values.",
        |call| between(call, Span::All),
    ),
    difference(
        "duration.inDays",
        "The whole days between two values.",
        |call| between(call, Span::Days),
    ),
    difference(
        "duration.inMonths",
        "The whole months between two values.",
        |call| between(call, Span::Months),
    ),
    difference(
        "duration.inSeconds",
        "The seconds between two values.",
        |call| between(call, Span::Seconds),
    ),
    constructor(
        "localdatetime",
        Types::LOCAL_DATE_TIME,
        "A date and a time without a zone. The input is as for `date`.",
    ),
    clock("localdatetime.realtime", Types::LOCAL_DATE_TIME),
    clock("localdatetime.statement", Types::LOCAL_DATE_TIME),
    clock("localdatetime.transaction", Types::LOCAL_DATE_TIME),
    truncation("localdatetime.truncate", Types::LOCAL_DATE_TIME),
    constructor(
        "localtime",
        Types::LOCAL_TIME,
        "A time of day without a zone. The input is as for `date`.",
    ),
    clock("localtime.realtime", Types::LOCAL_TIME),
    clock("localtime.statement", Types::LOCAL_TIME),
    clock("localtime.transaction", Types::LOCAL_TIME),
    truncation("localtime.truncate", Types::LOCAL_TIME),
    constructor(
        "time",
        Types::TIME,
        "A time of day at an offset, by default that of UTC. The input is as for `date`.",
    ),
    clock("time.realtime", Types::TIME),
    clock("time.statement", Types::TIME),
    clock("time.transaction", Types::TIME),
    truncation("time.truncate", Types::TIME),
    scalar(
        "timestamp",
        &[],
        Types::INTEGER,
        "The milliseconds since the start of 1970 in UTC.",
        |call| {
            Ok(Value::Int(
                call.now_nanos().div_euclid(NANOS_PER_MILLI.into()) as i64,
            ))
        },
    )
    .reading(Source::Clock),
];

/// What a constructor, a clock or a truncation makes is the result in its signature.
fn kind(call: &Call) -> Kind {
    match call.result {
        Types::DATE => Kind::Date,
        Types::LOCAL_TIME => Kind::LocalTime,
        Types::TIME => Kind::Time,
        Types::LOCAL_DATE_TIME => Kind::LocalDateTime,
        Types::DATE_TIME => Kind::DateTime,
        other => unreachable!("{other} is not one temporal type"),
    }
}

fn construct(call: &Call) -> Result<Value> {
    match call.optional(0) {
        Some(input) => temporal::construct(kind(call), input, call.now_nanos()),
        None => current(call),
    }
}

fn current(call: &Call) -> Result<Value> {
    temporal::current(kind(call), call.optional(0), call.now_nanos())
}

fn truncate(call: &Call) -> Result<Value> {
    let input = call
        .optional(1)
        .cloned()
        .map_or_else(|| from_epoch(call.now_nanos()), Ok)?;
    let fields = call
        .optional(2)
        .and_then(Value::as_map)
        .cloned()
        .unwrap_or_default();
    temporal::truncate(kind(call), call.text(0), &input, &fields, call.now_nanos())
}

fn from_epoch(nanos: i128) -> Result<Value> {
    DateTime::from_epoch_nanos(nanos, Zone::UTC).map(Value::from)
}

fn duration(call: &Call) -> Result<Value> {
    match call.value(0) {
        Value::String(text) => text.parse::<Duration>().map(Value::from),
        Value::Map(map) => Duration::from_map(map).map(Value::from),
        duration => Ok(duration.clone()),
    }
}

fn between(call: &Call, span: Span) -> Result<Value> {
    temporal::between(span, call.value(0), call.value(1)).map(Value::from)
}
