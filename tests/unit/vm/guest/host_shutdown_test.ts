// SPDX-License-Identifier: GPL-2.0-or-later
/** The order and the times of a host's shutdown, in virtual time. tests/lab has real guests. */
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { DomainState, PausedReason } from "../../../../lib/libvirt/bindings/constants.ts";
import { START_FIELDS } from "../../../../lib/model/definition/start_order.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { HostShutdown, type HostShutdownOptions } from "../../../../lib/vm/guest/host_shutdown.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const CONTEXT = { arch: "x86_64", domainType: "kvm", libvirtVersion: 9e6, capabilities: undefined } as const;

interface Guest {
  readonly order?: number;
  /** Before this second it ignores the request. */
  readonly obeysFrom?: number;
  /** The second in which it appears. */
  readonly arrives?: number;
  /** Its QEMU answers nothing. */
  readonly hangs?: boolean;
  /** libvirt's reason. */
  paused?: number | undefined;
  /** The daemon refuses to resume it. */
  readonly isOutdated?: boolean;
}

/** Each guest needs 5 s to shut down, and all have 300 s. Returns how and when they ended, to within 5 s. */
async function shutDown(guests: Record<string, Guest>): Promise<string> {
  const time = new VirtualTime();
  const ends = new Map<string, string>();
  const end = (name: string, how: string) =>
    ends.getOrInsert(name, `${name} ${how} ${5 * Math.floor(time.now() / 5_000)}`);
  const hypervisor = {
    activeDomains: () =>
      Promise.resolve(
        Object.entries(guests)
          .filter(([name, { arrives = 0 }]) => !ends.has(name) && time.now() >= 1_000 * arrives)
          .map(([name]) => ({ uuid: name, name })),
      ),
    definition(name: string) {
      const { order } = guests[name] ?? {};
      const custom = order === undefined ? [] : [{ name: START_FIELDS.order, value: `${order}` }];
      return Promise.resolve(buildDomainXml(numberedUuid(1), { ...SMALL_VMDEF, name, custom }, CONTEXT));
    },
    liveXml: () => Promise.resolve("<domain/>"),
    state(name: string) {
      const { paused } = guests[name] ?? {};
      return Promise.resolve({ state: paused ? DomainState.paused : DomainState.running, reason: paused });
    },
    shutdown(name: string) {
      const { hangs, obeysFrom = 0 } = guests[name] ?? {};
      if (!hangs && time.now() >= 1_000 * obeysFrom) time.after(5_000, () => end(name, "off"));
      return hangs ? new Promise(() => {}) : Promise.resolve();
    },
    destroy: (name: string) => Promise.resolve(end(name, "killed")),
  } as unknown as HostShutdownOptions["hypervisor"];
  const resume = (name: string) => {
    const guest = guests[name] ?? {};
    if (guest.isOutdated) return Promise.reject(new VirtxError("conflict", "another host has it"));
    guest.paused = undefined;
    return Promise.resolve();
  };
  const timers = {
    now: () => time.now(),
    after: (ms: number, task: () => void) => time.after(ms, () => (task(), time.settle())),
  };
  let isDone = false;
  const running = new HostShutdown({ hypervisor, resume, timers, log: silentLogger }).run(300_000)
    .finally(() => isDone = true);
  assert.notEqual(await time.until(() => isDone, 302_000, 500), undefined, "it has missed its deadline");
  assert.equal(await running, ends.size > 0);
  return [...ends.values()].join(", ");
}

const CASES: readonly (readonly [name: string, guests: Record<string, Guest>, ends: string])[] = [
  ["returns at once without guests", {}, ""],
  [
    "goes in reverse start order, and ends guests of one order together",
    { db: { order: 1 }, web1: { order: 2 }, web2: { order: 2 }, other: {} },
    "other off 5, web1 off 10, web2 off 10, db off 15",
  ],
  [
    "keeps the order and the time of the others if a guest ignores it",
    { db: { order: 1 }, web: { order: 2 }, stubborn: { obeysFrom: Infinity } },
    "web off 105, db off 110, stubborn killed 300",
  ],
  [
    "gives a slow guest the whole time",
    { db: { order: 1 }, slow: { obeysFrom: 245 } },
    "db off 105, slow off 255",
  ],
  ["asks a guest again that was still booting", { booting: { obeysFrom: 15 } }, "booting off 25"],
  ["is not held up by a QEMU that hangs", { hung: { hangs: true }, web: {} }, "web off 5, hung killed 300"],
  ["also ends a guest that arrives meanwhile", { web: {}, late: { arrives: 2 } }, "web off 5, late off 10"],
  ["resumes a paused guest", { paused: { paused: PausedReason.user } }, "paused off 5"],
  [
    "powers a paused guest off that must not or cannot run",
    { old: { paused: PausedReason.user, isOutdated: true }, failed: { paused: 5 } },
    "old killed 30, failed killed 30",
  ],
  ["leaves a guest its time to be saved", { saving: { paused: PausedReason.save } }, "saving killed 300"],
];

for (const [name, guests, ends] of CASES) {
  Deno.test(`HostShutdown ${name}`, async () => assert.equal(await shutDown(guests), ends));
}
