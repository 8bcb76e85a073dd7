//! A value that JSON lacks is stored and sent as an object whose only key is a tag, such as `{"$date": "2030-01-01"}`.
//! The tags are a stored format.

/// Precedes the tag in the key.
pub const MARK: &str = "$";

pub const DATE: &str = "date";
pub const TIME: &str = "time";
pub const LOCAL_TIME: &str = "localtime";
pub const DATE_TIME: &str = "datetime";
pub const LOCAL_DATE_TIME: &str = "localdatetime";
pub const DURATION: &str = "duration";
pub const POINT: &str = "point";
pub const BYTES: &str = "bytes";
/// A float that is not finite.
pub const FLOAT: &str = "float";
/// A packed list of floats.
pub const VECTOR: &str = "vector";
/// The text of a packed vector is one of these, followed by the little-endian components in base64.
pub const VECTOR_OF_SINGLES: &str = "f32:";
pub const VECTOR_OF_DOUBLES: &str = "f64:";
/// Wraps a map that would otherwise be taken for a tagged value.
pub const MAP: &str = "map";

pub fn key(tag: &str) -> String {
    [MARK, tag].concat()
}

/// The tag and the content of an object that has this form.
pub fn of<'a, T>(
    fields: impl IntoIterator<Item = (&'a String, &'a T)>,
) -> Option<(&'a str, &'a T)> {
    let mut fields = fields.into_iter();
    let (key, content) = fields.next().filter(|_| fields.next().is_none())?;
    Some((key.strip_prefix(MARK)?, content))
}
