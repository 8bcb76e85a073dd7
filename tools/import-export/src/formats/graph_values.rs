//! The values of properties: all types of Neo4j, in the JSON that Cypher reads back as those types.

use std::collections::BTreeMap;

use engram_cypher::temporal::{Date, DateTime, Duration, LocalDateTime, LocalTime, Time, Zone};
use engram_cypher::value::{Crs, Point};
use engram_cypher::{List, Value as CypherValue};
use engram_seams::terminal::shell_word;
use engram_types::value::tags;
use serde_json::{Value, json};

use super::header::{Type, entries};
use super::mapping::Field;
use super::notation::{Amount, Notation, Order, date};
use super::values::{Decimal, is_missing, literal, members, shown, typed};

/// Lists of floats from this length are packed. An embedding fits on a relationship only in that form.
const PACKED_COMPONENTS_MIN: usize = 128;
const SRIDS: [i64; 4] = [4326, 4979, 7203, 9157];
const POINT_KEYS: [&str; 8] = [
    "crs",
    "srid",
    "x",
    "y",
    "z",
    "longitude",
    "latitude",
    "height",
];

/// A type that JSON lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tagged {
    Date,
    Time,
    LocalTime,
    DateTime,
    LocalDateTime,
    Duration,
    Point,
    Bytes,
}

impl Tagged {
    /// Those that a heading names with one word.
    pub fn named(word: &str) -> Option<Self> {
        let all = [
            Self::Date,
            Self::Time,
            Self::LocalTime,
            Self::DateTime,
            Self::LocalDateTime,
            Self::Duration,
            Self::Point,
        ];
        all.into_iter()
            .find(|it| word.eq_ignore_ascii_case(it.name()))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Date => tags::DATE,
            Self::Time => tags::TIME,
            Self::LocalTime => tags::LOCAL_TIME,
            Self::DateTime => tags::DATE_TIME,
            Self::LocalDateTime => tags::LOCAL_DATE_TIME,
            Self::Duration => tags::DURATION,
            Self::Point => tags::POINT,
            Self::Bytes => tags::BYTES,
        }
    }
}

/// How the cells of one column are written.
pub(super) struct Spelling {
    /// Between the members of a list.
    pub separator: char,
    /// Of the times that name none.
    pub zone: Option<Zone>,
    /// A backslash escapes the separator, and a date may have a time.
    pub is_gremlin: bool,
}

fn tagged(tag: &str, content: impl Into<Value>) -> Value {
    Value::Object([(tags::key(tag), content.into())].into_iter().collect())
}

fn packed(list: &List) -> Option<Value> {
    let text = (list.len() >= PACKED_COMPONENTS_MIN).then(|| list.to_packed_text())??;
    Some(tagged(tags::VECTOR, text))
}

/// A property value as a record holds it.
pub fn stored_json(value: &CypherValue) -> Value {
    if let Some((tag, text)) = value.to_tagged_text() {
        return tagged(tag, text);
    }
    match value {
        CypherValue::Bool(it) => json!(it),
        CypherValue::Int(it) => json!(it),
        CypherValue::Float(it) => json!(it),
        CypherValue::String(it) => json!(&**it),
        CypherValue::List(items) => {
            packed(items).unwrap_or_else(|| items.iter().map(stored_json).collect())
        }
        CypherValue::Map(map) => {
            let fields = map
                .iter()
                .map(|(key, it)| (key.to_string(), stored_json(it)));
            let object = Value::Object(fields.collect());
            match map.len() == 1 && map.keys().all(|key| key.starts_with(tags::MARK)) {
                true => tagged(tags::MAP, object),
                false => object,
            }
        }
        _ => Value::Null,
    }
}

/// A value that a file has as JSON. APOC writes a point as an object with its `crs`.
pub(super) fn from_json(value: Value) -> Value {
    match value {
        Value::Array(items)
            if items.len() >= PACKED_COMPONENTS_MIN && items.iter().all(Value::is_f64) =>
        {
            let list = List::from_iter(items.iter().filter_map(Value::as_f64));
            packed(&list).unwrap_or(Value::Array(items))
        }
        Value::Array(items) => items.into_iter().map(from_json).collect(),
        Value::Object(ref fields) if fields.contains_key("crs") => {
            let point = point(&value.to_string(), &BTreeMap::new());
            point.map_or(value, |it| stored_json(&it.into()))
        }
        other => other,
    }
}

/// NaN or an infinity, as Java, XML, Python and R write them.
pub(super) fn not_finite(text: &str) -> Option<Value> {
    let float = match text.trim() {
        "NaN" => f64::NAN,
        "Infinity" | "+Infinity" | "INF" | "Inf" | "inf" => f64::INFINITY,
        "-Infinity" | "-INF" | "-Inf" | "-inf" => f64::NEG_INFINITY,
        _ => return None,
    };
    Some(stored_json(&float.into()))
}

/// The value of a cell that is text; `None` if it is missing.
pub(super) fn from_text(field: &Field, text: &str) -> Result<Option<Value>, String> {
    let (column, rules) = (&field.column, &field.spelling);
    if column.is_list
        && field.of == Type::Float
        && let Some(list) = plain_floats(text, rules.separator)
    {
        return Ok(Some(stored_json(&CypherValue::List(list))));
    }
    let is_text = field.of == Type::Text && column.tagged.is_none();
    // APOC gives a list the type of its members, and writes it as JSON.
    let may_be_json = !is_text && field.of != Type::Json && text.starts_with('[');
    let members = match may_be_json.then(|| literal(text)).flatten() {
        Some(Value::Array(items)) => Vec::from_iter(items.into_iter().map(|item| match item {
            Value::String(text) => text,
            other => other.to_string(),
        })),
        _ if !column.is_list => return scalar(field, rules, text),
        _ if text.is_empty() => Vec::new(),
        _ if rules.is_gremlin && rules.separator == ';' => members(text),
        _ => text.split(rules.separator).map(str::to_owned).collect(),
    };
    if column.tagged == Some(Tagged::Bytes) {
        let bytes = members.iter().map(|it| byte(it));
        let bytes = bytes.collect::<Result<Vec<u8>, _>>()?;
        return Ok(Some(stored_json(&CypherValue::Bytes(bytes.into()))));
    }
    let has_stray_comma = |member: &str| match (field.of, field.decimal) {
        (Type::Integer, _) | (Type::Float, Decimal::Point) => member.contains(','),
        _ => false,
    };
    let member = |it: &String| {
        // `100,200` would be one number with a separator of thousands.
        if column.notation.is_none() && has_stray_comma(it) {
            return Err(format!(
                "the list {} has a comma in a number; if commas separate its members, use --array-separator ,",
                shown(text)
            ));
        }
        let missing = || format!("the list {} has a member without a value", shown(text));
        scalar(field, rules, it)?.ok_or_else(missing)
    };
    let list = members.iter().map(member).collect::<Result<Value, _>>()?;
    Ok(Some(from_json(list)))
}

/// Reads a list such as an embedding. Its decimal mark is a point even in a file with decimal commas, because a
/// spreadsheet leaves lists as they were.
fn plain_floats(text: &str, separator: char) -> Option<List> {
    let float = |it: &str| it.trim().parse::<f64>().ok().filter(|it| it.is_finite());
    text.split(separator).map(float).collect()
}

/// Java's bytes have a sign.
fn byte(text: &str) -> Result<u8, String> {
    let digits = text.trim();
    let parsed = digits
        .parse::<i8>()
        .map(i8::cast_unsigned)
        .or_else(|_| digits.parse());
    parsed.map_err(|_| format!("{} is not a byte", shown(text)))
}

fn scalar(field: &Field, rules: &Spelling, text: &str) -> Result<Option<Value>, String> {
    let column = &field.column;
    // Where no heading states the type, NaN is how pandas writes a missing value.
    let is_stated = column.declared.is_some() && !column.is_retyped;
    if field.of == Type::Float
        && is_stated
        && let Some(float) = not_finite(text)
    {
        return Ok(Some(float));
    }
    if (column.tagged.is_some() || column.notation.is_some()) && is_missing(text) {
        return Ok(None);
    }
    if let Some(order) = field.order {
        return Ok(Some(stored_json(&instant(&date(text, order)?)?)));
    }
    if let Some(of) = column.tagged {
        return Ok(Some(stored_json(&of_type(of, text.trim(), field, rules)?)));
    }
    let is_amount = column.notation == Some(Notation::Amount);
    let amount = is_amount
        .then(|| Amount::parse(text))
        .flatten()
        .map(|it| it.number);
    let text = amount.as_deref().unwrap_or(text);
    match (field.of, typed(text, field.of, field.decimal)?) {
        (Type::Integer, Some(value)) if is_stated && !value.is_i64() => Err(format!(
            "{} is not a signed integer of 64 bits",
            shown(text)
        )),
        (Type::Float, Some(value)) if is_stated => Ok(value.as_f64().map(Value::from)),
        (_, value) => Ok(value.map(from_json)),
    }
}

/// ISO 8601, as the type that has exactly its parts.
fn instant(iso: &str) -> Result<CypherValue, String> {
    let value = (iso.parse::<Date>().map(CypherValue::from))
        .or_else(|_| iso.parse::<LocalDateTime>().map(CypherValue::from))
        .or_else(|_| iso.parse::<DateTime>().map(CypherValue::from));
    value.map_err(|error| error.message().to_owned())
}

fn of_type(of: Tagged, text: &str, field: &Field, rules: &Spelling) -> Result<CypherValue, String> {
    // Databases and spreadsheets write a space before the time.
    let iso = || match text.split_at_checked("2024-01-31".len()) {
        Some((day, rest)) if rest.starts_with(' ') => format!("{day}T{}", &rest[1..]),
        _ => text.to_owned(),
    };
    let value = match (of, rules.zone.clone()) {
        (Tagged::Point, _) => return point(text, &field.column.options).map(CypherValue::from),
        (Tagged::Bytes, _) => return Ok(i64::from(byte(text)?).into()),
        (Tagged::Date, _) if rules.is_gremlin => return instant(&iso()),
        (Tagged::Date, _) => text.parse::<Date>().map(CypherValue::from),
        (Tagged::LocalTime, _) => text.parse::<LocalTime>().map(CypherValue::from),
        (Tagged::LocalDateTime, _) => iso().parse::<LocalDateTime>().map(CypherValue::from),
        (Tagged::Duration, _) => text.parse::<Duration>().map(CypherValue::from),
        (Tagged::Time, zone) => match zone.zip(text.parse::<LocalTime>().ok()) {
            Some((zone, local)) => DateTime::from_epoch_nanos(0, zone)
                .and_then(|epoch| Time::new(local, epoch.offset_seconds().into())),
            None => text.parse(),
        }
        .map(CypherValue::from),
        (Tagged::DateTime, zone) => match zone.zip(iso().parse::<LocalDateTime>().ok()) {
            Some((zone, local)) => DateTime::from_local(local, zone, None),
            None => iso().parse(),
        }
        .map(CypherValue::from),
    };
    value.map_err(|error| {
        let message = error.message();
        let orders = [Order::DayFirst, Order::MonthFirst];
        let is_local = matches!(of, Tagged::Date | Tagged::LocalDateTime);
        if !is_local || orders.iter().all(|it| date(text, *it).is_err()) {
            return message.to_owned();
        }
        let name = shell_word(&field.column.name);
        format!("{message}; --column {name}=date reads dates as spreadsheets write them")
    })
}

/// A map as in Cypher or JSON. `defaults` are the options of the heading.
fn point(text: &str, defaults: &BTreeMap<String, String>) -> Result<Point, String> {
    let malformed = || {
        format!(
            "{} is not a point such as {{x: 1, y: 2}} or {{latitude: 59.9, longitude: 10.7}}",
            shown(text)
        )
    };
    let call = text
        .strip_prefix("point(")
        .and_then(|it| it.strip_suffix(')'));
    let inner = call
        .unwrap_or(text)
        .strip_prefix('{')
        .and_then(|it| it.strip_suffix('}'));
    let mut fields = inner.and_then(entries).ok_or_else(malformed)?;
    fields.retain(|_, value| value != "null");
    if !fields.keys().all(|key| POINT_KEYS.contains(&key.as_str())) {
        return Err(malformed());
    }
    let field = |key: &str| fields.get(key).or(defaults.get(key));
    let is_geographic = field("longitude").is_some();
    let plane = if is_geographic {
        ["longitude", "latitude"]
    } else {
        ["x", "y"]
    };
    let height = field("z").or(field("height"));
    let given = plane.map(field).into_iter().chain(height.map(Some));
    let coordinates: Option<Vec<f64>> = given.map(|it| it?.parse().ok()).collect();
    let coordinates = coordinates.ok_or_else(malformed)?;
    let mut named = [&fields, defaults].into_iter();
    let crs = match named.find_map(|it| it.get("crs").or(it.get("srid"))) {
        Some(name) => {
            let mut all = SRIDS.into_iter().filter_map(|it| Crs::from_srid(it).ok());
            all.find(|it| it.name().eq_ignore_ascii_case(name) || it.srid().to_string() == *name)
                .ok_or_else(|| {
                    format!(
                        "the crs {} is unknown; use wgs-84, wgs-84-3d, cartesian or cartesian-3d",
                        shown(name)
                    )
                })?
        }
        None => match (is_geographic, height.is_some()) {
            (true, false) => Crs::Wgs84,
            (true, true) => Crs::Wgs84In3d,
            (false, false) => Crs::Cartesian,
            (false, true) => Crs::Cartesian3d,
        },
    };
    if is_geographic && matches!(crs, Crs::Cartesian | Crs::Cartesian3d) {
        return Err("a Cartesian point takes x and y, not longitude and latitude".to_owned());
    }
    Point::new(crs, &coordinates).map_err(|error| error.message().to_owned())
}
