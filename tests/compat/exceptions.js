// Results of a release that today's program does not give, each with its reason. Nothing is added here lightly: an
// entry that is a break for users stands in docs/upgrading.md.
"use strict";

const TWO_SHAPES = "both builds of 0.1.0 were released, with shapes that exclude each other; the later shape stays";

module.exports = [
  { release: "0.1.0-f8d4e60", probe: /^ctl --json pools$/, result: /^\./, why: `an object or a list: ${TWO_SHAPES}` },
  { release: "0.1.0-f8d4e60", probe: /^ctl --json flows\b/, result: /^\[\]\.nodes: string$/, why: TWO_SHAPES },
  { release: "0.1.0-f8d4e60", probe: /^ctl --json services$/, result: /^\[\]\.nodes: string$/, why: TWO_SHAPES },
  { release: "0.1.0-f8d4e60", probe: /^ctl --json failed$/, result: /^\[\]\.reasons: string$/, why: TWO_SHAPES },
  {
    release: "0.1.0-f8d4e60",
    probe: /^ctl --json (health|stats)$/,
    result: /\.relay(_registry|_server)?\.reason: string$/,
    why: "no break: the field told why there were no relay groups, and a part that runs has none",
  },
  ...["0.2.0", "0.3.0"].map((release) => ({
    release,
    probe: /\/openapi\.json$/,
    result: /\.Prefer\.schema\.const: string$/,
    why: "no break: an enum of one value says the same, and generators left out functions for the const",
  })),
  {
    release: "0.3.0",
    probe: /^typed function \{:error, %\{"email"/,
    result: /^(status 422|code invalid_argument)$/,
    why: "a map of messages with string keys may be another server's answer, which is not for clients",
  },
  {
    release: "0.3.0",
    probe: /^typed (hook|callback) (true =|throw)/,
    result: /^(status 403|code permission_denied)$/,
    why: "a guard that crashes is a failure of the service, which a 403 hid from its operators",
  },
  {
    release: "0.4.0",
    probe: /^typed (hook|callback) raise .* 403$/,
    result: /^(status 500|code internal)$/,
    why: "no break: such a denial is a 403 again, as in 0.3.0",
  },
  ...["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "1.0.0", "1.1.0", "1.2.0"].map((release) => ({
    release,
    probe: /^import /,
    result: /^defaults: \d\.\d$/,
    why: "no break: a new file gets the newest defaults, and a file that was written earlier keeps its own",
  })),
  ...["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"].flatMap((release) => [
    {
      release,
      probe: /^defaults \S+ mcp \S+ listTools/,
      result: /\.maxLength = 3000$/,
      why: "no break: the limit holds as before, and llama.cpp could not compile a strict schema that stated it",
    },
    {
      release,
      probe: /\/openapi\.json$/,
      result: /^\.components\.schemas\.FieldErrors\.additionalProperties\.anyOf/,
      why: "no break: an array of types allows the same values, and C# clients could not read the anyOf",
    },
  ]),
];
