//! Reads and writes NumPy's `.npy` files of embeddings: floats or integers of either byte order, in
//! C or Fortran order. Values are converted to float32.
//!
//! Layout: `\x93NUMPY`, version (1.0 to 3.0), length of the header (u16 for 1.0, u32 after), the
//! header (a Python dict literal padded with spaces to a line break), then the rows.

use std::io::{Read, Seek, SeekFrom, Write};

use engram_types::limits::DIMENSION_MAX;

/// Largest array in Fortran order, in bytes. Its rows are scattered, so it is held in memory.
const FORTRAN_BYTES_MAX: usize = 1 << 30;
/// Longest header that is read, in bytes.
const HEADER_BYTES_MAX: usize = 64 << 10;
pub const MAGIC: &[u8; 6] = b"\x93NUMPY";
/// Magic, version and length of a version 1.0 file.
const PREFIX_BYTES: usize = 10;
/// Where the data of a file written here begins: room for any row count, and 64-byte aligned.
const DATA_START: usize = 128;

/// Why a file cannot be read as embeddings.
#[derive(Debug, thiserror::Error)]
pub enum NpyError {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("it is not a .npy file; write it with numpy.save")]
    Magic,
    #[error(".npy format version {0}.{1} is not supported")]
    Version(u8, u8),
    #[error("its .npy header is malformed: {0}")]
    Header(&'static str),
    #[error("its dtype is {0:?}; expected float16, float32, float64 or integers")]
    Type(String),
    #[error("it is in Fortran order and larger than 1 GiB; save it with numpy.ascontiguousarray")]
    FortranOrder,
    #[error(
        "its shape is {0:?}; expected (rows, dimension) with a dimension of 1 to {DIMENSION_MAX}"
    )]
    Shape(Vec<usize>),
    #[error("it is truncated: its header declares {rows} rows, but only {row} are complete")]
    Truncated { row: usize, rows: usize },
    #[error("it has more data than the {rows} rows that its header declares")]
    Trailing { rows: usize },
}

/// The dtype of an array.
#[derive(Clone, Copy, Debug)]
struct Element {
    bytes: usize,
    big_endian: bool,
    /// From the bits of one value.
    convert: fn(u64) -> f32,
}

impl Element {
    fn parse(description: &str) -> Option<Self> {
        let (order, kind) = description.split_at_checked(1)?;
        let big_endian = match order {
            "<" | "|" => false,
            ">" => true,
            _ => return None,
        };
        let (bytes, convert): (usize, fn(u64) -> f32) = match kind {
            "f2" => (2, |bits| half::f16::from_bits(bits as u16).to_f32()),
            "f4" => (4, |bits| f32::from_bits(bits as u32)),
            "f8" => (8, |bits| f64::from_bits(bits) as f32),
            "i1" => (1, |bits| f32::from(bits as i8)),
            "i2" => (2, |bits| f32::from(bits as i16)),
            "i4" => (4, |bits| bits as i32 as f32),
            "i8" => (8, |bits| bits as i64 as f32),
            "u1" => (1, |bits| bits as f32),
            "u2" => (2, |bits| bits as f32),
            "u4" => (4, |bits| bits as f32),
            "u8" => (8, |bits| bits as f32),
            _ => return None,
        };
        Some(Self {
            bytes,
            big_endian,
            convert,
        })
    }

    fn decode(self, bytes: &[u8]) -> f32 {
        let append = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
        (self.convert)(match self.big_endian {
            true => bytes.iter().fold(0, append),
            false => bytes.iter().rev().fold(0, append),
        })
    }
}

/// Rows of an open `.npy` file, in order.
#[derive(Debug)]
pub struct NpyReader<R> {
    source: R,
    element: Element,
    rows: usize,
    dimension: usize,
    fortran_order: bool,
    /// Bytes before the first value.
    data_start: u64,
    next: usize,
    /// One row; in Fortran order, the whole array.
    buffer: Vec<u8>,
}

impl<R: Read> NpyReader<R> {
    /// Reads the header. A one-dimensional array counts as one row.
    ///
    /// # Errors
    /// When the file is no `.npy` of a kind that is read here.
    pub fn new(mut source: R) -> Result<Self, NpyError> {
        let (header, data_start) = read_header(&mut source)?;
        let header = header.replace('"', "'");
        let description = field(&header, "descr").ok_or(NpyError::Header("no 'descr'"))?;
        let description = description.trim_matches('\'');
        let element =
            Element::parse(description).ok_or_else(|| NpyError::Type(description.to_owned()))?;
        let fortran_order = match field(&header, "fortran_order") {
            Some("False") => false,
            Some("True") => true,
            _ => return Err(NpyError::Header("no 'fortran_order'")),
        };
        let (rows, dimension) = rows_and_dimension(shape(&header)?)?;
        let data_bytes = rows
            .checked_mul(dimension * element.bytes)
            .ok_or(NpyError::Header("'shape' is larger than any file"))?;
        if fortran_order && data_bytes > FORTRAN_BYTES_MAX {
            return Err(NpyError::FortranOrder);
        }
        Ok(Self {
            source,
            element,
            rows,
            dimension,
            fortran_order,
            data_start,
            next: 0,
            buffer: Vec::new(),
        })
    }

    /// Compares the header with the size of the whole file, to find damage before any row is used.
    pub fn check_length(&self, file_bytes: u64) -> Result<(), NpyError> {
        let data_bytes = file_bytes.saturating_sub(self.data_start);
        match data_bytes.cmp(&((self.rows * self.row_bytes()) as u64)) {
            std::cmp::Ordering::Less => Err(self.truncated(data_bytes as usize)),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => Err(NpyError::Trailing { rows: self.rows }),
        }
    }

    fn row_bytes(&self) -> usize {
        self.dimension * self.element.bytes
    }

    fn truncated(&self, data_bytes: usize) -> NpyError {
        let rows = self.rows;
        let row = match self.fortran_order {
            true => (data_bytes / self.element.bytes).saturating_sub(rows * (self.dimension - 1)),
            false => data_bytes / self.row_bytes(),
        };
        NpyError::Truncated { row, rows }
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn dimension(&self) -> usize {
        self.dimension
    }

    /// The next row; none after the last.
    ///
    /// # Errors
    /// When the file ends early, goes on after its last row, or cannot be read.
    pub fn next_row(&mut self) -> Result<Option<Vec<f32>>, NpyError> {
        if self.next == self.rows {
            return self.expect_end().map(|()| None);
        }
        let (first, stride) = if self.fortran_order {
            if self.next == 0 {
                self.read_rows(self.rows)?;
            }
            (self.next, self.rows)
        } else {
            self.read_rows(1)?;
            (0, 1)
        };
        self.next += 1;
        let values = self.buffer.chunks_exact(self.element.bytes);
        let row = values.skip(first).step_by(stride);
        Ok(Some(row.map(|bytes| self.element.decode(bytes)).collect()))
    }

    /// The buffer grows with the data that arrives, not with what the header claims.
    fn read_rows(&mut self, rows: usize) -> Result<(), NpyError> {
        let wanted = rows * self.row_bytes();
        self.buffer.clear();
        let mut source = self.source.by_ref().take(wanted as u64);
        let read = source.read_to_end(&mut self.buffer)?;
        if read < wanted {
            return Err(self.truncated(self.next * self.row_bytes() + read));
        }
        Ok(())
    }

    fn expect_end(&mut self) -> Result<(), NpyError> {
        match self.source.by_ref().take(1).read_to_end(&mut Vec::new())? {
            0 => Ok(()),
            _ => Err(NpyError::Trailing { rows: self.rows }),
        }
    }
}

/// The header, and the offset at which it ends.
fn read_header(source: &mut impl Read) -> Result<(String, u64), NpyError> {
    let mut prefix = [0; 8];
    read_or(source, &mut prefix, NpyError::Magic)?;
    if &prefix[..6] != MAGIC {
        return Err(NpyError::Magic);
    }
    let cut = || NpyError::Header("the file ends within it");
    let (length, prefix_bytes) = match (prefix[6], prefix[7]) {
        (1, 0) => {
            let mut length = [0; 2];
            read_or(source, &mut length, cut())?;
            (usize::from(u16::from_le_bytes(length)), PREFIX_BYTES)
        }
        (2 | 3, 0) => {
            let mut length = [0; 4];
            read_or(source, &mut length, cut())?;
            (u32::from_le_bytes(length) as usize, PREFIX_BYTES + 2)
        }
        (major, minor) => return Err(NpyError::Version(major, minor)),
    };
    if length > HEADER_BYTES_MAX {
        return Err(NpyError::Header("it is longer than 64 KiB"));
    }
    let mut header = vec![0; length];
    read_or(source, &mut header, cut())?;
    let header = String::from_utf8(header).map_err(|_| NpyError::Header("it is not text"))?;
    Ok((header, (prefix_bytes + length) as u64))
}

fn read_or(source: &mut impl Read, buffer: &mut [u8], short: NpyError) -> Result<(), NpyError> {
    source
        .read_exact(buffer)
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::UnexpectedEof => short,
            _ => error.into(),
        })
}

/// The value behind `'name':`, up to the comma that ends it.
fn field<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let after = header
        .split_once(&format!("'{name}'"))?
        .1
        .trim_start()
        .strip_prefix(':')?;
    let after = after.trim_start();
    let end = if after.starts_with('(') {
        after.find(')')? + 1
    } else {
        after.find([',', '}'])?
    };
    Some(after[..end].trim())
}

fn shape(header: &str) -> Result<Vec<usize>, NpyError> {
    let text = field(header, "shape").ok_or(NpyError::Header("no 'shape'"))?;
    let inner = text
        .strip_prefix('(')
        .and_then(|text| text.strip_suffix(')'))
        .ok_or(NpyError::Header("'shape' is not a tuple"))?;
    let sizes = inner
        .split(',')
        .map(str::trim)
        .filter(|size| !size.is_empty());
    sizes
        .map(|size| {
            // Python 2 wrote sizes as `3L`.
            size.trim_end_matches('L')
                .parse()
                .map_err(|_| NpyError::Header("'shape' is not a tuple of sizes"))
        })
        .collect()
}

fn rows_and_dimension(shape: Vec<usize>) -> Result<(usize, usize), NpyError> {
    let allowed = 1..=DIMENSION_MAX as usize;
    match *shape.as_slice() {
        [dimension] if allowed.contains(&dimension) => Ok((1, dimension)),
        // Stacking the outputs of a model, one batch of one at a time, gives the second form.
        [rows, dimension] | [rows, 1, dimension] if allowed.contains(&dimension) => {
            Ok((rows, dimension))
        }
        _ => Err(NpyError::Shape(shape)),
    }
}

/// Writes float32 rows; the row count is filled in at the end.
pub struct NpyWriter<W> {
    target: W,
    dimension: usize,
    rows: usize,
}

impl<W: Write + Seek> NpyWriter<W> {
    /// # Errors
    /// When the target cannot be written.
    pub fn new(mut target: W, dimension: usize) -> std::io::Result<Self> {
        target.write_all(&header(0, dimension))?;
        Ok(Self {
            target,
            dimension,
            rows: 0,
        })
    }

    /// # Errors
    /// When the target cannot be written.
    ///
    /// # Panics
    /// When the row is not of the file's dimension.
    pub fn write_row(&mut self, row: &[f32]) -> std::io::Result<()> {
        assert_eq!(row.len(), self.dimension, "a row of another dimension");
        let bytes: Vec<u8> = row.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.target.write_all(&bytes)?;
        self.rows += 1;
        Ok(())
    }

    /// Fills in the row count.
    ///
    /// # Errors
    /// When the target cannot be written.
    pub fn finish(mut self) -> std::io::Result<W> {
        self.target.seek(SeekFrom::Start(0))?;
        self.target.write_all(&header(self.rows, self.dimension))?;
        self.target.flush()?;
        Ok(self.target)
    }
}

fn header(rows: usize, dimension: usize) -> Vec<u8> {
    let dict =
        format!("{{'descr': '<f4', 'fortran_order': False, 'shape': ({rows}, {dimension}), }}");
    let length = DATA_START - PREFIX_BYTES;
    assert!(dict.len() < length, "a header of {} bytes", dict.len());
    let mut bytes = MAGIC.to_vec();
    bytes.extend([1, 0]);
    bytes.extend((length as u16).to_le_bytes());
    bytes.extend(dict.as_bytes());
    bytes.resize(DATA_START - 1, b' ');
    bytes.push(b'\n');
    bytes
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use proptest::prelude::*;

    use super::*;

    fn file(version: u8, dict: &str, data: &[u8]) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend([version, 0]);
        match version {
            1 => bytes.extend((dict.len() as u16).to_le_bytes()),
            _ => bytes.extend((dict.len() as u32).to_le_bytes()),
        }
        bytes.extend(dict.as_bytes());
        bytes.extend(data);
        bytes
    }

    fn read(bytes: &[u8]) -> Result<Vec<Vec<f32>>, NpyError> {
        let mut reader = NpyReader::new(bytes)?;
        let mut rows = Vec::new();
        while let Some(row) = reader.next_row()? {
            rows.push(row);
        }
        Ok(rows)
    }

    const ONE_BY_TWO: &str = "{'descr': '<f2', 'fortran_order': False, 'shape': (1, 2), }\n";

    #[test]
    fn both_header_versions_and_float16_are_read() {
        let data: Vec<u8> = [1.5f32, -2.0]
            .iter()
            .flat_map(|v| half::f16::from_f32(*v).to_le_bytes())
            .collect();
        for version in [1, 2, 3] {
            let rows = read(&file(version, ONE_BY_TWO, &data)).expect("readable");
            assert_eq!(rows, [[1.5, -2.0]]);
        }
    }

    #[test]
    fn a_vector_is_one_row() {
        let dict = "{'shape': (2,), 'fortran_order': False, 'descr': '<f4'}";
        let data: Vec<u8> = [1f32, 2.0].iter().flat_map(|v| v.to_le_bytes()).collect();
        assert_eq!(read(&file(1, dict, &data)).expect("readable"), [[1.0, 2.0]]);
    }

    #[test]
    fn other_files_are_refused_with_the_reason() {
        let with = |from: &str, to: &str| file(1, &ONE_BY_TWO.replace(from, to), &[0; 4]);
        assert!(matches!(read(b"PK\x03\x04 zipped"), Err(NpyError::Magic)));
        assert!(matches!(read(b""), Err(NpyError::Magic)));
        assert!(matches!(
            read(&file(9, ONE_BY_TWO, &[])),
            Err(NpyError::Version(9, 0))
        ));
        assert!(matches!(read(&with("<f2", "<c8")), Err(NpyError::Type(t)) if t == "<c8"));
        assert!(matches!(
            read(&with("(1, 2)", "(1, 2, 3)")),
            Err(NpyError::Shape(_))
        ));
        assert!(matches!(
            read(&with("(1, 2)", "(1, -2)")),
            Err(NpyError::Header(_))
        ));
        assert!(matches!(
            read(&with("'shape'", "'size'")),
            Err(NpyError::Header(_))
        ));
        assert!(matches!(
            read(&file(1, ONE_BY_TWO, &[0; 3])),
            Err(NpyError::Truncated { .. })
        ));
        assert!(matches!(
            read(&file(1, ONE_BY_TWO, &[0; 5])),
            Err(NpyError::Trailing { .. })
        ));
        let cut = file(1, ONE_BY_TWO, &[]);
        assert!(matches!(read(&cut[..20]), Err(NpyError::Header(_))));
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(
            rows in prop::collection::vec(prop::array::uniform3(any::<u32>()), 0..20),
        ) {
            let mut writer = NpyWriter::new(Cursor::new(Vec::new()), 3).expect("in memory");
            for row in &rows {
                writer.write_row(&row.map(f32::from_bits)).expect("in memory");
            }
            let bytes = writer.finish().expect("in memory").into_inner();
            prop_assert_eq!(bytes.len(), DATA_START + rows.len() * 12);
            let back: Vec<Vec<u32>> = read(&bytes)
                .expect("readable")
                .iter()
                .map(|row| row.iter().map(|value| value.to_bits()).collect())
                .collect();
            prop_assert_eq!(back, rows.iter().map(|row| row.to_vec()).collect::<Vec<_>>());
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut file = MAGIC.to_vec();
            file.extend([1, 0]);
            file.extend(&bytes);
            drop(read(&file));
        }
    }
}
