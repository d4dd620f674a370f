// Certificates and keys in PEM (RFC 7468).

export const MASK = "••••••••";

const BEGIN = "-----BEGIN ";

/** The text may have lost the beginning or the end of the key. */
const PRIVATE_KEY = /-----BEGIN [A-Z\d ]*PRIVATE KEY[^]*?(-----END [A-Z\d ]*-----|$)|^[\w\s+/=-]*-----END [A-Z\d ]*PRIVATE KEY-----/g;

/** @type {(text: string) => string} */
export const withoutPrivateKeys = (text) => text.replace(PRIVATE_KEY, MASK);

/**
 * Also finds a whole file in base64, as a leaf of the type `binary` can have it.
 * @param {string} text
 */
export function hasPrivateKey(text) {
  const isFile = text.startsWith(btoa(BEGIN.slice(0, 9))) && text.length % 4 === 0 && /^[A-Za-z\d+/]+={0,2}$/.test(text);
  return (isFile ? atob(text) : text).search(PRIVATE_KEY) >= 0;
}

/** @type {(text: string) => string} */
export const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

/**
 * Returns the value of the type `binary` for base64 or PEM. A single block becomes its body.
 * That would lose a part of a chain or of an encrypted key, so these become the whole file.
 * @param {string} text
 */
export function binaryValue(text) {
  const blocks = text.split(BEGIN).length - 1;
  if (blocks === 0) return text.replace(/\s/g, "");
  if (blocks !== text.match(/-----END [^-]+-----/g)?.length) throw new Error("This PEM is incomplete: a line with END is missing.");

  const [, body] = /-----BEGIN (?!ENCRYPTED)[^-]+-----([A-Za-z\d+/=\s]+)-----END /.exec(text) ?? [];
  return blocks === 1 && body ? body.replace(/\s/g, "") : base64(text);
}
