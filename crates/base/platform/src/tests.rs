//! What must hold on every system. The release workflow runs these on each.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::Path;
use std::time::{Duration, SystemTime};

use tempfile::tempdir;

use crate::confined::{self, Folder};
use crate::files::{self, DirectoryLock};
use crate::process;

#[test]
fn a_lock_excludes_others_and_follows_its_directory() {
    let root = tempdir().unwrap();
    let (old, new) = (root.path().join("a/old"), root.path().join("new"));
    let lock = |path| DirectoryLock::try_acquire(path).unwrap();
    files::create_private(&old).unwrap();
    let held = lock(&old).unwrap();
    assert!(lock(&old).is_none());
    fs::rename(&old, &new).unwrap();
    files::sync(root.path()).unwrap();
    files::create_private(&old).unwrap();
    assert!(lock(&new).is_none() && lock(&old).is_some());
    drop(held);
    assert!(lock(&new).is_some());
}

#[test]
fn a_file_is_read_and_written_at_offsets() {
    let root = tempdir().unwrap();
    let mut options = File::options();
    options.read(true).write(true).create_new(true);
    let file = files::open_private(&mut options, &root.path().join("f")).unwrap();
    files::allocate(&file, 8).unwrap();
    files::write_all_at(&file, b"ab", 5).unwrap();
    let mut read = [1; 4];
    files::read_exact_at(&file, &mut read, 4).unwrap();
    assert_eq!(&read, b"\0ab\0");
    let beyond = files::read_exact_at(&file, &mut read, 5).unwrap_err();
    assert_eq!(beyond.kind(), ErrorKind::UnexpectedEof);

    let disk = files::capacity_of(&file).unwrap();
    assert!((1..=disk.total).contains(&disk.available));
}

#[test]
fn a_file_is_told_from_another_and_from_its_past() {
    let root = tempdir().unwrap();
    let [first, link, other] = ["first", "link", "other"].map(|it| root.path().join(it));
    let file = File::create(&first).unwrap();
    fs::hard_link(&first, &link).unwrap();
    fs::write(&other, "").unwrap();
    let identity = files::identity_of(&file).unwrap();
    assert_eq!(files::identity(&link).unwrap(), identity);
    assert_ne!(files::identity(&other).unwrap(), identity);
    assert_eq!(files::hard_links(&file).unwrap(), 2);

    file.set_modified(SystemTime::UNIX_EPOCH + Duration::new(1_000, 500))
        .unwrap();
    assert_eq!(
        files::version(&file.metadata().unwrap()).modified,
        (1_000, 500)
    );
}

#[test]
fn no_entry_name_leads_elsewhere() {
    assert!(files::is_entry_name(b"..a b.rs"));
    for name in ["", ".", "..", "a/b", "a\0"] {
        assert!(!files::is_entry_name(name.as_bytes()), "{name}");
    }
    for name in [r"..\a", "C:", "a:stream", ".. ", ".git.", "NUL"] {
        assert_eq!(files::is_entry_name(name.as_bytes()), cfg!(unix), "{name}");
    }
    assert_eq!(files::with_slashes(&Path::new("a").join("b")), "a/b");
}

#[test]
fn a_folder_keeps_files_and_locks() {
    let root = tempdir().unwrap();
    let top = Folder::open(root.path()).unwrap();
    top.create_folder("d").unwrap();
    let folder = top.folder("d").unwrap();
    folder.create_file("a").unwrap().write_all(b"text").unwrap();
    assert_eq!(
        folder.create_file("a").unwrap_err().kind(),
        ErrorKind::AlreadyExists
    );
    folder.rename("a", "b").unwrap();
    folder.sync().unwrap();
    assert_eq!(folder.names().unwrap(), ["b"]);
    assert_eq!(
        std::io::read_to_string(folder.file("b").unwrap()).unwrap(),
        "text"
    );
    folder.remove_file("b").unwrap();
    assert!(folder.names().unwrap().is_empty());

    let lock = top.lock_file("lock").unwrap();
    lock.try_lock().unwrap();
    assert!(top.lock_file("lock").unwrap().try_lock_shared().is_err());
}

#[test]
fn a_folder_follows_no_link() {
    let (root, outside) = (tempdir().unwrap(), tempdir().unwrap());
    fs::write(outside.path().join("f"), "").unwrap();
    files::symlink(outside.path().join("f"), &root.path().join("f")).unwrap();
    files::symlink(outside.path(), &root.path().join("d")).unwrap();
    let folder = Folder::open(root.path()).unwrap();
    assert!(confined::is_link(&folder.file("f").unwrap_err()));
    assert!(confined::is_link(&folder.lock_file("f").unwrap_err()));
    assert!(folder.folder("d").is_err());
}

#[test]
fn a_process_knows_itself() {
    assert_eq!(process::claim_open_files(64), 64);
    assert!(process::resident_bytes() > 100_000);
    assert!(!process::is_gone(std::process::id()));
    assert!(process::is_gone(0x7fff_fff0));
}

#[cfg(feature = "async")]
#[tokio::test]
async fn a_socket_serves_any_path_and_loses_no_waiting_connection() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use crate::socket;

    let root = tempdir().unwrap();
    for length in [1, 120] {
        let directory = root.path().join("d".repeat(length));
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("s"), "stale").unwrap();
        let (listener, file) = socket::bind(&directory, "s").unwrap();
        let (accepted, first) = tokio::join!(listener.accept(), socket::connect(&directory, "s"));
        let second = socket::connect(&directory, "s").await.unwrap();
        let waiting = listener.into_backlog().pop().unwrap();
        for (mut guest, mut host) in [(first.unwrap(), accepted.unwrap()), (second, waiting)] {
            guest.write_u8(7).await.unwrap();
            assert_eq!(host.read_u8().await.unwrap(), 7);
        }
        drop(file);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
    }
}
