// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { run } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { CLUSTER, securedHost } from "../pki/support/credentials.ts";

const SETUP = new URL("../../../lib/setup/", import.meta.url);

Deno.test("a host that joins tells its secret only to the cluster, whatever public authorities say", async () => {
  await using dir = await TempDir.create();
  const ours = await foundAuthority(CLUSTER, Date.now());
  const { authority: theirs, credentials: { certificate: cert, key } } = await securedHost();
  const heard: string[] = [];
  const options = { hostname: "127.0.0.1", port: 0, cert, key, onListen() {} };
  await using impostor = Deno.serve(options, async (request) => {
    heard.push(await request.text());
    return Response.json({});
  });
  await Deno.writeTextFile(dir.at("public.pem"), theirs.certificate);
  // What is trusted holds for a whole process. This one gives up before it would examine this machine.
  const script = `
    import { join } from "${SETUP}join.ts";
    import { requestAdmission } from "${SETUP}join_client.ts";
    await join({ token: "" }).catch(() => {});
    await requestAdmission(${JSON.stringify(impostor.addr)}, \`${ours.certificate}\`, { secret: "secret" });`;
  const { stderr } = await run([Deno.execPath(), "eval", script], {
    env: { DENO_TLS_CA_STORE: "system", SSL_CERT_FILE: dir.at("public.pem"), SSL_CERT_DIR: dir.path },
  });
  assert.deepEqual(heard, []);
  assert.match(stderr, /its certificate is not trusted/);
});
