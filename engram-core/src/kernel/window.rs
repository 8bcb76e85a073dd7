//! Searches a short list of numbers without a branch. Compilers do not vectorise this reliably.

pub const WINDOW: usize = 16;

/// How many of the first `len` items are below `bound`. Those items ascend, and all numbers have at most 31 bits.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
pub fn count_below(items: &[u32; WINDOW], len: usize, bound: u32) -> usize {
    use std::arch::x86_64::{
        __m128i, _mm_cmplt_epi32, _mm_movemask_epi8, _mm_packs_epi16, _mm_packs_epi32,
        _mm_set1_epi32,
    };

    let [a, b, c, d]: [__m128i; 4] = bytemuck::cast(*items);
    // SAFETY: every x86-64 processor has SSE2, and these instructions touch no memory.
    let are_below = unsafe {
        let bound = _mm_set1_epi32(bound as i32);
        let low = _mm_packs_epi32(_mm_cmplt_epi32(a, bound), _mm_cmplt_epi32(b, bound));
        let high = _mm_packs_epi32(_mm_cmplt_epi32(c, bound), _mm_cmplt_epi32(d, bound));
        _mm_movemask_epi8(_mm_packs_epi16(low, high))
    };
    len.min(are_below.trailing_ones() as usize)
}

#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
pub fn count_below(items: &[u32; WINDOW], len: usize, bound: u32) -> usize {
    items[..len].partition_point(|it| *it < bound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_behind_the_list_do_not_count() {
        for len in 0..=WINDOW {
            let items = std::array::from_fn(|at| if at < len { 2 * at as u32 } else { 0 });
            for bound in (0..34).chain([i32::MAX as u32]) {
                assert_eq!(
                    count_below(&items, len, bound),
                    len.min(bound.div_ceil(2) as usize)
                );
            }
        }
    }
}
