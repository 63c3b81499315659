// What record_acme.js and the test of the recorded ACME folders agree on.
"use strict";
const { ANY_SOCKET } = require("../e2e/support/keys_rig");

// A folder is named by its authority's URL. Outside the recorder's network namespace, nobody listens on this port.
const AUTHORITY_PORT = 1;
// The certificate is for the first list. The order for the second has met an outage, with a Retry-After of a day.
const CERTIFIED = ["example.test"];
const PAUSED = ["example.test", "www.example.test"];

const acmeConfig = ({ hosts, folder, httpPort, address = "127.0.0.1", caFile }) => `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
control: {socket: "${folder}.sock"}
listen: {address: "${address}", port: @PORT@}
listeners: [{address: "${address}", port: ${httpPort}, https_redirect: 443}]
acme:
  hosts: [${hosts}]
  url: https://127.0.0.1:${AUTHORITY_PORT}/dir
  folder: ${folder}
  ${caFile ? `ca_file: ${caFile}` : ""}
${ANY_SOCKET}
`;

module.exports = { AUTHORITY_PORT, CERTIFIED, PAUSED, acmeConfig };
