// Line icons on a grid of 24 by 24.

import { svg } from "./dom.js";

const OUTLINES = {
  cluster: "M9 3h6v6H9zM3 15h6v6H3zM15 15h6v6h-6zM12 9v3M6 15v-3h12v3",
  configuration: "M4 6h16M4 12h16M4 18h16M9 4v4M16 10v4M8 16v4",
  state: "M3 12h4l3-7 4 14 3-7h4",
  operations: "M7 4v16l13-8z",
  events: "M6 17V11a6 6 0 0 1 12 0v6l2 2H4zM10 22h4",
  changes: "M6 3h9l4 4v14H6zM10 10h5M12.5 7.5v5M10 17h5",
  history: "M3 12a9 9 0 1 0 3-6.7L3 8M3 3v5h5M12 8v4l3 2",
  container: "M3 5h6l2 3h10v11H3z",
  list: "M9 6h11M9 12h11M9 18h11M4 6h1M4 12h1M4 18h1",
  server: "M4 4h16v7H4zM4 13h16v7H4zM7 7.5h1M7 16.5h1",
  chevron: "m9 6 6 6-6 6",
  check: "m5 13 4 4L19 7",
  theme: "M20 14A8 8 0 1 1 10 4a7 7 0 0 0 10 10z",
};

/** @typedef {keyof typeof OUTLINES} IconName */

/** @param {IconName} name */
export const icon = (name) =>
  svg("svg", { class: "icon", viewBox: "0 0 24 24", width: 18, height: 18, "aria-hidden": "true" }, svg("path", { d: OUTLINES[name] }));
