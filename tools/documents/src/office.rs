//! What the files of Word, Excel and PowerPoint share.

use std::collections::BTreeMap;

use engram_encoding::zip::ZIP_MAGIC;

use crate::archive::{Archive, Local as _, parse, resolve};
use crate::format::COMPOUND_MAGIC;
use crate::{Error, Format};

/// Which program's file it is. Its first bytes often do not say.
pub(crate) fn format_of(bytes: &[u8]) -> Option<Format> {
    if bytes.starts_with(COMPOUND_MAGIC) {
        let file = cfb::CompoundFile::open(std::io::Cursor::new(bytes)).ok()?;
        let streams = [
            ("WordDocument", Format::Word),
            ("Workbook", Format::Spreadsheet),
            ("Book", Format::Spreadsheet),
            ("PowerPoint Document", Format::Slides),
        ];
        let found = streams.into_iter().find(|it| file.is_stream(it.0));
        return found.map(|it| it.1);
    }
    if !bytes.starts_with(ZIP_MAGIC) {
        return None;
    }
    let mut archive = Archive::open(bytes, Format::Word).ok()?;
    let media_type = archive.text("mimetype").ok()?.unwrap_or_default();
    let part = main_part(&mut archive, "").ok()?;
    if part.starts_with("xl/") || media_type.contains("opendocument.spreadsheet") {
        Some(Format::Spreadsheet)
    } else if part.starts_with("ppt/") || media_type.contains("opendocument.presentation") {
        Some(Format::Slides)
    } else {
        part.starts_with("word/").then_some(Format::Word)
    }
}

/// Whether a compound file, which may be damaged, names such a stream.
pub(crate) fn has_stream(bytes: &[u8], name: &str) -> bool {
    let name = Vec::from_iter(name.encode_utf16().flat_map(u16::to_le_bytes));
    memchr::memmem::find(bytes, &name).is_some()
}

/// An entry of the archive to which another refers.
pub(crate) struct Relationship {
    /// The last word of its type.
    pub kind: String,
    pub path: String,
}

/// Those of the entry `part`, by id.
pub(crate) fn relationships(
    archive: &mut Archive<'_>,
    part: &str,
) -> Result<BTreeMap<String, Relationship>, Error> {
    let (directory, name) = part.split_at(part.rfind('/').map_or(0, |at| at + 1));
    let xml = archive.optional(&format!("{directory}_rels/{name}.rels"))?;
    let xml = parse(&xml)?;
    let found = xml.root().all("Relationship").filter_map(|it| {
        let relationship = Relationship {
            kind: it.get("Type")?.rsplit('/').next()?.to_owned(),
            path: resolve(part, it.get("Target")?),
        };
        Some((it.get("Id").unwrap_or_default().to_owned(), relationship))
    });
    Ok(found.collect())
}

pub(crate) fn main_part(archive: &mut Archive<'_>, usual: &str) -> Result<String, Error> {
    let mut parts = relationships(archive, "")?.into_values();
    let main = parts.find(|it| it.kind == "officeDocument");
    Ok(main.map_or_else(|| usual.to_owned(), |it| it.path))
}

pub(crate) fn title(archive: &mut Archive<'_>) -> Result<String, Error> {
    let xml = archive.optional("docProps/core.xml")?;
    Ok(parse(&xml)?.root().text_of("title").to_owned())
}
