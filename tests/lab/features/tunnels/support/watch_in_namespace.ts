// SPDX-License-Identifier: GPL-2.0-or-later
/** Run in a new network namespace. Prints what a NeighbourWatch for an IPv6 address reports. */
import { NeighbourWatch } from "../../../../../lib/posix/neighbour_watch.ts";
import { must } from "../../../../../scripts/command.ts";
import { print } from "../../../../../scripts/progress.ts";

const resolve = (address: string, n: number): string =>
  `neighbour replace ${address} lladdr 02:00:00:00:00:0${n} dev br0\n`;

await must(["ip", "link", "add", "br0", "up", "type", "bridge"]);
using watch = new NeighbourWatch("fd00::90", "02:00:00:00:00:01");
await must(["ip", "-batch", "-"], { stdin: resolve("fd01::90", 2) + resolve("fd00::90", 3) });
const changes = [...watch.changes()];
await must(["ip", "-batch", "-"], {
  stdin: (resolve("fd00::90", 1) + resolve("fd00::90", 2)).repeat(10_000),
});
print(JSON.stringify([changes, watch.changes().some(({ kind }) => kind === "lost")]));
