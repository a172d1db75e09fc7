// SPDX-License-Identifier: GPL-2.0-or-later
import { ListBody } from "../../lib/api/lists/list_body.ts";
import { completeVm, renderVm } from "../../lib/api/lists/list_items.ts";
import { toVmEntry } from "../../lib/cluster/inventory/claims.ts";
import { Compression } from "../../lib/http/compression.ts";
import { JSON_TYPE, respond } from "../../lib/http/respond.ts";
import { HostState } from "../../lib/model/enums.ts";
import { vmInfo } from "../../tests/support/vm_info.ts";
import type { Bench } from "./row.ts";
import { percentile, StallWatch } from "./support/stall.ts";

const VMS = 10_000, HOSTS = 100, RUNS = 20;
const STALL_MAX_MS = 20;

/** gzip of a long list: what is left of it, and for how long it keeps the main thread from other work. */
const bench: Bench = async () => {
  // Real UUIDs and times, because they are what cannot be compressed.
  const hosts = Array.from({ length: HOSTS }, () => crypto.randomUUID());
  const entries = Array.from({ length: VMS }, (_, at) => {
    const ts = Date.now() - Math.trunc(Math.random() * 1e9);
    const vm = vmInfo({
      uuid: crypto.randomUUID(),
      name: `web${at}`,
      host: hosts[at % HOSTS] ?? "",
      memory: 2048,
      ts,
    });
    return toVmEntry(vm, HostState.active, false);
  });
  const { bytes } = new ListBody(entries, "]}", (vm) => completeVm(renderVm(vm), Date.now(), []));
  const request = new Request("http://localhost/vms", { headers: { "accept-encoding": "gzip" } });
  const stalls: number[] = [];
  let kB = 0;
  using watch = new StallWatch();
  for (let run = 0; run < RUNS; run++) {
    watch.takeLongest();
    const answer = await new Compression().apply(request, respond(200, bytes, JSON_TYPE), () => true);
    stalls.push(watch.takeLongest().ownMs);
    kB = (await answer.bytes()).length / 1000;
  }
  const stall = percentile(stalls, 0.95);
  return [{
    name: `a list of ${VMS} VMs with gzip`,
    value: kB,
    unit: "kB",
    comparedTo: "without",
    comparedValue: bytes.length / 1000,
    ratio: kB * 1000 / bytes.length,
  }, {
    name: "the longest stall while it is compressed",
    value: stall,
    unit: "ms",
    target: `≤ ${STALL_MAX_MS} ms`,
    ok: stall <= STALL_MAX_MS,
  }];
};
export default bench;
