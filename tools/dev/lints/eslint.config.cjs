// The rules for the web page and its test. Unlike `import`, `require` finds packages through NODE_PATH.

const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment", "srcdoc", "write"];

module.exports = [
  require("@eslint/js").configs.recommended,
  {
    rules: {
      // tsc knows the names that a browser defines.
      "no-undef": "off",
      eqeqeq: "error",
      "max-len": ["error", 160],
      "max-lines-per-function": ["error", 70],
      "max-params": ["error", 5],
      "no-eval": "error",
      "no-var": "error",
      "prefer-const": "error",
      "no-restricted-properties": ["error", ...MARKUP.map((property) => ({ property, message: "Data must stay text: use dom.js." }))],
    },
  },
];
