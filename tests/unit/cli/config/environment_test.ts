// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { writeCredentials } from "../../../../lib/cli/config/credentials.ts";
import { writeProfiles } from "../../../../lib/cli/config/profiles.ts";
import { type Choice, choose } from "../../../../lib/cli/config/servers.ts";
import type { VirtxError } from "../../../../lib/model/error.ts";
import { foundAuthority } from "../../../../lib/pki/authority.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { CLUSTER } from "../../pki/support/credentials.ts";

const { certificate } = await foundAuthority(CLUSTER, Date.now());
const PIPELINE = { VIRTX_API_SERVER: "virt1", VIRTX_TOKEN: "s3cret\n", VIRTX_CA_CERT: certificate };

function chosen(changes: Readonly<Record<string, string>>, profile?: string): Promise<Choice> {
  const variables: Record<string, string> = { ...PIPELINE, ...changes };
  return choose({ servers: undefined, profile, env: (name) => variables[name] });
}

Deno.test("a token and a CA in the environment replace all profiles but that of --profile", async () => {
  await using dir = await TempDir.create();
  const stored = { VIRTX_CONFIG: dir.at("config.toml"), VIRTX_PROFILE: "lab" };
  await writeProfiles(stored.VIRTX_CONFIG, {
    default: "lab",
    profiles: new Map([["lab", { servers: ["a"] }]]),
  });
  await writeCredentials(stored.VIRTX_CONFIG, "lab", { authorities: "PEM", token: "stored" });
  await Deno.writeTextFile(dir.at("ca.pem"), certificate);

  const { endpoints, credentials, profile } = await chosen({ ...stored, VIRTX_CA_CERT: dir.at("ca.pem") });
  assert.deepEqual([endpoints, profile], [["https://virt1:8080"], undefined]);
  assert.deepEqual([credentials?.token, credentials?.authorities], ["s3cret", certificate]);
  assert.equal((await chosen(stored, "lab")).credentials?.token, "stored");
  assert.equal((await chosen({ ...stored, VIRTX_CA_CERT: "" })).credentials?.token, "stored");
});

Deno.test("certificates are read whatever has become of their line breaks", async () => {
  const breaks = fc.iterator(fc.constantFrom("\n", "\r\n", " ", "", "\\n", "\n  "), { minLength: Infinity });
  await fc.assert(
    fc.property(breaks, async (breaks) => {
      const text = certificate.repeat(2).replaceAll("\n", () => breaks.next().value ?? assert.fail());
      assert.equal((await chosen({ VIRTX_CA_CERT: text })).credentials?.authorities, certificate.repeat(2));
    }),
    { seed: 1, numRuns: 20 },
  );
});

Deno.test("a wrong variable is named, and its value is not shown", async () => {
  const cases: readonly [Record<string, string>, RegExp][] = [
    [{ VIRTX_TOKEN: "" }, /VIRTX_TOKEN is empty/],
    [{ VIRTX_TOKEN: "Bearer s3cret" }, /VIRTX_TOKEN is not a token/],
    [{ VIRTX_CA_CERT: "s3cret" }, /VIRTX_CA_CERT names: there is no such file/],
    [{ VIRTX_CA_CERT: "-----BEGIN PRIVATE KEY-----s3cret" }, /must be the cluster's CA/],
    [{ VIRTX_CA_CERT: certificate.slice(0, 200) }, /cut off/],
    [{ VIRTX_API_SERVER: "" }, /HTTPS/],
    [{ VIRTX_API_SERVER: "virt1,http://virt2" }, /HTTPS/],
    [{ VIRTX_API_SERVER: "/x.sock" }, /HTTPS/],
  ];
  for (const [changes, message] of cases) {
    await assert.rejects(chosen(changes), (error: VirtxError) => {
      assert.match(error.message, message);
      assert.doesNotMatch(error.message, /s3cret/);
      return error.code === "bad_configuration";
    });
  }
});
