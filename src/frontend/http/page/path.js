// Paths of data, written as in the URLs of RESTCONF (RFC 8040, 3.5.3). The root is the empty text.

/** @type {(path: string) => string[]} */
export const stepsOf = (path) => path.split("/").filter(Boolean);

/** @type {(path: string) => string[]} */
export const prefixesOf = (path) => stepsOf(path).map((_, index, steps) => `/${steps.slice(0, index + 1).join("/")}`);

/** @type {(path: string) => string} */
export const parentOf = (path) => path.slice(0, path.lastIndexOf("/"));

/** @type {(path: string) => string} */
export const withoutKeys = (path) => path.replace(/=[^/]*/g, "");

/** @type {(path: string) => string} */
export const nameOf = (path) => withoutKeys(path).replace(/.*[/:]/, "");

/** @type {(path: string) => string[]} */
export const keysOf = (path) => /=([^/]*)$/.exec(path)?.[1].split(",").map(decodeURIComponent) ?? [];

/** @type {(entry: string) => string} */
export const listOf = (entry) => entry.replace(/=[^/]*$/, "");

/**
 * Encodes all but the unreserved characters (RFC 3986, 2.3), as the agent does. So each entry has one path.
 * @type {(key: unknown) => string}
 */
const encodedKey = (key) =>
  encodeURIComponent(String(key)).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);

/** @type {(list: string, keys: unknown[]) => string} */
export const entryOf = (list, keys) => `${list}=${keys.map(encodedKey).join(",")}`;

/** @type {(path: string, ancestor: string) => boolean} */
export const isWithin = (path, ancestor) => path === ancestor || path.startsWith(`${ancestor}/`);

/** True in the view of the operational datastore. */
export const isOperational = () => location.hash.startsWith("#state");

/** @type {(path: string, toState?: boolean) => string} */
export const linkTo = (path, toState = isOperational()) => `#${toState ? "state" : "configuration"}${path}`;

export const currentPath = () => location.hash.replace(/^[^/]*/, "").replace(/=[^/]*/g, (keys) => entryOf("", keysOf(keys)));

/**
 * Adds the keys of another path to a schema path, as far as both run through the same lists.
 * @param {string} schemaPath
 * @param {string} other
 */
export function withKeysOf(schemaPath, other) {
  const shared = prefixesOf(other).findLast((prefix) => schemaPath.startsWith(`${withoutKeys(prefix)}/`)) ?? "";
  return shared + schemaPath.slice(withoutKeys(shared).length);
}
