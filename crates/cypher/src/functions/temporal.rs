//! Functions of dates, times and durations.

use super::{Body, Call, Function, Parameter, Source, optional, required, scalar};
use crate::temporal::{
    self, DateTime, Duration, Kind, NANOS_PER_MILLI, NANOS_PER_SECOND, Span, Zone,
};
use crate::value::Types;
use crate::{Result, Value};

const TEXT_OR_MAP: Types = Types::STRING.or(Types::MAP);

const fn constructor(
    name: &'static str,
    result: Types,
    description: &'static str,
    body: Body,
) -> Function {
    const INPUT: &[Parameter] = &[optional("input", TEXT_OR_MAP.or(Types::TEMPORAL))];
    scalar(name, INPUT, result, description, body).reading(Source::Clock)
}

const fn clock(name: &'static str, result: Types, body: Body) -> Function {
    const ZONE: &[Parameter] = &[optional("timezone", TEXT_OR_MAP)];
    scalar(
        name,
        ZONE,
        result,
        "The present. All clocks stand still during a statement.",
        body,
    )
    .reading(Source::Clock)
}

const fn truncation(name: &'static str, result: Types, body: Body) -> Function {
    const INPUT: &[Parameter] = &[
        required("unit", Types::STRING),
        optional("input", Types::TEMPORAL),
        optional("fields", Types::MAP),
    ];
    let description = "The input, or the present, rounded down to a unit such as `'day'`, with `fields` then set.";
    scalar(name, INPUT, result, description, body).reading(Source::Clock)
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
        |call| construct(call, Kind::Date),
    ),
    clock("date.realtime", Types::DATE, |call| {
        current(call, Kind::Date)
    }),
    clock("date.statement", Types::DATE, |call| {
        current(call, Kind::Date)
    }),
    clock("date.transaction", Types::DATE, |call| {
        current(call, Kind::Date)
    }),
    truncation("date.truncate", Types::DATE, |call| {
        truncate(call, Kind::Date)
    }),
    constructor(
        "datetime",
        Types::DATE_TIME,
        "An instant in a time zone, by default UTC. The input is as for `date`.",
        |call| construct(call, Kind::DateTime),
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
    clock("datetime.realtime", Types::DATE_TIME, |call| {
        current(call, Kind::DateTime)
    }),
    clock("datetime.statement", Types::DATE_TIME, |call| {
        current(call, Kind::DateTime)
    }),
    clock("datetime.transaction", Types::DATE_TIME, |call| {
        current(call, Kind::DateTime)
    }),
    truncation("datetime.truncate", Types::DATE_TIME, |call| {
        truncate(call, Kind::DateTime)
    }),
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
        |call| construct(call, Kind::LocalDateTime),
    ),
    clock("localdatetime.realtime", Types::LOCAL_DATE_TIME, |call| {
        current(call, Kind::LocalDateTime)
    }),
    clock("localdatetime.statement", Types::LOCAL_DATE_TIME, |call| {
        current(call, Kind::LocalDateTime)
    }),
    clock(
        "localdatetime.transaction",
        Types::LOCAL_DATE_TIME,
        |call| current(call, Kind::LocalDateTime),
    ),
    truncation("localdatetime.truncate", Types::LOCAL_DATE_TIME, |call| {
        truncate(call, Kind::LocalDateTime)
    }),
    constructor(
        "localtime",
        Types::LOCAL_TIME,
        "A time of day without a zone. The input is as for `date`.",
        |call| construct(call, Kind::LocalTime),
    ),
    clock("localtime.realtime", Types::LOCAL_TIME, |call| {
        current(call, Kind::LocalTime)
    }),
    clock("localtime.statement", Types::LOCAL_TIME, |call| {
        current(call, Kind::LocalTime)
    }),
    clock("localtime.transaction", Types::LOCAL_TIME, |call| {
        current(call, Kind::LocalTime)
    }),
    truncation("localtime.truncate", Types::LOCAL_TIME, |call| {
        truncate(call, Kind::LocalTime)
    }),
    constructor(
        "time",
        Types::TIME,
        "A time of day at an offset, by default that of UTC. The input is as for `date`.",
        |call| construct(call, Kind::Time),
    ),
    clock("time.realtime", Types::TIME, |call| {
        current(call, Kind::Time)
    }),
    clock("time.statement", Types::TIME, |call| {
        current(call, Kind::Time)
    }),
    clock("time.transaction", Types::TIME, |call| {
        current(call, Kind::Time)
    }),
    truncation("time.truncate", Types::TIME, |call| {
        truncate(call, Kind::Time)
    }),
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

fn construct(call: &Call, kind: Kind) -> Result<Value> {
    match call.optional(0) {
        Some(input) => temporal::construct(kind, input, call.now_nanos()),
        None => current(call, kind),
    }
}

fn current(call: &Call, kind: Kind) -> Result<Value> {
    temporal::current(kind, call.optional(0), call.now_nanos())
}

fn truncate(call: &Call, kind: Kind) -> Result<Value> {
    let input = call
        .optional(1)
        .cloned()
        .map_or_else(|| from_epoch(call.now_nanos()), Ok)?;
    let fields = call
        .optional(2)
        .and_then(Value::as_map)
        .cloned()
        .unwrap_or_default();
    temporal::truncate(kind, call.text(0), &input, &fields, call.now_nanos())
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
