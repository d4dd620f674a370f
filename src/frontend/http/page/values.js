// Converts between the text in a form and values in JSON (RFC 7951, 6).

/** @import { MemberType, SchemaNode } from "./schema.js" */
import { MASK, binaryValue, hasPrivateKey } from "./pem.js";

/** The text for a leaf of the type `empty`. */
export const PRESENT = "present";

const BIT_RATE = /^(k|m|g|kilo|mega|giga)?(?:bps|bits?(?:\/|[ -]per[ -])s(?:ec(?:ond)?)?)$/i;
const PREFIXES = ["", "k", "M", "G", "T"];

/**
 * Returns the text in a form. It can be a secret.
 * @param {unknown} value
 */
export function inputText(value) {
  if (value === undefined) return "";
  if (value === "") return '""';
  if (Array.isArray(value) && value[0] === null) return PRESENT;
  return typeof value === "object" ? JSON.stringify(value, null, 2) : String(value);
}

/**
 * Returns the text for a place that has no button to show a private key.
 * @param {unknown} value
 */
export function valueText(value) {
  const text = inputText(value);
  return hasPrivateKey(text) ? MASK : text;
}

/**
 * Returns a rate such as `1 Gbit/s`, or undefined if the value is no rate of bits.
 * @type {(text: string, units: string) => string | undefined}
 */
function bitRate(text, units) {
  const match = BIT_RATE.exec(units);
  if (!match || !/^\d+(\.\d+)?$/.test(text)) return undefined;

  let rate = Number(text);
  let prefix = PREFIXES.findIndex((it) => it.toLowerCase() === (match[1]?.[0].toLowerCase() ?? ""));
  for (; rate >= 1000 && prefix < PREFIXES.length - 1; prefix += 1) rate /= 1000;
  return `${Number(rate.toFixed(3))} ${PREFIXES[prefix]}bit/s`;
}

/**
 * Returns a value for reading: an identity without its module, and with the units of its node.
 * @type {(node: SchemaNode | undefined, value: unknown) => string}
 */
export function withUnits(node, value) {
  const text = valueText(value);
  const isIdentity = node?.type?.text.includes("identity") && node.type.members.length === 1;
  if (isIdentity) return text.replace(/^[\w.-]+:/, "");
  return text && node?.units ? (bitRate(text, node.units) ?? `${text} ${node.units}`) : text;
}

/** @type {(member: MemberType, text: string) => unknown} */
function parseAs({ encoding, values, ranges = [], binary }, text) {
  if (values && !values.includes(text)) {
    // The module of an identity can be left out.
    const identities = values.filter((value) => value.endsWith(`:${text}`));
    return identities.length === 1 ? identities[0] : undefined;
  }
  switch (encoding) {
    case "boolean":
      return text === "true";
    case "empty":
      return text === PRESENT ? [null] : undefined;
    case "number":
      return /^\s*[+-]?\d+\s*$/.test(text) && ranges.some(([from, to]) => from <= Number(text) && Number(text) <= to)
        ? Number(text)
        : undefined;
    case "string":
      if (text === '""') return "";
      return binary ? binaryValue(text) : text;
  }
}

/**
 * Returns the value of a text, or undefined for no text. It checks only as much as the encoding needs: the agent checks the rest.
 * @param {SchemaNode} node
 * @param {string} text
 * @returns {unknown}
 */
export function parseValue({ name, type }, text) {
  if (text === "") return undefined;
  if (!type) return JSON.parse(text);
  // With this prefix, the agent hashes a password (RFC 7317, 3.5).
  if (type.name?.endsWith("crypt-hash") && !/^\$\d\$/.test(text)) return `$0$${text}`;
  const value = type.members.map((member) => parseAs(member, text)).find((it) => it !== undefined);
  if (value === undefined) throw new Error(`“${type.secret ? MASK : valueText(text)}” is not a valid ${name}. Allowed: ${type.text}`);
  return value;
}
