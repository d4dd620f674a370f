// The export of the configuration to a file, the dialog for an import, and the support archive.

import { invoke, member, read } from "./api.js";
import { div, html } from "./dom.js";
import { cluster } from "./live.js";
import { ask, toast } from "./overlays.js";
import { product } from "./product.js";
import { stageLoad, staged } from "./staged.js";
import { labelled, notice } from "./widgets.js";

/** @type {(name: string, file: Blob) => void} */
function download(name, file) {
  const url = URL.createObjectURL(file);
  html("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}

export async function exportConfiguration() {
  const { value = {}, revision, partial } = await read("", { content: "config" });
  const name = member.value ?? cluster.value?.["member-name"];

  const marks = {
    // With this mark, other members refuse the node-local data in the file.
    ...(cluster.value?.["node-local"]?.local && { "quorate-cluster:member": name }),
    ...(partial && { "quorate-cluster:partial": true }),
  };
  const content = Object.keys(marks).length > 0 ? { "@": marks, ...value } : value;
  const file = new Blob([JSON.stringify(content, null, 2), "\n"], { type: "application/json" });

  download(`${name}-revision-${revision}${partial ? "-partial" : ""}.json`, file);
  if (partial) toast(notice("warning", "This export is partial: it has only what you may read."));
}

export function askForSupportArchive() {
  const withConfiguration = html("input", { type: "checkbox" });

  async function collect() {
    const input = withConfiguration.checked ? { "with-configuration": [null] } : {};
    const { archive, summary } = await invoke("quorate-cluster", "get-support-archive", input);
    const bytes = Uint8Array.fromBase64(archive);

    download(`${product.name.toLowerCase().replace(/\s+/g, "-")}-support.tar.gz`, new Blob([bytes], { type: "application/gzip" }));
    return div("message code", summary);
  }
  const fields = [
    "It has the status, alarms, history, metrics, recent log lines and settings of each member, and no secrets.",
    html("label", { class: "choice" }, withConfiguration, "With the configuration"),
  ];
  ask("Support archive", fields, "Download", collect);
}

export function askForImport() {
  const input = html("input", { type: "file", required: true });
  const mode = html(
    "select",
    {},
    html("option", { value: "override" }, "Replace the whole configuration"),
    html("option", { value: "merge" }, "Keep what the file lacks"),
  );
  const shared = html("input", { type: "checkbox" });

  async function preview() {
    const [chosen] = input.files ?? [];
    // This copy is what the preview has shown, even if the file changes later.
    const file = new Uint8Array(await chosen.arrayBuffer()).toBase64();
    await stageLoad({ title: `Import of ${chosen.name}`, query: { mode: mode.value, shared: shared.checked || undefined }, file });
  }
  const fields = [
    staged.value && notice("warning", `This discards the pending “${staged.value.title}”.`),
    labelled("File with JSON, XML or commands", input),
    labelled("Effect", mode),
    cluster.value?.["node-local"]?.local && html("label", { class: "choice" }, shared, "Take only the shared data"),
  ];
  ask("Import a configuration", fields, "Preview", preview);
}
