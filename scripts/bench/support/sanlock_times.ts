// SPDX-License-Identifier: GPL-2.0-or-later
import { FuseStorage } from "../../../tests/lab/support/fuse_storage.ts";
import { TestLab } from "../../../tests/lab/support/test_lab.ts";
import { kill } from "../../lab/faults/processes.ts";
import type { LabHost } from "../../lab/host.ts";
import { until } from "../../lab/until.ts";
import type { BenchRow } from "../row.ts";

const PATIENCE_MS = 400_000;
/** Each host but the last has a guest, under a lease with the host's name. */
const FORMAT = `cd /vms
for name in space virt1 virt2 virt3; do truncate --size=1M $name; chown sanlock $name; done
sanlock client init -s bench:0:/vms/space:0 -o "$1"
for name in virt1 virt2 virt3; do sanlock client init -r bench:$name:/vms/$name:0; done`;

/**
 * Measures sanlock, wdmd and libvirt's plugin without virtxd. At one instant the storage of one host hangs,
 * the second loses its power, and the third its sanlock. The fourth tries to take their leases.
 * @param prepare may give the hosts another sanlock than the machine's
 */
export async function measureSanlock(
  { ioTimeoutS, fireTimeoutS }: { readonly ioTimeoutS: number; readonly fireTimeoutS: number },
  prepare?: (host: LabHost) => Promise<void>,
): Promise<readonly BenchRow[]> {
  await using lab = await TestLab.up({
    hosts: 4,
    watchdog: true,
    certified: false, // no virtxd runs
    async prepare(host) {
      await host.exec(["mkdir", "/etc/sanlock"]);
      await host.exec(["tee", "/etc/sanlock/sanlock.conf"], {
        stdin: `watchdog_fire_timeout = ${fireTimeoutS}\n`,
      });
      await prepare?.(host);
    },
  });
  const [hung, cut, unguarded, taker] = [lab.host(1), lab.host(2), lab.host(3), lab.host(4)];
  await using storage = await FuseStorage.mount(hung);
  await taker.exec(["sh", "-ec", FORMAT, "sh", String(ioTimeoutS)]);
  const joins = await Promise.all(lab.lab.hosts.map((host, at) => {
    const space = ["-s", `bench:${at + 1}:/vms/space:0`, "-o", String(ioTimeoutS)];
    return timed(() =>
      host.exec(["sanlock", "client", "add_lockspace", ...space], { timeoutMs: PATIENCE_MS })
    );
  }));
  for (const host of [hung, cut, unguarded]) await startGuest(host);
  const refusal = await timed(async () => {
    if (await takes(taker, cut)) throw new Error("sanlock gave the lease of a running guest away");
  });

  using _hang = storage.hang();
  const seconds = (what: string, holds: () => Promise<boolean>) =>
    timed(() => until(what, async () => await holds() || undefined, PATIENCE_MS, 500));
  const [ended, freeAfterHang, free, reset, freeAfterKill] = await Promise.all([
    seconds("the guest to end", async () => (await hung.status()).guests === 0),
    seconds("the lease of the hung host", () => takes(taker, hung)),
    cut.crash().then(() => seconds("the lease of the dead host", () => takes(taker, cut))),
    kill(unguarded, "sanlock").then(() => seconds("the reset", async () => !await unguarded.isUp())),
    seconds("the lease of the host without sanlock", () => takes(taker, unguarded)),
  ]);

  const row = (what: string, value: number): BenchRow => ({
    name: `sanlock, io ${ioTimeoutS} s, watchdog ${fireTimeoutS} s: ${what}`,
    value,
    unit: "s",
  });
  /** A guest has to end before another host can take its lease. */
  const before = (comparedValue: number, { value, ...rest }: BenchRow): BenchRow => ({
    ...rest,
    value,
    comparedTo: "its lease is free",
    comparedValue,
    ratio: value / comparedValue,
    target: "< 1 ×",
    ok: value < comparedValue,
  });
  return [
    row("join", Math.max(...joins)),
    row("a held lease is refused", refusal),
    before(freeAfterHang, row("storage hangs → guest ended", ended)),
    before(freeAfterKill, row("sanlock killed → host reset", reset)),
    row("power cut → lease free", free),
  ];
}

/** In seconds. */
async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}

/** Whether a host gets the lease of another one's guest. It releases it at once. */
async function takes(taker: LabHost, { name }: LabHost): Promise<boolean> {
  const argv = [
    "sanlock",
    "client",
    "command",
    "-r",
    `bench:${name}:/vms/${name}:0`,
    "-c",
    "/bin/echo",
    "taken",
  ];
  return /^taken$/m.test((await taker.run(argv, { timeoutMs: PATIENCE_MS })).stdout);
}

async function startGuest(host: LabHost): Promise<void> {
  const xml = `<domain type="qemu"><name>guest</name><memory unit="MiB">32</memory><os><type>hvm</type></os>
  <devices><lease><lockspace>bench</lockspace><key>${host.name}</key><target path="/vms/${host.name}"/></lease>
  </devices></domain>`;
  await host.exec(["tee", "/tmp/guest.xml"], { stdin: xml });
  await host.exec(["virsh", "create", "/tmp/guest.xml"]);
}
