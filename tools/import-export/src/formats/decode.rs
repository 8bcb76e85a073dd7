//! Recognises compression by content, since a pipe has no file extension.

use std::io;

pub use engram_encoding::streams::{GZIP_MAGIC, Reader, gunzipped, invalid, peek};
pub use engram_encoding::text::{Charset, Encoding, encoding_named};

pub(crate) const PARQUET_MAGIC: &[u8] = b"PAR1";
/// Formats that are recognised only to name them in an error.
const UNSUPPORTED: &[(&[u8], &str)] = &[
    (
        GZIP_MAGIC,
        "it has too many layers of gzip; decompress it first",
    ),
    (
        b"\x28\xb5\x2f\xfd",
        "it is compressed with zstd; pipe it through `zstd -dc`",
    ),
    (
        b"\xfd7zXZ\0",
        "it is compressed with xz; pipe it through `xz -dc`",
    ),
    (
        b"BZh",
        "it is compressed with bzip2; pipe it through `bzip2 -dc`",
    ),
    (
        b"PK\x03\x04",
        "it is a zip or .npz archive; extract the file from it first",
    ),
    (
        PARQUET_MAGIC,
        "it is a Parquet file; convert it to JSON Lines first",
    ),
];

/// The bytes without gzip compression, unless they are of a format that is not streamed.
pub fn decompressed(source: Reader<'_>) -> io::Result<Reader<'_>> {
    uncompressed(gunzipped(source)?.1)
}

/// The same bytes, unless they are compressed or of a format that is not streamed.
pub fn uncompressed(source: Reader<'_>) -> io::Result<Reader<'_>> {
    let (head, source) = peek(source)?;
    match UNSUPPORTED
        .iter()
        .find(|(magic, _)| head.starts_with(magic))
    {
        Some((_, message)) => Err(invalid(*message)),
        None => Ok(source),
    }
}

/// The text as UTF-8, without a byte order mark.
pub fn decoded(source: Reader<'_>, charset: Charset) -> io::Result<Reader<'_>> {
    let (head, source) = peek(source)?;
    match head.starts_with(b"\x93NUMPY") {
        true => Err(invalid(
            "it is a .npy file, not JSON; pass it as --embeddings",
        )),
        false => Ok(Box::new(charset.reader(source))),
    }
}

/// [`decoded`] for a file whose encoding no option can name.
pub fn utf8(source: Reader<'_>) -> io::Result<Reader<'_>> {
    decoded(source, Charset::default())
}
