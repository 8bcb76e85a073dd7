//! Functions of points and vectors.

use super::{Call, Function, Parameter, required, scalar};
use crate::schema::Similarity;
use crate::value::{Point, Types};
use crate::{Result, Value};

const POINTS: &[Parameter] = &[required("from", Types::POINT), required("to", Types::POINT)];
const VECTORS: &[Parameter] = &[required("a", Types::LIST), required("b", Types::LIST)];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar(
        "distance",
        POINTS,
        Types::FLOAT,
        "The same as `point.distance`.",
        distance,
    ),
    scalar(
        "point",
        &[required("coordinates", Types::MAP)],
        Types::POINT,
        "A point from `x`, `y` and `z`, or from `longitude`, `latitude` and `height`. The third is optional, as is `crs` or `srid`.",
        |call| Ok(Point::from_map(call.map(0))?.into()),
    ),
    scalar(
        "point.distance",
        POINTS,
        Types::FLOAT,
        "The distance, in metres on the Earth. Null between different coordinate systems.",
        distance,
    ),
    scalar(
        "point.withinBBox",
        &[
            required("point", Types::POINT),
            required("lowerLeft", Types::POINT),
            required("upperRight", Types::POINT),
        ],
        Types::BOOLEAN,
        "Whether a point is in a box, its edges included.",
        |call| {
            Ok(point(call, 0)
                .is_within(point(call, 1), point(call, 2))
                .into())
        },
    ),
    scalar(
        "vector.similarity.cosine",
        VECTORS,
        Types::FLOAT,
        "(1 + cosine) / 2 of two lists of numbers, from 0 to 1.",
        |call| similarity(call, Similarity::Cosine),
    ),
    scalar(
        "vector.similarity.euclidean",
        VECTORS,
        Types::FLOAT,
        "1 / (1 + squared distance) of two lists of numbers, from 0 to 1.",
        |call| similarity(call, Similarity::Euclidean),
    ),
];

fn point<'a>(call: &Call<'a>, index: usize) -> &'a Point {
    let Value::Point(point) = call.value(index) else {
        unreachable!("the signature admits only a point");
    };
    point
}

fn distance(call: &Call) -> Result<Value> {
    Ok(point(call, 0).distance(point(call, 1)).into())
}

fn similarity(call: &Call, similarity: Similarity) -> Result<Value> {
    let (a, b) = (call.list(0), call.list(1));
    if a.len() != b.len() || a.is_empty() {
        let (a, b) = (a.len(), b.len());
        return Err(call.invalid(format!(
            "the vectors have {a} and {b} dimensions; they need the same, and at least 1"
        )));
    }
    for item in a.iter().chain(b.iter()) {
        match item.as_number() {
            Some(number) if number.is_finite() => {}
            Some(_) => return Err(call.invalid("a vector must not hold NaN or an infinity")),
            None => return Err(call.wrong_item("numbers", item)),
        }
    }
    let pairs = a.iter().zip(b.iter());
    let score = similarity.of(pairs.filter_map(|(a, b)| a.as_number().zip(b.as_number())));
    let flat = || call.invalid("the length of a vector is zero, or too small or large to compute");
    score.map(Value::Float).ok_or_else(flat)
}
