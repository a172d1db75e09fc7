// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { step } from "../../../lib/features/ha/model/decide/step.ts";
import type { HoldRules } from "../../../lib/features/ha/model/simulate/hold.ts";

/** A rule of the decision core, broken by replacing a text in one of its files. */
export type Mutant = readonly [fault: string, file: string, text: string, replacement: string];

export const MUTANTS: readonly Mutant[] = [
  [
    "Serf alone is a proof",
    "hosts",
    "    if (lease === undefined || lease.generation <",
    `if (this.#byUuid.get(host)?.serf === "failed") return "lease"; if (lease === undefined || lease.generation <`,
  ],
  [
    "a failing lease is a proof",
    "hosts",
    "!mayHold(lease)",
    `lease.state !== "live" && lease.state !== "unknown"`,
  ],
  [
    "an unknown lease is a proof",
    "hosts",
    "lease.generation < hostGeneration) return undefined",
    `lease.generation < hostGeneration) return "lease"`,
  ],
  ["a dead lease counts at first sight", "hosts", "!timers.isBefore(since + CONFIRM_MS)", "true"],
  ["a lease is confirmed that was seen to end", "hosts", "view.isSilent || ", ""],
  ["a dead lease is no proof", "hosts", "this.#ended.add(uuid)", "void 0"],
  ["a new generation is no proof", "hosts", `return "rejoined"`, "return undefined"],
  ["a testimony covers later generations", "hosts", " && testimony.hostGeneration >= hostGeneration", ""],
  ["a testimony is no proof", "hosts", "testimony !== undefined &&", "false &&"],
  ["hosts in maintenance take VMs", "hosts", `if (isInMaintenance) return "it is in maintenance";`, ""],
  ["old and hung hosts are ranked", "hosts", `serf === "alive" ? unable :`, `serf === "alive" ? undefined :`],
  [
    "a host outside the lockspace acts",
    "step",
    "const { self, member } = observation",
    "const { self, member = { generation: 1 } } = observation",
  ],
  [
    "a claim is not bound to its generation",
    "turn",
    `kind: "record", vm, generation,`,
    `kind: "record", vm, generation: generation + 1,`,
  ],
  ["a quiet host claims", "claims", "waitWhileQuiet(turn, vm) ??", ""],
  [
    "a quiet host ignores a testimony",
    "hosts",
    `if (proof === "fence" || proof === "administrator") return false;`,
    "",
  ],
  ["a quiet host waits for itself", "hosts", "incarnation.host !== this.#o.self && ", ""],
  [
    "a quiet host takes no host's word",
    "hosts",
    " && !this.#byUuid.get(incarnation.host)?.holdsNoGuests",
    "",
  ],
  ["a freeze is ignored", "turn", "waitUntil(turn, frozenUntil,", "waitUntil(turn, -Infinity,"],
  ["VMs that should be off are started", "vms", `  if (record.desired === "stopped") {`, "if (false) {"],
  ["a shutdown is a crash", "vms", `if (guest === "shutdown")`, "if (false)"],
  [
    "sanlock's signal is a shutdown",
    "vms",
    "  if (proof !== undefined) {",
    `if (proof !== undefined && guest !== "shutdown") {`,
  ],
  [
    "a free lease is a proof",
    "vms",
    `if (record.phase === "released") return { state: "orphan" }`,
    `if (record.phase === "released" || (!isMine && !holder)) return { state: "orphan" }`,
  ],
  ["a silent libvirt is a crash", "vms", ` || (isMine && guest === "unknown")`, ""],
  ["work under way is ignored", "vms", "vm.isBusy || ", ""],
  ["a lease proves the end of a guest without one", "vms", `record.phase !== "unguarded" || isOff`, "true"],
  ["a guest without a lease is never given up", "vms", "    if (isMine) {", "if (false) {"],
  ["an outdated guest stays", "vms", "record.formerHosts.includes(me.host) || (", "("],
  [
    "a host stays a former one",
    "vms",
    `guest !== "unknown" && record.formerHosts.includes(me.host)`,
    "false",
  ],
  [
    "the record does not follow the lease",
    "vms",
    "holder !== undefined && holder.host !== me.host && hosts",
    "false && hosts",
  ],
  ["the record follows a failing lease", "vms", " || !hosts.isLive(holder.host)", ""],
  [
    "a thawed host takes its VMs back",
    "vms",
    `timers.isBefore(since(turn, vm, "back") + CONFIRM_MS)`,
    "false",
  ],
  ["a start by virsh leaves the VM unwanted", "vms", `desired: "running", avoid`, "avoid"],
  [
    "a claim lasts for ever",
    "vms",
    `(record.phase === "claimed" || record.phase === "starting") && `,
    "false && ",
  ],
  [
    "a migration is ignored",
    "vms",
    "target !== undefined && proof === undefined",
    "false && proof === undefined",
  ],
  ["a migration outlasts its source", "vms", ` || record.phase !== "running" ? undefined`, " ? undefined"],
  ["crashes have no limit", "vms", "record.crashes >= record.policy.maxRestarts", "false"],
  ["crashes are never forgotten", "vms", "hadTrouble &&", "false &&"],
  ["a host tries for ever", "vms", "record.attempts >= ATTEMPTS", "false"],
  ["a guest restarts on a host in maintenance", "vms", "hosts.isInMaintenance(me.host)", "false"],
  ["the shutdown of a host stops its VMs", "vms", "hosts.isShuttingDown(me.host)", "false"],
  ["a host that shuts down takes VMs", "hosts", "if (this.isShuttingDown(uuid))", "if (false)"],
  ["the first host after a shutdown takes all", "claims", "(home !== me.host", "(proof && home !== me.host"],
  ["a released VM does not go home", "claims", `hosts.proofAgainst(vm.record) === "rejoined"`, "false"],
  ["a host that has failed is not avoided", "claims", "!record.avoid.includes(host)", "true"],
  [
    "a VM may kill all hosts",
    "claims",
    "new Set(record.lostHosts).size >= record.policy.maxHostLosses",
    "false",
  ],
  ["a VM may kill hosts for ever", "claims", "record.lostHosts.length >= LOSSES_MAX", "false"],
  ["nobody backs off", "timers", "BACK_OFF_FIRST_MS * 2 ** failures", "0"],
  ["the old host does not come first", "claims", "hosts.proofOf(home) === undefined || ", ""],
  ["the first host that is back takes all", "claims", "!isOnItsWay ||", "true ||"],
  [
    "hosts that stay away are awaited for ever",
    "claims",
    "member.joinedAt + settings.coldStartMs",
    "Infinity",
  ],
  ["hosts do not take turns", "claims", "Math.min(position, TURNS_MAX)", "0"],
  ["a host that is cut off comes first", "claims", "hosts.isInMinority", "false"],
  [
    "room is promised twice",
    "step",
    "observation.placer()",
    "observation.placer(); placer.reserve = () => {}",
  ],
  [
    "priorities are reversed",
    "step",
    "b.record.policy.priority - a.record.policy.priority",
    "a.record.policy.priority - b.record.policy.priority",
  ],
  ["the order is ignored", "step", "first.record.policy.order < record.policy.order", "false"],
  ["an eviction is ignored", "step", "judgeEviction(turn, vm) ?? ", ""],
  ["an eviction waits for ever", "evictions", "!timers.isBefore(since + ACCEPT_MS)", "false"],
  ["an outdated eviction counts", "evictions", "if (!isCurrent || (", "if (("],
  ["any host carries an eviction out", "evictions", "!isHere || ", ""],
  ["an eviction begins during a freeze", "evictions", " || timers.isBefore(frozenUntil)", ""],
  ["a VM is released while it runs", "evictions", "  if (!hasGuest) {", "if (true) {"],
  ["an evicted host takes its VM back at once", "evictions", "rounds: ROUNDS", "rounds: 0, avoid: []"],
  ["an evicted guest gets no time", "evictions", "since + eviction.graceMs", "since"],
  [
    "an evicted guest is never powered off",
    "evictions",
    "isForced = !timers.isBefore(at)",
    "isForced = false",
  ],
  ["the power button is pressed all the time", "evictions", "wasPressed || ", ""],
  ["all VMs start at once", "step", "free-- <= 0", "false"],
];

/** The same for the rules of holds. */
export const HOLD_MUTANTS: readonly Mutant[] = [
  ["no watchdog guards a hold", "guest_hold", `[...actions, { kind: "arm", expiresAtS }]`, "actions"],
  ["a hold needs no promise", "guest_hold", "Math.min(nowS, ...peers.map(askedAtS))", "nowS"],
  ["one promise is enough", "guest_hold", "Math.min(nowS, ...peers", "Math.max(...peers"],
  ["a promise counts from the answer", "guest_hold", "Math.max(askedAtS, ", "Math.max(askedAtS + 8, "],
  [
    "a hold lasts as long as a promise",
    "guest_hold",
    ")) + failingAfterS(this.#timing)",
    ")) + failingAfterS(this.#timing) + this.#timing.fireTimeoutS",
  ],
  [
    "guests are released before the watchdog is armed",
    "guest_hold",
    "(this.#expiresAtS ?? -Infinity) < nowS + this.#timing.ioTimeoutS",
    "false",
  ],
  [
    "the watchdog is disarmed before the exit",
    "guest_hold",
    `state === "exited" || (!isKilled`,
    `isKilled || state === "exited" || (!isKilled`,
  ],
  ["an expired hold kills nothing", "guest_hold", "isKilled || isExpired || ", "isKilled || "],
  ["a held guest never gets its leases back", "guest_hold", "return canAcquire ?", "return false ?"],
  ["a holding host does not join", "guest_hold", "if (sight.isOutside)", "if (false)"],
  ["a promise is shorter", "promises", "+ deadAfterS(timing)", "+ deadAfterS(timing) - 8"],
  ["a host is not quiet after a join", "promises", "Math.max(joinedAtS, promisedAtS)", "promisedAtS"],
  ["a promise does not make its giver quiet", "promises", "Math.max(joinedAtS, promisedAtS)", "joinedAtS"],
  ["a host that has the storage promises", "promises", "nowS - troubledAtS < promisesForS(timing)", "true"],
  ["a host stops promising when it has the storage again", "promises", "18 * ioTimeoutS", "1"],
];

const CORE = new URL("../../../lib/features/ha/model/decide/", import.meta.url);
const HOLD = new URL("../../../lib/model/hold/", import.meta.url);

/** Loads a copy of the core with the fault. It fails if the core no longer has the text exactly once. */
export async function mutated(mutant: Mutant, directory: string): Promise<typeof step> {
  return (await import(`file://${await copyWith(mutant, CORE, directory)}/step.ts`)).step;
}

export async function mutatedHold(mutant: Mutant, directory: string): Promise<HoldRules> {
  const copy = await copyWith(mutant, HOLD, directory);
  return { ...await import(`file://${copy}/guest_hold.ts`), ...await import(`file://${copy}/promises.ts`) };
}

async function copyWith(
  [fault, file, text, replacement]: Mutant,
  from: URL,
  directory: string,
): Promise<string> {
  const copy = await Deno.makeTempDir({ dir: directory });
  for await (const { name } of Deno.readDir(from)) {
    if (!name.endsWith(".ts")) continue;
    const parts = (await Deno.readTextFile(new URL(name, from))).split(text);
    const isTarget = name === `${file}.ts`;
    if (isTarget) assert.equal(parts.length, 2, `${fault}: ${name} must have ${JSON.stringify(text)} once`);
    const source = parts.join(isTarget ? replacement : text).replaceAll('from "../', `from "${from.href}../`);
    await Deno.writeTextFile(`${copy}/${name}`, source);
  }
  return copy;
}
