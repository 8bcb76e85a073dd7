// From the bytes of a file to its text, by the rules of `engram add` (crates/base/encoding/src/text.rs).

/** The encodings that the user can choose for files without a byte order mark. */
export const ENCODINGS = [
  "utf-8", "utf-16le", "utf-16be", "windows-1250", "windows-1251", "windows-1252", "windows-1253", "windows-1254",
  "windows-1255", "windows-1256", "windows-1257", "windows-1258", "windows-874", "iso-8859-2", "iso-8859-15", "koi8-r",
  "macintosh", "shift_jis", "euc-jp", "gbk", "big5", "euc-kr",
];
/** @type {[string, number[]][]} */
const MARKS = [["utf-8", [0xef, 0xbb, 0xbf]], ["utf-16le", [0xff, 0xfe]], ["utf-16be", [0xfe, 0xff]]];

/**
 * Decodes by the byte order mark, or else as `chosen`. Throws the reason why it cannot.
 * @param {Uint8Array} bytes
 * @param {string} chosen
 */
export function decode(bytes, chosen) {
  const encoding = MARKS.find(([, mark]) => mark.every((byte, n) => bytes[n] === byte))?.[0] ?? chosen;
  let text = new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, "\n");
  // DOS editors end a file with Ctrl-Z.
  while (text.endsWith("\x1a")) text = text.slice(0, -1);
  const unusual = text.length - text.replace(/[\0-\x08\x0e-\x1a\x1c-\x1f]/g, "").length;
  if (/^[^\n]*\n?\0/.test(text) || unusual > 1 + Math.floor(new Blob([text]).size / 50)) {
    throw new Error("it is not a text file, unless it is UTF-16 without a byte order mark; choose that under Encoding");
  }
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const line = text.slice(0, text.indexOf("\ufffd")).split("\n").length;
    throw new Error(`line ${line} is not valid ${encoding}; save the file as UTF-8, or choose its encoding under Encoding`);
  }
  return text.replaceAll("\0", "");
}
