// SPDX-License-Identifier: GPL-2.0-or-later
import { Inventory } from "../../lib/cluster/inventory/inventory.ts";
import { HostMonitor } from "../../lib/host/monitor.ts";
import { Hypervisor } from "../../lib/libvirt/hypervisor.ts";
import { systemClock } from "../../lib/std/clock.ts";
import { Health } from "../../lib/diagnostics/health.ts";
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { Libc } from "../../lib/posix/libc.ts";
import { until } from "../../scripts/lab/until.ts";

/** A running host monitor for a libvirt, with its dependencies. */
export class MonitoredHost implements AsyncDisposable {
  private constructor(
    readonly hypervisor: Hypervisor,
    readonly inventory: Inventory,
    readonly monitor: HostMonitor,
    readonly health: Health,
    readonly resources: AsyncDisposableStack,
  ) {}

  /**
   * @param options sampleIntervalMs: an hour by default, so that samples are only taken on request; through:
   * what the monitor gets in the place of its libvirt
   */
  static async start(
    uri: string,
    { sampleIntervalMs = 3_600_000, definitionDirectory, through = (hypervisor) => hypervisor }: {
      readonly sampleIntervalMs?: number;
      readonly definitionDirectory?: string;
      readonly through?: (hypervisor: Hypervisor) => Hypervisor;
    } = {},
  ): Promise<MonitoredHost> {
    await using resources = new AsyncDisposableStack();
    const log = silentLogger;
    const libc = resources.use(Libc.open());
    const hypervisor = resources.use(await Hypervisor.open({ uri, log, reconnectMs: 50 }));
    const inventory = new Inventory();
    const health = new Health();
    const monitor = resources.use(
      new HostMonitor({
        hypervisor: through(hypervisor),
        inventory,
        libc,
        domainType: "auto",
        health,
        clock: systemClock,
        log,
        sampleIntervalMs,
        definitionDirectory,
      }),
    );
    await monitor.start(AbortSignal.timeout(60_000));
    return new MonitoredHost(hypervisor, inventory, monitor, health, resources.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resources.disposeAsync();
  }
}

/** How long to wait for a condition, and how often it is checked. */
const PATIENCE_MS = 60_000, PAUSE_MS = 5;

/** Waits until a condition holds. Fails with its description after a minute. */
export async function eventually(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  await until(what, async () => await holds() || undefined, PATIENCE_MS, PAUSE_MS);
}
