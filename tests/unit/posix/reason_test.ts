// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import { isLasting, NOT_TRUSTED, reasonOf } from "../../../lib/posix/reason.ts";
import { must } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";

const REQUEST = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const FOR_SERVER = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
const CERTIFICATES = `
  ${REQUEST} -subj /CN=root -keyout root.key -out root.pem
  ${REQUEST} -subj /CN=other -keyout other.key -out other.pem
  ${REQUEST} -subj /CN=middle -keyout middle.key -out middle.pem -CA root.pem -CAkey root.key
  ${REQUEST} -subj /CN=server -keyout server.key -out server.pem -CA middle.pem -CAkey middle.key ${FOR_SERVER}
  ${REQUEST} -subj /CN=own -keyout own.key -out own.pem ${FOR_SERVER}`;

/** The certificates that a server shows, beginning with its own. */
const CHAINS = [["own"], ["server"], ["server", "middle"], ["server", "middle", "root"]];

Deno.test("reasonOf has one reason for every chain that is not trusted, from node:tls and fetch", async (t) => {
  await using dir = await TempDir.create();
  await must(["sh", "-ec", CERTIFICATES], { cwd: dir.path });
  const read = (file: string) => Deno.readTextFileSync(dir.at(file));
  for (const chain of CHAINS) {
    await t.step(chain.join(", "), async () => {
      const cert = chain.map((name) => read(`${name}.pem`)).join("");
      const key = read(`${chain[0]}.key`);
      const options = { hostname: "127.0.0.1", port: 0, cert, key, onListen() {} };
      await using server = Deno.serve(options, () => new Response());
      const { port } = server.addr;
      const failures = [await fetch(`https://127.0.0.1:${port}`).catch((error) => error)];
      // Mail may use the system's CAs, while hosts and other clusters always name their own.
      for (const trust of [{}, { ca: read("other.pem") }]) {
        const socket = connect({ host: "127.0.0.1", port, ...trust });
        failures.push(await once(socket, "secureConnect").catch((error) => error));
        socket.destroy();
      }
      assert.deepEqual(failures.map(reasonOf), [NOT_TRUSTED, NOT_TRUSTED, NOT_TRUSTED]);
      assert.ok(failures.every(isLasting));
    });
  }
});
