//! Bounds of an HTTP/JSON request. All are checked before the body is parsed.

pub const HTTP_BODY_BYTES_MAX: usize = 16 << 20;
/// A nested object of a property takes three levels in protobuf, whose decoder allows 100.
pub const JSON_DEPTH_MAX: usize = 32;
/// A value of two bytes takes many times that in memory.
pub const JSON_VALUES_MAX: usize = 1 << 21;
