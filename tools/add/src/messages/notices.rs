//! Tells what people wrote in WhatsApp from what the app wrote: notices, and placeholders for media.
//!
//! The wording depends on the phone's language. iOS marks what it wrote; on Android only known wordings count.

use super::stamp::is_invisible;

/// iOS begins what the app says with the mark of its language's direction.
pub(super) const NOTICE_MARKS: [char; 2] = ['\u{200e}', '\u{200f}'];
/// What Android writes in angle brackets for a picture or another file.
const OMITTED: &[&str] = &[
    "Media omitted",
    "Multimedia omitted",
    "Video note omitted",
    "View once voice message omitted",
    "Medien ausgeschlossen",
    "Medien weggelassen",
    "Multimedia omitido",
    "Archivo omitido",
    "Se omitió multimedia",
    "Médias omis",
    "Fichier omis",
    "Media omessi",
    "Media omesso",
    "Mídia oculta",
    "Mídia omitida",
    "Arquivo de mídia oculto",
    "Ficheiro não revelado",
    "Media weggelaten",
    "Media har utelämnats",
    "Uten vedlegg",
    "Mediefil udeladt",
    "Media jätettiin pois",
    "Pominięto multimedia",
    "Média vynechány",
    "Hiányzó média",
    "Medya dahil edilmedi",
    "Media tidak disertakan",
    "Без медиафайлов",
    "Файл пропущен",
    "Медіа пропущено",
    "تم استبعاد الوسائط",
    "המדיה לא נכללה",
    "मीडिया के बिना",
    "メディアなし",
    "미디어 파일 제외됨",
    "省略影音内容",
    "媒體已略去",
];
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
    /// The export's first mark is left-to-right. Then the other is a person's, whose keyboard adds it.
    pub is_left_to_right: bool,
}

/// The part of a message that a person wrote, such as a caption.
pub(super) fn written(text: &str, has_speaker: bool, form: Form) -> &str {
    let marks = &NOTICE_MARKS[..if form.is_left_to_right { 1 } else { 2 }];
    let mut text = text.trim();
    if let Some((before, after)) = text.rsplit_once(marks)
        && form.is_ios
        && (is_bracketed(after) || form.is_marked && !after.contains('\n') && !has_link(after))
    {
        text = before.trim_end();
    }
    let edited = EDITED.iter().find_map(|it| text.strip_suffix(it));
    let text = edited.unwrap_or(text);
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let is_notice = form.is_ios && first.starts_with(marks) && !has_link(first);
    let first = first.trim_matches(|it: char| is_invisible(it) || it.is_whitespace());
    let is_unmarked = !form.is_ios && UNMARKED.contains(&first.trim_end_matches('.'));
    match !has_speaker || is_notice || is_unmarked || is_placeholder(first) || is_media_file(first)
    {
        true => rest,
        false => text,
    }
}

/// Whether the message ends with the app's note of an edit. iOS ends a caption alike, but marks that line.
pub(super) fn is_edited(text: &str, form: Form) -> bool {
    let text = text.trim_end();
    let note = text
        .rsplit_once(NOTICE_MARKS)
        .filter(|_| form.is_ios && !form.is_marked);
    note.is_some_and(|it| is_bracketed(it.1)) || EDITED.iter().any(|it| text.ends_with(it))
}

/// A shared location is a notice with a link.
fn has_link(text: &str) -> bool {
    text.contains("://")
}

fn is_bracketed(text: &str) -> bool {
    text.starts_with('<') && text.ends_with('>') && !text.contains('\n')
}

/// `<Media omitted>`, or `<attached: 00000012-PHOTO.jpg>` of iOS in any language. People write `<call me now>` too.
fn is_placeholder(line: &str) -> bool {
    let inner = line.strip_prefix('<').and_then(|it| it.strip_suffix('>'));
    let is_numbered = |file: &str| {
        let number = file.split_once('-').map_or("", |it| it.0);
        number.len() == "00000012".len() && number.bytes().all(|it| it.is_ascii_digit())
    };
    inner.is_some_and(|inner| {
        let words = inner.trim_start_matches(NOTICE_MARKS);
        words.len() < inner.len()
            || OMITTED.iter().any(|it| it.eq_ignore_ascii_case(words))
            || words.split_once(": ").is_some_and(|it| is_numbered(it.1))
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
