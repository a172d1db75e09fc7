// SPDX-License-Identifier: GPL-2.0-or-later
import type { Core, FeatureHost } from "../../../daemon/feature.ts";
import { FENCE_OUTCOMES, FenceOutcomes } from "./fence/outcomes.ts";
import { FenceDevices, trustedBy } from "./fence/devices.ts";
import type { Presence } from "./fence/ports.ts";
import { HostState } from "../../../model/enums.ts";
import { HttpPeers } from "../../../peers/http_peers.ts";
import { TrustExpiry } from "../../../pki/trust_expiry.ts";
import { awaitedLater, inBackground } from "../../../std/background.ts";
import { once } from "../../../std/once.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { systemTimers } from "../../../std/timers.ts";
import type { HaService } from "./service.ts";
import type { FencingUseCases } from "./use_cases.ts";

/** How long a host may take to show that it lives. Every proof of death waits that long. */
const PROBE_MS = 1_000;
/** How long the status waits for the predicted failover times. */
const FORECAST_MS = 2_000;
const EXPIRY_REVIEW_MS = 30_000;

/**
 * Constructs the proofs of death other than an expired lease. Nothing is watched until the cluster has a
 * fence device.
 */
export function openFencing(
  { core, context: { log, metrics, health, clock }, resources, on, every }: FeatureHost,
  ha: Pick<HaService, "wantsFence" | "wake">,
): FencingUseCases {
  const { hostUuid: self, inventory, storage: { leases }, secrets: { stored, service } } = core;
  const presence = presenceOf(core);
  const hosts = () => Array.from(inventory.hosts(), ({ uuid }) => uuid);
  const pool = once(async () =>
    new (await import("./fence/pool_fence.ts")).PoolFence({ ...core, self, presence, health, log })
  );
  const heartbeats = once(async () =>
    new (await import("./fence/heartbeat_file.ts")).HeartbeatFile(core.tree)
  );
  const outcomes = new FenceOutcomes(core.kinds.of(FENCE_OUTCOMES), self, log);
  const devices = stored && service &&
    new FenceDevices({ secrets: stored, service, hosts, presence, pool, outcomes });
  if (devices !== undefined) {
    const certificates = new TrustExpiry(health, clock);
    const trusted = () => devices.all.map((device) => trustedBy(device, presence.nameOf(device.host)));
    every(EXPIRY_REVIEW_MS, "check the CAs of fence devices", () => certificates.review(trusted()));
    const fencers = resources.use(new DisposableStack());
    let isStarted = false;
    const start = async () => {
      if (isStarted || devices.all.length === 0) return;
      isStarted = true;
      const { Fencer } = await import("./fence/fencer.ts");
      const parts = { leases, devices, pool, presence, heartbeats: await heartbeats() };
      if (fencers.disposed) return;
      fencers.use(
        new Fencer({
          ...parts,
          isWanted: (host, blindMs) => ha.wantsFence(host, blindMs),
          onProof: () => ha.wake(),
          onOutcome(host, error) {
            const device = devices.all.find((one) => one.host === host);
            if (device) inBackground(outcomes.record(device, "fence", error));
          },
          self,
          timers: systemTimers,
          metrics,
          log,
        }),
      );
    };
    on("recovered", () => {
      resources.use(devices.watch(() => inBackground(start())));
      inBackground(start());
    });
  }
  return {
    devices,
    nameOf: presence.nameOf,
    isKnown: (host) => inventory.host(host) !== undefined,
    async failoverTimes(hosts) {
      const { forecast } = await import("./forecast.ts");
      const times = awaitedLater(
        forecast({ leases, devices, heartbeats, pool, libc: core.libc, log }, hosts),
      );
      return await settlesWithin(FORECAST_MS, times) ? await times : undefined;
    },
    async confirmDead(host, by, mode) {
      const { confirmDead } = await import("./fence/confirmation.ts");
      return await confirmDead({ leases, presence, self, log }, host, by, mode);
    },
  };
}

function presenceOf({ hostUuid, inventory, cluster, peers }: Core): Presence {
  const client = new HttpPeers(peers);
  return {
    mayBeActive: (host) =>
      cluster.staleSince !== undefined || cluster.member(host)?.cstate === HostState.active,
    async answers(host) {
      if (host === hostUuid) return true;
      const peer = cluster.member(host)?.peer;
      if (peer === undefined) return false;
      return await client.probe(peer, AbortSignal.timeout(PROBE_MS)).then(() => true, () => false);
    },
    nameOf: (host) => inventory.host(host)?.def.name ?? host,
  };
}
