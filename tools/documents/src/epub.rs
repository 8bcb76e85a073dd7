//! EPUB: the chapters in reading order.

use std::collections::{BTreeMap, BTreeSet};

use crate::archive::{Archive, Local as _, parse, resolve};
use crate::markdown::Writer;
use crate::{Converted, Error, Format, html};

pub(crate) fn convert(bytes: &[u8]) -> Result<Converted, Error> {
    let mut archive = Archive::open(bytes, Format::Epub)?;
    let container = archive.optional("META-INF/container.xml")?;
    let container = parse(&container)?;
    let path = container
        .root()
        .all("rootfile")
        .find_map(|it| it.get("full-path"));
    let path = resolve("", path.ok_or(Error::OtherFormat(Format::Epub))?);
    let package = archive.required(&path)?;
    let package = parse(&package)?;
    let items = package.root().all("item");
    let items = BTreeMap::from_iter(items.filter_map(|it| Some((it.get("id")?, it))));
    let encrypted = encrypted(&mut archive)?;

    let (mut writer, mut has_images) = (Writer::default(), false);
    for reference in package.root().all("itemref") {
        let Some(item) = reference.get("idref").and_then(|id| items.get(id)) else {
            continue;
        };
        let name = resolve(&path, item.get("href").unwrap_or_default());
        if encrypted.contains(&name) {
            return Err(Error::Drm);
        }
        if item
            .get("media-type")
            .is_some_and(|it| it.starts_with("image/"))
        {
            has_images = true;
            continue;
        }
        let chapter = archive.required(&name)?;
        has_images |= chapter.contains("<img") || chapter.contains("<image");
        html::write(&chapter, &mut writer);
    }
    match writer.finish(package.root().text_of("title"))? {
        converted if converted.text.is_empty() && has_images => Err(Error::Scanned),
        converted => Ok(converted),
    }
}

/// The names of the encrypted entries. Books without DRM list their obfuscated fonts here, too.
fn encrypted(archive: &mut Archive<'_>) -> Result<BTreeSet<String>, Error> {
    let xml = archive.optional("META-INF/encryption.xml")?;
    let xml = parse(&xml)?;
    let urls = xml
        .root()
        .all("CipherReference")
        .filter_map(|it| it.get("URI"));
    Ok(urls.map(|url| resolve("", url)).collect())
}
