//! Enough of Thrift's compact protocol to find the sizes in a footer or a page header, which the
//! library does not show before it has allocated them.

use std::io::{self, Read};

use crate::formats::decode::invalid;

/// Elements of one list in Parquet metadata, such as its row groups.
const PARQUET_METADATA_LIST_MAX: u64 = 1 << 20;
/// Nesting of a Parquet schema, and of the metadata itself.
pub(super) const PARQUET_DEPTH_MAX: usize = 64;

pub(super) const I32: u8 = 5;
pub(super) const BINARY: u8 = 8;
pub(super) const LIST: u8 = 9;
pub(super) const STRUCT: u8 = 12;

pub(super) fn damaged() -> io::Error {
    invalid("the Parquet file is damaged; write it again")
}

fn byte(source: &mut impl Read) -> io::Result<u8> {
    let mut byte = [0];
    source.read_exact(&mut byte).map_err(|_| damaged())?;
    Ok(byte[0])
}

pub(super) fn varint(source: &mut impl Read) -> io::Result<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = byte(source)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(damaged())
}

pub(super) fn signed(source: &mut impl Read) -> io::Result<i64> {
    let zigzag = varint(source)?;
    Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
}

/// An `I32` that is a size or a count.
pub(super) fn size(source: &mut impl Read) -> io::Result<u64> {
    let size = u32::try_from(signed(source)?).map_err(|_| damaged())?;
    Ok(size.into())
}

/// Skips a `BINARY`, and returns its length.
pub(super) fn binary(source: &mut impl Read) -> io::Result<u64> {
    let length = varint(source)?;
    let skipped = io::copy(&mut source.take(length), &mut io::sink())?;
    (skipped == length).then_some(length).ok_or_else(damaged)
}

/// The length of a list, and the type of its elements.
pub(super) fn list(source: &mut impl Read) -> io::Result<(u64, u8)> {
    let head = byte(source)?;
    let length = match head >> 4 {
        15 => varint(source)?,
        short => short.into(),
    };
    if length > PARQUET_METADATA_LIST_MAX {
        return Err(invalid(format!(
            "its Parquet metadata has a list of more than {PARQUET_METADATA_LIST_MAX} entries; \
             write it with larger row groups"
        )));
    }
    Ok((length, head & 0x0f))
}

/// Reads a struct. `read` gets the id and the type of each field, and has to consume its value.
pub(super) fn fields<R: Read>(
    source: &mut R,
    read: &mut dyn FnMut(&mut R, i64, u8) -> io::Result<()>,
) -> io::Result<()> {
    let mut id: i64 = 0;
    loop {
        let head = byte(source)?;
        id = match (head >> 4, head & 0x0f) {
            (_, 0) => return Ok(()),
            (0, _) => signed(source)?,
            (step, _) => id.saturating_add(step.into()),
        };
        read(source, id, head & 0x0f)?;
    }
}

/// Skips the value of a field of this type.
pub(super) fn skip<R: Read>(source: &mut R, kind: u8) -> io::Result<()> {
    skip_within(source, kind, PARQUET_DEPTH_MAX)
}

fn skip_within<R: Read>(source: &mut R, kind: u8, depth: usize) -> io::Result<()> {
    let depth = depth.checked_sub(1).ok_or_else(damaged)?;
    match kind {
        // The type of a boolean field is its value.
        1 | 2 => Ok(()),
        3 => byte(source).map(drop),
        4..=6 => varint(source).map(drop),
        7 => (0..size_of::<f64>()).try_for_each(|_| byte(source).map(drop)),
        BINARY => binary(source).map(drop),
        LIST => {
            let (length, kind) = list(source)?;
            // In a list, a boolean takes a byte.
            (0..length).try_for_each(|_| skip_within(source, kind.max(3), depth))
        }
        STRUCT => fields(source, &mut |source, _, kind| {
            skip_within(source, kind, depth)
        }),
        _ => Err(damaged()),
    }
}
