//! Why a file cannot be converted. A message follows the file's name, and ends with the next step.

use serde::{Deserialize, Serialize};

use crate::child::{CONVERSION_MEMORY_BYTES_MAX, CONVERSION_TIME_MAX};
use crate::{CONVERTED_FILE_BYTES_MAX, CONVERTED_TEXT_BYTES_MAX, Format, UNPACKED_BYTES_MAX};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Error {
    #[error("it is not {}; correct its extension, or name its format with --format", .0.noun())]
    OtherFormat(Format),
    #[error("it is damaged ({0}); download or save it again")]
    Damaged(String),
    #[error(
        "it is scanned: its pages are images without text; run OCR on it first, for example with ocrmypdf"
    )]
    Scanned,
    #[error(
        "its fonts do not say which characters they show; run OCR on it first, for example with ocrmypdf --force-ocr"
    )]
    UnmappedFonts,
    #[error("it is encrypted; open it with its password and save a copy without one")]
    Encrypted,
    #[error("it is encrypted with DRM; add a copy without DRM")]
    Drm,
    #[error("it is in the old format of Word 97-2003; save it as .docx")]
    OldWord,
    #[error("it is larger than {} MiB; split it", CONVERTED_FILE_BYTES_MAX >> 20)]
    FileSize,
    #[error("it decompresses to more than {} MiB; split it", UNPACKED_BYTES_MAX >> 20)]
    UnpackedSize,
    #[error("it has more than {} MiB of text; split it", CONVERTED_TEXT_BYTES_MAX >> 20)]
    TextSize,
    #[error(
        "reading it takes more than {} s; split it, or save it as text",
        CONVERSION_TIME_MAX.as_secs()
    )]
    Time,
    #[error(
        "reading it takes more than {} MiB of memory; split it, or save it as text",
        CONVERSION_MEMORY_BYTES_MAX >> 20
    )]
    Memory,
    #[error("its parser crashed ({0}); save it again, or as text")]
    Crashed(String),
    #[error("cannot start the process that reads it: {0}")]
    Process(String),
    #[error("it is in the old format of PowerPoint 97-2003; save it as .pptx")]
    OldPowerPoint,
    #[error("it is a binary workbook; save it as .xlsx")]
    BinaryWorkbook,
    #[error("{0}")]
    NotText(String),
}

impl Error {
    pub(crate) fn damaged(cause: impl std::fmt::Display) -> Self {
        Self::Damaged(crate::markdown::one_line(&cause.to_string()))
    }
}
