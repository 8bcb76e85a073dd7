//! Tells whether a compressed stream is whole. The parser returns as much as it can decompress, and reports nothing.

use flate2::{Decompress, FlushDecompress, Status};
use hayro_font::hayro_syntax::Filter;
use hayro_font::hayro_syntax::object::Stream;

const ZLIB_HEADER_BYTES: usize = 2;
/// The end of a deflate stream that its writer flushed and did not finish.
const FLUSH_MARK: [u8; 4] = [0, 0, 0xff, 0xff];
/// The last code of an LZW stream, in its 9 low bits.
const LZW_END: u32 = 257;

pub(super) fn is_whole(stream: &Stream<'_>) -> bool {
    let mut data = stream.raw_data();
    for filter in stream.filters() {
        match filter {
            Filter::Crypt => {}
            Filter::AsciiHexDecode => data = from_hex(&data).into(),
            Filter::Ascii85Decode => data = from_base_85(&data).into(),
            _ if data.trim_ascii().is_empty() => break,
            Filter::FlateDecode => return is_whole_flate(&data),
            Filter::LzwDecode => return ends_with(&data, has_lzw_end),
            _ => break,
        }
    }
    true
}

/// Writers leave out the header, the checksum or the last, empty block. None of that loses text.
fn is_whole_flate(data: &[u8]) -> bool {
    let has_header = matches!(data, [method, flags, ..]
        if method & 0x0f == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31));
    let mut status = inflate(data, has_header);
    if has_header && status == Some(Status::BufError) {
        status = inflate(&data[ZLIB_HEADER_BYTES..], false);
    }
    status.is_some_and(|it| {
        it == Status::StreamEnd || ends_with(data, |it| it.ends_with(&FLUSH_MARK))
    })
}

/// `BufError` if the data ends early, and `None` if it is invalid or fails its checksum.
fn inflate(data: &[u8], has_header: bool) -> Option<Status> {
    let (mut inflater, mut discarded) = (Decompress::new(has_header), [0; 8 << 10]);
    loop {
        let before = (inflater.total_in(), inflater.total_out());
        let rest = &data[before.0 as usize..];
        match inflater.decompress(rest, &mut discarded, FlushDecompress::None) {
            Ok(Status::StreamEnd) => return Some(Status::StreamEnd),
            Ok(_) if before != (inflater.total_in(), inflater.total_out()) => {}
            Ok(_) => return Some(Status::BufError),
            Err(_) => return None,
        }
    }
}

/// Zero bits fill the last byte.
fn has_lzw_end(data: &[u8]) -> bool {
    let bits = (data.iter().rev().take(4).rev()).fold(0_u32, |bits, it| bits << 8 | u32::from(*it));
    bits != 0 && (bits >> bits.trailing_zeros()) & 0x1ff == LZW_END
}

/// Some writers count the line break after a stream as a part of it.
fn ends_with(data: &[u8], is_end: impl Fn(&[u8]) -> bool) -> bool {
    let breaks: [&[u8]; 4] = [b"", b"\n", b"\r", b"\r\n"];
    (breaks.into_iter()).any(|it| data.strip_suffix(it).is_some_and(&is_end))
}

fn from_hex(text: &[u8]) -> Vec<u8> {
    let digits = text.iter().take_while(|it| **it != b'>');
    let digits = Vec::from_iter(digits.filter_map(|it| char::from(*it).to_digit(16)));
    let byte = |pair: &[u32]| (pair[0] << 4 | pair.get(1).unwrap_or(&0)) as u8;
    digits.chunks(2).map(byte).collect()
}

fn from_base_85(text: &[u8]) -> Vec<u8> {
    let mut digits = Vec::new();
    for character in text.iter().take_while(|it| **it != b'~') {
        match character {
            b'!'..=b'u' => digits.push(u64::from(character - b'!')),
            b'z' => digits.extend([0; 5]),
            _ => {}
        }
    }
    let bytes = |group: &[u64]| {
        let value = (0..5).fold(0_u64, |value, at| value * 85 + group.get(at).unwrap_or(&84));
        let bytes = (value as u32).to_be_bytes();
        bytes.into_iter().take(group.len() - 1)
    };
    digits.chunks(5).flat_map(bytes).collect()
}
