//! Functions of numbers.

use std::cmp::Ordering;
use std::f64::consts;

use super::{Body, Call, Function, Parameter, Source, optional, required, scalar};
use crate::value::operators::integer_overflow;
use crate::value::{Types, excerpt};
use crate::{Result, Value};

const NUMBER: &[Parameter] = &[required("number", Types::NUMBER)];

/// A function from one number to a float.
const fn float(name: &'static str, description: &'static str, body: Body) -> Function {
    scalar(name, NUMBER, Types::FLOAT, description, body)
}

fn apply(call: &Call, compute: fn(f64) -> f64) -> Result<Value> {
    Ok(compute(call.number(0)).into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("abs", NUMBER, Types::NUMBER, "The absolute value.", abs),
    float("acos", "The arccosine, in radians.", |call| {
        apply(call, f64::acos)
    }),
    float("asin", "The arcsine, in radians.", |call| {
        apply(call, f64::asin)
    }),
    float("atan", "The arctangent, in radians.", |call| {
        apply(call, f64::atan)
    }),
    scalar(
        "atan2",
        &[required("y", Types::NUMBER), required("x", Types::NUMBER)],
        Types::FLOAT,
        "The angle of a point, in radians.",
        |call| Ok(call.number(0).atan2(call.number(1)).into()),
    ),
    float("ceil", "The number rounded up.", |call| {
        apply(call, f64::ceil)
    }),
    float("cos", "The cosine of radians.", |call| {
        apply(call, f64::cos)
    }),
    float("cot", "The cotangent of radians.", |call| {
        apply(call, |angle| angle.tan().recip())
    }),
    float("degrees", "Radians as degrees.", |call| {
        apply(call, f64::to_degrees)
    }),
    scalar(
        "e",
        &[],
        Types::FLOAT,
        "The base of the natural logarithm.",
        |_| Ok(consts::E.into()),
    ),
    float("exp", "e to the power of the number.", |call| {
        apply(call, f64::exp)
    }),
    float("floor", "The number rounded down.", |call| {
        apply(call, f64::floor)
    }),
    float("haversin", "Half the versine of radians.", |call| {
        apply(call, |angle| (1.0 - angle.cos()) / 2.0)
    }),
    scalar(
        "isNaN",
        NUMBER,
        Types::BOOLEAN,
        "Whether the number is NaN.",
        |call| Ok(call.number(0).is_nan().into()),
    ),
    float("log", "The natural logarithm.", |call| apply(call, f64::ln)),
    float("log10", "The logarithm to base 10.", |call| {
        apply(call, f64::log10)
    }),
    scalar("pi", &[], Types::FLOAT, "The number π.", |_| {
        Ok(consts::PI.into())
    }),
    float("radians", "Degrees as radians.", |call| {
        apply(call, f64::to_radians)
    }),
    scalar(
        "rand",
        &[],
        Types::FLOAT,
        "A random number of at least 0 and less than 1.",
        rand,
    )
    .reading(Source::Random),
    scalar(
        "round",
        &[
            required("number", Types::NUMBER),
            optional("precision", Types::NUMBER),
            optional("mode", Types::STRING),
        ],
        Types::FLOAT,
        "The number rounded to `precision` decimal places. The modes are `UP`, `DOWN`, `CEILING`, `FLOOR`, `HALF_UP`, \
         `HALF_DOWN` and `HALF_EVEN`. Without one, a tie goes away from zero, or upwards at precision 0.",
        round,
    ),
    scalar("sign", NUMBER, Types::INTEGER, "-1, 0 or 1.", sign),
    float("sin", "The sine of radians.", |call| apply(call, f64::sin)),
    float("sqrt", "The square root.", |call| apply(call, f64::sqrt)),
    float("tan", "The tangent of radians.", |call| {
        apply(call, f64::tan)
    }),
];

fn abs(call: &Call) -> Result<Value> {
    match call.value(0) {
        Value::Int(value) => value
            .checked_abs()
            .map(Value::Int)
            .ok_or_else(integer_overflow),
        _ => apply(call, f64::abs),
    }
}

fn sign(call: &Call) -> Result<Value> {
    Ok(Value::Int(
        call.number(0)
            .partial_cmp(&0.0)
            .map_or(0, |ordering| ordering as i64),
    ))
}

fn rand(call: &Call) -> Result<Value> {
    let bits = call.random() >> (u64::BITS - f64::MANTISSA_DIGITS);
    Ok((bits as f64 / (1_u64 << f64::MANTISSA_DIGITS) as f64).into())
}

fn round(call: &Call) -> Result<Value> {
    let number = call.number(0);
    let precision = call.optional(1).and_then(Value::as_number).unwrap_or(0.0);
    if precision < 0.0 || precision.is_nan() {
        return Err(call.invalid("the precision must be 0 or more"));
    }
    let precision = precision as i32;
    let default_mode = if precision == 0 && number < 0.0 {
        "HALF_DOWN"
    } else {
        "HALF_UP"
    };
    let mode = call
        .optional(2)
        .and_then(Value::as_str)
        .unwrap_or(default_mode);
    let cut = Cut::new(number.abs(), precision);
    // An exact number has no cut, but its mode is still checked.
    let Cut { kept, rest } = cut.unwrap_or(Cut {
        kept: 0,
        rest: Ordering::Less,
    });
    let away_from_zero = match mode {
        "UP" => true,
        "DOWN" => false,
        "CEILING" => number > 0.0,
        "FLOOR" => number < 0.0,
        "HALF_UP" => rest.is_ge(),
        "HALF_DOWN" => rest.is_gt(),
        "HALF_EVEN" => rest.is_gt() || (rest.is_eq() && kept % 2 == 1),
        _ => {
            let modes = "UP, DOWN, CEILING, FLOOR, HALF_UP, HALF_DOWN or HALF_EVEN";
            return Err(call.invalid(format!("unknown mode {}; use {modes}", excerpt(mode))));
        }
    };
    let rounded = cut.and_then(|_| {
        format!("{}e-{precision}", kept + u64::from(away_from_zero))
            .parse::<f64>()
            .ok()
    });
    // Adding zero turns -0.0 into 0.0.
    Ok(rounded
        .map_or(number, |rounded| rounded.copysign(number) + 0.0)
        .into())
}

/// The decimal digits of a number, cut at a precision. They are the digits that it prints with, so 2.675 is a tie
/// although its float is slightly smaller.
#[derive(Clone, Copy)]
struct Cut {
    kept: u64,
    /// How the digits that are cut off compare with a half.
    rest: Ordering,
}

impl Cut {
    /// `None` if nothing is cut off.
    fn new(magnitude: f64, precision: i32) -> Option<Self> {
        let text = format!("{magnitude:e}");
        let (mantissa, exponent) = text.split_once('e')?;
        let digits = mantissa.replace('.', "");
        let places = digits.len() as i32 - 1 - exponent.parse::<i32>().ok()?;
        if places <= precision {
            return None;
        }
        // A float has at most 17 digits, so cutting off 18 is like cutting off more.
        let divisor = 10_u64.pow((places - precision).min(18) as u32);
        let digits: u64 = digits.parse().ok()?;
        Some(Self {
            kept: digits / divisor,
            rest: (digits % divisor).cmp(&(divisor / 2)),
        })
    }
}
