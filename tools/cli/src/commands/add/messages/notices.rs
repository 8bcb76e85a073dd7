//! Tells what people wrote in WhatsApp from what the app wrote: notices, and placeholders for media.
//!
//! The wording depends on the phone's language, so the form decides wherever there is one.

use super::stamp::is_invisible;

/// iOS begins what the app says with this mark.
pub(super) const NOTICE_MARK: char = '\u{200e}';
/// What Android writes in a speaker's name, without any mark.
const UNMARKED: [&str; 15] = [
    "null",
    "This message was deleted",
    "You deleted this message",
    "Waiting for this message",
    "Missed voice call",
    "Missed video call",
    "live location shared",
    "Diese Nachricht wurde gelöscht",
    "Du hast diese Nachricht gelöscht",
    "Se eliminó este mensaje",
    "Eliminaste este mensaje",
    "Ce message a été supprimé",
    "Vous avez supprimé ce message",
    "Mensagem apagada",
    "Questo messaggio è stato eliminato",
];
/// Android's endings of an edited message. People end texts with other words in such brackets.
const EDITED: [&str; 5] = [
    "<This message was edited>",
    "<Diese Nachricht wurde bearbeitet.>",
    "<Se editó este mensaje.>",
    "<Ce message a été modifié>",
    "<Mensagem editada>",
];

/// What the first line of a message shows.
#[derive(Clone, Copy)]
pub(super) struct Form {
    pub is_ios: bool,
    /// The line begins with the mark, as those with an attachment do.
    pub is_marked: bool,
}

/// The part of a message that a person wrote, such as a caption.
pub(super) fn written(text: &str, has_speaker: bool, form: Form) -> &str {
    let mut text = text.trim();
    if let Some((before, after)) = text.rsplit_once(NOTICE_MARK)
        && form.is_ios
        && (is_bracketed(after) || form.is_marked && !after.contains('\n') && !has_link(after))
    {
        text = before.trim_end();
    }
    let edited = EDITED.iter().find_map(|it| text.strip_suffix(it));
    let text = edited.unwrap_or(text);
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let is_notice = form.is_ios && first.starts_with(NOTICE_MARK) && !has_link(first);
    let first = first.trim_matches(|it: char| is_invisible(it) || it.is_whitespace());
    let is_unmarked = !form.is_ios && UNMARKED.contains(&first.trim_end_matches('.'));
    match !has_speaker || is_notice || is_unmarked || is_bracketed(first) || is_media_file(first) {
        true => rest,
        false => text,
    }
}

/// A shared location is a notice with a link.
fn has_link(text: &str) -> bool {
    text.contains("://")
}

/// `<Media omitted>` and `<メディアなし>`, but not `<3`, `<grin>` or a tag of HTML.
fn is_bracketed(text: &str) -> bool {
    let inner = text.strip_prefix('<').and_then(|it| it.strip_suffix('>'));
    inner.is_some_and(|it| {
        it.contains(char::is_alphabetic)
            && (it.contains(' ') || !it.is_ascii())
            && !it.contains(['<', '>', '=', '/', '@', '\n'])
    })
}

/// Android's `IMG-20230513-WA0001.jpg (file attached)`. A name that a person gave says something, and is kept.
fn is_media_file(line: &str) -> bool {
    let name = line.split_once(" (").filter(|_| line.ends_with(')'));
    let stem = name.and_then(|(name, _)| name.split('.').next());
    let is_number = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit());
    matches!(
        Vec::from_iter(stem.unwrap_or_default().split('-'))[..],
        [_, day, number] if is_number(day) && number.strip_prefix("WA").is_some_and(is_number)
    )
}
