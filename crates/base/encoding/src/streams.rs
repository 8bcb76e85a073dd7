//! Removes gzip compression from a stream.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

use flate2::bufread::GzDecoder;

pub type Reader<'a> = Box<dyn Read + Send + 'a>;

pub const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
/// Bytes that identify a format.
const HEAD_BYTES: u64 = 8;
const BUFFER_BYTES: usize = 64 << 10;
/// gzip inside gzip is read, as after a download that compressed a `.gz` again. Deeper nesting is
/// refused, since each layer can multiply the size by a thousand.
const GZIP_LAYERS_MAX: usize = 2;

pub fn invalid(message: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message.into())
}

/// The first bytes, and a reader that still starts with them.
pub fn peek(mut source: Reader<'_>) -> io::Result<(Vec<u8>, Reader<'_>)> {
    let mut head = Vec::new();
    source.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(source))))
}

/// [`peek`] without gzip compression. The bytes are streamed: memory does not grow with the expansion.
pub fn gunzipped(source: Reader<'_>) -> io::Result<(Vec<u8>, Reader<'_>)> {
    let (mut head, mut source) = peek(source)?;
    for _ in 0..GZIP_LAYERS_MAX {
        if head.starts_with(GZIP_MAGIC) {
            let member = GzDecoder::new(BufReader::with_capacity(BUFFER_BYTES, source));
            (head, source) = peek(Box::new(Gzip(Some(member))))?;
        }
    }
    Ok((head, source))
}

/// All members of a gzip file. Like gzip, and unlike flate2's `MultiGzDecoder`, it accepts zero
/// padding after a member.
struct Gzip<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let read = member.read(buffer).map_err(gzip_error)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let another = skip_padding(member.get_mut())?;
            let ended = self.0.take().filter(|_| another);
            self.0 = ended.map(|ended| GzDecoder::new(ended.into_inner()));
        }
        Ok(0)
    }
}

/// Returns whether anything follows the padding.
fn skip_padding(source: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let bytes = source.fill_buf()?;
        match bytes.iter().take_while(|byte| **byte == 0).count() {
            0 => return Ok(!bytes.is_empty()),
            zeros => source.consume(zeros),
        }
    }
}

fn gzip_error(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => invalid("the gzip data is truncated"),
        ErrorKind::InvalidInput => invalid(format!("the gzip data is damaged: {error}")),
        _ => error,
    }
}
