//! Where weights come from: a safetensors file, or the built-in model's ONNX file.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};

use rten_onnx::onnx::{ModelProto, TensorProto};
use rten_simd::float16::f16_to_f32;
use safetensors::Dtype;
use safetensors::tensor::{Metadata, TensorInfo};

/// Longest header of a safetensors file.
const TENSOR_HEADER_BYTES_MAX: u64 = 4 << 20;
/// The header follows its length.
const LENGTH_BYTES: u64 = 8;
/// Tensors are converted in pieces, so that loading needs little more memory than the model.
const PIECE_BYTES: usize = 256 << 10;
/// A checkpoint with a head has its encoder under one of the latter.
const PREFIXES: [&str; 3] = ["", "bert.", "roberta."];

/// Tensors under their names in `transformers`.
pub trait Tensors: Send {
    /// Row by row. Fails, with the cause, unless the tensor has this shape.
    fn read(&mut self, name: &str, shape: &[usize]) -> Result<Vec<f32>, String>;
}

pub struct SafeTensors {
    file: File,
    header: Metadata,
    data_start: u64,
}

impl SafeTensors {
    /// Checks that the tensors fill the file, so that none is larger than it.
    pub fn open(file: File) -> Result<Self, String> {
        Self::read_header(file).map_err(|error| format!("the weights are malformed: {error}"))
    }

    fn read_header(mut file: File) -> io::Result<Self> {
        let mut length = [0; LENGTH_BYTES as usize];
        file.rewind()?;
        file.read_exact(&mut length)?;
        let length = u64::from_le_bytes(length);
        if length > TENSOR_HEADER_BYTES_MAX {
            let cause = format!("the header is longer than {TENSOR_HEADER_BYTES_MAX} bytes");
            return Err(io::Error::other(cause));
        }
        let mut header = vec![0; length as usize];
        file.read_exact(&mut header)?;
        let header: Metadata = serde_json::from_slice(&header)?;
        let data_start = LENGTH_BYTES + length;
        if data_start.checked_add(header.data_len() as u64) != Some(file.metadata()?.len()) {
            return Err(io::Error::other("the file's length contradicts its header"));
        }
        Ok(Self {
            file,
            header,
            data_start,
        })
    }

    fn find(&self, name: &str) -> Option<&TensorInfo> {
        // Checkpoints that come from TensorFlow.
        let former = name.replace("Norm.weight", "Norm.gamma");
        let former = former.replace("Norm.bias", "Norm.beta");
        let find = |name: &str| {
            (PREFIXES.iter()).find_map(|prefix| self.header.info(&format!("{prefix}{name}")))
        };
        find(name).or_else(|| find(&former))
    }

    fn decode<const BYTES: usize>(
        &mut self,
        (start, end): (usize, usize),
        convert: impl Fn([u8; BYTES]) -> f32,
    ) -> io::Result<Vec<f32>> {
        let mut values = Vec::new();
        values.try_reserve_exact((end - start) / BYTES)?;
        let mut buffer = vec![0; PIECE_BYTES.min(end - start)];
        (self.file).seek(SeekFrom::Start(self.data_start + start as u64))?;
        for offset in (start..end).step_by(PIECE_BYTES) {
            let piece = &mut buffer[..PIECE_BYTES.min(end - offset)];
            self.file.read_exact(piece)?;
            values.extend(piece.as_chunks().0.iter().copied().map(&convert));
        }
        Ok(values)
    }
}

impl Tensors for SafeTensors {
    fn read(&mut self, name: &str, shape: &[usize]) -> Result<Vec<f32>, String> {
        let info = self.find(name).ok_or_else(|| missing(name))?;
        if info.shape != shape {
            return Err(format!(
                "the tensor {name} does not have the shape {shape:?}, which config.json implies"
            ));
        }
        let (range, half) = (info.data_offsets, u16::from_le_bytes);
        let values = match info.dtype {
            Dtype::F32 => self.decode(range, f32::from_le_bytes),
            Dtype::F16 => self.decode(range, |it| f16_to_f32(half(it))),
            Dtype::BF16 => self.decode(range, |it| f32::from_bits(u32::from(half(it)) << 16)),
            other => {
                return Err(format!(
                    "the tensor {name} is {other}, not F32, F16 or BF16"
                ));
            }
        };
        let values = values.map_err(|error| format!("the tensor {name}: {error}"))?;
        // Without an early exit, the loop vectorises.
        match (values.iter()).fold(false, |found, value| found | !value.is_finite()) {
            true => Err(format!("the tensor {name} has a value that is not finite")),
            false => Ok(values),
        }
    }
}

/// The initializers of a BERT that PyTorch has exported. Each can be read once.
pub struct OnnxTensors {
    initializers: HashMap<String, TensorProto>,
    /// For the weights of each linear layer, the initializer that holds them transposed.
    transposed: HashMap<String, String>,
}

impl OnnxTensors {
    pub fn open(file: File) -> Result<Self, String> {
        let model = ModelProto::parse_file(file).map_err(|error| error.to_string())?;
        let graph = model.graph.ok_or("it has no graph")?;
        let transposed = graph.node.into_iter().filter_map(|mut node| {
            let layer = node.name.as_ref()?.strip_prefix('/')?;
            let layer = layer.strip_suffix("/MatMul")?.replace('/', ".");
            Some((format!("{layer}.weight"), node.input.pop()?))
        });
        let initializers = graph.initializer.into_iter();
        let initializers = initializers.filter_map(|it| Some((it.name.clone()?, it)));
        Ok(Self {
            initializers: initializers.collect(),
            transposed: transposed.collect(),
        })
    }
}

impl Tensors for OnnxTensors {
    fn read(&mut self, name: &str, shape: &[usize]) -> Result<Vec<f32>, String> {
        let alias = self.transposed.get(name).map(String::as_str);
        let tensor = self.initializers.remove(alias.unwrap_or(name));
        let bytes = tensor.and_then(|it| Some(it.raw_data?.into_inner()));
        let bytes = bytes.filter(|it| it.len() == shape.iter().product::<usize>() * 4);
        let bytes = bytes.ok_or_else(|| missing(name))?;
        let cells = bytes.as_chunks().0;
        Ok(match alias {
            Some(_) => transpose(cells, shape[0]),
            None => cells.iter().copied().map(f32::from_le_bytes).collect(),
        })
    }
}

/// Reads a band of rows at a time, which stays in the processor's cache.
fn transpose(cells: &[[u8; 4]], columns: usize) -> Vec<f32> {
    const BAND_ROWS: usize = 8;
    let (mut values, rows) = (vec![0.0; cells.len()], cells.len() / columns);
    for (band, cells) in cells.chunks(BAND_ROWS * columns).enumerate() {
        for (column, values) in values.chunks_mut(rows).enumerate() {
            for (value, row) in (values[band * BAND_ROWS..].iter_mut()).zip(cells.chunks(columns)) {
                *value = f32::from_le_bytes(row[column]);
            }
        }
    }
    values
}

fn missing(name: &str) -> String {
    format!("the weights lack the tensor {name}")
}
