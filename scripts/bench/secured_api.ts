// SPDX-License-Identifier: GPL-2.0-or-later
import { Listeners } from "../../lib/api/listeners/listen.ts";
import { delay } from "../../lib/std/delay.ts";
import { apiFixture, HERE } from "../../tests/support/api_fixture.ts";
import type { DaemonProcess } from "../../tests/support/daemon_process.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { numberedUuid, vmInfo } from "../../tests/support/vm_info.ts";
import { AccessHosts } from "../../tests/unit/access/support/access_hosts.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { atLeast, hold, inMs } from "./support/contest.ts";
import { EXECUTABLE } from "../executable.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";

const VM = numberedUuid(1);
/** How often a host reads the access list: rarely, so that it does not affect the figures. */
const READ_MS = 60_000;
/** The number of daemons of each kind. All wait together until they have freed the memory of their start. */
const DAEMONS = 3;
const AT_REST_MS = 60_000;

/** The cost of a secured host's listeners, compared to the unix socket, which every host has. */
const bench: Bench = async ({ skip }) => {
  const rows = await speed();
  if (Deno.uid() === 0 && await isBuilt()) return [...rows, await memory()];
  skip("memory of a secured host", Deno.uid() === 0 ? "run deno task build first" : "it needs root");
  return rows;
};
export default bench;

async function speed(): Promise<BenchRow[]> {
  await using hosts = await AccessHosts.create();
  await using host = await hosts.open({ isSigner: true, readMs: READ_MS });
  const { access, credentials: tls } = host;
  const { app, inventory } = apiFixture({ access });
  inventory.putVm(vmInfo({ uuid: VM, host: HERE }));
  const socket = hosts.dir.at("socket");
  await using listeners = await Listeners.open(app, [
    { hostname: "127.0.0.1", port: 0, tls },
    { path: socket },
  ]);
  const expires = Date.now() + 3_600_000;
  const { text: token } = await access.createToken({ name: "bench", role: "viewer", expires, by: "local" });
  const port = Number(new URL(listeners.addresses[0] ?? "").port);
  const path = `/vms/${VM}/runstate`;
  const byTls = { server: { port, authority: hosts.authority.certificate, token }, path };
  return [
    await hold({
      name: "GET runstate by TLS with a token",
      comparedTo: "by the unix socket",
      asked: byTls,
      compared: { server: { socket }, path },
      connections: 16,
      row: atLeast(0.45),
    }),
    await hold({
      name: "GET runstate by TLS, each with a handshake",
      comparedTo: "on connections that are kept",
      asked: { ...byTls, reconnects: true },
      compared: byTls,
      connections: 16,
      row: inMs,
    }),
  ];
}

async function memory(): Promise<BenchRow> {
  await using daemons = new AsyncDisposableStack();
  const start = async (args: readonly string[]) => {
    const { daemon } = daemons.use(await SecuredDaemon.start({ executable: EXECUTABLE, args }));
    return daemon;
  };
  const all: DaemonProcess[] = [];
  const socketOnly: DaemonProcess[] = [];
  for (let n = 0; n < DAEMONS; n++) {
    all.push(await start([]));
    socketOnly.push(await start(["--listen", "none"]));
  }
  await delay(AT_REST_MS);
  const median = async (of: readonly DaemonProcess[]) =>
    percentile(await Promise.all(of.map(({ pid }) => residentMiB(pid))), 0.5);
  const comparedValue = await median(socketOnly);
  return {
    ...atMost("resident memory for TLS and other hosts", await median(all) - comparedValue, "MiB", 15),
    comparedTo: "the daemon with its unix socket alone",
    comparedValue,
  };
}
