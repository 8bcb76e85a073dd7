//! The files of one input, which is a file, a pipe, a directory or a ZIP archive.

use std::cell::Cell;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Seek as _};
use std::path::{Path, PathBuf};

use engram_encoding::zip::{Archive, Member, ZIP_MAGIC, is_hidden};
use engram_import_export::formats::decode::{Charset, Reader, decompressed, invalid};
use engram_import_export::formats::stream::{is_stdin, name_of};
use engram_platform::files::with_slashes;
use ignore::WalkBuilder;
use indicatif::ProgressBar;

use super::{slack, whatsapp};
use crate::input::{Problem, open};

/// Bytes to which the chats of one file, directory or archive of `engram add --messages` expand.
const EXPORT_BYTES_MAX: u64 = 8 << 30;
/// Files of text in such a directory or archive.
const EXPORT_FILES_MAX: usize = 1_000_000;
/// Bytes from the start of a file that show its format.
const HEAD_BYTES: u64 = 4 << 10;
const BUFFER_BYTES: usize = 64 << 10;
/// Files that a warning names.
const NAMES_SHOWN: usize = 3;
const EXTENSIONS: [&str; 5] = [".json", ".jsonl", ".ndjson", ".txt", ".zip"];
/// Files of exports that describe accounts and channels.
const COMPANIONS: [&str; 17] = [
    "canvas_in_the_conversation.json",
    "canvases.json",
    "channels.json",
    "dms.json",
    "export_manifest.json",
    "file_conversations.json",
    "groups.json",
    "huddle_transcripts.json",
    "integration_logs.json",
    "message_feedback.json",
    "model_comparisons.json",
    "mpims.json",
    "org_users.json",
    "shared_conversations.json",
    "user.json",
    "user_settings.json",
    "users.json",
];

enum Store {
    Single(fs::File),
    Directory,
    Zip(Archive),
}

struct Entry {
    /// From the top of the directory or archive, with slashes. Of a single file, its name.
    name: String,
    bytes: u64,
    member: Option<Member>,
}

pub(super) struct Files {
    path: PathBuf,
    /// Without links. `None` for a pipe.
    absolute: Option<PathBuf>,
    store: Store,
    charset: Charset,
    /// Those that may have text, by name.
    entries: Vec<Entry>,
    bar: ProgressBar,
    /// Bytes of text so far. Unlike ZIP, gzip does not state them beforehand.
    expanded: Cell<u64>,
}

#[derive(Clone, Copy)]
pub(super) struct File<'a> {
    files: &'a Files,
    entry: &'a Entry,
}

fn too_large() -> io::Error {
    invalid(format!(
        "it expands to more than {} GiB; unpack it, and add its parts one by one",
        EXPORT_BYTES_MAX >> 30
    ))
}

fn push(entries: &mut Vec<Entry>, entry: Entry) -> io::Result<()> {
    let name = entry.name.to_lowercase();
    let has_text = |it: &&str| name.trim_end_matches(".gz").ends_with(it);
    if is_hidden(&name) || !EXTENSIONS.iter().any(has_text) {
        return Ok(());
    }
    if entries.len() == EXPORT_FILES_MAX {
        return Err(invalid(format!(
            "it has more than {EXPORT_FILES_MAX} files; add its directories one by one"
        )));
    }
    entries.push(entry);
    Ok(())
}

fn list_directory(path: &Path, entries: &mut Vec<Entry>) -> io::Result<Store> {
    let mut walker = WalkBuilder::new(path);
    for found in walker.standard_filters(false).hidden(true).build() {
        let found = found.map_err(io::Error::other)?;
        let metadata = found.path().metadata().ok();
        let Some(metadata) = metadata.filter(fs::Metadata::is_file) else {
            continue;
        };
        let inner = found.path().strip_prefix(path).unwrap_or(found.path());
        let entry = Entry {
            name: with_slashes(inner).into_owned(),
            bytes: metadata.len(),
            member: None,
        };
        push(entries, entry)?;
    }
    Ok(Store::Directory)
}

fn list_file(path: &Path, entries: &mut Vec<Entry>) -> Result<Store, Problem> {
    let (mut file, mut magic) = (open(path)?.into_file()?, Vec::new());
    file.rewind()?;
    (file.by_ref().take(ZIP_MAGIC.len() as u64)).read_to_end(&mut magic)?;
    if magic != ZIP_MAGIC {
        let name = path.file_name().filter(|_| !is_stdin(path));
        entries.push(Entry {
            name: name.unwrap_or_default().to_string_lossy().into_owned(),
            bytes: file.metadata()?.len(),
            member: None,
        });
        return Ok(Store::Single(file));
    }
    let archive = Archive::open(file)?;
    archive.for_each_member(|member| {
        let entry = Entry {
            name: String::from_utf8_lossy(&member.name).into_owned(),
            bytes: member.bytes,
            member: Some(member),
        };
        push(entries, entry)
    })?;
    Ok(Store::Zip(archive))
}

impl Files {
    pub fn open(path: &Path, charset: Charset, bar: &ProgressBar) -> Result<Self, Problem> {
        let mut entries = Vec::new();
        let store = match !is_stdin(path) && path.is_dir() {
            true => list_directory(path, &mut entries)?,
            false => list_file(path, &mut entries)?,
        };
        entries.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Self {
            path: path.to_owned(),
            absolute: path.canonicalize().ok().filter(|_| !is_stdin(path)),
            store,
            charset,
            entries,
            bar: bar.clone(),
            expanded: Cell::new(0),
        })
    }

    /// Whether it has an export of a chat program, by the names of its files or the start of a single one.
    pub fn is_export(&self) -> bool {
        let is_zip = matches!(self.store, Store::Zip(_));
        let mut all = (self.entries.iter()).map(|entry| File { files: self, entry });
        all.any(|file| {
            let keys = ["\"mapping\"", "\"chat_messages\"", "\"ts\""];
            let has_key = || {
                file.head()
                    .is_ok_and(|head| keys.iter().any(|it| head.contains(it)))
            };
            file.is_named_like_export() && (is_zip || has_key()) || !is_zip && file.is_whatsapp()
        })
    }

    /// The files to read: those that exports name so, or else all that may be transcripts.
    pub fn chats(&self, warnings: &mut Vec<String>) -> Result<Vec<File<'_>>, Problem> {
        let is_single = matches!(self.store, Store::Single(_));
        let all = (self.entries.iter()).map(|entry| File { files: self, entry });
        let mut all = Vec::from_iter(all);
        let is_export = all.iter().any(|it| it.is_named_like_export());
        all.retain(|it| is_single || !is_export || !COMPANIONS.contains(&it.name()));
        let (chats, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| match it.name() {
            _ if is_single => true,
            _ if is_export => it.is_named_like_export(),
            name => name.contains(".json") || name.contains(".ndjson") || it.is_whatsapp(),
        });
        if chats.is_empty() {
            let reason = "it has no chat: no JSON file and no export of WhatsApp; unpack any archive within it";
            return Err(Problem::new(None, reason));
        }
        let sizes = chats.iter().map(|it| it.entry.bytes);
        let bytes = sizes.fold(0, u64::saturating_add);
        if bytes > EXPORT_BYTES_MAX {
            return Err(too_large().into());
        }
        self.bar.inc_length(bytes);
        if !others.is_empty() {
            let names = others.iter().take(NAMES_SHOWN).map(|it| &*it.entry.name);
            let mut names = Vec::from_iter(names).join(", ");
            if let Some(more @ 1..) = others.len().checked_sub(NAMES_SHOWN) {
                names += &format!(" and {more} more");
            }
            let place = name_of(&self.path);
            warnings.push(format!("{place}: not read as chats: {names}"));
        }
        Ok(chats)
    }
}

impl<'a> File<'a> {
    /// For messages to the user.
    pub fn path(self) -> PathBuf {
        self.beneath(&self.files.path)
    }

    /// `None` for a pipe.
    pub fn absolute(self) -> Option<PathBuf> {
        Some(self.beneath(self.files.absolute.as_ref()?))
    }

    fn beneath(self, input: &Path) -> PathBuf {
        match self.files.store {
            Store::Single(_) => input.to_owned(),
            Store::Directory | Store::Zip(_) => input.join(self.entry.name.trim_start_matches('/')),
        }
    }

    /// Without directories.
    pub fn name(self) -> &'a str {
        self.entry.name.rsplit('/').next().unwrap_or_default()
    }

    /// The path within its directory or archive, without the extension. Empty for standard input.
    pub fn stem(self) -> String {
        let path = Path::new(&self.entry.name).with_extension("");
        path.to_string_lossy().into_owned()
    }

    /// The name of the directory or archive in which it is.
    pub fn parent_name(self) -> Option<String> {
        let path = self.absolute().unwrap_or_else(|| (&self.entry.name).into());
        let name = path.parent()?.file_name()?.to_string_lossy();
        Some(name.trim_end_matches(".zip").to_owned())
    }

    fn is_named_like_export(self) -> bool {
        let name = self.name().trim_end_matches(".gz");
        let shard = name.strip_prefix("conversations");
        let shard = shard.and_then(|it| it.strip_suffix(".json"));
        let is_text = name == "_chat.txt" || name.contains("WhatsApp") && name.ends_with(".txt");
        is_text || slack::is_day(name) || shard.is_some_and(|it| !it.contains(char::is_alphabetic))
    }

    fn is_whatsapp(self) -> bool {
        whatsapp::is_chat(self).unwrap_or(false)
    }

    fn raw(self) -> io::Result<Reader<'a>> {
        match (&self.files.store, &self.entry.member) {
            (Store::Zip(archive), Some(member)) => archive.read(member),
            (Store::Single(file), _) => {
                let mut file = file;
                file.rewind()?;
                Ok(Box::new(file))
            }
            _ => Ok(Box::new(fs::File::open(self.path())?)),
        }
    }

    /// The beginning of its text.
    pub fn head(self) -> io::Result<String> {
        let mut bytes = Vec::new();
        (decompressed(self.raw()?)?.take(HEAD_BYTES)).read_to_end(&mut bytes)?;
        Ok(self.files.charset.preview(&bytes))
    }

    /// Its text as UTF-8, which advances the progress bar.
    pub fn text(self) -> io::Result<impl BufRead + 'a> {
        let raw = Box::new(self.files.bar.wrap_read(self.raw()?));
        let text = self.files.charset.reader(decompressed(raw)?);
        Ok(limited(text, &self.files.expanded))
    }

    /// Reads its text once before [`Self::text`] does.
    pub fn preview<T>(
        self,
        read: impl FnOnce(&mut dyn BufRead) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let before = self.files.expanded.get();
        self.files.bar.inc_length(self.entry.bytes);
        let found = read(&mut self.text()?);
        self.files.expanded.set(before);
        found
    }

    /// The text of the file with this name in the directory above its own, or else in its own.
    pub fn neighbour(self, name: &str) -> io::Result<Option<impl BufRead + 'a>> {
        let files = self.files;
        let own = match files.store {
            Store::Zip(_) => PathBuf::from(&self.entry.name),
            Store::Single(_) | Store::Directory => self.absolute().unwrap_or_default(),
        };
        let levels = [own.ancestors().nth(2), own.parent()];
        for path in levels.into_iter().flatten().map(|it| it.join(name)) {
            let raw: Reader<'a> = match files.store {
                Store::Zip(_) => {
                    let name = with_slashes(&path);
                    match (files.entries).binary_search_by(|it| it.name.as_str().cmp(&name)) {
                        Ok(at) => File {
                            files,
                            entry: &files.entries[at],
                        }
                        .raw()?,
                        Err(_) => continue,
                    }
                }
                _ if path.is_file() => Box::new(fs::File::open(path)?),
                _ => continue,
            };
            let text = files.charset.reader(decompressed(raw)?);
            return Ok(Some(limited(text, &files.expanded)));
        }
        Ok(None)
    }
}

fn limited<R: Read>(text: R, expanded: &Cell<u64>) -> BufReader<Limited<'_, R>> {
    BufReader::with_capacity(BUFFER_BYTES, Limited { text, expanded })
}

struct Limited<'a, R> {
    text: R,
    expanded: &'a Cell<u64>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.text.read(buffer)?;
        self.expanded.set(self.expanded.get() + read as u64);
        match self.expanded.get() > EXPORT_BYTES_MAX {
            true => Err(too_large()),
            false => Ok(read),
        }
    }
}
