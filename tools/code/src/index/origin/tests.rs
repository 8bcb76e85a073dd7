use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{EntryType, Header};

use super::*;
use crate::index::mount::Mount;
use crate::index::scan::{Scanner, Scope};

/// The content of a link is its target.
fn tar(entries: &[(&str, EntryType, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, kind, content) in entries {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(*kind);
        let data = if kind.is_file() { content } else { "" };
        if !kind.is_file() {
            header.set_link_name_literal(content).unwrap();
        }
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn zip(files: &[(&str, &str)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut bytes);
    for (name, content) in files {
        let (mut entry, config) = archive.new_file(*name).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(content.as_bytes()).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    bytes
}

/// The files that the indexer finds, skips and counts as unread.
fn unpacked(bytes: &[u8]) -> Result<[Vec<String>; 3], FetchError> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    let fetched = Fetched::archive(file.path())?;
    let scanner = Scanner::new(fetched.root, false, Mount::default());
    let scan = scanner.scan(&Scope::All).unwrap();
    let files = scan
        .files
        .into_iter()
        .map(|(path, _)| (path, String::new()))
        .collect();
    Ok([files, scan.skipped, scan.unread].map(|list: Vec<_>| {
        let mut paths = Vec::from_iter(list.into_iter().map(|(path, _)| path));
        paths.sort();
        paths
    }))
}

#[test]
fn every_format_gives_the_same_tree() {
    let files = [
        ("shop-1.0/src/größe 1.py", "x = 1"),
        ("shop-1.0/package.json", "{}"),
        ("shop-1.0/.config/base.json", "{}"),
        ("shop-1.0/.cache/data.json", "{}"),
        ("shop-1.0/.gitignore", "out\n.cache"),
        ("shop-1.0/out/a.js", ""),
        ("shop-1.0/a.astro", ""),
        ("shop-1.0/plain.html", "<script src='a.js'></script>"),
        ("shop-1.0/page.html", "<script>\nrun()</script>"),
        ("__MACOSX/shop-1.0/._a.py", ""),
    ];
    let plain = tar(&files.map(|(name, text)| (name, EntryType::Regular, text)));
    for archive in [gzip(&plain), zip(&files), plain] {
        let [found, _, unread] = unpacked(&archive).unwrap();
        assert_eq!(
            found,
            [".config/base.json", "package.json", "src/größe 1.py"]
        );
        assert_eq!(unread, ["a.astro", "page.html"]);
    }
    assert_eq!(
        unpacked(&zip(&[("src/a.py", "")])).unwrap()[0],
        ["src/a.py"]
    );
}

#[test]
fn no_entry_leaves_the_directory() {
    let outside = tempfile::tempdir().unwrap();
    let place = outside.path().to_str().unwrap();
    let absolute = format!("{place}/a.py");
    for name in ["a/../../a.py", &absolute] {
        let entries = [
            [(name, EntryType::Regular, "")],
            [("b.py", EntryType::Link, name)],
        ];
        for entries in entries {
            let error = unpacked(&tar(&entries)).unwrap_err().to_string();
            assert!(error.contains("outside its directory"), "{error}");
        }
    }
    let [found, skipped, _] = unpacked(&tar(&[
        ("door", EntryType::Symlink, place),
        ("door/a.py", EntryType::Regular, "x = 1"),
        ("link.py", EntryType::Symlink, &absolute),
        ("copy.py", EntryType::Link, "door/a.py"),
    ]))
    .unwrap();
    assert_eq!(
        (found, skipped),
        (
            vec!["copy.py".into(), "door/a.py".into()],
            vec!["link.py".into()]
        )
    );
    assert_eq!(outside.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_damaged_or_oversized_archive_is_refused() {
    let whole = tar(&[
        ("a.py", EntryType::Regular, "x = 1"),
        ("b.py", EntryType::Regular, "y"),
    ]);
    let (packed, zipped) = (gzip(&whole), zip(&[("a.py", "x = 1")]));
    let header = |kind, bytes| {
        let mut header = Header::new_gnu();
        header.set_path("a.bin").unwrap();
        header.set_entry_type(kind);
        header.set_size(bytes);
        header.set_cksum();
        [header.as_bytes(), &vec![b'a'; 2 << 20][..]].concat()
    };
    for (bytes, reason) in [
        (&whole[..1024], "end is missing"),
        (&packed[..packed.len() - 4], "damaged"),
        (&zipped[..zipped.len() - 30], "damaged"),
        (b"x = 1", "not a tar"),
        (
            &header(EntryType::Regular, FETCHED_BYTES_MAX),
            "larger than",
        ),
        (
            &header(EntryType::GNULongName, 1 << 32),
            "header is too long",
        ),
    ] {
        let error = unpacked(bytes).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
