//! PackStream, the encoding of Bolt's messages, to and from Cypher's values.

mod fourth;
mod read;
#[cfg(test)]
mod tests;
mod values;
mod write;

pub(crate) use fourth::to_fourth;
pub use read::Reader;
pub use values::encode;
pub(crate) use values::{Encoder, STEP_BYTES};
pub(crate) use write::Write;

/// The first byte of a value. A tiny one has its size in the low four bits, and the other sizes follow in 1, 2 or 4 bytes.
mod marker {
    pub const TINY_STRING: u8 = 0x80;
    pub const TINY_LIST: u8 = 0x90;
    pub const TINY_MAP: u8 = 0xA0;
    pub const STRUCTURE: u8 = 0xB0;
    pub const NULL: u8 = 0xC0;
    pub const FLOAT: u8 = 0xC1;
    /// Only as the type of a vector's components.
    pub const FLOAT_32: u8 = 0xC6;
    pub const FALSE: u8 = 0xC2;
    pub const TRUE: u8 = 0xC3;
    pub const INT_8: u8 = 0xC8;
    pub const INT_16: u8 = 0xC9;
    pub const INT_32: u8 = 0xCA;
    pub const INT_64: u8 = 0xCB;
    pub const BYTES: u8 = 0xCC;
    pub const STRING: u8 = 0xD0;
    pub const LIST: u8 = 0xD4;
    pub const MAP: u8 = 0xD8;
}

/// The byte that says what a structure is.
mod tag {
    pub const NODE: u8 = b'N';
    pub const RELATIONSHIP: u8 = b'R';
    pub const PATH_RELATIONSHIP: u8 = b'r';
    pub const PATH: u8 = b'P';
    pub const DATE: u8 = b'D';
    pub const TIME: u8 = b'T';
    pub const LOCAL_TIME: u8 = b't';
    pub const LOCAL_DATE_TIME: u8 = b'd';
    pub const DATE_TIME: u8 = b'I';
    pub const ZONED_DATE_TIME: u8 = b'i';
    /// The two forms of Bolt 4, whose seconds are those of the local clock.
    pub const OLD_DATE_TIME: u8 = b'F';
    pub const OLD_ZONED_DATE_TIME: u8 = b'f';
    pub const DURATION: u8 = b'E';
    pub const POINT_2D: u8 = b'X';
    pub const POINT_3D: u8 = b'Y';
    /// These two are of Bolt 6.
    pub const VECTOR: u8 = b'V';
    pub const UNSUPPORTED: u8 = b'?';
}

const NANOS_PER_SECOND: i128 = 1_000_000_000;
