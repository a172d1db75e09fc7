// SPDX-License-Identifier: GPL-2.0-or-later
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import type { Bench } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { startSlowHost } from "./support/slow_host.ts";

const DIRECTORIES = 1_000;
const FILES_EACH = 10;
const ORPHANS = 100;

/** Lists 10,000 files, of which 100 are orphans, on a model of NFS with 0.5 ms per request. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("the files of a pool", "it needs root, and deno task build first");
    return [];
  }
  await using host = await startSlowHost(0.5);
  for (let n = 0; n < DIRECTORIES; n++) {
    mkdirSync(`${host.exported}/ds/${n}`);
    for (let file = 0; file < FILES_EACH; file++) {
      const path = `${host.exported}/ds/${n}/${file}.${file === 0 && n < ORPHANS ? "raw" : "iso"}`;
      writeFileSync(path, "");
      utimesSync(path, 1e9, 1e9);
    }
  }
  const { requests, ms, cpuMs } = await host.cost("storage files /vms --limit 50");
  return [
    { name: "list 10,000 files", value: ms, unit: "ms" },
    { name: "list 10,000 files, CPU", value: cpuMs, unit: "ms" },
    { name: "list 10,000 files, requests", value: requests.length, unit: "requests" },
  ];
};
export default bench;
