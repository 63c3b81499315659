// Certificates for a run, made with openssl in its folder: nothing of the kind is kept in the tree. authority() makes a CA,
// leaf() a certificate signed by one; both give the paths of their PEM files.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { freePort } = require("./harness");

const EC = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
// The system's configuration may not say so, as under `make bench`, and from OpenSSL 3.2 on that is not implied.
const IS_CA = ["-config", "/dev/null", "-addext", "basicConstraints=critical,CA:TRUE"];
const openssl = (...args) => execFileSync("openssl", args, { stdio: ["ignore", "pipe", "pipe"] });

class Certs {
  constructor(run) {
    this.dir = fs.mkdtempSync(path.join(run.dir, "certs-"));
  }

  files(name) {
    return { crt: path.join(this.dir, `${name}.crt`), key: path.join(this.dir, `${name}.key`) };
  }

  authority(name = "ca") {
    const f = this.files(name);
    openssl("req", "-x509", ...EC, ...IS_CA, "-days", "30", "-subj", `/CN=${name}`, "-keyout", f.key, "-out", f.crt);
    return { ...f, pem: fs.readFileSync(f.crt) };
  }

  // names as in "DNS:localhost,IP:127.0.0.1"; negative days: expired. age: days since it was issued.
  leaf(name, ca, { names = "DNS:localhost,IP:127.0.0.1", days = 30, age = 0, isAuthority = false } = {}) {
    const f = this.files(name);
    const csr = path.join(this.dir, `${name}.csr`);
    const ext = path.join(this.dir, `${name}.ext`);
    fs.writeFileSync(ext, `subjectAltName=${names}\n${isAuthority ? "basicConstraints=critical,CA:TRUE\n" : ""}`);
    openssl("req", "-new", ...EC, "-subj", `/CN=${name}`, "-keyout", f.key, "-out", csr);
    const signed = ["-CA", ca.crt, "-CAkey", ca.key, "-CAcreateserial", "-days", String(days), "-extfile", ext];
    if (age) this.signEarlier(ca, age, days, ["-in", csr, "-extfile", ext, "-out", f.crt]);
    else openssl("x509", "-req", "-in", csr, ...signed, "-out", f.crt);
    return f;
  }

  // Only `openssl ca` takes a start date.
  signEarlier(ca, age, days, args) {
    const dir = fs.mkdtempSync(path.join(this.dir, "ca-"));
    const date = (ahead) => new Date(Date.now() + ahead * 864e5).toISOString().replace(/^\d\d|[-:T]|\.\d+/g, "");
    fs.writeFileSync(`${dir}/index`, "");
    fs.writeFileSync(`${dir}/conf`, `[own]\ndatabase=${dir}/index\nserial=${dir}/serial\npolicy=any\n[any]\ncommonName=supplied\n`);
    openssl("ca", "-batch", "-notext", "-config", `${dir}/conf`, "-name", "own", "-md", "sha256", "-rand_serial", "-outdir", dir,
      "-cert", ca.crt, "-keyfile", ca.key, "-startdate", date(-age), "-enddate", date(days), ...args);
  }
}

// The flags of a BEAM node that speaks distribution over TLS with this certificate, and wants the like of others.
function distFlags(run, name, pair, ca) {
  const file = path.join(run.dir, `${name}.conf`);
  const options = `{certfile, "${pair.crt}"}, {keyfile, "${pair.key}"}, {cacertfile, "${ca.crt}"}, {verify, verify_peer}`;
  fs.writeFileSync(file, `[{server, [${options}, {fail_if_no_peer_cert, true}]}, {client, [${options}]}].\n`);
  return `-proto_dist inet_tls -ssl_dist_optfile ${file}`;
}

// A further port with TLS: the line for a gateway's configuration, and what the clients of client.js need.
async function tlsListener(run, leafOptions) {
  const certs = new Certs(run);
  const ca = certs.authority();
  const { crt, key } = certs.leaf("live", ca, leafOptions);
  const port = await freePort();
  return { port, ca: ca.pem, settings: `listeners: [{port: ${port}, tls_certificate: ${crt}, tls_key: ${key}}]\n` };
}

module.exports = { Certs, distFlags, tlsListener };
