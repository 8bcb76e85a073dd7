//! Self-attention among the tokens of one text, in fp32.

use rten_gemm::{GemmExecutor, GemmInputA, GemmInputB, GemmOptions, PackedBMatrix};
use rten_simd::SimdOp as _;
use rten_tensor::Matrix;

use super::softmax::Exponentials;
use super::{BLOCK_ROWS, Config, failed};
use crate::error::Error;

/// Each row of `projected` has a token's query, key and value. `output` gets a row per token.
///
/// Scores exist for one block of queries at a time, so memory is linear in the text's length.
pub fn attend(
    config: &Config,
    projected: &[f32],
    output: &mut [f32],
    gemm: &GemmExecutor,
) -> Result<(), Error> {
    let (width, head_width) = (config.width, config.width / config.heads);
    let (tokens, stride) = (output.len() / width, 3 * width);
    if tokens == 0 {
        return Ok(());
    }
    let part = |start: usize, rows| {
        Matrix::from_slice_with_strides([rows, head_width], &projected[start..], [stride, 1])
            .map_err(failed)
    };
    let scale = std::f32::consts::LOG2_E / (head_width as f32).sqrt();
    let mut sums = [0.0; BLOCK_ROWS];
    let mut scores = vec![0.0; BLOCK_ROWS * tokens];
    let mut mixed = vec![0.0; BLOCK_ROWS * head_width];
    for head in (0..width).step_by(head_width) {
        let keys = gemm.prepack_b(part(width + head, tokens)?.transposed());
        let values = gemm.prepack_b(part(2 * width + head, tokens)?);
        for (block, output) in output.chunks_mut(BLOCK_ROWS * width).enumerate() {
            let rows = output.len() / width;
            let (scores, mixed) = (
                &mut scores[..rows * tokens],
                &mut mixed[..rows * head_width],
            );
            let queries = part(block * BLOCK_ROWS * stride + head, rows)?;
            multiply(gemm, scores, queries, &keys, scale)?;
            for (row, sum) in scores.chunks_mut(tokens).zip(&mut sums) {
                *sum = Exponentials(row).dispatch();
            }
            let weights = Matrix::from_data([rows, tokens], &*scores);
            multiply(gemm, mixed, weights, &values, 1.0)?;
            let mixed = mixed.chunks(head_width).zip(&sums);
            for (output, (mixed, sum)) in output.chunks_mut(width).zip(mixed) {
                for (output, mixed) in output[head..].iter_mut().zip(mixed) {
                    *output = mixed * sum.recip();
                }
            }
        }
    }
    Ok(())
}

fn multiply(
    gemm: &GemmExecutor,
    output: &mut [f32],
    left: Matrix,
    right: &PackedBMatrix<f32>,
    alpha: f32,
) -> Result<(), Error> {
    let options = GemmOptions {
        alpha,
        ..GemmOptions::default()
    };
    let (left, right) = (GemmInputA::Unpacked(left), GemmInputB::Packed(right));
    gemm.gemm(output, left, right, options).map_err(failed)
}
