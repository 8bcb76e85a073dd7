// From the bytes of a file to its text, by the rules of `engram add` (tools/code/src/encoding.rs).

const NOT_TEXT = "it is not a text file";
const OTHER_ENCODING = "its encoding is not UTF-8, UTF-16 or Windows-1252; save it as UTF-8";
/** Bytes that are not UTF-8 which any text may have. Beyond that they must be under a third of it. */
const FOREIGN_BYTES_FREE = 8;
/** A character of several bytes in UTF-8, or else one byte beyond ASCII, in a text with one character per byte. */
const BEYOND_ASCII = new RegExp([
  "[\xc2-\xdf]T", "\xe0[\xa0-\xbf]T", "[\xe1-\xec\xee\xef]TT", "\xed[\x80-\x9f]T",
  "\xf0[\x90-\xbf]TT", "[\xf1-\xf3]TTT", "\xf4[\x80-\x8f]TT", "[\x80-\xff]",
].join("|").replaceAll("T", "[\x80-\xbf]"), "g");

/**
 * Decodes UTF-8 or UTF-16, with or without a byte order mark, or Windows-1252. Throws the reason why it cannot.
 * @param {Uint8Array} bytes
 */
export function decode(bytes) {
  /** @param {number[]} mark */
  const begins = (...mark) => mark.every((byte, n) => bytes[n] === byte);
  if (begins(0xff, 0xfe, 0, 0) || begins(0, 0, 0xfe, 0xff)) throw new Error(OTHER_ENCODING);
  const hasMark = begins(0xef, 0xbb, 0xbf);
  const encoding = hasMark ? "utf-8" : begins(0xff, 0xfe) ? "utf-16le" : begins(0xfe, 0xff) ? "utf-16be" : unmarked(bytes);
  let decoded;
  try {
    decoded = { text: new TextDecoder(encoding, { fatal: true }).decode(bytes), foreign: 0 };
  } catch {
    if (encoding !== "utf-8") throw new Error(NOT_TEXT);
    decoded = mixed(bytes.subarray(hasMark ? 3 : 0));
  }
  // DOS editors end a file with Ctrl-Z.
  let { text } = decoded;
  while (text.endsWith("\x1a")) text = text.slice(0, -1);
  const unusual = text.length - text.replace(/[\0-\x08\x0e-\x1a\x1c-\x1f]/g, "").length;
  if (unusual > 1 + Math.floor(new Blob([text]).size / 50)) throw new Error(NOT_TEXT);
  if (decoded.foreign > Math.max(FOREIGN_BYTES_FREE, bytes.length / 3)) throw new Error(OTHER_ENCODING);
  return text.replace(/\r\n?/g, "\n").replaceAll("\0", "");
}

/**
 * In UTF-16, spaces, line ends and Latin letters put zeros on one side of their two bytes.
 * @param {Uint8Array} bytes
 */
function unmarked(bytes) {
  if (!bytes.includes(0)) return "utf-8";
  let [odd, even, blanks] = [0, 0, 0];
  bytes.forEach((byte, n) => {
    if (byte === 0) n % 2 === 1 ? odd++ : even++;
    else if (byte === 0x20 || byte === 0x0a) blanks++;
  });
  if (odd + even <= Math.max(blanks / 2, bytes.length / 200, 1)) return "utf-8";
  return odd > 2 * even ? "utf-16le" : even > 2 * odd ? "utf-16be" : "utf-8";
}

/**
 * Reads UTF-8 as it is and any other byte as Windows-1252, so that one pasted character does not change the rest.
 * @param {Uint8Array} bytes
 */
function mixed(bytes) {
  const [utf8, windows] = [new TextDecoder("utf-8", { ignoreBOM: true }), new TextDecoder("windows-1252")];
  let foreign = 0;
  const text = new TextDecoder("utf-16le").decode(Uint16Array.from(bytes)).replace(BEYOND_ASCII, (found, place) => {
    if (found.length === 1) foreign++;
    return (found.length === 1 ? windows : utf8).decode(bytes.subarray(place, place + found.length));
  });
  return { text, foreign };
}
