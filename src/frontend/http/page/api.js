// Requests to the agent (RFC 8040).

import { Cell } from "./cell.js";

/** @typedef {{"error-tag"?: string, "error-app-tag"?: string, "error-path"?: string, "error-message"?: string}} Problem */
/** @typedef {Record<string, string | number | true | undefined>} Query */

/** The name of the user, or null after the session has ended. */
export const user = new Cell(/** @type {string | null} */ (null));

/**
 * The member whose node-local data this tab reads and edits, or null if all data are shared.
 * Requests name it, because a load balancer or a virtual address can pass them to any member.
 */
export const member = new Cell(/** @type {string | null} */ (null));

export class ApiError extends Error {
  /**
   * @param {number} status 0 if no reply has arrived.
   * @param {Problem[]} problems
   */
  constructor(status, problems) {
    const messages = problems.map((problem) => problem["error-message"] ?? problem["error-tag"]);
    super(messages.join("\n") || (status ? `The device answered with status ${status}.` : "The device does not answer."));
    this.status = status;
    this.problems = problems;
  }

  /** True if the request may have taken effect. The error can come from a load balancer. */
  get isOutcomeUnknown() {
    return this.problems.length === 0 || this.hasTag("quorate:outcome-unknown");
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

/**
 * @param {string} path
 * @param {Query} query
 * @param {RequestInit} options
 * @returns {Promise<{body: any, headers: Headers}>}
 */
export async function request(path, query = {}, options = {}) {
  const unanswered = () => Promise.reject(new ApiError(0, []));
  const response = await fetch(path + queryText(query), { cache: "no-store", signal: AbortSignal.timeout(120_000), ...options }).catch(
    unanswered,
  );
  const text = await response.text().catch(unanswered);
  const body = text && response.headers.get("Content-Type")?.includes("json") ? JSON.parse(text) : {};
  if (response.status === 401) user.set(null);
  if (!response.ok) throw new ApiError(response.status, problemsOf(body));
  return { body, headers: response.headers };
}

/**
 * Reads a data resource. Its value is undefined if it does not exist.
 * @param {string} path
 * @param {Query} query
 * @param {RequestInit} options
 * @returns {Promise<{value?: any, revision?: string, count?: number}>}
 */
export async function read(path, query = {}, options = {}) {
  const owner = path.startsWith("/quorate-cluster:") ? null : member.value;
  try {
    const { body, headers } = await request(`/restconf/data${path}`, { member: owner ?? undefined, ...query }, options);
    return {
      value: Object.values(body)[0],
      revision: headers.get("Quorate-Revision") ?? undefined,
      count: Number(headers.get("Quorate-Count")),
    };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 404) return {};
    // The others have the configuration of a member that is away, but not its state.
    if (owner && !query.content && error.hasTag("quorate:member-unreachable")) return read(path, { ...query, content: "config" }, options);
    throw error;
  }
}

/**
 * Calls an rpc, and returns its output.
 * @param {string} module
 * @param {string} name
 * @param {object} input
 * @param {Query} query
 */
export async function invoke(module, name, input, query = {}) {
  const options = {
    method: "POST",
    headers: { "Content-Type": "application/yang-data+json" },
    body: JSON.stringify({ [`${module}:input`]: input }),
  };
  const { body } = await request(`/restconf/operations/${module}:${name}`, query, options);
  return body[`${module}:output`] ?? {};
}

/**
 * Sends edits as one YANG Patch (RFC 8072).
 * @param {import("./draft.js").Edit[]} edits
 * @param {Query} query
 */
export function patch(edits, query) {
  const edit = edits.map(({ operation, target, value, where, point }, index) => ({
    "edit-id": String(index),
    operation,
    target,
    value,
    where,
    point,
  }));
  const body = JSON.stringify({ "ietf-yang-patch:yang-patch": { "patch-id": "Edited on the web page", edit } });
  const options = { method: "PATCH", headers: { "Content-Type": "application/yang-patch+json" }, body };
  return request("/restconf/data", { ...query, member: member.value ?? undefined }, options);
}
