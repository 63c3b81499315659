// The rules for JavaScript and TypeScript files that tests/lint/skipped.txt does not name.
"use strict";
const js = require("@eslint/js");
const globals = require("globals");
const typescript = require("typescript-eslint");

module.exports = [
  js.configs.recommended,
  {
    languageOptions: { sourceType: "commonjs", globals: globals.node },
    linterOptions: { noInlineConfig: true },
    rules: {
      eqeqeq: "error",
      "max-len": ["error", { code: 120 }],
      "no-trailing-spaces": "error",
      "no-var": "error",
      "prefer-const": "error",
      semi: "error",
    },
  },
  {
    files: ["c_src/ops/console/console_*.js"],
    languageOptions: { sourceType: "module", globals: { ...globals.browser, make: "readonly" } },
  },
  ...typescript.configs.recommended.map((config) => ({ ...config, files: ["**/*.ts", "**/*.mts"] })),
];
