//! The signatures of the aggregating functions.

use super::{Function, Kind, Parameter, function, required};
use crate::value::Types;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aggregation {
    Count,
    Sum,
    Avg,
    Min,
    Max,
    Collect,
    StDev,
    StDevP,
    PercentileCont,
    PercentileDisc,
}

const fn aggregate(
    name: &'static str,
    parameters: &'static [Parameter],
    result: Types,
    description: &'static str,
    aggregation: Aggregation,
) -> Function {
    function(
        name,
        parameters,
        result,
        description,
        Kind::Aggregate(aggregation),
    )
}

const AMOUNT: Types = Types::NUMBER.or(Types::DURATION);
const ANY: &[Parameter] = &[required("value", Types::ANY)];
const AMOUNTS: &[Parameter] = &[required("value", AMOUNT)];
const NUMBERS: &[Parameter] = &[required("value", Types::NUMBER)];
const PERCENTILE: &[Parameter] = &[
    required("value", Types::NUMBER),
    required("percentile", Types::NUMBER),
];

pub(super) const FUNCTIONS: &[Function] = &[
    aggregate(
        "avg",
        AMOUNTS,
        Types::FLOAT.or(Types::DURATION),
        "The mean, or null if there are no values.",
        Aggregation::Avg,
    ),
    aggregate(
        "collect",
        ANY,
        Types::LIST,
        "The values as a list.",
        Aggregation::Collect,
    ),
    aggregate(
        "count",
        ANY,
        Types::INTEGER,
        "The number of values. `count(*)` counts rows.",
        Aggregation::Count,
    ),
    aggregate(
        "max",
        ANY,
        Types::ANY,
        "The last value in the order of `ORDER BY`.",
        Aggregation::Max,
    ),
    aggregate(
        "min",
        ANY,
        Types::ANY,
        "The first value in the order of `ORDER BY`.",
        Aggregation::Min,
    ),
    aggregate(
        "percentileCont",
        PERCENTILE,
        Types::FLOAT,
        "The value at a percentile from 0 to 1, interpolated.",
        Aggregation::PercentileCont,
    ),
    aggregate(
        "percentileDisc",
        PERCENTILE,
        Types::NUMBER,
        "The first value at or above a percentile from 0 to 1.",
        Aggregation::PercentileDisc,
    ),
    aggregate(
        "stDev",
        NUMBERS,
        Types::FLOAT,
        "The standard deviation of a sample.",
        Aggregation::StDev,
    ),
    aggregate(
        "stDevP",
        NUMBERS,
        Types::FLOAT,
        "The standard deviation of a population.",
        Aggregation::StDevP,
    ),
    aggregate(
        "sum",
        AMOUNTS,
        AMOUNT,
        "The sum, or 0 if there are no values.",
        Aggregation::Sum,
    ),
];
