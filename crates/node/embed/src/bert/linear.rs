//! A linear layer, in fp32 or int8.
//!
//! In int8, weights have a scale per output, and inputs a scale and a zero point per row. Without
//! VNNI, x86 adds up to four products in 16 bits, where they could saturate. Weights are therefore scaled so
//! that no such group can overflow, and on every processor alike, so that all give the same sums.

use rten_gemm::{
    BiasVector, GemmExecutor, GemmInputA, GemmInputB, GemmOptions, PackedBMatrix, QuantParams,
};
use rten_simd::{Isa, SimdOp};
use rten_tensor::Matrix;
use rten_vecmath::MinMax;

#[cfg(target_arch = "x86_64")]
use super::avx2;
use super::{ROUNDER, Tensors, failed};
use crate::error::Error;

/// Inputs that form two groups: 0, 1, 4 and 5, and 2, 3, 6 and 7.
pub const STEP_INPUTS: usize = 8;
/// Bound of the sum of a group's weights of one sign. Rounding adds at most 2, and 128 × 255 fits 16 bits.
const WEIGHT_STEPS: f32 = 126.0;
const INPUT_STEPS: f32 = 255.0;

/// How the linear layers compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    Float,
    Int8,
}

impl Precision {
    /// Part of identities. A change of the quantisation changes vectors, and needs another name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Float => "fp32",
            Self::Int8 => "int8",
        }
    }
}

pub struct Linear {
    weights: Weights,
    biases: Vec<f32>,
    inputs: usize,
}

enum Weights {
    Float(PackedBMatrix<f32>),
    Int8 { codes: Codes, scales: Vec<f32> },
}

/// Packed for one kernel. All kernels give the same results.
enum Codes {
    Portable(PackedBMatrix<i8>),
    #[cfg(target_arch = "x86_64")]
    Avx2(avx2::Packed),
}

/// A value is `(code - zero_point) * scale`, with the zero point and the scale of its row.
#[derive(Default)]
pub struct QuantizedRows {
    pub codes: Vec<u8>,
    pub scales: Vec<f32>,
    pub zero_points: Vec<u8>,
}

/// The kernels, and the buffers that layers reuse.
#[derive(Default)]
pub struct Workspace {
    pub float: GemmExecutor,
    integer: GemmExecutor<u8, i8, i32>,
    rows: QuantizedRows,
    sums: Vec<i32>,
}

impl Linear {
    /// Joins the outputs of the layers `names`, each of the shape `[outputs, inputs]`.
    pub fn read(
        tensors: &mut dyn Tensors,
        names: &[String],
        shape: [usize; 2],
        precision: Precision,
    ) -> Result<Self, String> {
        let (mut weights, mut biases) = (Vec::new(), Vec::new());
        for name in names {
            weights.extend(tensors.read(&format!("{name}.weight"), &shape)?);
            biases.extend(tensors.read(&format!("{name}.bias"), &shape[..1])?);
        }
        Ok(Self::new(&weights, biases, precision))
    }

    /// `weights` has a row per output.
    fn new(weights: &[f32], biases: Vec<f32>, precision: Precision) -> Self {
        let inputs = weights.len() / biases.len();
        let (shape, kernels) = ([biases.len(), inputs], Workspace::default());
        let weights = match precision {
            Precision::Float => {
                let matrix = Matrix::from_data(shape, weights);
                Weights::Float(kernels.float.prepack_b(matrix.transposed()))
            }
            Precision::Int8 => {
                let (codes, scales) = quantize_weights(weights, inputs);
                let codes = Codes::fastest(&codes, inputs, &kernels);
                Weights::Int8 { codes, scales }
            }
        };
        Self {
            weights,
            biases,
            inputs,
        }
    }

    /// Overwrites `output` with a row for each row of `input`.
    pub fn apply(
        &self,
        input: &[f32],
        output: &mut [f32],
        workspace: &mut Workspace,
    ) -> Result<(), Error> {
        match &self.weights {
            Weights::Float(weights) => {
                let shape = [input.len() / self.inputs, self.inputs];
                let options = GemmOptions {
                    bias: Some(BiasVector::Row(&self.biases)),
                    ..GemmOptions::default()
                };
                let input = GemmInputA::Unpacked(Matrix::from_data(shape, input));
                let weights = GemmInputB::Packed(weights);
                (workspace.float.gemm(output, input, weights, options)).map_err(failed)
            }
            Weights::Int8 { codes, scales } => {
                let (rows, width) = (&mut workspace.rows, self.inputs);
                Quantize { input, width, rows }.dispatch();
                match codes {
                    Codes::Portable(codes) => {
                        workspace.multiply(codes, scales, &self.biases, output)?
                    }
                    #[cfg(target_arch = "x86_64")]
                    Codes::Avx2(codes) => {
                        codes.apply(&workspace.rows, scales, &self.biases, output)
                    }
                }
                Ok(())
            }
        }
    }
}

impl Codes {
    fn fastest(codes: &[i8], inputs: usize, kernels: &Workspace) -> Self {
        #[cfg(target_arch = "x86_64")]
        if !rten_simd::is_avx512_supported()
            && let Some(packed) = avx2::Packed::new(codes, inputs)
        {
            return Self::Avx2(packed);
        }
        Self::portable(codes, inputs, kernels)
    }

    fn portable(codes: &[i8], inputs: usize, kernels: &Workspace) -> Self {
        let matrix = Matrix::from_data([codes.len() / inputs, inputs], codes);
        Self::Portable(kernels.integer.prepack_b(matrix.transposed()))
    }
}

impl Workspace {
    /// Applies a layer to `self.rows`.
    fn multiply(
        &mut self,
        weights: &PackedBMatrix<i8>,
        scales: &[f32],
        biases: &[f32],
        output: &mut [f32],
    ) -> Result<(), Error> {
        self.sums.resize(output.len().max(self.sums.len()), 0);
        let (rows, zero_point) = (&self.rows, &self.rows.zero_points);
        let options = GemmOptions {
            a_quant: Some(QuantParams { zero_point }),
            ..GemmOptions::default()
        };
        let shape = [rows.scales.len(), rows.codes.len() / rows.scales.len()];
        let input = GemmInputA::Unpacked(Matrix::from_data(shape, rows.codes.as_slice()));
        let (sums, weights) = (&mut self.sums[..output.len()], GemmInputB::Packed(weights));
        (self.integer.gemm(sums, input, weights, options)).map_err(failed)?;
        let sums = sums.chunks(scales.len()).zip(&rows.scales);
        for (row, (sums, row_scale)) in output.chunks_mut(scales.len()).zip(sums) {
            let terms = sums.iter().zip(scales).zip(biases);
            for (value, ((sum, scale), bias)) in row.iter_mut().zip(terms) {
                *value = *sum as f32 * (row_scale * scale) + bias;
            }
        }
        Ok(())
    }
}

/// Plain loops, which the dispatch compiles for each instruction set.
struct Quantize<'a> {
    input: &'a [f32],
    width: usize,
    rows: &'a mut QuantizedRows,
}

impl SimdOp for Quantize<'_> {
    type Output = ();

    #[inline(always)]
    fn eval<I: Isa>(self, isa: I) {
        let Self { input, width, rows } = self;
        rows.scales.clear();
        rows.zero_points.clear();
        rows.codes.resize(input.len(), 0);
        for (row, codes) in input.chunks(width).zip(rows.codes.chunks_mut(width)) {
            let (least, most) = MinMax::new(row).eval(isa);
            let (least, most) = (least.min(0.0), most.max(0.0));
            let scale = ((most - least) / INPUT_STEPS).max(f32::MIN_POSITIVE);
            let (factor, zero_point) = (scale.recip(), (-least / scale).round() as u8);
            let offset = ROUNDER.to_bits().cast_signed() - i32::from(zero_point);
            for (code, value) in codes.iter_mut().zip(row) {
                let bits = (value * factor + ROUNDER).to_bits().cast_signed();
                *code = bits.wrapping_sub(offset).clamp(0, u8::MAX.into()) as u8;
            }
            rows.scales.push(scale);
            rows.zero_points.push(zero_point);
        }
    }
}

/// The codes, and a scale for each row of `inputs` weights.
fn quantize_weights(weights: &[f32], inputs: usize) -> (Vec<i8>, Vec<f32>) {
    let mut codes = Vec::with_capacity(weights.len());
    let quantize = |row: &[f32]| {
        let (steps, rest) = row.as_chunks();
        let mut last = [0.0; STEP_INPUTS];
        last[..rest.len()].copy_from_slice(rest);
        let most = steps
            .iter()
            .map(group_bound)
            .fold(group_bound(&last), u32::max);
        let scale = (f32::from_bits(most) / WEIGHT_STEPS).max(f32::MIN_POSITIVE);
        let factor = scale.recip();
        codes.extend((row.iter()).map(|weight| (weight * factor + ROUNDER).to_bits() as i8));
        scale
    };
    let scales = weights.chunks(inputs).map(quantize).collect();
    (codes, scales)
}

/// The largest sum of a group's weights of one sign, as bits, whose maximum is cheaper to find.
fn group_bound(&[a, b, c, d, e, f, g, h]: &[f32; STEP_INPUTS]) -> u32 {
    let bound = |[a, b, c, d]: [f32; 4]| {
        let magnitudes = (a.abs() + b.abs()) + (c.abs() + d.abs());
        ((magnitudes + ((a + b) + (c + d)).abs()) / 2.0).to_bits()
    };
    bound([a, b, e, f]).max(bound([c, d, g, h]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: usize = 13;

    fn apply(layer: &Linear, input: &[f32]) -> Vec<f32> {
        let mut output = vec![f32::NAN; ROWS * layer.biases.len()];
        let applied = layer.apply(input, &mut output, &mut Workspace::default());
        applied.map(|()| output).unwrap()
    }

    /// The largest inputs meet every pattern of zeros and equal weights, of either sign.
    #[test]
    fn int8_sums_do_not_saturate_and_are_the_same_in_each_kernel() {
        for (inputs, outputs) in [(1_104, 512), (1_100, 37)] {
            let weight = |cell: usize| {
                let (output, place) = (cell / inputs, cell % STEP_INPUTS);
                ((output >> place) & 1) as f32 * [1.0, -1.0][output / 256]
            };
            let weights: Vec<f32> = (0..outputs * inputs).map(weight).collect();
            let value = |cell: usize| [3.0, -2.0, 0.0, (cell % 7) as f32 - 1.0][cell / inputs % 4];
            let input: Vec<f32> = (0..ROWS * inputs).map(value).collect();
            let layer = |precision| Linear::new(&weights, vec![0.5; outputs], precision);
            let exact = apply(&layer(Precision::Float), &input);
            let found = apply(&layer(Precision::Int8), &input);
            for (exact, found) in exact.iter().zip(&found) {
                assert!(
                    (exact - found).abs() <= exact.abs() / 25.0,
                    "{exact} {found}"
                );
            }
            let (codes, scales) = quantize_weights(&weights, inputs);
            let codes = Codes::portable(&codes, inputs, &Workspace::default());
            let mut other = layer(Precision::Int8);
            other.weights = Weights::Int8 { codes, scales };
            assert_eq!(apply(&other, &input), found);
        }
    }
}
