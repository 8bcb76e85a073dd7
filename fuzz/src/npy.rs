//! NumPy's `.npy` files.

use std::io::Cursor;

use engram_import_export::formats::npy::{NpyReader, NpyWriter};

pub fn seeds() -> Vec<Vec<u8>> {
    let file = |version: u8, element: &str, shape: &str, data_bytes: usize| {
        let order = if version == 2 { "True" } else { "False" };
        let header =
            format!("{{'descr': '{element}', 'fortran_order': {order}, 'shape': {shape}, }}\n");
        let length = (header.len() as u32).to_le_bytes();
        let length = &length[..if version == 1 { 2 } else { 4 }];
        let data = vec![0x3c; data_bytes];
        [
            &b"\x93NUMPY"[..],
            &[version, 0][..],
            length,
            header.as_bytes(),
            &data,
        ]
        .concat()
    };
    vec![
        write(2, &[vec![1.0, -2.5], vec![0.0, 1e-9]]),
        file(1, "<f2", "(2, 3)", 12),
        file(1, "<f8", "(3,)", 24),
        file(2, ">f4", "(3, 2)", 24),
        file(3, "<f4", "(0, 1024)", 0),
    ]
}

pub fn check(input: &[u8]) -> bool {
    let Some((dimension, rows)) = read(input) else {
        return false;
    };
    let written = write(dimension, &rows);
    let (_, again) = read(&written).expect("a written file is readable");
    // Bytes are compared, because NaN differs from itself.
    assert_eq!(write(dimension, &again), written);
    true
}

fn read(input: &[u8]) -> Option<(usize, Vec<Vec<f32>>)> {
    let mut reader = NpyReader::new(input).ok()?;
    let mut rows = Vec::new();
    while let Some(row) = reader.next_row().ok()? {
        assert_eq!(row.len(), reader.dimension());
        rows.push(row);
    }
    assert_eq!(rows.len(), reader.rows());
    Some((reader.dimension(), rows))
}

fn write(dimension: usize, rows: &[Vec<f32>]) -> Vec<u8> {
    let mut writer = NpyWriter::new(Cursor::new(Vec::new()), dimension).expect("a header");
    for row in rows {
        writer.write_row(row).expect("a row");
    }
    writer.finish().expect("a file").into_inner()
}
