// Canonical JSON (core/canonical.py), and files as editors save them (saved_text.py).

import { limitSize, need, orNull, toBytes, toText } from "./bytes.js";

export function encodeJson(value, depth = 16) {
  need(depth > 0, "EG608", "The JSON is nested too deeply.");
  if (typeof value === "number") need(Number.isSafeInteger(value), "EG608", "A number is no integer below 2^53.");
  if (typeof value === "string") need(!/\p{Cs}/u.test(value), "EG608", "A text is not valid Unicode.");
  if (value === null || typeof value !== "object") return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((item) => encodeJson(item, depth - 1))}]`;
  const keys = Object.keys(value).sort();
  need(keys.every((key) => /^[\0-\x7f]*$/.test(key)), "EG608", "A JSON key is not ASCII.");
  return `{${keys.map((key) => `${JSON.stringify(key)}:${encodeJson(value[key], depth - 1)}`)}}`;
}

/** Accepts only what `encodeJson` writes, so it also refuses repeated keys and rounded numbers. */
export function parseJson(data, maxBytes) {
  const text = toText(limitSize(data, maxBytes));
  const value = orNull(() => JSON.parse(text));
  need(encodeJson(value) === text, "EG608", "The data is not canonical JSON.");
  return value;
}

// What Python counts as white space.
export const SPACE = "\\p{White_Space}\\x1c-\\x1f";
export const strip = (text) => text.replace(new RegExp(`^[${SPACE}]+|(?<![${SPACE}])[${SPACE}]+$`, "gu"), "");

function fromUtf32(bytes, isLittle) {
  const view = new DataView(bytes.buffer);
  const read = (_, index) => String.fromCodePoint(view.getUint32(index * 4, isLittle));
  const letters = orNull(() => Array.from({ length: Math.ceil(bytes.length / 4) }, read));
  need(letters?.every((letter) => !/\p{Cs}/u.test(letter)), "EG608", "The data is not valid UTF-32.");
  return letters.join("");
}

/** Returns the text of a file in UTF-8, 16 or 32, without byte order mark and with LF as the line end. */
export function savedText(file) {
  const bytes = toBytes(file);
  const start = String.fromCharCode(...bytes.slice(0, 4));
  let text;
  if (start === "\xff\xfe\0\0" || start === "\0\0\xfe\xff") text = fromUtf32(bytes, bytes[0] > 0);
  else if (/^(\xff\xfe|[^\0]\0[^\0]\0)/.test(start)) text = toText(bytes, "utf-16le");
  else text = toText(bytes, /^(\xfe\xff|\0[^\0]\0[^\0])/.test(start) ? "utf-16be" : "utf-8");
  return text.replace(/^\ufeff+/, "").replace(/\r\n?/g, "\n");
}

/** Returns a JSON file in canonical form. A repeated key is refused, because it has two meanings. */
export function savedJson(file) {
  const text = strip(savedText(file));
  const value = orNull(() => JSON.parse(text));
  need(value !== null, "EG608", "The file is not a JSON object.");
  const compact = encodeJson(value);
  const colons = (json) => json.replace(/\\./g, "").replace(/"[^"]*"/g, "").split(":").length;
  need(colons(text) === colons(compact), "EG608", "A JSON key appears twice.");
  return compact;
}
