// The rpcs of the models, and the actions of a node.

/** @import { OperationTree } from "./schema.js" */
import { div, fill, html } from "./dom.js";
import { askForOperation } from "./operation-form.js";
import { operationsOf, qualified } from "./schema.js";
import { button, card, deferred, emptyState, heading } from "./widgets.js";

/** These belong to a protocol, have their own place on the page, or work only on the local socket. */
const HIDDEN = [
  /^ietf-(netconf|nmda-compare|subscribed-notifications|yang-push):/,
  /^quorate-(netconf|configured-subscriptions):/,
  /^quorate-cluster:(cluster-init|factory-reset|fall-back|get-support-archive|take-)/,
];

/** These modules come with the agent. Their operations follow those of the device. */
const OF_AGENT = /^(quorate-cluster|ietf-(ssh|tls)-common)$/;

/** @type {(tree: OperationTree, instance: string) => HTMLElement} */
function operationRow(tree, instance) {
  const { name, description } = tree.node;
  return div(
    "operation row",
    div("grow", html("strong", {}, name), div("muted small excerpt", description)),
    button("Run…", () => askForOperation(tree, instance), { "aria-label": `Run ${name}` }),
  );
}

/** @param {string} path */
export async function actionCards(path) {
  const rows = (await operationsOf(path)).map((tree) => operationRow(tree, path));
  return rows.length > 0 ? [card("Actions", rows)] : [];
}

/** @type {(all: OperationTree[], text: string) => HTMLElement[]} */
function cards(all, text) {
  const found = all.filter(({ node }) => `${qualified(node)} ${node.description}`.toLowerCase().includes(text.toLowerCase()));
  const modules = [...new Set(found.map(({ node }) => node.module))];
  modules.sort((a, b) => Number(OF_AGENT.test(a)) - Number(OF_AGENT.test(b)) || a.localeCompare(b));

  if (modules.length === 0) return [div("card", emptyState("operations", "No operations", "Actions are on the page of their node."))];
  return modules.map((module) =>
    card(
      module === "quorate-cluster" ? "Cluster and management" : module,
      found.filter(({ node }) => node.module === module).map((tree) => operationRow(tree, "")),
    ),
  );
}

export function operationsView() {
  const filter = html("input", { type: "search", placeholder: "Search the operations", "aria-label": "Search the operations" });
  async function load() {
    const all = (await operationsOf("")).filter(({ node }) => !HIDDEN.some((pattern) => pattern.test(qualified(node))));
    const list = div("stack", cards(all, filter.value));
    filter.addEventListener("input", () => fill(list, cards(all, filter.value.trim())));
    return list;
  }
  return div("page stack", heading("Operations", "The rpcs of the models. Actions are on the page of their node."), filter, deferred(load));
}
