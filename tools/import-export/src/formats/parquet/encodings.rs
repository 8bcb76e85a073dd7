//! Reads the two encodings in which a few bytes of a page can stand for any number of values, in
//! constant memory.

use std::io;

use super::thrift::{damaged, signed, varint};

pub(super) fn take<'a>(data: &mut &'a [u8], bytes: u64) -> io::Result<&'a [u8]> {
    let bytes = usize::try_from(bytes).map_err(|_| damaged())?;
    data.split_off(..bytes).ok_or_else(damaged)
}

/// Value `index` of those that are packed with `width` bits each.
fn unpack(packed: &[u8], width: u64, index: u64) -> u64 {
    (0..width).fold(0, |value, bit| {
        let at = index * width + bit;
        let byte = packed.get((at / 8) as usize).copied().unwrap_or(0);
        value | (u64::from((byte >> (at % 8)) & 1) << bit)
    })
}

/// Counts the values of each row, over the pages of a column.
#[derive(Default)]
pub(super) struct RowLengths {
    current: u64,
    pub longest: u64,
}

impl RowLengths {
    /// Takes `count` repetition levels, as runs and packed groups. Level 0 starts a row.
    pub fn add(&mut self, mut data: &[u8], width: u64, mut count: u64) -> io::Result<()> {
        while count > 0 {
            let head = varint(&mut data)?;
            let is_run = head & 1 == 0;
            let levels = (head >> 1)
                .saturating_mul(if is_run { 1 } else { 8 })
                .min(count);
            if is_run {
                let level = take(&mut data, width.div_ceil(8))?;
                self.add_run(level.iter().all(|it| *it == 0), levels);
            } else {
                let packed = take(&mut data, (levels * width).div_ceil(8))?;
                (0..levels).for_each(|at| self.add_run(unpack(packed, width, at) == 0, 1));
            }
            count -= levels;
        }
        Ok(())
    }

    fn add_run(&mut self, starts_rows: bool, levels: u64) {
        self.current = match starts_rows && levels > 0 {
            true => 1,
            false => self.current + levels,
        };
        self.longest = self.longest.max(self.current);
    }
}

/// Consumes at most `count_max` lengths in `DELTA_BINARY_PACKED`, and returns the largest.
pub(super) fn largest_delta(data: &mut &[u8], count_max: u64) -> io::Result<u64> {
    let (block, parts, count) = (varint(data)?, varint(data)?, varint(data)?);
    let per_part = block
        .checked_div(parts)
        .filter(|it| *it > 0 && count <= count_max);
    let per_part = per_part.ok_or_else(damaged)?;
    let mut value = signed(data)? as i32;
    let (mut largest, mut left) = (value, count.saturating_sub(1));
    while left > 0 {
        let least = signed(data)? as i32;
        for width in take(data, parts)?.iter().map(|it| u64::from(*it)) {
            if left == 0 {
                break;
            }
            if width > u64::from(u32::BITS) {
                return Err(damaged());
            }
            let packed = take(data, per_part.saturating_mul(width) / 8)?;
            for at in 0..per_part.min(left) {
                let delta = least.wrapping_add(unpack(packed, width, at) as i32);
                value = value.wrapping_add(delta);
                largest = largest.max(value);
            }
            left = left.saturating_sub(per_part);
        }
    }
    Ok(largest.unsigned_abs().into())
}
