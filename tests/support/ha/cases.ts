// SPDX-License-Identifier: GPL-2.0-or-later
import { readScenario } from "../../../lib/features/ha/cli/simulation/read_scenario.ts";
import type { Scenario } from "../../../lib/features/ha/model/simulate/scenario.ts";

/** A scenario with a name, and where each VM must be at its end. */
export interface Case {
  readonly name: string;
  readonly scenario: Scenario;
  /** The hosts of the VMs in their order, with "-" for one that is down. */
  readonly end: string;
}

/**
 * Unless `rest` says otherwise there are three hosts, db1 runs on virt1, and a lease is dead after 46 s.
 * @param events each is "at what host-or-vm", and further fields of the event after a comma
 */
function named(
  name: string,
  end: string,
  events: readonly string[],
  rest: Record<string, string> = {},
): Case {
  const items = events.map((event) => {
    const [, at, what, subject = "", more] = /^(\S+) ([\w-]+) ?(\[.*?\]|\w*)(.*)$/.exec(event) ?? [];
    const key = /^(virt|all|\[)/.test(subject) ? "host" : "vm";
    return `{at: ${at}, what: ${what}${subject && `, ${key}: ${subject}`}${more}}`;
  });
  const fields = {
    io_timeout: "2",
    watchdog_fire_timeout: "30",
    hosts: "[virt1, virt2, virt3]",
    vms: "[{name: db1, host: virt1}]",
    events: `[${items.join(", ")}]`,
    ...rest,
  };
  const text = Object.entries(fields).map(([key, value]) => `${key}: ${value}`).join("\n");
  return { name, end, scenario: readScenario(text, name) };
}

const TWO = { hosts: "[virt1, virt2]" };
const ONE_EACH = { vms: "[{name: a, host: virt1}, {name: b, host: virt2}, {name: c, host: virt3}]" };
const PAIR = { ...TWO, vms: "[{name: a, host: virt1}, {name: b, host: virt2}]" };
const UNLEASED = { vms: "[{name: db1, host: virt1, leased: false}]" };
const CUT = "10 power-cut virt1";
const DEFAULT_TIMES = { io_timeout: "10", watchdog_fire_timeout: "60" };
const OUTAGE = "10 storage-cut all, for: 5m";
const ISOLATED = "5 network-cut virt1", EVICT = "20 evict virt1";

/** The cases of the documentation, and one for each rule of the decision core. */
export const CASES: readonly Case[] = [
  named("power cut of a host, which comes back", "virt2", [`${CUT}, for: 2m`]),
  named("power cut with the default times", "virt2", [CUT], {
    io_timeout: "10",
    watchdog_fire_timeout: "60",
  }),
  named("power cut with a fence device", "virt2", [CUT], { fence_devices: "true" }),
  named("a fenced host comes back, and gets its VM back", "virt1", [
    `${CUT}, for: 10s`,
    "2m vm-migrate db1, host: virt1",
  ], { fence_devices: "true" }),
  named("power cut, and an administrator's word", "virt2", [CUT, "20 confirm-dead virt1"]),
  named("an administrator calls a live host dead", "virt1", [
    "10 network-cut virt1",
    "40 confirm-dead virt1",
  ]),
  named("the first of two hosts dies", "virt2 virt2", [CUT], PAIR),
  named("the second of two hosts dies", "virt1 virt1", ["10 power-cut virt2"], PAIR),
  named("a host is shut down cleanly", "virt3", ["10 shutdown virt1"]),
  named("a host shuts its guests down, and takes long to go down itself", "virt2", [
    "10 shutting-down virt1, for: 4m",
  ]),
  named("a host that shuts down takes no VM", "virt3", ["5 shutting-down virt2, for: 4m", CUT]),
  named("all hosts shut down, and one comes back late", "virt1 virt2 virt3", [
    "10 shutting-down all, for: 20s",
    "31 power-cut virt2, for: 1m",
  ], ONE_EACH),
  named("a host reboots before its lease is dead", "virt1", [`${CUT}, for: 5s`], {
    boot: "20s",
    hosts: "[{name: virt1, memory: 2GiB}, virt2, virt3]",
  }),
  named("a host reboots, and its libvirt does not start", "virt2", [
    `${CUT}, for: 5s`,
    "11 libvirtd-killed virt1",
  ], {
    boot: "20s",
  }),
  named("network only", "virt1 virt2 virt3", ["10 network-cut virt1, for: 10m"], {
    ...ONE_EACH,
    fence_devices: "true",
  }),
  named("network one way", "virt1 virt2", ["10 network-one-way virt1, for: 10m"], PAIR),
  named("storage only", "virt2", ["10 storage-cut virt1, for: 3m"]),
  named("network and storage", "virt2", ["10 storage-cut virt1, for: 3m", "10 network-cut virt1, for: 3m"]),
  named("slow storage", "virt1", ["10 storage-slow virt1, by: 20s, for: 30s"]),
  named("frozen for 10 s", "virt1", ["10 host-frozen virt1, for: 10s"]),
  named("frozen for 30 s", "virt1", ["10 host-frozen virt1, for: 30s"]),
  named("frozen until the watchdog resets it", "virt2", ["10 host-frozen virt1, for: 2m"]),
  named(
    "thawed after the restart elsewhere",
    "virt2 virt2 virt3",
    ["10 host-suspended virt1, for: 2m"],
    ONE_EACH,
  ),
  named("thawed right after the claim", "virt2", ["10 host-suspended virt1, for: 49s"], TWO),
  named("thawed when the others seem dead", "virt1", ["5 vm-pause db1", "10 host-suspended virt2, for: 2m"]),
  named("virtxd killed", "virt1", ["10 virtxd-killed virt1, for: 10m"]),
  named("virtxd hung on the best host", "virt3", ["5 virtxd-hung virt2", CUT]),
  named("virtxd hangs during a start", "virt3", [CUT, "59 virtxd-hung virt2"]),
  named("virtxd hangs right after its claim", "virt3", [CUT, "58 virtxd-hung virt2"]),
  named("virtxd hangs right before its claim", "virt3", [CUT, "57 virtxd-hung virt2, for: 1m"]),
  named("sanlock killed", "virt2", ["10 sanlock-killed virt1"]),
  named("libvirtd killed", "virt1", ["10 libvirtd-killed virt1, for: 10m"]),
  named("Serf killed", "virt1", ["10 serf-killed virt1, for: 10m"]),
  named("QEMU killed", "virt1", ["10 guest-crash db1"]),
  named("a clock jumps", "virt1", ["10 network-cut virt1", "20 clock-jump virt2, by: 10m"]),
  named("storage of all away for 10 s", "virt1 virt2 virt3", ["10 storage-cut all, for: 10s"], ONE_EACH),
  named("storage of all away for 5 min", "virt1 virt2 virt3", [OUTAGE], ONE_EACH),
  named("storage of all away for 10 min with the default times", "virt1 virt2", [
    "10 storage-cut all, for: 10m",
  ], {
    ...PAIR,
    ...DEFAULT_TIMES,
  }),
  named(
    "the storage returns just after a hold has begun",
    "virt1 virt2",
    ["10 storage-cut all, for: 12s"],
    PAIR,
  ),
  named("the storage returns for one host later", "virt1", [OUTAGE, "10 storage-cut virt1, for: 5m30s"], TWO),
  named("the storage never returns for one host", "virt2", [OUTAGE, "10 storage-cut virt1"], {
    ...TWO,
    ...DEFAULT_TIMES,
  }),
  named("a host that holds no guests says so", "virt2", [
    "10 power-cut all, for: 5s",
    "11 libvirtd-killed virt1",
  ], { ...TWO, ...DEFAULT_TIMES }),
  named("two of three hosts lose the storage", "virt3", ["10 storage-cut [virt1, virt2]"]),
  named("a host dies during a hold", "virt1 virt2 virt3", [OUTAGE, "100 power-cut virt2, for: 1m"], ONE_EACH),
  named("a host dies during a hold, and its fence device says so", "virt3", [OUTAGE, "305 power-cut virt1"], {
    fence_devices: "true",
  }),
  named("a host reboots during a hold, and finds the storage", "virt2", [
    "10 storage-cut virt1",
    "10 storage-cut virt2, for: 90s",
    "100 power-cut virt2, for: 1s",
  ], { ...TWO, boot: "5s" }),
  named("the network fails during a hold", "virt1 virt2", [OUTAGE, "100 network-cut virt1, for: 1m"], PAIR),
  named(
    "the network fails briefly during a hold",
    "virt1 virt2",
    [OUTAGE, "100 network-cut virt1, for: 5s"],
    PAIR,
  ),
  named("promises are late during a hold", "virt1", [
    OUTAGE,
    "50 promises-late virt2, by: 8s, for: 1m",
    "50 guests-stuck virt1, for: 3m",
    "100 network-cut virt1, for: 1m",
  ], TWO),
  named("virtxd is down during a hold", "virt1 virt2", [OUTAGE, "5 virtxd-killed all, for: 6m"], PAIR),
  named("the hold service is killed during a hold", "virt1 virt2", [OUTAGE, "100 hold-killed virt1"], PAIR),
  named("the hold service hangs during a hold", "virt1", [OUTAGE, "100 hold-hung virt1, for: 2m"], TWO),
  named("a held guest does not exit", "virt2", [
    OUTAGE,
    "10 storage-cut virt1",
    "10 guests-stuck virt1, for: 20m",
  ], TWO),
  named("a held guest is paused", "virt1", [OUTAGE, "100 vm-pause db1"], TWO),
  named("a host dies soon after another has joined", "virt2", [
    "5 power-cut virt2, for: 5s",
    "20 power-cut virt1",
  ], {
    ...TWO,
    boot: "20s",
  }),
  named("power cut of the site; one host is late, one stays off", "virt1 virt2 virt1", [
    `${CUT}, for: 1m`,
    "10 power-cut virt2, for: 2m20s",
    "10 power-cut virt3",
  ], ONE_EACH),
  named("a guest shuts down, and its host dies", "-", ["10 guest-shutdown db1", "30 power-cut virt1"]),
  named("a VM is stopped, and virsh starts it", "virt2", [
    "5 vm-stop db1",
    "15 virsh-start db1",
    "30 power-cut virt1",
  ]),
  named("a guest keeps crashing", "-", ["10 keeps-crashing db1"]),
  named(
    "a guest crashes now and then",
    "virt1",
    [10, 200, 400, 600, 800].map((at) => `${at} guest-crash db1`),
  ),
  named("a VM kills its hosts", "-", ["10 kills-hosts db1", "1h guest-crash db1"]),
  named("two hosts die within two minutes", "virt3", [CUT, "80 power-cut virt2", "200 vm-start db1"]),
  named("two hosts die, one long after the other", "virt3", [CUT, "300 power-cut virt2"]),
  named("a host cannot start the VM", "virt3", ["5 starts-fail virt2", CUT]),
  named("no host can start the VM for a while", "virt2", ["5 cannot-start db1, for: 3m", CUT]),
  named("a paused guest stays", "virt1", ["10 vm-pause db1", "20 network-cut virt1, for: 5m"]),
  named("a paused guest is outdated", "virt2", ["5 vm-pause db1", "10 storage-cut virt1, for: 3m"]),
  named("an outdated guest is ended although the VM is off", "-", [
    "5 vm-pause db1",
    "10 storage-cut virt1, for: 3m",
    "90 guest-shutdown db1",
  ]),
  named("a paused guest outlasts the storage", "virt1", ["5 vm-pause db1", "10 storage-cut all, for: 1m"]),
  named("a guest without a lease loses the storage", "virt1", ["10 storage-cut virt1, for: 5m"], UNLEASED),
  named("a guest without a lease needs an administrator", "virt2", [CUT, "200 confirm-dead virt1"], UNLEASED),
  named("a guest without a lease loses a host that comes back", "virt1", [`${CUT}, for: 1m`], UNLEASED),
  named("the source of a migration dies", "virt2", ["5 vm-migrate db1, host: virt3", CUT]),
  named("both ends of a migration hang", "virt3", [
    "5 vm-migrate db1, host: virt3",
    "10 virtxd-hung [virt1, virt3], for: 1m",
  ]),
  named("the target of a migration dies", "virt1", ["5 vm-migrate db1, host: virt3", "10 power-cut virt3"]),
  named("the source dies after the hand-over", "virt3", [
    "5 vm-migrate db1, host: virt3",
    "10 virtxd-hung virt1",
    "16 power-cut virt1",
  ]),
  named("virsh migrates a guest to an old host, which dies", "virt1", [
    "5 virsh-migrate db1, host: virt2",
    "200 power-cut virt2",
  ], { hosts: "[virt1, {name: virt2, old: true}]" }),
  named("an old host gets no VM", "virt3", [CUT], { hosts: "[virt1, {name: virt2, old: true}, virt3]" }),
  named("a host in maintenance gets no VM", "virt3", ["5 maintenance virt2", CUT]),
  named("a guest crashes on a host in maintenance", "virt2", ["5 maintenance virt1", "10 guest-crash db1"]),
  named("a host that is cut off comes last", "virt3", ["5 network-cut virt2", CUT], {
    hosts: "[virt1, virt2, virt3, virt4]",
  }),
  named("an isolated host is evicted", "virt2", [ISOLATED, EVICT], TWO),
  named("an evicted guest ignores its power button", "virt2", ["1 ignores-button db1", ISOLATED, EVICT], TWO),
  named("an evicted guest is paused", "virt2", ["1 vm-pause db1", ISOLATED, EVICT], TWO),
  named("an evicted VM stays off the hosts that are cut off with its own", "virt3", [
    "5 network-cut [virt1, virt2]",
    EVICT,
  ], { hosts: "[virt1, virt2, {name: virt3, memory: 2GiB}]" }),
  named("an evicted VM goes back if no other host starts it", "virt1", [
    ISOLATED,
    EVICT,
    "21 libvirtd-killed virt2",
  ], TWO),
  named("an eviction that is not accepted is withdrawn", "virt1", [
    ISOLATED,
    "15 virtxd-killed virt1, for: 5m",
    EVICT,
  ]),
  named("an eviction does not begin during a freeze", "virt1", [ISOLATED, EVICT, "20 ha-freeze, for: 5m"]),
  named("an eviction does not outlast a stop", "virt1", [
    "1 ignores-button db1",
    ISOLATED,
    EVICT,
    "40 vm-stop db1",
    "60 vm-start db1",
  ]),
  named("a host dies during an eviction", "virt2", [
    "1 ignores-button db1",
    ISOLATED,
    EVICT,
    "40 power-cut virt1",
  ], TWO),
  named("a freeze ends", "virt2 virt2", ["5 ha-freeze, for: 5m", CUT, "20 guest-crash b"], PAIR),
  named("room for the higher priority only", "- virt2", [CUT], {
    hosts: "[virt1, {name: virt2, memory: 6GiB}]",
    vms: "[{name: a, host: virt1, memory: 4GiB}, {name: b, host: virt1, memory: 4GiB, priority: 5}]",
  }),
  named("anti-affinity holds", "virt3 virt2", [CUT], {
    hosts: "[virt1, virt2, {name: virt3, memory: 2GiB}]",
    vms: "[{name: a, host: virt1, anti_affinity: x}, {name: b, host: virt2, anti_affinity: x}]",
  }),
  named("VMs start in their order", "virt2 virt3", [CUT], {
    vms: "[{name: app, host: virt1, order: 1}, {name: db, host: virt1}]",
  }),
  named("a long start delay keeps the start order and the HA order", "virt2 virt2 virt2", [CUT], {
    ...TWO,
    vms: "[{name: web, host: virt1, order: 1}, {name: app, host: virt1}, " +
      "{name: db, host: virt1, start_order: 1, start_delay: 3m}]",
  }),
  named("three VMs start at a time", "virt2 virt2 virt2 virt2 virt2", [CUT], {
    ...TWO,
    vms: `[${[1, 2, 3, 4, 5].map((n) => `{name: vm${n}, host: virt1, priority: ${n}}`).join(", ")}]`,
  }),
];
