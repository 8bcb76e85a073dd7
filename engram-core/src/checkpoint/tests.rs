use std::fs::File;
use std::io;
use std::path::PathBuf;

use super::*;

fn write_pages(files: &dyn Files, old: Option<&Part>, len: u32, stale: Option<u32>) -> (Part, u64) {
    let health = Health::default();
    let mut writer = Writer::new(Target::new(files, &health, old.map_or(&[], Part::segments)));
    let pages = old.map_or(Pages::new(64), |it| {
        Pages::load(&mut it.reader(), 64).unwrap()
    });
    let fill = |number: u32, row: &mut [u8]| {
        row.fill(if Some(number) == stale {
            0
        } else {
            number as u8 | 1
        });
    };
    let is_stale = |rows: std::ops::Range<u32>| stale.is_some_and(|it| rows.contains(&it));
    pages.save(&mut writer, len, is_stale, fill).unwrap();
    let garbage = stale.map_or(Garbage::UpToHalf, |_| Garbage::None);
    (writer.finish(garbage).unwrap(), writer.bytes_written())
}

fn bytes_of(part: &Part) -> usize {
    part.segments().iter().map(|it| it.len()).sum()
}

#[test]
fn growing_by_a_row_writes_little_and_keeps_few_files() {
    let files = MemoryFiles::default();
    let (mut part, _) = write_pages(&files, None, 10_000, None);
    for len in 10_001..10_300 {
        let written;
        (part, written) = write_pages(&files, Some(&part), len, None);
        assert!(written <= 8 << 10, "{written} bytes for one row");
    }
    assert!(part.segments().len() < 110 && bytes_of(&part) < 10_300 * 64 * 11 / 10);
    let pages = Pages::load(&mut part.reader(), 64).unwrap();
    assert!((0..10_299).all(|it| pages.row(it) == Some(&[it as u8 | 1; 64][..])));
}

#[test]
fn without_garbage_the_files_hold_only_what_is_in_use() {
    let files = MemoryFiles::default();
    let (old, _) = write_pages(&files, None, 1_024, None);
    let (new, written) = write_pages(&files, Some(&old), 1_024, Some(500));
    assert_eq!((bytes_of(&new), written), (1_024 * 64, 8 << 10));
}

#[test]
fn damage_shows_at_the_first_use_of_its_piece() {
    let (files, health) = (MemoryFiles::default(), Health::default());
    let (part, _) = write_pages(&files, None, 100, None);
    Manifest::new(7_u8, &[Some(&part)]).write(&files).unwrap();
    files.contents().get_mut("0.segment").unwrap()[50 * 64] ^= 1;
    let mut manifest = Manifest::<u8>::read(&files).unwrap();
    let part = manifest.take_part(0, &files, &health).unwrap().unwrap();
    let pages = Pages::load(&mut part.reader(), 64).unwrap();
    assert!(pages.row::<u8>(10).is_some() && part.verify().is_err() && !health.is_damaged());
    assert!(pages.row::<u8>(50).is_none() && health.check().is_err());
}

#[test]
fn every_byte_of_a_manifest_is_checked() {
    let files = MemoryFiles::default();
    let (part, _) = write_pages(&files, None, 10, None);
    Manifest::new(7_u8, &[Some(&part)]).write(&files).unwrap();
    let whole = files.contents()[MANIFEST].clone();
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 4;
        for bad in [&flipped[..], &whole[..at]] {
            files.write(MANIFEST, bad).unwrap();
            assert!(Manifest::<u8>::read(&files).is_err());
        }
    }
}

struct Directory(PathBuf);

impl Files for Directory {
    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        std::fs::write(self.0.join(name), bytes)
    }

    fn open(&self, name: &str) -> io::Result<Mapping> {
        Mapping::of_file(&File::open(self.0.join(name))?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.0.join(name))
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_mapped_file_that_was_cut_short_is_damage_and_no_signal() {
    let (directory, health) = (tempfile::tempdir().unwrap(), Health::default());
    let files = Directory(directory.path().to_owned());
    let mut writer = Writer::new(Target::new(&files, &health, &[]));
    writer.block(&vec![9_u32; 1 << 18]).unwrap();
    let block = writer
        .finish(Garbage::None)
        .unwrap()
        .reader()
        .block()
        .unwrap();
    let file = File::options().write(true).open(files.0.join("0.segment"));
    file.unwrap().set_len(1 << 19).unwrap();
    assert_eq!(block.item(5), Some(9_u32));
    assert!(!health.is_damaged());
    assert_eq!(block.item::<u32>((1 << 18) - 1), None);
    assert!(health.is_damaged());
}

#[cfg(target_os = "linux")]
#[test]
fn a_segment_that_is_kept_loses_the_advice_under_which_linux_ignores_its_use() {
    let (directory, health) = (tempfile::tempdir().unwrap(), Health::default());
    let files = Directory(directory.path().to_owned());
    let mut writer = Writer::new(Target::new(&files, &health, &[]));
    writer.block(&vec![9_u32; 1 << 18]).unwrap();
    let part = writer.finish(Garbage::None).unwrap();
    let is_random = || {
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let (_, entry) = maps.split_once(files.0.to_str().unwrap()).unwrap();
        let flags = entry.lines().find(|it| it.starts_with("VmFlags:"));
        flags.unwrap().split(' ').any(|flag| flag == "rr")
    };
    assert!(is_random());
    for is_kept in [true, false] {
        part.segments()[0].set_kept(is_kept);
        assert_eq!(is_random(), !is_kept);
    }
}
