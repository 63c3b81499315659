// Does to an application named shop what `mix beamgate.gen.api Blog` asks of its user.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");

// Replaces the first match in a file of the project. There must be one.
function edit(project, name, pattern, replacement) {
  const file = path.join(project, name);
  const text = fs.readFileSync(file, "utf8");
  assert.notEqual(text.replace(pattern, "\0"), text, `${name} has no ${pattern}`);
  fs.writeFileSync(file, text.replace(pattern, replacement));
}

// Each row has words of an instruction, its file, and the text after which its code belongs.
const INSERTIONS = [
  ["in mix.exs", "mix.exs", "app: :shop,\n"],
  ["ShopWeb.Endpoint", "lib/shop_web/endpoint.ex", /@session_options \[[^\]]*\]\n/],
  ["test_helper.exs", "test/test_helper.exs", /$/],
  ["Shop.Blog", "lib/shop/blog.ex", "alias Shop.Accounts.Scope\n"],
  ["log_out_user/1", "lib/shop_web/user_auth.ex", "delete_user_session_token(user_token)\n"],
];

function followSteps(project, printed) {
  const steps = printed.slice(printed.indexOf("Add to")).matchAll(/((?:^\S.*\n)+)\n((?: {4}.*\n)+)/gm);
  for (const [, instruction, code] of steps) {
    if (instruction.includes("controller")) {
      const files = ["settings", "session"].map((name) => `lib/shop_web/controllers/user_${name}_controller.ex`);
      for (const file of files.filter((name) => fs.existsSync(path.join(project, name))))
        edit(project, file, /\{:ok, \{user, _\w*\}\} ->\n/, code);
    } else {
      const [, file, place] = INSERTIONS.find(([words]) => instruction.includes(words));
      edit(project, file, place, (found) => found + code);
    }
  }
  // A copy of the runtime from conda-forge would not find its OpenSSL.
  edit(project, "mix.exs", "steps:", "include_erts: false, steps:");
}

module.exports = { edit, followSteps };
