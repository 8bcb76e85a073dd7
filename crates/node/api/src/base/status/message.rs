//! The length of error messages, which is the same at every door.

use std::borrow::Cow;

/// Longest error message, in bytes. It is sent twice, escaped and in base64, and clients drop a status whose
/// headers exceed 8 KiB. Messages quote input of any length.
const MESSAGE_BYTES_MAX: usize = 1_536;

/// Drops the middle of a long message: the cause may stand before or after the quoted input.
pub(super) fn abbreviated(message: &str) -> Cow<'_, str> {
    if message.len() <= MESSAGE_BYTES_MAX {
        return message.into();
    }
    let half = MESSAGE_BYTES_MAX / 2;
    let head = &message[..message.floor_char_boundary(half)];
    let tail = &message[message.ceil_char_boundary(message.len() - half)..];
    format!("{head}[...]{tail}").into()
}
