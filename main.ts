// SPDX-License-Identifier: GPL-2.0-or-later
import project from "./deno.json" with { type: "json" };
import { PROBE_ARGUMENT } from "./lib/iscsi/probe_command.ts";
import { main } from "./lib/main.ts";
import type { SigningPort } from "./lib/pki/signing_worker.ts";
import type { DevicePort } from "./lib/posix/device_worker.ts";
import type { WorkerPort } from "./lib/posix/files_worker.ts";

if ("WorkerGlobalScope" in globalThis) {
  // A Worker of the daemon. It runs this file, since both forms of the executable can find it.
  const scope: unknown = globalThis; // Deno's types describe the main thread
  if (globalThis.name === "signer") {
    const { serveSigning } = await import("./lib/pki/signing_worker.ts");
    serveSigning(scope as SigningPort);
  } else if (globalThis.name === "device") {
    const { serveDevice } = await import("./lib/posix/device_worker.ts");
    serveDevice(scope as DevicePort);
  } else if (globalThis.name === "self-test") {
    const { reportEmbeddedFile } = await import("./lib/serve/self_test.ts");
    await reportEmbeddedFile(scope as MessagePort);
  } else {
    const { serveFiles } = await import("./lib/posix/files_worker.ts");
    serveFiles(scope as WorkerPort);
  }
} else if (Deno.args[0] === PROBE_ARGUMENT) {
  const { serveProbe } = await import("./lib/iscsi/probe.ts");
  await serveProbe();
} else if (Deno.args[0] === "--network-agent") {
  const { serveAgent } = await import("./lib/features/networks/server/agent/agent.ts");
  await serveAgent();
  Deno.exit(0);
} else if (Deno.args[0] === "--stop-guests") {
  const { stopGuests } = await import("./lib/serve/stop_guests.ts");
  Deno.exit(await stopGuests());
} else if (Deno.args[0] === "--hold-guests" && Deno.args[1] !== undefined) {
  const { holdGuests } = await import("./lib/serve/hold_guests.ts");
  await holdGuests(Deno.args[1]);
  Deno.exit(0);
} else if (Deno.args[0] === "--self-test") {
  const { selfTest } = await import("./lib/serve/self_test.ts");
  await selfTest();
} else {
  // Everything is done by now. Without this, a forgotten timer or connection would keep the process alive.
  Deno.exit(await main(Deno.args, project.version));
}
