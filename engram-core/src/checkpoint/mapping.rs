//! The bytes of a file, aligned to a cache line: mapped, or copied into memory.
#![allow(unsafe_code, reason = "maps a file; the use is argued")]

use std::fs::File;
use std::io::{self, Read as _};
use std::ops::Range;

use bytemuck::{Pod, Zeroable};
use memmap2::Mmap;

/// Alignment of a file's bytes, and of each block in it.
pub(super) const LINE_BYTES: usize = 64;
/// A smaller file is copied, because Linux gives a process only 65,530 mappings.
const MAPPED_BYTES_MIN: u64 = 256 << 10;

#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, align(64))]
struct Line([u8; LINE_BYTES]);

/// The contents of a file that nobody changes.
pub struct Mapping(Bytes);

enum Bytes {
    Mapped(Mmap),
    Copied(Vec<Line>, usize),
}

impl Mapping {
    #[must_use]
    pub fn copy_of(bytes: &[u8]) -> Self {
        let mut lines = vec![Line::zeroed(); bytes.len().div_ceil(LINE_BYTES)];
        bytemuck::cast_slice_mut(&mut lines)[..bytes.len()].copy_from_slice(bytes);
        Self(Bytes::Copied(lines, bytes.len()))
    }

    /// The file may be renamed or removed afterwards, but nobody may write to it.
    ///
    /// # Errors
    /// When it cannot be read or mapped.
    pub fn of_file(mut file: &File) -> io::Result<Self> {
        if file.metadata()?.len() < MAPPED_BYTES_MIN {
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            return Ok(Self::copy_of(&bytes));
        }
        // SAFETY: checkpoint files are written once under another name, in a directory that one process has locked.
        let map = unsafe { Mmap::map(file) }?;
        let mapping = Self(Bytes::Mapped(map));
        mapping.set_kept(false);
        Ok(mapping)
    }

    /// Linux offers two treatments. Either it reads only the page that is missing, and evicts pages however often they
    /// are used. Or it keeps those in use, and reads many around one that is missing, which suits only what fits.
    #[cfg_attr(not(unix), expect(unused_variables))]
    pub(super) fn set_kept(&self, is_kept: bool) {
        #[cfg(unix)]
        if let Bytes::Mapped(map) = &self.0 {
            use memmap2::Advice::{Normal, Random};
            // It is only a hint.
            drop(map.advise(if is_kept { Normal } else { Random }));
        }
    }

    /// Unless [`Self::load`] has succeeded for a range, touching it may raise SIGBUS.
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        match &self.0 {
            Bytes::Mapped(map) => map,
            Bytes::Copied(lines, len) => &bytemuck::cast_slice(lines)[..*len],
        }
    }

    /// Reads a range from the disk. Returns false if the file has become shorter or unreadable.
    pub(super) fn load(&self, range: Range<usize>) -> bool {
        #[cfg(target_os = "linux")]
        if let Bytes::Mapped(map) = &self.0 {
            use memmap2::Advice;
            drop(map.advise_range(Advice::WillNeed, range.start, range.len()));
            let loaded = map.advise_range(Advice::PopulateRead, range.start, range.len());
            // Other errors say that the kernel does not know the advice, or is short of memory.
            let code = loaded.err().and_then(|error| error.raw_os_error());
            return !matches!(code, Some(libc::EFAULT | libc::EHWPOISON));
        }
        range.end <= self.bytes().len()
    }
}
