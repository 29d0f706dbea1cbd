// Bytes, text and digests. Each decoder accepts only one spelling of a value.

/** Says why data is not accepted. `code` is a reason code, such as "EG601". */
export class Refusal extends Error {
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

export function need(condition, code, message) {
  if (!condition) throw new Refusal(code, message);
}

/** Returns what `read` returns, or null if it throws. */
export function orNull(read) {
  try {
    return read();
  } catch {
    return null;
  }
}

export const toBytes = (data) => (typeof data === "string" ? new TextEncoder().encode(data) : new Uint8Array(data));
export const toHex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
export const fromHex = (hex) => Uint8Array.from(hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
export const toBase64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

export function fromBase64(text) {
  const binary = orNull(() => atob(text));
  need(binary !== null && btoa(binary) === text, "EG608", "A value is not canonical base64.");
  return Uint8Array.from(binary, (letter) => letter.charCodeAt(0));
}

export function toText(bytes, encoding = "utf-8") {
  const text = orNull(() => new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes));
  need(text !== null, "EG608", `The data is not valid ${encoding.toUpperCase()}.`);
  return text;
}

export function joinBytes(...pieces) {
  const arrays = pieces.map(toBytes);
  const all = new Uint8Array(arrays.reduce((sum, array) => sum + array.length, 0));
  arrays.reduce((at, array) => (all.set(array, at), at + array.length), 0);
  return all;
}

export function limitSize(data, max) {
  const bytes = toBytes(data);
  need(bytes.length <= max, "EG610", `The data has more than ${max} bytes.`);
  return bytes;
}

/** Returns the SHA-256 of texts and bytes, in hex. */
export const digestOf = async (...data) => toHex(toBytes(await crypto.subtle.digest("SHA-256", joinBytes(...data))));
