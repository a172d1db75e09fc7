// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { SiteCertificate } from "../../../lib/pki/site_certificate.ts";
import { until } from "../../../scripts/lab/until.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { run } from "../../support/run.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { securedHost } from "../pki/support/credentials.ts";
import { certified } from "../pki/support/people.ts";

const DAY_MS = 86_400_000, P256 = "ec -pkeyopt ec_paramgen_curve:P-256";

/** Writes site.pem and site.key, valid for 90 days. */
async function issue(dir: TempDir, key = P256, names = "DNS:*.ui.test,DNS:localhost"): Promise<void> {
  await run(
    "openssl",
    ...`req -x509 -nodes -days 90 -subj /CN=site -newkey ${key} -addext subjectAltName=${names}`.split(" "),
    ...["-out", dir.at("site.pem"), "-keyout", dir.at("site.key")],
  );
}

async function serve(dir: TempDir, ...more: string[]): Promise<SecuredDaemon> {
  const args = ["--tls-certificate", dir.at("site.pem"), "--tls-key", dir.at("site.key"), ...more];
  const daemon = await SecuredDaemon.start({ args });
  await Deno.writeTextFile(dir.at("cluster.pem"), daemon.authority.certificate);
  return daemon;
}

/** The status of /whoami for a client that trusts only `ca`. 0 if the handshake fails. */
async function status({ url }: SecuredDaemon, name: string, ca: string, ...more: string[]): Promise<number> {
  const args = [
    ..."-s --noproxy * -o /dev/null -w %{http_code} --connect-to ::127.0.0.1: --cacert".split(" "),
    ...[ca, ...more, `${url.replace("127.0.0.1", name)}/whoami`],
  ];
  return Number(new TextDecoder().decode((await new Deno.Command("curl", { args }).output()).stdout));
}

Deno.test("a host starts without the files, loads them later, and keeps serving pinned clients", async () => {
  await using dir = await TempDir.create();
  await using daemon = await serve(dir);
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}` };
  assert.match((await runInProcess("problem list -o json", { env })).stdout, /site_certificate/);
  for (const key of ["rsa:2048", P256]) {
    await issue(dir, key);
    await until(
      key,
      async () => await status(daemon, "a.ui.test", dir.at("site.pem")) === 401 || undefined,
      60_000,
    );
    for (const version of ["1.2", "1.3"]) {
      for (
        const [name, ca] of Object.entries({
          "a.ui.test": "site",
          localhost: "cluster",
          "127.0.0.1": "cluster",
        })
      ) {
        assert.equal(
          await status(daemon, name, dir.at(`${ca}.pem`), "--tls-max", version),
          401,
          `${name} ${version}`,
        );
      }
    }
  }
});

Deno.test("client certificates and TLS 1.3 hold for the site's names too", async () => {
  await using dir = await TempDir.create();
  const ca = await certified("users"), ada = await certified("ada", { by: ca });
  for (const [name, text] of Object.entries({ ca: ca.cert, ada: ada.cert, key: ada.key })) {
    await Deno.writeTextFile(dir.at(name), text);
  }
  await issue(dir);
  await using daemon = await serve(dir, "--client-ca", dir.at("ca"));
  await runInProcess(`token create ada --certificate ${dir.at("ada")} --server unix:${daemon.socket}`);
  for (const [name, ca] of Object.entries({ "a.ui.test": "site.pem", localhost: "cluster.pem" })) {
    const asked = [[], ["--cert", dir.at("ada"), "--key", dir.at("key")], ["--tls-max", "1.2"]];
    assert.deepEqual(await Array.fromAsync(asked, (more) => status(daemon, name, dir.at(ca), ...more)), [
      401,
      200,
      0,
    ]);
  }
});

Deno.test("bad or expiring files are a problem, and the last good pair stays", async () => {
  await using dir = await TempDir.create();
  const [certificateFile, keyFile] = [dir.at("site.pem"), dir.at("site.key")], health = new Health();
  const credentials = new CurrentCredentials((await securedHost()).credentials);
  let days = 0;
  const clock = (): number => Date.now() + days * DAY_MS;
  const site = new SiteCertificate({
    certificateFile,
    keyFile,
    credentials,
    clock,
    health,
    log: silentLogger,
  });
  const problem = async (): Promise<string> => {
    await site.refresh();
    return health.conditions.map(({ severity, reason }) => `${severity} ${reason}`).join();
  };
  await issue(dir, P256.replace("256", "384"));
  assert.equal(await problem(), "");
  const good = site.pairFor("A.ui.test") ?? assert.fail();
  assert.equal(site.pairFor("a.b.ui.test") ?? site.pairFor("ui.test"), undefined);
  for (
    const [spoil, why] of [
      [() => issue(dir, "rsa:1024"), /at least 2048 bits/],
      [() => issue(dir, P256, "DNS:localhost"), /other than localhost/],
      [() => Deno.writeTextFile(certificateFile, good.cert), /does not match/],
      [() => Deno.writeTextFile(keyFile, ""), /no unencrypted private key/],
      [() => Deno.writeTextFile(certificateFile, good.cert.slice(0, 200)), /not a certificate chain/],
      [() => Deno.remove(keyFile), /^warning .*cannot read/],
    ] as const
  ) {
    await spoil();
    assert.match(await problem(), why);
    assert.equal(site.pairFor("a.ui.test"), good);
  }
  const both = `Bag Attributes\n${good.key}\n${good.cert}`.replaceAll("\n", "\r\n");
  for (const file of [certificateFile, keyFile]) await Deno.writeTextFile(file, both);
  for (
    const [day, expected] of [
      [75, /^$/],
      [77, /^warning .* expires on/],
      [91, /^critical .* expired on/],
    ] as const
  ) {
    days = day;
    assert.match(await problem(), expected);
  }
});
