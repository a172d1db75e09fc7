// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DaemonProcess } from "../support/daemon_process.ts";
import { UNDER_DEAD_PROXIES } from "./support/dead_proxies.ts";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { run } from "../support/run.ts";
import { selfExtractingExecutable } from "../support/self_extracting.ts";

/** Commands that run another one in an unusual environment. */
const ENVIRONMENTS: Readonly<Record<string, readonly string[]>> = {
  "proxies": UNDER_DEAD_PROXIES,
  "settings of the runtime's server": [
    "env",
    "DENO_SERVE_ADDRESS=tcp:127.0.0.1:1",
    "DENO_TRUST_PROXY_HEADERS=1",
  ],
  "no home": ["env", "-u", "HOME", "-u", "XDG_CACHE_HOME", "LANG=C", "LC_ALL=C"],
  "places that cannot be written": [
    "env",
    ...["HOME", "TMPDIR", "XDG_CACHE_HOME", "XDG_RUNTIME_DIR"].map((name) => `${name}=/proc`),
  ],
  "umask 077": ["sh", "-c", 'umask 077; exec "$@"', "sh"],
  "umask 0": ["sh", "-c", 'umask 0; exec "$@"', "sh"],
  "no standard input": ["sh", "-c", 'exec "$@" <&-', "sh"],
};

/** These reach the runtime before the program starts, so only the launcher can help. */
const FOR_THE_LAUNCHER: Readonly<Record<string, readonly string[]>> = {
  "settings of the runtime": [
    "env",
    "DENO_SERVE_ADDRESS=tcp:127.0.0.1:1",
    "DENO_TRUST_PROXY_HEADERS=1",
    "DENO_CERT=/nonexistent",
    "DENO_DIR=/nonexistent",
    "DENO_TLS_CA_STORE=bogus",
    "DENO_V8_FLAGS=--bogus",
    "DENO_AUDIT_PERMISSIONS=/nonexistent/audit",
    "NODE_EXTRA_CA_CERTS=/nonexistent",
    "NODE_OPTIONS=--bogus",
    "OTEL_DENO=true",
    "SSL_CERT_FILE=/nonexistent",
  ],
  "a small stack": ["sh", "-c", 'ulimit -S -s 128; exec "$@"', "sh"],
};

for (const [what, under] of Object.entries({ ...ENVIRONMENTS, ...FOR_THE_LAUNCHER })) {
  Deno.test(`${what}: daemon and client work as ever`, async () => {
    const executable = what in FOR_THE_LAUNCHER ? await selfExtractingExecutable() : EXECUTABLE;
    await Deno.mkdir("/run/virtxd", { recursive: true }); // where the executable may write
    const path = await Deno.makeTempDir({ dir: "/run/virtxd", prefix: "test-" });
    try {
      await Deno.mkdir(`${path}/ds`);
      const socket = `${path}/made/sock`;
      await using daemon = DaemonProcess.spawn({ path }, ["--socket", socket], under, executable);
      const address = await daemon.ready();
      assert.equal(new URL(address).hostname, "127.0.0.1");
      for (const server of [address, `unix:${socket}`]) {
        const [program = "", ...words] = [
          ...under,
          executable,
          "vm",
          "list",
          "-o",
          "name",
          "--server",
          server,
        ];
        assert.equal((await run(program, ...words)).trim(), "test");
      }
      assert.equal(((await Deno.stat(socket)).mode ?? 0) & 0o777, 0o660);
      assert.equal(((await Deno.stat(`${path}/made`)).mode ?? 0) & 0o777, 0o750);
      daemon.kill("SIGTERM");
      assert.equal(await daemon.ended(), 0);
    } finally {
      await Deno.remove(path, { recursive: true });
    }
  });
}
