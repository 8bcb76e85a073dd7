//! Signatures and doc comments as plain text.

use super::kinds::Kind;
use super::syntax::Node;

const MAX_SIGNATURE_BYTES: usize = 2048;
const MAX_DOC_BYTES: usize = 8192;

pub(super) fn cut(text: &str, max_bytes: usize) -> &str {
    &text[..text.floor_char_boundary(max_bytes)]
}

/// Normalises whitespace, so that breaking a list into lines does not change a signature.
pub(super) fn signature(text: &str) -> String {
    let text = cut(text, MAX_SIGNATURE_BYTES);
    let mut result = String::with_capacity(text.len());
    for word in text.split_ascii_whitespace() {
        if word.starts_with([')', ']']) || (word.starts_with('>') && result.ends_with(',')) {
            result.truncate(result.trim_end_matches(',').len());
        } else if !result.is_empty() && !result.ends_with(['(', '[', '<']) {
            result.push(' ');
        }
        result.push_str(word);
    }
    result.truncate(result.trim_end_matches([' ', ':', ';', '=', ',']).len());
    result
}

/// Joins trimmed lines.
pub(super) fn doc<'t>(lines: impl Iterator<Item = &'t str>) -> String {
    let mut result = String::new();
    for line in lines {
        if !result.is_empty() {
            result.push('\n');
        }
        result.push_str(cut(line.trim(), MAX_DOC_BYTES.saturating_sub(result.len())));
        if result.len() >= MAX_DOC_BYTES {
            break;
        }
    }
    result.truncate(result.trim_end().len());
    result
}

/// The text of comments without their markers.
pub(super) fn comments<'t>(nodes: impl Iterator<Item = Node<'t>>) -> String {
    doc(nodes.flat_map(|node| {
        let is_block = node.text().starts_with("/*");
        let text = node.text().trim_start_matches('/');
        let text = if is_block {
            text.trim_end_matches("*/")
        } else {
            text
        };
        text.trim_end().split('\n').map(move |line| {
            let line = if is_block {
                line.trim_start().trim_start_matches('*')
            } else {
                line
            };
            line.strip_prefix('!').unwrap_or(line)
        })
    }))
}

/// The comments directly above a definition.
pub(super) fn comments_above(node: Node) -> String {
    let mut found = Vec::new();
    let mut below = node;
    for above in node.preceding() {
        let text = above.text();
        let is_doc = match above.kind() {
            Kind::AttributeItem | Kind::Decorator => false,
            Kind::LineComment | Kind::BlockComment => {
                text.starts_with("///") || text.starts_with("/**")
            }
            Kind::Comment if is_attached(above, below) => true,
            _ => break,
        };
        if is_doc {
            found.push(above);
        }
        below = above;
    }
    comments(found.into_iter().rev())
}

/// No blank line follows the comment, and it does not trail the code before it.
fn is_attached(comment: Node, below: Node) -> bool {
    let breaks = |from: Node, to: Node| from.source(from.end()..to.start()).matches('\n').count();
    breaks(comment, below) <= 1
        && comment
            .preceding()
            .next()
            .is_none_or(|before| breaks(before, comment) > 0)
}
