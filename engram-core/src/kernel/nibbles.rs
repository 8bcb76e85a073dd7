//! Dot products of signed bytes with codes of four bits: integers, so all kernels agree.
//!
//! 64 bytes hold a block of 128 codes. Byte `j` has code `j` in its low half and code `64 + j` in its high half, so one
//! mask and one shift line them up with the query.

use super::{Isa, Kernel, Rows};

/// Codes in a block, and its bytes.
pub(crate) const BLOCK_CODES: usize = 128;
const BLOCK_BYTES: usize = BLOCK_CODES / 2;

/// The blocks of a query, each with the block of a row. What follows those in the row is no code.
#[inline]
fn blocks<'a>(
    query: &'a [i8],
    row: &'a [u8],
) -> impl Iterator<Item = (&'a [i8; BLOCK_CODES], &'a [u8; BLOCK_BYTES])> {
    query.as_chunks().0.iter().zip(row.as_chunks().0)
}

/// Packs whole blocks of codes below 16.
pub(crate) fn pack(codes: &[u8]) -> impl Iterator<Item = u8> {
    codes.as_chunks::<BLOCK_CODES>().0.iter().flat_map(|block| {
        let (low, high) = block.split_at(BLOCK_BYTES);
        low.iter().zip(high).map(|(low, high)| low | high << 4)
    })
}

/// Fills whole blocks of `values` with what `value_of` makes of a row's codes.
#[inline]
pub(crate) fn unpack(row: &[u8], values: &mut [i8], value_of: impl Fn(u8) -> i8) {
    let blocks = values.as_chunks_mut::<BLOCK_CODES>().0.iter_mut();
    for (values, bytes) in blocks.zip(row.as_chunks::<BLOCK_BYTES>().0) {
        for (at, byte) in bytes.iter().enumerate() {
            values[at] = value_of(byte & 0x0F);
            values[at + BLOCK_BYTES] = value_of(byte >> 4);
        }
    }
}

/// Sums in lanes of 16 bits, which compilers turn into SIMD. Each adds 8 products of at most 15 × 128.
#[cfg(not(target_feature = "simd128"))]
fn dot_portable(query: &[i8], row: &[u8]) -> i32 {
    const LANES: usize = 16;
    let sums = blocks(query, row).map(|(query, bytes)| {
        let mut lanes = [0_i16; LANES];
        for start in (0..BLOCK_BYTES).step_by(LANES) {
            for (at, lane) in (start..).zip(&mut lanes) {
                *lane += i16::from(query[at]) * i16::from(bytes[at] & 0x0F)
                    + i16::from(query[at + BLOCK_BYTES]) * i16::from(bytes[at] >> 4);
            }
        }
        lanes.into_iter().map(i32::from).sum::<i32>()
    });
    sums.sum()
}

/// The same with WebAssembly's SIMD, which the compiler does not derive from that loop.
#[cfg(target_feature = "simd128")]
fn dot_portable(query: &[i8], row: &[u8]) -> i32 {
    use std::arch::wasm32::*;

    let mut sum = i32x4_splat(0);
    for (query, bytes) in blocks(query, row) {
        // Each lane adds 16 products of at most 15 × 128.
        let mut lanes = i16x8_splat(0);
        for at in [0, 16, 32, 48] {
            // SAFETY: 16 bytes from `at` lie in the row's block, and from `at + 64` in the query's.
            let (bytes, low, high) = unsafe {
                (
                    v128_load(bytes.as_ptr().add(at).cast()),
                    v128_load(query.as_ptr().add(at).cast()),
                    v128_load(query.as_ptr().add(at + BLOCK_BYTES).cast()),
                )
            };
            let halves = [
                (v128_and(bytes, u8x16_splat(0x0F)), low),
                (u8x16_shr(bytes, 4), high),
            ];
            for (codes, query) in halves {
                lanes = i16x8_add(lanes, i16x8_extmul_low_i8x16(codes, query));
                lanes = i16x8_add(lanes, i16x8_extmul_high_i8x16(codes, query));
            }
        }
        sum = i32x4_add(sum, i32x4_extadd_pairwise_i16x8(lanes));
    }
    i32x4_extract_lane::<0>(sum)
        + i32x4_extract_lane::<1>(sum)
        + i32x4_extract_lane::<2>(sum)
        + i32x4_extract_lane::<3>(sum)
}

impl Kernel {
    /// The sum of `query[i] * code[i]`. The query is whole blocks, and the row has at least as many.
    #[inline]
    pub(crate) fn dot_nibbles(self, query: &[i8], row: &[u8]) -> i32 {
        match self.0 {
            Isa::Portable => dot_portable(query, row),
            // SAFETY: this variant exists only where avx2 was detected.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx2 => unsafe { x86::dot_avx2(query, row) },
            // SAFETY: this variant exists only where avx512f and avx512bw were detected.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx512 => unsafe { x86::dot_avx512(query, row) },
            // SAFETY: this variant exists only where avx512f, avx512bw and avx512vnni were detected.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx512Vnni => unsafe { x86::dot_vnni(query, row) },
            #[cfg(target_arch = "aarch64")]
            Isa::Neon => dot_neon(query, row),
        }
    }

    /// Shows `each` the [product](Self::dot_nibbles) with each of these rows, and the row.
    #[inline]
    pub(crate) fn dots_nibbles(
        self,
        query: &[i8],
        (rows, numbers): (&Rows<u8>, &[u32]),
        mut each: impl FnMut(i32, &[u8]),
    ) {
        match self.0 {
            // SAFETY: as in `dot_nibbles`.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx2 => unsafe { x86::dots_avx2(query, rows, numbers, each) },
            // SAFETY: as in `dot_nibbles`.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx512 => unsafe { x86::dots_avx512(query, rows, numbers, each) },
            // SAFETY: as in `dot_nibbles`.
            #[cfg(target_arch = "x86_64")]
            Isa::Avx512Vnni => unsafe { x86::dots_vnni(query, rows, numbers, each) },
            _ => rows.visit(numbers, |row| each(self.dot_nibbles(query, row), row)),
        }
    }
}

/// A product is at most 15 × 128, so 16 bits hold a sum of 17.
#[cfg(target_arch = "x86_64")]
mod x86 {
    use std::arch::x86_64::*;

    use super::{BLOCK_BYTES, BLOCK_CODES, Rows, blocks};

    #[inline]
    #[target_feature(enable = "avx2")]
    pub(super) fn dot_avx2(query: &[i8], row: &[u8]) -> i32 {
        let (mask, ones) = (_mm256_set1_epi8(0x0F), _mm256_set1_epi16(1));
        let mut sum = _mm256_setzero_si256();
        for (query, bytes) in blocks(query, row) {
            let mut pairs = _mm256_setzero_si256();
            for at in [0, 32] {
                // SAFETY: 32 bytes from `at` lie in the row's block, and from `at + 64` in the query's.
                let (bytes, low, high) = unsafe {
                    (
                        _mm256_loadu_si256(bytes.as_ptr().add(at).cast()),
                        _mm256_loadu_si256(query.as_ptr().add(at).cast()),
                        _mm256_loadu_si256(query.as_ptr().add(at + BLOCK_BYTES).cast()),
                    )
                };
                let shifted = _mm256_srli_epi16::<4>(bytes);
                let low = _mm256_maddubs_epi16(_mm256_and_si256(bytes, mask), low);
                let high = _mm256_maddubs_epi16(_mm256_and_si256(shifted, mask), high);
                pairs = _mm256_add_epi16(pairs, _mm256_add_epi16(low, high));
            }
            sum = _mm256_add_epi32(sum, _mm256_madd_epi16(pairs, ones));
        }
        super::super::codes_x86::sum_avx2(sum)
    }

    /// The low and the high codes of a block, each with its half of the query.
    #[inline]
    #[target_feature(enable = "avx512f,avx512bw")]
    fn halves(query: &[i8; BLOCK_CODES], bytes: &[u8; BLOCK_BYTES]) -> [(__m512i, __m512i); 2] {
        // SAFETY: the row's block has 64 bytes, and the query's twice as many.
        let (bytes, low, high) = unsafe {
            (
                _mm512_loadu_si512(bytes.as_ptr().cast()),
                _mm512_loadu_si512(query.as_ptr().cast()),
                _mm512_loadu_si512(query.as_ptr().add(BLOCK_BYTES).cast()),
            )
        };
        let (mask, shifted) = (_mm512_set1_epi8(0x0F), _mm512_srli_epi16::<4>(bytes));
        [
            (_mm512_and_si512(bytes, mask), low),
            (_mm512_and_si512(shifted, mask), high),
        ]
    }

    #[inline]
    #[target_feature(enable = "avx512f,avx512bw")]
    pub(super) fn dot_avx512(query: &[i8], row: &[u8]) -> i32 {
        let mut sum = _mm512_setzero_si512();
        for (query, bytes) in blocks(query, row) {
            let [low, high] = halves(query, bytes);
            let pairs = _mm512_add_epi16(
                _mm512_maddubs_epi16(low.0, low.1),
                _mm512_maddubs_epi16(high.0, high.1),
            );
            sum = _mm512_add_epi32(sum, _mm512_madd_epi16(pairs, _mm512_set1_epi16(1)));
        }
        _mm512_reduce_add_epi32(sum)
    }

    #[inline]
    #[target_feature(enable = "avx512f,avx512bw,avx512vnni")]
    pub(super) fn dot_vnni(query: &[i8], row: &[u8]) -> i32 {
        let mut sums = [_mm512_setzero_si512(); 2];
        for (query, bytes) in blocks(query, row) {
            for (sum, (codes, query)) in sums.iter_mut().zip(halves(query, bytes)) {
                *sum = _mm512_dpbusd_epi32(*sum, codes, query);
            }
        }
        _mm512_reduce_add_epi32(_mm512_add_epi32(sums[0], sums[1]))
    }

    /// The loop over many rows, compiled for the features of a kernel.
    macro_rules! many {
        ($name:ident, $features:literal, $dot:ident) => {
            #[target_feature(enable = $features)]
            pub(super) fn $name(
                query: &[i8],
                rows: &Rows<u8>,
                numbers: &[u32],
                mut each: impl FnMut(i32, &[u8]),
            ) {
                rows.visit(numbers, |row| each($dot(query, row), row));
            }
        };
    }

    many!(dots_avx2, "avx2", dot_avx2);
    many!(dots_avx512, "avx512f,avx512bw", dot_avx512);
    many!(dots_vnni, "avx512f,avx512bw,avx512vnni", dot_vnni);
}

#[cfg(target_arch = "aarch64")]
fn dot_neon(query: &[i8], row: &[u8]) -> i32 {
    use std::arch::aarch64::*;

    // SAFETY: NEON is part of the aarch64 baseline. 16 bytes from `at` lie in the row's block, and from `at + 64` in
    // the query's.
    unsafe {
        let mut sum = vdupq_n_s32(0);
        for (query, bytes) in blocks(query, row) {
            // Each lane adds 16 products of at most 15 × 128.
            let mut lanes = vdupq_n_s16(0);
            for at in [0, 16, 32, 48] {
                let bytes = vld1q_u8(bytes.as_ptr().add(at));
                let low = (vandq_u8(bytes, vdupq_n_u8(0x0F)), at);
                for (codes, at) in [low, (vshrq_n_u8::<4>(bytes), at + BLOCK_BYTES)] {
                    let codes = vreinterpretq_s8_u8(codes);
                    let query = vld1q_s8(query.as_ptr().add(at));
                    lanes = vmlal_s8(lanes, vget_low_s8(codes), vget_low_s8(query));
                    lanes = vmlal_high_s8(lanes, codes, query);
                }
            }
            sum = vpadalq_s16(sum, lanes);
        }
        vaddvq_s32(sum)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn check(query: &[i8], codes: &[u8]) {
        let product = |(a, b): (&i8, &u8)| i32::from(*a) * i32::from(*b);
        let expected: i32 = query.iter().zip(codes).map(product).sum();
        let row = Vec::from_iter(pack(codes).chain([0xFF; 16]));
        let mut unpacked = vec![0; codes.len()];
        unpack(&row, &mut unpacked, u8::cast_signed);
        assert!(
            unpacked
                .iter()
                .map(|it| it.cast_unsigned())
                .eq(codes.iter().copied())
        );
        let rows = Rows::new(row.len(), 0);
        rows.push(&vec![0; row.len()]);
        rows.push(&row);
        for kernel in Kernel::all_available() {
            assert_eq!(
                kernel.dot_nibbles(query, &row),
                expected,
                "{}",
                kernel.name()
            );
            let mut found = Vec::new();
            kernel.dots_nibbles(query, (&rows, &[1, 0].repeat(20)), |dot, _| found.push(dot));
            assert_eq!(found, [expected, 0].repeat(20), "{}", kernel.name());
        }
    }

    proptest! {
        #[test]
        fn all_kernels_give_the_sum_of_the_products(
            (query, codes) in (1_usize..6).prop_flat_map(|blocks| {
                (vec(any::<i8>(), blocks * BLOCK_CODES), vec(0_u8..16, blocks * BLOCK_CODES))
            }),
        ) {
            check(&query, &codes);
        }
    }

    #[test]
    fn the_greatest_codes_do_not_overflow() {
        let codes = vec![15; crate::limits::DIMENSION_MAX as usize];
        for value in [i8::MIN, i8::MAX] {
            check(&vec![value; codes.len()], &codes);
        }
    }
}
