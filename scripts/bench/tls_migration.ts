// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { Hypervisor } from "../../lib/libvirt/hypervisor.ts";
import { askGuest } from "../../tests/lab/support/ask_guest.ts";
import { installGuestImage } from "../../tests/lab/support/lab_daemon.ts";
import { startPlainGuest } from "../../tests/lab/support/plain_guest.ts";
import { type SecuredHosts, secureLab } from "../../tests/lab/support/secured_hosts.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { must, run } from "../command.ts";
import { GuestConsole } from "../lab/guest_console.ts";
import type { LabHost } from "../lab/host.ts";
import { until } from "../lab/until.ts";
import type { Bench, BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";

const IMAGE = "/vms/ds/guest.qcow2";
/** The memory of the guest, and how much of it has content, in MiB. */
const MEMORY_MIB = 1_400, USED_MIB = 1_024;
/** How fast the guest fills its memory, and the time limit for that. */
const FILL_MIB_PER_S = 200, FILL_MS = 600_000;
const ROUNDS = 2;
const MOST = 1.25;

/** The token bucket of tc-tbf(8) on a host's cable, which limits what the host sends. */
const GIGABIT = ["root", "tbf", "rate", "1gbit", "burst", "1mb", "latency", "50ms"];

/**
 * Live migration with the memory encrypted, compared to the same without TLS: on a link of 1 Gbit/s, and on
 * one that is as fast as the machine.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("live migration by TLS", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 2, certified: false }); // secureLab adds them
  const secured = await secureLab(lab);
  const guest = await startFullGuest(lab.host(1));
  const unshaped = await compare(secured, guest, "as fast as the machine");
  for (const host of lab.lab.hosts) {
    const argv = (await host.realm()).enter(["net"], ["tc", "qdisc", "add", "dev", "eth0", ...GIGABIT]);
    const { code, stderr } = await run(argv);
    if (code === 0) continue;
    skip("live migration by TLS on a link of 1 Gbit/s", `tc cannot shape the link: ${stderr.trim()}`);
    return [unshaped];
  }
  const shaped = await compare(secured, guest, "1 Gbit/s");
  const ratio = shaped.value / shaped.comparedValue;
  return [{ ...shaped, target: `≤ ${MOST} ×`, ok: ratio <= MOST }, unshaped];
};
export default bench;

/** Starts a guest whose memory is not empty. */
async function startFullGuest(host: LabHost): Promise<string> {
  await installGuestImage(host, IMAGE);
  const guest = await startPlainGuest(host, { firmware: "bios", disk: IMAGE, memory: MEMORY_MIB });
  await using terminal = await GuestConsole.open(host, guest);
  await terminal.up();
  await askGuest(terminal, `dirty ${USED_MIB} ${FILL_MIB_PER_S}`, /guest dirty: \d/);
  await until(
    "the guest to fill its memory",
    async () => {
      const [, written] = await askGuest(terminal, "status", /guest status: .* (\d+) MiB written/);
      return Number(written) >= USED_MIB || undefined;
    },
    FILL_MS,
    1_000,
  );
  // The pages keep their content. If the guest continued to write, some pages would be sent twice.
  await askGuest(terminal, "dirty off", /guest dirty: off/);
  return guest;
}

/**
 * Moves a guest there and back, alternately with and without TLS, so that both are measured in both
 * directions.
 */
async function compare(
  secured: SecuredHosts,
  guest: string,
  link: string,
): Promise<BenchRow & { readonly comparedValue: number }> {
  const [one, two] = [secured.lab.host(1), secured.lab.host(2)];
  const encrypted: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    encrypted.push(await migrate(one, two, guest, secured));
    plain.push(await migrate(two, one, guest));
    plain.push(await migrate(one, two, guest));
    encrypted.push(await migrate(two, one, guest, secured));
  }
  const [value, comparedValue] = [percentile(encrypted, 0.5), percentile(plain, 0.5)];
  return {
    name: `live migration by TLS, ${USED_MIB} MiB in use, link: ${link}`,
    value,
    unit: "ms",
    comparedTo: "without TLS",
    comparedValue,
    ratio: value / comparedValue,
  };
}

/**
 * Returns how long a migration takes, in milliseconds.
 * @param secured the hosts with their certificates. Undefined: without TLS
 */
async function migrate(from: LabHost, to: LabHost, guest: string, secured?: SecuredHosts): Promise<number> {
  const uri = `qemu+unix:///system?socket=${await from.path("/run/libvirt/libvirt-sock")}`;
  const identity = () => secured?.identityOf(from);
  await using hypervisor = await Hypervisor.open({ uri, log: silentLogger, identity });
  const sentBefore = await sentMiB(from);
  const began = performance.now();
  const outcome = await hypervisor.migrations.run(guest, { address: to.address, live: {} });
  const ms = performance.now() - began;
  const sent = await sentMiB(from) - sentBefore;
  if (outcome === "completed" && sent >= USED_MIB) return ms;
  throw new Error(`The migration has ${outcome}, and sent ${Math.round(sent)} MiB instead of ${USED_MIB}`);
}

/** How much a host has sent to its network so far. */
async function sentMiB(host: LabHost): Promise<number> {
  const show = ["ip", "-json", "-stats", "link", "show", "dev", "eth0"];
  const devices = JSON.parse(await must((await host.realm()).enter(["net"], show))) as {
    stats64: { tx: { bytes: number } };
  }[];
  return (devices[0]?.stats64.tx.bytes ?? 0) / 2 ** 20;
}
