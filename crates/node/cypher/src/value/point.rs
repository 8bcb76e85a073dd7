//! Points in a plane, in space or on the Earth.

use std::cmp::Ordering;
use std::f64::consts::PI;
use std::fmt;
use std::str::FromStr;

use super::display::Float;
use super::index_key::{KeyRange, cells_over};
use super::{Map, Value, excerpt};
use crate::error::invalid;
use crate::{Error, Result};

/// The equatorial radius that Neo4j measures with, so that distances agree.
const EARTH_RADIUS_METRES: f64 = 6_378_140.0;

/// A coordinate reference system. Its number is its SRID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crs {
    Wgs84 = 4326,
    Wgs84In3d = 4979,
    Cartesian = 7203,
    Cartesian3d = 9157,
}

impl Crs {
    const ALL: [Self; 4] = [
        Self::Wgs84,
        Self::Wgs84In3d,
        Self::Cartesian,
        Self::Cartesian3d,
    ];

    pub fn from_srid(srid: i64) -> Result<Self> {
        let found = Self::ALL.into_iter().find(|crs| crs.srid() == srid);
        found.ok_or_else(|| invalid(format!("unknown srid {srid}; use 4326, 4979, 7203 or 9157")))
    }

    fn from_name(name: &str) -> Result<Self> {
        Self::ALL
            .into_iter()
            .find(|crs| crs.name().eq_ignore_ascii_case(name))
            .ok_or_else(|| {
                invalid(format!(
                    "unknown crs {}; use wgs-84, wgs-84-3d, cartesian or cartesian-3d",
                    excerpt(name)
                ))
            })
    }

    pub fn srid(self) -> i64 {
        self as i64
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Wgs84 => "wgs-84",
            Self::Wgs84In3d => "wgs-84-3d",
            Self::Cartesian => "cartesian",
            Self::Cartesian3d => "cartesian-3d",
        }
    }

    fn dimensions(self) -> usize {
        if matches!(self, Self::Wgs84 | Self::Cartesian) {
            2
        } else {
            3
        }
    }

    fn is_geographic(self) -> bool {
        matches!(self, Self::Wgs84 | Self::Wgs84In3d)
    }
}

/// A point with finite coordinates. On the Earth they are longitude, latitude and height in metres.
#[derive(Clone, Debug, PartialEq)]
pub struct Point {
    crs: Crs,
    coordinates: [f64; 3],
}

impl Point {
    /// A longitude beyond ±180 wraps around.
    pub fn new(crs: Crs, given: &[f64]) -> Result<Self> {
        if given.len() != crs.dimensions() || !given.iter().all(|value| value.is_finite()) {
            return Err(invalid(format!(
                "a {} point needs {} finite coordinates",
                crs.name(),
                crs.dimensions()
            )));
        }
        let mut coordinates = [0.0; 3];
        coordinates[..given.len()].copy_from_slice(given);
        let [longitude, latitude, _] = &mut coordinates;
        if crs.is_geographic() && latitude.abs() > 90.0 {
            return Err(invalid(format!(
                "latitude must be from -90 to 90, but is {latitude}"
            )));
        }
        if crs.is_geographic() && longitude.abs() > 180.0 {
            *longitude = (*longitude + 180.0).rem_euclid(360.0) - 180.0;
        }
        Ok(Self { crs, coordinates })
    }

    /// `point(map)`. `None` if a coordinate is null.
    pub(crate) fn from_map(map: &Map) -> Result<Option<Self>> {
        let field = |name: &str| {
            map.iter()
                .find(|(key, _)| key.eq_ignore_ascii_case(name))
                .map(|(_, value)| value)
        };
        let geographic = field("longitude").is_some();
        let plane = if geographic {
            ["longitude", "latitude"]
        } else {
            ["x", "y"]
        };
        let [Some(first), Some(second)] = plane.map(field) else {
            return Err(invalid("a point needs x and y, or longitude and latitude"));
        };
        let given: Vec<&Value> = [first, second]
            .into_iter()
            .chain(field("z").or_else(|| field("height")))
            .collect();
        if given.iter().any(|value| value.is_null()) {
            return Ok(None);
        }
        let coordinates: Option<Vec<f64>> = given.iter().map(|value| value.as_number()).collect();
        let coordinates =
            coordinates.ok_or_else(|| invalid("the coordinates of a point must be numbers"))?;
        let crs = match (field("crs"), field("srid"), geographic, coordinates.len()) {
            (Some(Value::String(name)), None, ..) => Crs::from_name(name)?,
            (None, Some(Value::Int(srid)), ..) => Crs::from_srid(*srid)?,
            (None, None, true, 2) => Crs::Wgs84,
            (None, None, true, _) => Crs::Wgs84In3d,
            (None, None, false, 2) => Crs::Cartesian,
            (None, None, false, _) => Crs::Cartesian3d,
            _ => {
                return Err(invalid(
                    "give a point either a crs as a string or an srid as an integer",
                ));
            }
        };
        if geographic && !crs.is_geographic() {
            return Err(invalid(
                "a Cartesian point takes x and y, not longitude and latitude",
            ));
        }
        Self::new(crs, &coordinates).map(Some)
    }

    pub fn crs(&self) -> Crs {
        self.crs
    }

    pub fn coordinates(&self) -> &[f64] {
        &self.coordinates[..self.crs.dimensions()]
    }

    pub(super) fn component(&self, name: &str) -> Result<Value> {
        let axis = match (name.to_ascii_lowercase().as_str(), self.crs.is_geographic()) {
            ("crs", _) => return Ok(self.crs.name().into()),
            ("srid", _) => return Ok(self.crs.srid().into()),
            ("x", _) | ("longitude", true) => Some(0),
            ("y", _) | ("latitude", true) => Some(1),
            ("z", _) | ("height", true) => Some(2),
            _ => None,
        };
        let coordinate = axis
            .and_then(|axis| self.coordinates().get(axis))
            .map(|value| Value::Float(*value));
        coordinate.ok_or_else(|| {
            invalid(format!(
                "a {} point has no component {}",
                self.crs.name(),
                excerpt(name)
            ))
        })
    }

    /// In metres along a great circle, or in the units of the coordinates. `None` between different systems.
    pub(crate) fn distance(&self, other: &Self) -> Option<f64> {
        if self.crs != other.crs {
            return None;
        }
        let ([x1, y1, z1], [x2, y2, z2]) = (self.coordinates, other.coordinates);
        if !self.crs.is_geographic() {
            return Some((x2 - x1).hypot(y2 - y1).hypot(z2 - z1));
        }
        let haversine = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let chord =
            haversine(y2 - y1) + y1.to_radians().cos() * y2.to_radians().cos() * haversine(x2 - x1);
        let angle = 2.0 * chord.sqrt().min(1.0).asin();
        Some((angle * (EARTH_RADIUS_METRES + z1.midpoint(z2))).hypot(z2 - z1))
    }

    /// A box whose western edge is east of its eastern edge crosses the 180th meridian.
    pub(crate) fn is_within(&self, lower: &Self, upper: &Self) -> Option<bool> {
        let inside = |axis: usize| {
            let (value, min, max) = (
                self.coordinates[axis],
                lower.coordinates[axis],
                upper.coordinates[axis],
            );
            let wraps = axis == 0 && self.crs.is_geographic() && min > max;
            if wraps {
                value >= min || value <= max
            } else {
                value >= min && value <= max
            }
        };
        (self.crs == lower.crs && self.crs == upper.crs).then(|| (0..3).all(inside))
    }

    /// The index keys of the box that has this point as its lower left corner.
    pub(crate) fn keys_up_to(&self, upper: &Self) -> Vec<KeyRange> {
        let ([west, south, _], [east, north, _]) = (self.coordinates, upper.coordinates);
        let sides = match self.crs.is_geographic() && west > east {
            true => vec![(west, 180.0), (-180.0, east)],
            false => vec![(west, east)],
        };
        let cells = |(west, east)| cells_over(self.crs, [[west, south], [east, north]]);
        sides.into_iter().flat_map(cells).collect()
    }

    /// The index keys of the points within a distance.
    pub(crate) fn keys_near(&self, distance: f64) -> Vec<KeyRange> {
        // A distance is rounded, so the box is a little larger.
        let ([x, y, z], distance) = (self.coordinates, distance * (1.0 + 1e-6));
        let (mut reach, mut centres) = ([distance; 2], vec![x]);
        if self.crs.is_geographic() {
            // The other point may lie deeper, where a degree is shorter.
            let depth = if self.crs == Crs::Wgs84 {
                0.0
            } else {
                distance
            };
            let radius = EARTH_RADIUS_METRES + z - depth;
            let angle = if radius > 0.0 {
                (distance / radius).min(PI)
            } else {
                PI
            };
            let across = match y.abs() + angle.to_degrees() < 89.0 {
                true => (angle.sin() / y.to_radians().cos()).asin(),
                false => PI,
            };
            reach = [across, angle].map(|it| it.to_degrees() + 1e-9);
            centres.extend((x.abs() + reach[0] >= 180.0).then(|| x - 360_f64.copysign(x)));
        }
        let corners = |x: f64| [-1.0, 1.0].map(|it| [x + it * reach[0], y + it * reach[1]]);
        let cells = centres
            .into_iter()
            .flat_map(|x| cells_over(self.crs, corners(x)));
        cells.collect()
    }

    pub(super) fn order(&self, other: &Self) -> Ordering {
        let key = |point: &Self| (point.crs.srid(), point.coordinates);
        key(self)
            .partial_cmp(&key(other))
            .unwrap_or(Ordering::Equal)
    }

    /// Extended well-known text, such as `SRID=4326;POINT(12.5 56.0)`. [`FromStr`] reads it.
    pub(crate) fn to_well_known_text(&self) -> String {
        let coordinates: Vec<String> = self
            .coordinates()
            .iter()
            .map(|value| Float(*value).to_string())
            .collect();
        let shape = if coordinates.len() == 3 {
            "POINT Z "
        } else {
            "POINT"
        };
        format!(
            "SRID={};{shape}({})",
            self.crs.srid(),
            coordinates.join(" ")
        )
    }
}

impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let read = || {
            let (srid, shape) = text.strip_prefix("SRID=")?.split_once(";POINT")?;
            let coordinates = shape
                .trim_start_matches([' ', 'Z'])
                .strip_prefix('(')?
                .strip_suffix(')')?;
            let coordinates: Option<Vec<f64>> = coordinates
                .splitn(3, ' ')
                .map(|value| value.parse().ok())
                .collect();
            Some((srid.parse().ok()?, coordinates?))
        };
        let (srid, coordinates) = read().ok_or_else(|| {
            invalid(format!(
                "cannot read {} as a point such as 'SRID=4326;POINT(12.5 56.0)'",
                excerpt(text)
            ))
        })?;
        Self::new(Crs::from_srid(srid)?, &coordinates)
    }
}

/// The call of `point()` that makes the point.
impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("point({")?;
        for (axis, value) in ["x", "y", "z"].iter().zip(self.coordinates()) {
            write!(f, "{axis}: {}, ", Float(*value))?;
        }
        write!(f, "crs: '{}'}})", self.crs.name())
    }
}
