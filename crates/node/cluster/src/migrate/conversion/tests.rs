use std::fs;

use engram_core::storage::RocksOptions;

use super::*;
use crate::control::{ControlMachine, identity};
use crate::migrate::OLD_FORMAT;
use crate::os;

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (path, name) = entry.map(|it| (it.path(), it.file_name())).unwrap();
        match path.is_dir() {
            true => copy(&path, &to.join(name)),
            false => drop(fs::copy(&path, to.join(name)).unwrap()),
        }
    }
}

fn open(data_dir: &Path) -> Conversion {
    let disk = os::seams(RocksOptions::default()).disk;
    let storage = disk.open_store(&data_dir.join("store")).unwrap();
    Conversion::new(disk, storage, data_dir)
}

/// A copy of a released directory, whose control group has a snapshot.
fn released(name: &str) -> tempfile::TempDir {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../engram-node/tests/golden");
    let directory = tempfile::tempdir().unwrap();
    copy(&golden.join(name), directory.path());
    let old = open(directory.path());
    let map = old.storage.get(Family::Metadata, MAP_KEY).unwrap().unwrap();
    let name = format!("{:016x}-0.snap", GroupId::CONTROL.0);
    let file = old
        .disk
        .create_file(&directory.path().join(SNAPSHOTS).join(name));
    let mut writer = FrameWriter::begin(file.unwrap(), &SnapshotMeta::default()).unwrap();
    writer.write_all(&map).unwrap();
    writer.finish().unwrap();
    directory
}

/// All that a conversion changes of what a release reads.
fn contents(of: &Conversion) -> Vec<Vec<u8>> {
    let record = |key| {
        of.storage
            .get(Family::Metadata, key)
            .unwrap()
            .unwrap()
            .to_vec()
    };
    let snapshots = of.files(SNAPSHOT).unwrap().into_iter();
    let maps = snapshots.map(|it| of.read_snapshot(&it).unwrap().1);
    [record(identity::KEY), record(MAP_KEY)]
        .into_iter()
        .chain(maps)
        .collect()
}

#[tokio::test]
async fn a_conversion_that_stops_after_any_step_changes_nothing_or_is_finished() {
    let nodes = [
        "0.1.0/node",
        "0.2.0/tenants/node",
        "0.3.0/node",
        "0.4.0/node",
    ];
    for (name, steps) in nodes
        .iter()
        .flat_map(|it| (1..=STEPS.len()).map(move |steps| (it, steps)))
    {
        let directory = released(name);
        let stopped = open(directory.path());
        let (before, map) = (contents(&stopped), read_map(&*stopped.storage).unwrap());
        STEPS[..steps]
            .iter()
            .for_each(|(_, step)| step(&stopped).unwrap());
        drop(stopped);

        let resumed = open(directory.path());
        match steps {
            ..3 => assert_eq!(contents(&resumed), before),
            // Releases up to 0.4 refuse a node record of any other format.
            _ => assert_ne!(contents(&resumed)[0][0], OLD_FORMAT),
        }
        resumed.run().unwrap();
        let after = contents(&resumed);
        assert_eq!(after.len(), before.len());
        for (old, new) in before.iter().zip(&after).skip(1) {
            assert_eq!(ClusterMap::decode(new).unwrap(), map::decode(old).unwrap());
        }
        assert_eq!(resumed.files(CONVERTED).unwrap(), [] as [PathBuf; 0]);
        let reads = engram_core::types::Release::CURRENT;
        let control = ControlMachine::open(resumed.storage, reads).unwrap();
        assert_eq!(Some(&*control.map()), map.as_ref(), "{name}");
    }
}

#[tokio::test]
async fn a_damaged_snapshot_stays_and_a_stale_copy_does_not_come_back() {
    let directory = released("0.4.0/node");
    let conversion = open(directory.path());
    let damaged = conversion.files(SNAPSHOT).unwrap().remove(0);
    let stale = damaged.with_file_name(format!("{:016x}-1.converted", GroupId::CONTROL.0));
    for path in [&damaged, &stale] {
        fs::write(path, "ENGS").unwrap();
    }
    conversion.run().unwrap();
    assert!(!conversion.is_old().unwrap());
    assert_eq!(fs::read(damaged).unwrap(), b"ENGS");
    assert!(!stale.exists() && !stale.with_extension(SNAPSHOT).exists());
}

#[tokio::test]
async fn a_disk_without_room_is_refused_before_anything_is_written() {
    let directory = released("0.4.0/node");
    let conversion = open(directory.path());
    // A file with a hole, of which no copy would fit.
    let free = conversion.disk.free_bytes(directory.path()).unwrap();
    let snapshot = conversion.files(SNAPSHOT).unwrap().remove(0);
    let file = fs::File::options().write(true).open(snapshot).unwrap();
    file.set_len(free).unwrap();
    let refusal = conversion.run().unwrap_err();
    assert!(
        matches!(refusal, MigrationError::NoRoom { .. }),
        "{refusal}"
    );
    assert!(conversion.is_old().unwrap());
    assert_eq!(conversion.files(CONVERTED).unwrap(), [] as [PathBuf; 0]);
}
