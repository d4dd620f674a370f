// Requests to the agent (RFC 8040).

import { Cell } from "./cell.js";
import { withoutPrivateKeys } from "./pem.js";

/** @typedef {{"error-tag"?: string, "error-app-tag"?: string, "error-path"?: string, "error-message"?: string}} Problem */
/** @typedef {Record<string, string | number | true | undefined>} Query */

/** The name of the user, or null after the session has ended. */
export const user = new Cell(/** @type {string | null} */ (null));

/**
 * The member whose node-local data this tab reads and edits, or null if all data are shared and the user has chosen none.
 * Requests name it, because a load balancer or a virtual address can pass them to any member.
 */
export const member = new Cell(/** @type {string | null} */ (null));

/** Counts the beginnings and ends of changes of the cookie. It is odd during one. */
let cookieChanges = 0;

/**
 * Runs an action that replaces the cookie. Other requests may still have the old one, and their refusal must not end the session.
 * @param {() => Promise<unknown>} action
 */
export async function replacingCookie(action) {
  cookieChanges += 1;
  return action().finally(() => (cookieChanges += 1));
}

export class ApiError extends Error {
  /**
   * @param {number} status 0 if no reply has arrived.
   * @param {Problem[]} problems
   */
  constructor(status, problems) {
    const messages = problems.map((problem) => problem["error-message"] ?? problem["error-tag"]);
    super(
      withoutPrivateKeys(messages.join("\n")) || (status ? `The device answered with status ${status}.` : "The device does not answer."),
    );
    this.status = status;
    this.problems = problems;
  }

  /** True if the request may have taken effect. The error can come from a load balancer. */
  get isOutcomeUnknown() {
    return this.problems.length === 0 || this.hasTag("quorate:outcome-unknown");
  }

  /** True if the same request would fail again, also after a new login or on another member. */
  get isRefusal() {
    return [400, 403, 413].includes(this.status);
  }

  /** @param {string} tag An error-tag or an error-app-tag. */
  hasTag(tag) {
    return this.problems.some((problem) => problem["error-tag"] === tag || problem["error-app-tag"] === tag);
  }
}

/** @type {(body: any) => Problem[]} */
function problemsOf(body) {
  const status = body["ietf-yang-patch:yang-patch-status"];
  if (!status) return body["ietf-restconf:errors"]?.error ?? [];
  return [status, ...(status["edit-status"]?.edit ?? [])].flatMap((part) => part.errors?.error ?? []);
}

/** @param {Query} query */
function queryText(query) {
  const parts = Object.entries(query).flatMap(([name, value]) => {
    if (value === undefined || value === "") return [];
    return value === true ? name : `${name}=${encodeURIComponent(value)}`;
  });
  return parts.length > 0 ? `?${parts.join("&")}` : "";
}

/** @typedef {RequestInit & {onProgress?: (text: string) => void}} Options */

/**
 * Passes on the text of a running operation, and returns the reply in the last line.
 * @type {(response: Response, onProgress: Options["onProgress"]) => Promise<{status: number, body: string}>}
 */
async function followProgress(response, onProgress) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let unfinished = "";
  for (;;) {
    const { value } = (await reader?.read()) ?? {};
    if (value === undefined) return JSON.parse(unfinished);

    const lines = value.split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    for (const line of lines) {
      const message = JSON.parse(line);
      if ("status" in message) return message;
      onProgress?.(message.progress);
    }
  }
}

/** @type {(response: Response, options: Options) => Promise<{status: number, body: any}>} */
async function replyOf(response, { onProgress }) {
  const type = response.headers.get("Content-Type") ?? "";
  const { status, body } = type.startsWith("application/x-ndjson")
    ? await followProgress(response, onProgress)
    : { status: response.status, body: await response.text() };
  return { status, body: body && type.includes("json") ? JSON.parse(body) : {} };
}

/**
 * @param {string} path
 * @param {Query} query
 * @param {Options} options
 * @returns {Promise<{body: any, headers: Headers}>}
 */
export async function request(path, query = {}, options = {}) {
  const changesBefore = cookieChanges;
  const unanswered = () => Promise.reject(new ApiError(0, []));
  const response = await fetch(path + queryText(query), { cache: "no-store", signal: AbortSignal.timeout(120_000), ...options }).catch(
    unanswered,
  );
  const { status, body } = await replyOf(response, options).catch(unanswered);
  if (status === 401 && changesBefore === cookieChanges && cookieChanges % 2 === 0) user.set(null);
  if (status >= 300) throw new ApiError(status, problemsOf(body));
  return { body, headers: response.headers };
}

/**
 * The value is undefined if it does not exist.
 * @typedef {{value?: any, revision?: string, count?: number, incomplete?: boolean, partial?: boolean}} Found
 */

/** @type {(url: string, query: Query, options?: RequestInit) => Promise<Found>} */
async function find(url, query, options) {
  try {
    const { body, headers } = await request(url, query, options);
    return {
      value: query.search ? body : Object.values(body)[0],
      revision: headers.get("Quorate-Revision") ?? undefined,
      count: Number(headers.get("Quorate-Count")),
      incomplete: headers.has("Quorate-Incomplete"),
      partial: headers.has("Quorate-Partial"),
    };
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return {};
    throw error;
  }
}

/**
 * Reads running with the state.
 * @type {(path: string, query?: Query, options?: RequestInit) => Promise<Found>}
 */
export async function read(path, query = {}, options = {}) {
  const owner = path.startsWith("/quorate-cluster:") ? null : member.value;
  try {
    return await find(`/restconf/data${path}`, { member: owner ?? undefined, ...query }, options);
  } catch (error) {
    // The others have the configuration of a member that is away, but not its state.
    const isAway = error instanceof ApiError && error.hasTag("quorate:member-unreachable");
    if (isAway && owner && !query.content) return read(path, { ...query, content: "config" }, options);
    throw error;
  }
}

/** @type {(path: string, query?: Query) => Promise<Found>} */
export const readOperational = (path, query) =>
  find(`/restconf/ds/ietf-datastores:operational${path}`, { member: member.value ?? undefined, ...query });

/**
 * Calls an rpc or action, and returns its output.
 * @type {(url: string, module: string, input: unknown, query: Query, options?: Options) => Promise<any>}
 */
export async function post(url, module, input, query, options = {}) {
  const headers = { "Content-Type": "application/yang-data+json", ...(options.onProgress && { "Quorate-Progress": "true" }) };
  const { body } = await request(url, query, {
    ...options,
    method: "POST",
    headers,
    body: input ? JSON.stringify({ [`${module}:input`]: input }) : "",
  });
  return body[`${module}:output`] ?? {};
}

/** @type {(module: string, name: string, input: object) => Promise<any>} */
export const invoke = (module, name, input) => post(`/restconf/operations/${module}:${name}`, module, input, {});

/** @typedef {Pick<import("./draft.js").Edit, "operation" | "target" | "value" | "where" | "point">} PatchEdit */

/** @type {(edit: PatchEdit) => PatchEdit} */
export const asPatchEdit = ({ operation, target, value, where, point }) => ({ operation, target, value, where, point });

/**
 * Returns a request with edits as one YANG Patch (RFC 8072).
 * @param {PatchEdit[]} edits
 */
function patchOptions(edits) {
  const edit = edits.map((one, index) => ({ "edit-id": String(index), ...asPatchEdit(one) }));
  const body = JSON.stringify({ "ietf-yang-patch:yang-patch": { "patch-id": "draft", edit } });
  return { method: "POST", headers: { "Content-Type": "application/yang-data+json" }, body };
}

/** @type {(url: string, edits: PatchEdit[], query?: Query) => ReturnType<typeof request>} */
export const sendEdits = (url, edits, query = {}) => request(url, { ...query, member: member.value ?? undefined }, patchOptions(edits));

/**
 * Reads the configuration as a commit of these edits would leave it.
 * @type {(edits: PatchEdit[], path: string, query?: Query) => Promise<Found>}
 */
export function readAfter(edits, path, query = {}) {
  if (edits.length === 0) return read(path, { ...query, content: "config" });
  return find(`/restconf/draft${path}`, { ...query, member: member.value ?? undefined }, patchOptions(edits));
}
