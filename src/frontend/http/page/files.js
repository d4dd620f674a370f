// The export of the configuration to a file, and the dialog for an import.

import { member, read } from "./api.js";
import { html } from "./dom.js";
import { cluster } from "./live.js";
import { ask } from "./overlays.js";
import { stageLoad } from "./staged.js";
import { labelled } from "./widgets.js";

export async function exportConfiguration() {
  const { value = {}, revision } = await read("", { content: "config" });
  const name = member.value ?? cluster.value?.["member-name"];

  // With this mark, other members refuse the node-local data in the file.
  const mark = cluster.value?.["node-local"]?.local && { "@": { "quorate-cluster:member": name } };
  const file = new Blob([JSON.stringify({ ...mark, ...value }, null, 2), "\n"], { type: "application/json" });

  const url = URL.createObjectURL(file);
  html("a", { href: url, download: `${name}-revision-${revision}.json` }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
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
    const file = new Blob([await chosen.arrayBuffer()]);
    await stageLoad({ title: `Import of ${chosen.name}`, query: { mode: mode.value, shared: shared.checked || undefined }, file });
  }
  const fields = [
    labelled("File with JSON, XML or commands", input),
    labelled("Effect", mode),
    cluster.value?.["node-local"]?.local && html("label", { class: "choice" }, shared, "Take only the shared data"),
  ];
  ask("Import a configuration", fields, "Preview", preview);
}
