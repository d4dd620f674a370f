// The models, as src/protocols/restconf/describe.rs describes them.

import { ApiError, request } from "./api.js";
import { parentOf, stepsOf, withoutKeys } from "./path.js";

/**
 * @typedef {{
 *   encoding: "string" | "number" | "boolean" | "empty", values?: string[], bits?: string[],
 *   ranges?: [number, number][], binary?: boolean
 * }} MemberType
 * @typedef {{name: string | null, text: string, leafref: string | null, secret: boolean, members: MemberType[]}} Type
 * @typedef {{node: SchemaNode | null, children: SchemaNode[]}} Description
 * @typedef {{node: SchemaNode, children: OperationTree[]}} OperationTree An rpc or action, or a node of its input.
 */

/**
 * @typedef {object} SchemaNode
 * @property {string} name
 * @property {string} module
 * @property {string} step The name below the parent, with the module if that differs. Only children have it.
 * @property {"container" | "list" | "leaf" | "leaf-list" | "anydata" | "anyxml"} kind
 * @property {string} description
 * @property {boolean} config
 * @property {boolean} mandatory
 * @property {boolean} presence
 * @property {boolean} orderedByUser
 * @property {string[]} keys
 * @property {string[]} defaults
 * @property {string | null} units
 * @property {boolean} obsolete
 * @property {boolean} hasWhen
 * @property {boolean} hasActions
 * @property {{choice: string, case: string}[]} cases
 * @property {Type | null} type
 */

/** @type {Map<string, Promise<Description>>} */
const known = new Map();

/** @type {(node: SchemaNode) => string} */
export const qualified = (node) => `${node.module}:${node.name}`;

/** @type {(node: SchemaNode) => boolean} */
export const hasEntries = (node) => node.kind === "list" || node.kind === "leaf-list";

/** @type {(node: SchemaNode) => boolean} */
export const isField = (node) => node.kind !== "container" && !hasEntries(node);

/**
 * OpenConfig puts the leafs of a node into the containers `config` and `state`. The page shows them with that node.
 * @param {SchemaNode} node
 */
export const isWrapper = (node) => node.kind === "container" && !node.presence && ["config", "state"].includes(node.step);

/** @type {(path: string) => Promise<Description>} */
async function load(path) {
  try {
    /** @type {Description} */
    const description = (await request(`/restconf/describe${path}`)).body;
    for (const child of description.children) child.step = child.module === description.node?.module ? child.name : qualified(child);
    return description;
  } catch (error) {
    known.delete(path);
    throw error;
  }
}

/**
 * The children of an rpc or action are its output.
 * @type {(path: string) => Promise<Description>}
 */
export function describe(path) {
  const schemaPath = withoutKeys(path);
  const description = known.get(schemaPath) ?? load(schemaPath);
  known.set(schemaPath, description);
  return description;
}

/**
 * Returns no nodes for a path that the models lack, such as one of earlier models.
 * @type {(path: string) => Promise<SchemaNode[]>}
 */
export const childrenOf = (path) =>
  describe(path).then(
    ({ children }) => children,
    (error) => (error instanceof ApiError && error.status === 404 ? [] : Promise.reject(error)),
  );

/**
 * Finds the node for the name of a member in JSON.
 * @type {(nodes: SchemaNode[], member: string) => SchemaNode | undefined}
 */
export const nodeNamed = (nodes, member) =>
  nodes.find((node) => node.step === member || qualified(node) === member) ?? nodes.find((node) => node.name === member);

/** @type {(path: string) => Promise<SchemaNode | undefined>} */
export const nodeAt = async (path) => nodeNamed(await childrenOf(parentOf(path)), stepsOf(withoutKeys(path)).at(-1) ?? "");

/** @type {(text: string) => Promise<string[]>} */
export const search = async (text) => (await request("/restconf/describe", { search: text })).body;

/**
 * Returns the actions of a node, or for the root the rpcs.
 * @type {(path: string) => Promise<OperationTree[]>}
 */
export const operationsOf = async (path) => (await request(`/restconf/describe${withoutKeys(path)}`, { operations: true })).body;
