// Converts between the text in a form and values in JSON (RFC 7951, 6).

/** @import { MemberType, SchemaNode } from "./schema.js" */

/** The text for a leaf of the type `empty`. */
export const PRESENT = "present";

/** @param {unknown} value */
export function valueText(value) {
  if (value === undefined) return "";
  if (value === "") return '""';
  if (Array.isArray(value) && value[0] === null) return PRESENT;
  return typeof value === "object" ? JSON.stringify(value, null, 2) : String(value);
}

/** @type {(member: MemberType, text: string) => unknown} */
function parseAs({ encoding, values, ranges = [] }, text) {
  if (values && !values.includes(text)) return undefined;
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
      return text === '""' ? "" : text;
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
  const value = type.members.map((member) => parseAs(member, text)).find((it) => it !== undefined);
  if (value === undefined) throw new Error(`“${text}” is not a valid ${name}. Allowed: ${type.text}`);
  return value;
}
