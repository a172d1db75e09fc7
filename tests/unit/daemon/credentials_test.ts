// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { openClientAuthorities, openCredentials } from "../../../lib/daemon/credentials.ts";
import { type Config, SETTING_NAMES, settingOf, SETTINGS } from "../../../lib/daemon/settings.ts";
import { Directories } from "../../../lib/daemon/start_context.ts";
import { StartFailure } from "../../../lib/daemon/start_failure.ts";
import { CredentialStore } from "../../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { run } from "../../../scripts/command.ts";
import { VIRTXD } from "../../support/program.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { certifiedQemu, securedHost } from "../pki/support/credentials.ts";
import { certified } from "../pki/support/people.ts";

const DEFAULTS = Object.fromEntries(SETTING_NAMES.map((name) => [name, SETTINGS[name].default])) as Config;

function listening(address: string): Config {
  return { ...DEFAULTS, listen: settingOf("listen").type.fromText(address) as Config["listen"] };
}

Deno.test("any address needs credentials or --insecure, and the refusal says who could reach it", async () => {
  await using dir = await TempDir.create();
  const directories = new Directories(dir.path);
  const cases = {
    "from other machines": ["0.0.0.0:8080", "[::]:8080", "192.168.1.1:80", "127.0.0.1:80,[fe80::1]:80"],
    "by every user of this machine": ["127.0.0.1:0", "127.8.9.1:65535", "[::1]:8080", "localhost:8080"],
  };
  for (const [whence, addresses] of Object.entries(cases)) {
    for (const address of addresses) {
      await assert.rejects(openCredentials(listening(address), directories), (error) => {
        assert.ok(error instanceof StartFailure);
        assert.match(error.message, new RegExp(`can be reached ${whence}, and this host has no credentials`));
        assert.match(error.hint, /virtxd init .* virtxd join .* --insecure/);
        return true;
      });
      assert.equal(await openCredentials({ ...listening(address), insecure: true }, directories), undefined);
    }
  }
  assert.equal(await openCredentials(DEFAULTS, directories), undefined);
  const { credentials } = await securedHost();
  await new CredentialStore(directories.pki).write(credentials);
  await assert.rejects(
    openCredentials(listening("0.0.0.0:8443"), directories),
    /8443 is reserved for cluster traffic/,
  );
  const found = await openCredentials(listening("0.0.0.0:8080"), directories);
  assert.equal(found?.current.host, credentials.host);
});

Deno.test("--check-config prints the configuration, and tells whether a start would lack credentials", async () => {
  await using dir = await TempDir.create();
  const check = async (...flags: string[]) => {
    const { code, stdout, stderr } = await run([...VIRTXD, "--check-config", ...flags], {
      env: { VIRTX_TEST_ROOT: dir.path },
    });
    assert.match(stdout, /^listen = \[.*\] +# /m);
    return [code, stderr] as const;
  };
  const [code, complaint] = await check("--listen", "0.0.0.0:8080");
  assert.equal(code, 78);
  assert.match(complaint, /^virtxd: 0\.0\.0\.0:8080 can be reached .* no credentials .*virtxd init/);
  assert.deepEqual(await check(), [0, ""]);
  assert.deepEqual(await check("--listen", "0.0.0.0:8080", "--insecure"), [0, ""]);
  const [unmet, reason] = await check("--listen", "0.0.0.0:8080", "--insecure", "--tls-minimum", "1.3");
  assert.equal(unmet, 78);
  assert.match(reason, /^virtxd: There is no TLS with --insecure, but TLS 1\.3 is required/);
  await new CredentialStore(new Directories(dir.path).pki).write((await securedHost()).credentials);
  assert.deepEqual(await check("--listen", "0.0.0.0:8080"), [0, ""]);
  const [, missing] = await check("--listen", "0.0.0.0:8080", "--client-ca", dir.at("none.pem"));
  assert.match(missing, /^virtxd: client-ca ".*none.pem" cannot be read/);
});

Deno.test("the authority of people is never that of the hosts or of QEMU", async () => {
  await using dir = await TempDir.create();
  const { authority, credentials } = await securedHost();
  const config = { ...DEFAULTS, clientCa: dir.at("people.pem") };
  const open = async (text: string) => {
    await Deno.writeTextFile(config.clientCa, text);
    return await openClientAuthorities(config, new CurrentCredentials(credentials));
  };
  const by = await certified("organisation");
  assert.equal((await open(by.cert + by.key))?.pem, by.cert);
  const ofHosts = [
    authority.certificate,
    (await certifiedQemu(authority)).trusted,
    (await certified("renamed", { key: authority.key })).cert,
    (await securedHost()).authority.certificate, // as the one before a rotation
  ];
  for (const pem of ofHosts) {
    await assert.rejects(open(by.cert + pem), /must not have the CA of a cluster's hosts/);
  }
  await assert.rejects(open("nothing"), /must have a certificate/);
  await assert.rejects(
    open((await certified("ada", { by })).cert),
    /must have only certificates of CAs/,
  );
  await assert.rejects(
    openClientAuthorities({ ...config, insecure: true }, undefined),
    /no TLS with --insecure/,
  );
});
