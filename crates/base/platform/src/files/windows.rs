#![allow(unsafe_code, reason = "the standard library lacks these calls")]

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::windows::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::windows::fs::{
    FileExt as _, MetadataExt as _, OpenOptionsExt as _, symlink_dir, symlink_file,
};
use std::os::windows::io::{AsHandle as _, AsRawHandle as _, FromRawHandle as _, OwnedHandle};
use std::path::{Path, PathBuf};
use std::ptr::{null, null_mut};

use tempfile::NamedTempFile;
use windows_sys::Win32::Foundation::{ERROR_SHARING_VIOLATION, LocalFree};
use windows_sys::Win32::Security::Authorization::{
    ConvertStringSecurityDescriptorToSecurityDescriptorW, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{DACL_SECURITY_INFORMATION, SetKernelObjectSecurity};
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_OPEN_REPARSE_POINT,
    GetDiskFreeSpaceExW, GetFileInformationByHandle, GetFinalPathNameByHandleW, READ_CONTROL,
    WRITE_DAC,
};
use windows_sys::Win32::System::Threading::CreateMutexW;

use super::{Capacity, Identity, Version};
use crate::checked;

/// Full access for the system, administrators and the owner, which new entries inherit. Nothing is inherited from above.
const PRIVATE_ACL: &str = "D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;OW)";
/// File times count 100 ns from the year 1601.
const TICKS_PER_SECOND: u64 = 10_000_000;
const SECONDS_BEFORE_1970: i64 = 11_644_473_600;

fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

/// Options that also open a directory.
fn any_kind() -> OpenOptions {
    let mut options = File::options();
    options.custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
    options
}

/// Opens a link or a socket itself.
pub(crate) fn open_entry(path: &Path, access: u32) -> io::Result<File> {
    let flags = FILE_FLAG_BACKUP_SEMANTICS | FILE_FLAG_OPEN_REPARSE_POINT;
    File::options()
        .access_mode(access)
        .custom_flags(flags)
        .open(path)
}

fn information(file: &File) -> io::Result<BY_HANDLE_FILE_INFORMATION> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the call writes only the structure.
    checked(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut found) })?;
    Ok(found)
}

pub fn identity(path: &Path) -> io::Result<Identity> {
    identity_of(&any_kind().access_mode(0).open(path)?)
}

pub fn identity_of(file: &File) -> io::Result<Identity> {
    let found = information(file)?;
    let index = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
    Ok((found.dwVolumeSerialNumber.into(), index))
}

pub fn hard_links(file: &File) -> io::Result<u64> {
    Ok(information(file)?.nNumberOfLinks.into())
}

/// Metadata has neither a file's number nor its time of change here. The time of creation stands in for both.
#[must_use]
pub fn version(metadata: &Metadata) -> Version {
    let timestamp = |ticks: u64| {
        let seconds = (ticks / TICKS_PER_SECOND).cast_signed() - SECONDS_BEFORE_1970;
        (seconds, (ticks % TICKS_PER_SECOND).cast_signed() * 100)
    };
    let (created, written) = (metadata.creation_time(), metadata.last_write_time());
    Version {
        inode: created,
        modified: timestamp(written),
        changed: timestamp(written.max(created)),
    }
}

pub fn read_exact_at(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.seek_read(&mut bytes[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => done += count,
        }
    }
    Ok(())
}

pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.seek_write(&bytes[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            count => done += count,
        }
    }
    Ok(())
}

/// Only a handle that may write can be flushed.
pub fn sync(path: &Path) -> io::Result<()> {
    any_kind().write(true).open(path)?.sync_all()
}

/// A file is sparse only on request, so its whole length takes room.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    file.set_len(bytes.max(file.metadata()?.len()))
}

pub fn capacity(directory: &Path) -> io::Result<Capacity> {
    // A network path must end with a separator.
    let name = wide(directory.join(""));
    let (mut available, mut total) = (0, 0);
    // SAFETY: the name ends with a zero, and the last result is optional.
    checked(unsafe {
        GetDiskFreeSpaceExW(
            name.as_ptr(),
            &raw mut available,
            &raw mut total,
            null_mut(),
        )
    })?;
    Ok(Capacity { total, available })
}

pub fn capacity_of(file: &File) -> io::Result<Capacity> {
    let mut name = vec![0; 256];
    loop {
        // SAFETY: the handle is open, and the buffer is as long as it is said to be.
        let length = unsafe {
            GetFinalPathNameByHandleW(
                file.as_raw_handle(),
                name.as_mut_ptr(),
                name.len() as u32,
                0,
            )
        };
        checked(length.cast_signed())?;
        if (length as usize) < name.len() {
            let path = PathBuf::from(OsString::from_wide(&name[..length as usize]));
            return capacity(path.parent().unwrap_or(&path));
        }
        name.resize(length as usize + 1, 0);
    }
}

pub(crate) fn make_private(path: &Path) -> io::Result<()> {
    let entry = open_entry(path, READ_CONTROL | WRITE_DAC)?;
    let (text, mut descriptor) = (wide(PRIVATE_ACL), null_mut());
    // SAFETY: the text ends with a zero. The first call allocates the descriptor, which is freed after its only use.
    unsafe {
        checked(ConvertStringSecurityDescriptorToSecurityDescriptorW(
            text.as_ptr(),
            SDDL_REVISION_1,
            &raw mut descriptor,
            null_mut(),
        ))?;
        let set = checked(SetKernelObjectSecurity(
            entry.as_raw_handle(),
            DACL_SECURITY_INFORMATION,
            descriptor,
        ));
        LocalFree(descriptor);
        set
    }
}

/// The directories above it get the usual permissions.
pub fn create_private(directory: &Path) -> io::Result<()> {
    if directory.as_os_str().is_empty() || directory.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(directory)?;
    make_private(directory).inspect_err(|_| drop(fs::remove_dir(directory)))
}

pub fn open_private(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    if path.exists() {
        return options.open(path);
    }
    // Without sharing, nobody can open its content before it has its permissions.
    let file = options.share_mode(0).open(path)?;
    make_private(path)?;
    Ok(file)
}

pub fn ordinary_temporary_in(directory: &Path) -> io::Result<NamedTempFile> {
    NamedTempFile::new_in(directory)
}

#[must_use]
pub fn mode(_metadata: &Metadata) -> Option<u32> {
    None
}

/// The file keeps the permissions of its directory.
pub fn set_mode(_file: &File, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// It needs Developer Mode or an administrator.
pub fn symlink(target: impl AsRef<Path>, link: &Path) -> io::Result<()> {
    match link.with_file_name("").join(&target).is_dir() {
        true => symlink_dir(target, link),
        false => symlink_file(target, link),
    }
}

#[must_use]
pub fn path_from_bytes(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// A name can also mean a drive, a stream or a device, and its last dots and spaces are ignored.
#[must_use]
pub fn is_entry_name(name: &[u8]) -> bool {
    let is_device = || {
        let resolved = std::path::absolute(Path::new(r"C:\").join(path_from_bytes(name)));
        !resolved.is_ok_and(|it| it.starts_with(r"C:\"))
    };
    !matches!(name.last(), None | Some(b'.' | b' '))
        && !name.iter().any(|it| b"/\\:\0".contains(it))
        && !is_device()
}

pub fn stdin() -> io::Result<File> {
    Ok(io::stdin().as_handle().try_clone_to_owned()?.into())
}

/// A directory cannot be locked, and an open file inside would keep it from being renamed. So the lock is a kernel
/// object that is named after the directory, and exists while its handle is open.
#[derive(Debug)]
pub struct DirectoryLock {
    _object: OwnedHandle,
}

impl DirectoryLock {
    pub fn try_acquire(path: &Path) -> io::Result<Option<Self>> {
        let (volume, index) = identity(path)?;
        let name = wide(format!(r"Global\engram-{volume:x}-{index:x}"));
        // SAFETY: the name ends with a zero, and the attributes are optional.
        let handle = unsafe { CreateMutexW(null(), 0, name.as_ptr()) };
        let error = io::Error::last_os_error();
        // SAFETY: nothing else owns the new handle.
        let object = (!handle.is_null()).then(|| unsafe { OwnedHandle::from_raw_handle(handle) });
        match (object, error.kind()) {
            // Access is denied to the object of another user.
            (Some(_), io::ErrorKind::AlreadyExists) | (None, io::ErrorKind::PermissionDenied) => {
                Ok(None)
            }
            (Some(_object), _) => Ok(Some(Self { _object })),
            (None, _) => Err(error),
        }
    }
}

/// RocksDB opens the file without sharing it.
#[must_use]
pub fn is_locked(path: &Path) -> bool {
    let file = File::options().write(true).open(path);
    file.is_err_and(|it| it.raw_os_error() == Some(ERROR_SHARING_VIOLATION.cast_signed()))
}
