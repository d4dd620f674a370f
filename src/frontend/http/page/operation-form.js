// The dialog for an rpc or action. Its form follows from the input in the model.

/** @import { OperationTree, SchemaNode } from "./schema.js" */
import { member, post } from "./api.js";
import { control, help } from "./control.js";
import { dataLines, dataText } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { ask } from "./overlays.js";
import { Progress } from "./progress.js";
import { qualified } from "./schema.js";
import { parseValue } from "./values.js";
import { button, notice } from "./widgets.js";

/** @typedef {{element: HTMLElement, value: () => unknown}} Part The value is undefined if nothing is entered. */

/** @type {(tree: OperationTree, path: string) => Part} */
function group({ node, children }, path) {
  const parts = children.map((child) => {
    const step = child.node.module === node.module ? child.node.name : qualified(child.node);
    return { step, ...part(child, `${path}/${step}`) };
  });
  function value() {
    const members = parts.map((it) => [it.step, it.value()]).filter(([, entered]) => entered !== undefined);
    return members.length > 0 ? Object.fromEntries(members) : undefined;
  }
  const elements = parts.map((it) => it.element);
  return { element: div("stack", elements), value };
}

/** @type {(node: SchemaNode, path: string) => Part} */
function field(node, path) {
  const { row, entered } = control(node, path, "");
  return { element: row, value: () => parseValue(node, entered()) };
}

/** @type {(node: SchemaNode, create: () => Part) => Part} */
function repeated(node, create) {
  /** @type {Part[]} */
  const entries = [];
  const add = button(`Add ${node.name}`, () => {
    const entry = create();
    entries.push(entry);
    add.before(entry.element);
  });
  function value() {
    const entered = entries.map((entry) => entry.value()).filter((it) => it !== undefined);
    return entered.length > 0 ? entered : undefined;
  }
  return { element: html("fieldset", { class: "stack" }, html("legend", {}, node.name), add), value };
}

/** @type {(tree: OperationTree, path: string) => Part} */
function part(tree, path) {
  const { node } = tree;
  if (node.kind === "list") return repeated(node, () => group(tree, path));
  if (node.kind === "leaf-list") return repeated(node, () => field(node, path));
  if (node.kind !== "container") return field(node, path);

  const { element, value } = group(tree, path);
  const box = html("input", { type: "checkbox" });
  const legend = html("legend", {}, node.presence ? html("label", { class: "choice" }, box, node.name) : node.name);
  return { element: html("fieldset", {}, legend, element), value: () => value() ?? (box.checked ? {} : undefined) };
}

/**
 * @param {OperationTree} tree
 * @param {string} instance The node of an action. It is empty for an rpc.
 */
export function askForOperation(tree, instance) {
  const { node } = tree;
  const path = `${instance}/${qualified(node)}`;
  const input = group(tree, path);

  // The operations of the agent concern the whole cluster, and members do not pass them on.
  const target = node.module.startsWith("quorate-cluster") ? null : member.value;
  const url = instance ? `/restconf/data${path}` : `/restconf/operations${path}`;
  const running = div("outcome stack");

  /** @param {AbortSignal} closed */
  async function run(closed) {
    fill(running);
    const given = input.value();
    const progress = new Progress();
    const stopped = new AbortController();
    const status = notice(
      "info",
      div("grow", `${node.name} is running…`),
      button("Stop", () => stopped.abort()),
    );
    fill(running, progress.element, status);
    status.scrollIntoView({ block: "nearest" });

    try {
      const options = { signal: AbortSignal.any([closed, stopped.signal]), onProgress: progress.add.bind(progress) };
      const output = await post(url, node.module, given, { member: target ?? undefined }, options);
      const lines = await dataLines(path, output, (value) => progress.repeats(value));
      return div("stack", notice("good", `${node.name} has succeeded.`), lines.length > 0 && dataText(lines));
    } catch (error) {
      if (!stopped.signal.aborted) throw error;
      return notice("warning", `${node.name} was stopped. It may have had an effect already.`);
    } finally {
      status.remove();
      if (progress.element.hidden) fill(running);
    }
  }

  const content = [div("muted small", help(node.description)), input.element, running];
  ask(target ? `${node.name} on ${target}` : node.name, content, "Run", run);
}
