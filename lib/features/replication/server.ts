// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Replication: keeps a copy of a VM in another cluster, and moves the VM there and back.
 *
 * server/remotes/ pairs two clusters and carries their requests. In server/source/, cycle.ts has capture.ts
 * find the changes by QEMU's dirty bitmaps, and transfer.ts send them. server/target/ writes them into layers
 * of its own making, and promotes them. Both sides read and write images through qemu-nbd. model/roles.ts and
 * source/guard.ts keep a VM from running twice. internals/replication.md has the state machine.
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import { type Labelled, labelsText } from "../../diagnostics/metrics.ts";
import { readMark } from "../../domain_xml/marks.ts";
import { Tree } from "../../posix/tree.ts";
import { once } from "../../std/once.ts";
import { addProtocolOperations } from "./routes/protocol.ts";
import { addRemoteOperations } from "./routes/remotes.ts";
import { addReplicaOperations } from "./routes/replicas.ts";
import { addSharingOperations } from "./routes/sharing.ts";
import { DEPARTED_DEVICES } from "./schema/departures.ts";
import { REMOTES, REPLICATIONS } from "./schema/objects.ts";
import type { LazyReplicator, Replicator } from "./server/replicator.ts";
import type { Status } from "./server/status.ts";
import { reportLeftCredentials } from "./server/sharing/left_credentials.ts";
import { replicationAssociations } from "./server/associations.ts";
import { isLoopback } from "../../daemon/value_types.ts";
import { ownCapabilities } from "../../model/cluster/capabilities.ts";

const TICK_MS = 5_000;
/** A visit has to end within a minute of its login at home. */
const VISITS_MS = 15_000;

export const replicationFeature: ServerFeature<LazyReplicator> = {
  objectKinds: [{ id: "RemoteObject", kind: REMOTES }, { id: "ReplicationObject", kind: REPLICATIONS }],

  open(host) {
    const { every, core: { hooks, kinds } } = host;
    const remotes = kinds.of(REMOTES);
    const replications = kinds.of(REPLICATIONS);
    kinds.of(DEPARTED_DEVICES); // only the kinds that are known at the start have their signatures renewed
    let loaded: Replicator | undefined;
    const replicator = once(async () => loaded = await load(host));
    host.resources.defer(() => loaded?.[Symbol.asyncDispose]());

    const { remoteVms } = host.core.vms.primitives;
    remoteVms.sites = {
      isUnused: () => replications.isUnused,
      catchUp: async () =>
        replications.isUnused ? undefined : await (await replicator()).departures.catchUp(),
      sourceOf: async (vm) =>
        replications.isUnused ? undefined : await (await replicator()).departures.sourceOf(vm),
      expectsDefinition: async (vm) => await (await replicator()).departures.expectsDefinition(vm),
      hasVm: async (reservation) => await (await replicator()).departures.hasVm(reservation),
    };
    hooks.attachSteps.push(async (vm, xml, cannot, mode) => {
      if (mode?.isArrival) return;
      // The cache may lack a new record, and a restored definition its mark.
      if (readMark(xml, "replicated") === undefined && !replications.cached.has(vm)) return;
      await (await replicator()).requireRightToStart(vm, cannot);
    });
    hooks.resumeChecks.push(async (vm, cannot) => {
      if (replications.cached.get(vm)?.role === "superseded") {
        await (await replicator()).requireRightToStart(vm, cannot);
      }
    });
    hooks.replicationIntervalS = (vm) => {
      const record = replications.cached.get(vm);
      return record?.role === "source" ? record.settings.every : undefined;
    };
    hooks.diskCleanups.push({
      isNeeded: (xml) => readMark(xml, "replicated")?.includes('"isStaging":true') ?? false,
      run: async (vm) => await (await replicator()).recoverStaging(vm),
    });
    every(TICK_MS, "replicate VMs", async () => {
      if (loaded || remotes.cached.size + replications.cached.size + remoteVms.cached.size > 0) {
        await (await replicator()).tick();
      }
    });
    every(VISITS_MS, "check the logins of visitors", async () => {
      const tokens = host.core.access?.tokens ?? [];
      reportLeftCredentials(tokens, host.context.health);
      if (tokens.some(({ visit }) => visit !== undefined)) await (await replicator()).visitors.review();
    }, { keepsPace: true });
    addMetrics(host, () => loaded?.statuses() ?? []);
    return replicator;
  },

  associations: (core) => [replicationAssociations(core)],

  addRoutes(api, replicator) {
    addRemoteOperations(api, replicator);
    addReplicaOperations(api, replicator);
    addSharingOperations(api, replicator);
    addProtocolOperations(api, replicator);
  },
};

async function load({ core, context, apiPorts }: FeatureHost): Promise<Replicator> {
  const { Replicator } = await import("./server/replicator.ts");
  const { Images } = await import("../../storage/nbd/images.ts");
  const { hostUuid, hypervisor, monitor, inventory, cluster, storage, secrets, platform, kinds } = core;
  const { clock, log, health, fault, credentials, directories } = context;
  return new Replicator({
    ...core.vms.primitives,
    hostUuid,
    hypervisor,
    monitor,
    inventory,
    cluster,
    storage,
    secrets,
    platform,
    clock,
    log,
    health,
    fault,
    credentials,
    capabilities: ownCapabilities({ isSecured: credentials !== undefined }),
    apiPort: context.config.listen.find((address) => !isLoopback(address))?.port,
    apiPorts,
    registry: core.registry,
    ends: core.ends,
    hooks: core.hooks,
    access: core.access,
    problems: core.problems,
    departedDevices: kinds.of(DEPARTED_DEVICES),
    useCases: core.vms,
    tree: new Tree(core.tree.at("ds"), core.files),
    images: new Images(`${directories.run}/${hostUuid}.nbd`),
    remotes: kinds.of(REMOTES),
    replications: kinds.of(REPLICATIONS),
  });
}

function addMetrics({ context: { metrics } }: FeatureHost, statuses: () => readonly Status[]): void {
  const rows = (): Labelled<Status>[] =>
    statuses().map((status) => {
      const { vm: uuid, name, role } = status.record;
      return [labelsText({ uuid, name, role }), status];
    });
  metrics.table("virtxd_replica", rows, [
    [
      "synced_timestamp_seconds",
      "The time that a replica shows; 0 if unknown",
      ({ synced }) => synced / 1_000,
    ],
    [
      "verified_timestamp_seconds",
      "When it was last verified; 0 if never",
      ({ verified = 0 }) => verified / 1_000,
    ],
    ["interval_seconds", "How often it is to be updated", ({ record }) => record.settings.every],
    ["late", "Whether it is older than three intervals and five minutes", ({ late }) => Number(late)],
    ["sent_bytes_total", "The disk data that this host has sent for it", ({ sentTotal }) => sentTotal],
    ["size_bytes", "The space that it takes on this host", ({ size }) => size],
  ]);
}
