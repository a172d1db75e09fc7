// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A program that only does what an idle daemon has to, each in the simplest way, until it is ended. It leaves
 * out libvirt, Serf, gossip and all checks of the storage but two. Arguments: a directory, a number of disks.
 */
import { inBackground } from "../../../lib/std/background.ts";

const [directory = "", count = "0"] = Deno.args;
const disks = Array.from({ length: Number(count) }, (_, n) => `${directory}/${n}.qcow2`);
const accessList = `${directory}/access.json`;
for (const path of [accessList, ...disks]) Deno.writeTextFileSync(path, "{}");
const path = `${directory}/api.sock`;
Deno.serve({ path, onListen() {} }, () => new Response("ok"));

async function probeListener(): Promise<void> {
  using connection = await Deno.connect({ transport: "unix", path });
  await connection.write(new TextEncoder().encode("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"));
  await connection.read(new Uint8Array(1));
}

let beats = 0;
async function check(): Promise<void> {
  const beat = ++beats;
  if (beat % 2 === 0) await Deno.stat(directory);
  if (beat % 10 === 0) await Promise.all([probeListener(), probeListener(), probeListener()]);
  if (beat % 60 === 0) { for (const disk of disks) await Deno.lstat(disk); }
}

setInterval(() => inBackground(check()), 1_000);
setInterval(() => inBackground(Deno.readFile(accessList)), 2_500);
