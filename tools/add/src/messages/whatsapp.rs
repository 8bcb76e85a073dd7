//! The text that WhatsApp exports on Android and iOS: a line begins a message, or continues one.
//!
//! The file is read twice, since a single date anywhere in it may decide the order of day and month.

use std::collections::HashMap;
use std::io::BufRead;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use memchr::memchr2;

use super::files::File;
use super::notices::{Form, NOTICE_MARKS, is_edited, written};
use super::outbox::{Kind, Outbox, Turn};
use super::stamp::{DateOrder, ORDERS, Shape, Stamp, is_invisible};
use crate::input::Problem;
use crate::options::Options;

/// Bytes of a line or a message of WhatsApp, which itself allows 65,536 characters.
const WHATSAPP_MESSAGE_BYTES_MAX: usize = 8 << 20;
/// A text before a colon that is longer is no name.
const NAME_CHARACTERS: usize = 100;
/// Lines with another style of date that a refusal names.
const LINES_SHOWN: usize = 20;
/// What to do about lines that may be those of a second export.
const SEPARATE: &str = "add each export as a file of its own with one --session, or begin each pasted line with \"> \"";
const FILE_PREFIXES: [&str; 2] = ["WhatsApp Chat with ", "WhatsApp Chat - "];
/// Begins the names of its sessions.
pub(super) const PRODUCT: &str = "whatsapp";

/// The line on which a message begins, its time and form, and what follows its stamp.
type Begun = (u64, DateTime, Form, String);

fn first_line(head: &str) -> &str {
    let mut lines = head.split(['\r', '\n']);
    lines.find(|it| !it.trim().is_empty()).unwrap_or_default()
}

pub(super) fn is_chat(file: File<'_>) -> Result<bool, Problem> {
    let head = file.head()?;
    Ok(Stamp::split(first_line(&head)).is_some())
}

pub(super) fn read(
    file: File<'_>,
    options: &Options,
    outbox: &mut Outbox<'_>,
) -> Result<(), Problem> {
    let order = file.preview(|text| order_of(text, options.date_order))?;
    let session = match &options.session {
        Some(session) => session.clone(),
        None => outbox.session(PRODUCT, &name_of(file)?),
    };
    let zone = options.timezone.clone().unwrap_or(TimeZone::UTC);
    let (mut text, mut repeats) = (file.text()?, Repeats::default());
    let mut store = |(line, time, form, said): Begun| {
        let (speaker, text) = speaker_and_text(&said);
        let is_edited = is_edited(text, form);
        let text = written(text, !speaker.is_empty(), form).replace(is_invisible, "");
        let text = text.trim().to_owned();
        let instant = zone.to_timestamp(time);
        let millis = instant
            .map_err(|it| Problem::new(None, it))?
            .as_millisecond();
        let (day, hour, minute) = (time.date(), time.hour(), time.minute());
        let key = format!("{day} {hour}:{minute}\n{text}");
        let delay = repeats.delay(time, &speaker);
        let count = repeats
            .count(&key, &speaker, time)
            .or(text.is_empty().then_some(0));
        let count = count.ok_or_else(|| {
            let reason =
                "the chat goes back in time and repeats a message, as where exports overlap";
            Problem::new(Some(line), format!("{reason}; {SEPARATE}"))
        })?;
        let turn = Turn {
            kind: Kind::WhatsApp,
            variant: format!("{speaker} {count}"),
            key,
            millis: Some(millis + delay),
            role: if speaker.is_empty() { "system" } else { "" }.to_owned(),
            speaker,
            text,
            is_edited,
            ..Turn::default()
        };
        Ok::<_, Problem>(outbox.push_turn(&session, &turn)?)
    };
    let (mut lines, mut open) = (Lines::new(&mut text), None::<Begun>);
    while let Some(line) = lines.next()? {
        let stamp = line.stamp.filter(|_| line.is_own_style);
        if let Some(time) = stamp.and_then(|it| it.read(order)) {
            let ended = open.replace((line.number, time, line.form, line.said.to_owned()));
            ended.map_or(Ok(()), &mut store)?;
        } else if let Some((.., said)) = &mut open {
            check_length(said.len() + line.text.len(), line.number)?;
            said.extend(["\n", line.text]);
        }
    }
    open.map_or(Ok(()), store)?;
    if options.timezone.is_none() {
        let warning = "WhatsApp names no time zone, so its times are read as UTC; pass the phone's with --timezone";
        if !outbox.warnings.iter().any(|it| it == warning) {
            outbox.warnings.push(warning.to_owned());
        }
    }
    Ok(())
}

/// Android names the file after the chat. iOS names the archive, and the sender of the first notice.
fn name_of(file: File<'_>) -> Result<String, Problem> {
    let stem = file.stem();
    let mut name = stem.rsplit('/').next().unwrap_or_default().to_owned();
    if name.is_empty() || name.starts_with("_chat") {
        let head = file.head()?;
        // The line of an attachment begins with the mark too, and names its sender.
        let line = Some(first_line(&head)).filter(|it| !it.starts_with(NOTICE_MARKS));
        let said = line.and_then(Stamp::split).map_or("", |(_, said)| said);
        name = match said.split_once(": ") {
            Some((_, text)) if text.starts_with(NOTICE_MARKS) => {
                return Ok(speaker_and_text(said).0);
            }
            _ => file.parent_name().unwrap_or_else(|| "chat".to_owned()),
        };
    }
    // A second download is saved as "name (1)".
    let copy = name.strip_suffix(')').and_then(|it| it.rsplit_once('('));
    let copy = copy.filter(|(_, number)| number.len() <= 2 && number.parse::<u8>().is_ok());
    let name = copy.map_or(name.as_str(), |(name, _)| name.trim_end());
    let short = FILE_PREFIXES.iter().find_map(|it| name.strip_prefix(it));
    Ok(short.unwrap_or(name).replace(is_invisible, ""))
}

/// A notice of Android has no speaker, but may quote a colon.
fn speaker_and_text(said: &str) -> (String, &str) {
    let is_paired = |text: &str| {
        let quotes = text.matches(['"', '“', '”', '„', '«', '»']).count();
        quotes.is_multiple_of(2)
    };
    let is_name = |name: &str| !name.contains('\n') && name.chars().count() <= NAME_CHARACTERS;
    let colons = said
        .match_indices(':')
        .map(|(at, _)| (&said[..at], &said[at + 1..]));
    let mut colons =
        colons.filter(|(_, text)| text.is_empty() || text.starts_with(char::is_whitespace));
    let (name, text) = colons
        .next()
        .filter(|(name, text)| is_name(name) && (is_paired(name) || is_paired(text)))
        .unwrap_or(("", said));
    let name = name
        .replace(is_invisible, "")
        .replace(['\u{a0}', '\u{202f}'], " ");
    // A tilde marks somebody who is not among the contacts.
    let name = name.trim_start_matches('~').trim();
    (name.to_owned(), text)
}

/// Messages have no ids, and many have the same time.
#[derive(Default)]
struct Repeats {
    /// By the digest of a minute, a speaker and a text.
    said: HashMap<blake3::Hash, Said>,
    /// The time of the last message, and its delay.
    last: Option<(DateTime, i64)>,
    /// How often the time has changed.
    ticks: u64,
}

#[derive(Clone, Copy)]
struct Said {
    count: u32,
    time: DateTime,
    ticks: u64,
}

impl Repeats {
    /// How often the speaker has said this in this minute. `None` if the chat had left this very time in between.
    /// An earlier time alone proves nothing: a message that is delivered late keeps the time at which it was sent.
    fn count(&mut self, key: &str, speaker: &str, time: DateTime) -> Option<u32> {
        let digest = blake3::hash(format!("{speaker}\n{key}").as_bytes());
        let (before, ticks) = (self.said.get(&digest).copied(), self.ticks);
        let count = before.map_or(1, |it| it.count + 1);
        self.said.insert(digest, Said { count, time, ticks });
        let is_copy = before.is_some_and(|it| it.time == time && it.ticks != ticks);
        (!is_copy).then_some(count)
    }

    /// A millisecond for each message before it with the same time. Inserted messages are ordered by their times.
    fn delay(&mut self, time: DateTime, speaker: &str) -> i64 {
        let same = self.last.filter(|it| it.0 == time);
        let delay = same.map_or(0, |it| (it.1 + 1).min(999));
        // Notices differ between exports.
        if !speaker.is_empty() {
            self.ticks += u64::from(same.is_none());
            self.last = Some((time, delay));
        }
        delay
    }
}

/// What one order makes of the dates so far.
#[derive(Default)]
struct Fit {
    /// The first and the last time.
    range: Option<(DateTime, DateTime)>,
    /// The first line that it cannot read.
    misfit: Option<(u64, String)>,
}

impl Fit {
    fn days(&self) -> i64 {
        self.range.map_or(0, |(first, last)| {
            last.date().duration_since(first.date()).as_hours() / 24
        })
    }
}

fn order_of(text: &mut dyn BufRead, mut given: Option<DateOrder>) -> Result<DateOrder, Problem> {
    let (mut lines, mut fits) = (Lines::new(text), ORDERS.map(|_| Fit::default()));
    let (mut example, mut others) = (None, Vec::new());
    while let Some(line) = lines.next()? {
        let Some(stamp) = line.stamp else { continue };
        if !line.is_own_style {
            if others.len() <= LINES_SHOWN && !speaker_and_text(line.said).0.is_empty() {
                others.push((line.number, stamp.written.to_owned()));
            }
            continue;
        }
        given = given.filter(|_| !stamp.begins_with_year());
        let times = ORDERS.map(|order| stamp.read(order));
        for (fit, time) in fits.iter_mut().zip(times) {
            match time {
                Some(time) => {
                    let (first, last) = fit.range.unwrap_or((time, time));
                    fit.range = Some((first.min(time), last.max(time)));
                }
                None if fit.misfit.is_none() => {
                    fit.misfit = Some((line.number, stamp.written.to_owned()))
                }
                None => {}
            }
        }
        if example.is_none() && times[0] != times[1] {
            example = Some((line.number, stamp.written.to_owned()));
        }
    }
    check_one_style(&others)?;
    let mut open = Vec::from_iter(
        ORDERS
            .into_iter()
            .zip(fits)
            .filter(|(it, _)| given.is_none_or(|given| given == *it)),
    );
    // Few phones begin with a short year, and most days could be one. Such a chat would leap by years from day to day.
    let others = open
        .iter()
        .filter(|(order, fit)| *order != DateOrder::Ymd && fit.range.is_some());
    let shortest = others.map(|(_, fit)| fit.days()).min();
    open.retain(|(order, fit)| {
        *order != DateOrder::Ymd || shortest.is_none_or(|it| fit.days() < it)
    });
    if open.iter().all(|(_, fit)| fit.misfit.is_some()) {
        let (line, written) = open
            .into_iter()
            .filter_map(|(_, fit)| fit.misfit)
            .max()
            .unwrap_or_default();
        let how = if given.is_some() {
            "in the given order"
        } else {
            "in the order of those before it"
        };
        return Err(Problem::new(
            Some(line),
            format!("{written:?} is no date {how}; correct the line, or pass another --date-order"),
        ));
    }
    open.retain(|(_, fit)| fit.misfit.is_none());
    match (&open[..], example) {
        ([(order, _)], _) | ([(order, _), (DateOrder::Mdy, _)], None) => Ok(*order),
        (_, example) => {
            let (line, written) = example.unzip();
            let flags = open
                .iter()
                .map(|(order, _)| format!("--date-order {order:?}").to_lowercase());
            let date = written.map_or("its dates".to_owned(), |it| format!("{it:?}"));
            let flags = Vec::from_iter(flags).join(" or ");
            Err(Problem::new(
                line,
                format!("the order of day and month in {date} is unclear; pass {flags}"),
            ))
        }
    }
}

/// `others` are the lines that look like messages with another style of date. Even their times cannot tell a second
/// export from pasted text, since exports may overlap and be joined in any order.
fn check_one_style(others: &[(u64, String)]) -> Result<(), Problem> {
    let Some(((line, written), rest)) = others.split_first() else {
        return Ok(());
    };
    let numbers = Vec::from_iter(rest.iter().map(|it| it.0.to_string())).join(", ");
    let also = match rest.len() {
        0 => String::new(),
        LINES_SHOWN => format!(" (also on lines {numbers} and perhaps more)"),
        1 => format!(" (also on line {numbers})"),
        _ => format!(" (also on lines {numbers})"),
    };
    let reason = format!(
        "{written:?} is not written like the chat's first date, and may begin a message or be pasted text{also}; {SEPARATE}"
    );
    Err(Problem::new(Some(*line), reason))
}

fn check_length(bytes: usize, line: u64) -> Result<(), Problem> {
    if bytes <= WHATSAPP_MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let limit = WHATSAPP_MESSAGE_BYTES_MAX >> 20;
    let reason = format!("a message is larger than {limit} MiB; export the chat again");
    Err(Problem::new(Some(line), reason))
}

struct Line<'a> {
    number: u64,
    /// Present if the line may begin a message.
    stamp: Option<Stamp<'a>>,
    /// The stamp is written like the first, so it does begin one.
    is_own_style: bool,
    form: Form,
    text: &'a str,
    /// What follows the stamp.
    said: &'a str,
}

struct Lines<'a> {
    text: &'a mut dyn BufRead,
    bytes: Vec<u8>,
    number: u64,
    /// That of the first message.
    style: Option<(String, Shape)>,
    first_mark: Option<char>,
}

impl<'a> Lines<'a> {
    fn new(text: &'a mut dyn BufRead) -> Self {
        Self {
            text,
            bytes: Vec::new(),
            number: 0,
            style: None,
            first_mark: None,
        }
    }

    fn next(&mut self) -> Result<Option<Line<'_>>, Problem> {
        self.number += 1;
        if !self.fill()? {
            return Ok(None);
        }
        let number = self.number;
        let rest = str::from_utf8(&self.bytes).map_err(|it| Problem::new(Some(number), it))?;
        // DOS programs end a file with Ctrl-Z.
        let rest = rest.trim_end_matches('\u{1a}');
        let said = rest.split_once(": ").map_or("", |it| it.1.trim_start());
        let mark = said.chars().next().filter(|it| NOTICE_MARKS.contains(it));
        self.first_mark = self.first_mark.or(mark);
        let form = Form {
            is_left_to_right: self.first_mark == Some(NOTICE_MARKS[0]),
            is_ios: rest.trim_start_matches(is_invisible).starts_with('['),
            is_marked: rest.starts_with(NOTICE_MARKS),
        };
        let mut line = Line {
            number,
            stamp: None,
            is_own_style: false,
            form,
            text: rest,
            said: "",
        };
        if let Some((stamp, said)) = Stamp::split(rest) {
            if self.style.is_none() && stamp.time.is_none() {
                let reason = format!(
                    "{:?} is no known way to write a time; export the chat with a 24-hour clock",
                    stamp.written
                );
                return Err(Problem::new(Some(number), reason));
            }
            let first = || (stamp.style.clone(), stamp.shape());
            let (style, shape) = self.style.get_or_insert_with(first);
            let is_alike = *style == stamp.style;
            line.is_own_style = is_alike && *shape == stamp.shape() && stamp.time.is_some();
            line.said = said;
            line.stamp = Some(stamp).filter(|it| is_alike || it.may_be_exported());
        }
        Ok(Some(line))
    }

    /// Reads up to LF, CR or CRLF. False at the end of the text.
    fn fill(&mut self) -> Result<bool, Problem> {
        self.bytes.clear();
        loop {
            let block = self.text.fill_buf()?;
            let end = memchr2(b'\n', b'\r', block);
            let (length, ending) = (end.unwrap_or(block.len()), end.map(|at| block[at]));
            if block.is_empty() {
                return Ok(!self.bytes.is_empty());
            }
            check_length(self.bytes.len() + length, self.number)?;
            self.bytes.extend_from_slice(&block[..length]);
            self.text.consume(length + usize::from(end.is_some()));
            if ending == Some(b'\r') && self.text.fill_buf()?.first() == Some(&b'\n') {
                self.text.consume(1);
            }
            if ending.is_some() {
                return Ok(true);
            }
        }
    }
}
