// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isDefect } from "../../diagnostics/defect.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { enumName, HostState, MigrationType } from "../../model/enums.ts";
import { errorDetail, errorMessage, fieldIssue, VirtxError } from "../../model/error.ts";
import { virtxdAway } from "../../model/cluster/host_condition.ts";
import type { MigrationObstacle, MigrationVerdict, VmMigrateOptions } from "../../model/vm.ts";
import { needText } from "../../model/definition/needs.ts";
import { compareVerdicts, overload, refusalMessage } from "../../placement/ranking.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import { type ObstacleCode, vendorChange } from "./migration_obstacles.ts";
import type { MigrationPeers } from "../interfaces/migration_peers.ts";
import type { LunFences } from "../luns/lun_fences.ts";
import type { LunHosts } from "../luns/lun_hosts.ts";
import { describeForTarget, type MigrationRequest } from "./migration_request.ts";
import type { Rekeying, Transport } from "./rekeying.ts";
import type { RankedTarget, TargetRanking } from "./target_ranking.ts";
import type { LocalFile } from "../../model/storage/local_file.ts";
import { joinedMessages, messageAt, type MessageLike, msg, safe, withFields } from "../../model/message.ts";

/** Dependencies of {@link MigrationPlanner}. */
export interface MigrationPlannerOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  readonly storage: Pick<Storage, "disks" | "id" | "layers" | "leases" | "paths" | "pools" | "variables">;
  readonly peers: MigrationPeers;
  readonly ranking: TargetRanking;
  readonly rekeying: Rekeying;
  readonly fences: Pick<LunFences, "fenced">;
  readonly lunHosts: Pick<LunHosts, "objections">;
}

/** The target of a migration, with what was found out about the VM. */
export interface MigrationPlan {
  readonly target: string;
  /** Its migration address, if it has one. */
  readonly dataAddress: string | undefined;
  /** Whether the guest has a disk that QEMU's image locks do not protect; see Migrations. */
  readonly unlocked: boolean;
  /** Whether libvirt starts the VM with its host. The target has to be told. */
  readonly autostart: boolean;
  /** The name with which the target logs in to the VM's iSCSI disks, if it has any. */
  readonly initiator: string | undefined;
  /** The disks that are copied along. */
  readonly copied: readonly LocalFile[];
  /** The warning that they will take more space on the target. */
  readonly flattening: string | undefined;
  readonly transport: Transport;
  /** The settings that the target's libvirt drops, in words. */
  readonly loss: string | undefined;
  /** The lack of memory at the target that an administrator has accepted, in words. */
  readonly shortage: string | undefined;
}

/** How long a host may take to check a VM: it looks at every disk. And to activate its volumes besides. */
const CHECK_TIMEOUT_MS = 15_000, ACTIVATION_TIMEOUT_MS = 30_000;

/**
 * Finds the target of a migration. If the client names no host, the best hosts of the placement are asked.
 * Hosts without hard obstacles are suitable. They are ranked again by the load that they have told
 * (placement/ranking.ts).
 */
export class MigrationPlanner {
  readonly #o: MigrationPlannerOptions;

  constructor(options: MigrationPlannerOptions) {
    this.#o = options;
  }

  /** The verdicts on all other hosts, or on the host that the client named, the best one first. */
  async verdicts(uuid: string, definition: string, options: VmMigrateOptions): Promise<MigrationVerdict[]> {
    return await this.#ask(await this.#describe(uuid, definition, options), definition, options);
  }

  /**
   * Chooses the target.
   * @throws VirtxError with all obstacles as issues. no_such_host: nobody knows the host that the client
   * named; conflict: no host can take it; unavailable: no active host can; unreachable; unimplemented: there
   * is no other host
   */
  async plan(
    uuid: string,
    definition: string,
    options: VmMigrateOptions,
    verb: MessageLike,
  ): Promise<MigrationPlan> {
    const request = await this.#describe(uuid, definition, options);
    const verdicts = await this.#ask(request, definition, options);
    const [best] = verdicts;
    if (best === undefined || !best.fits) throw this.refusal(verb, verdicts, options);
    const { live, disks, tpm, nics, isDormant } = request.check;
    const reservesMemory = !isDormant &&
      this.#o.inventory.host(best.host)?.resources.memorybudget !== undefined;
    if (
      reservesMemory || tpm || nics || live && disks.some(({ path }) => diskRef(path).access === "activation")
    ) {
      // All hosts were asked, but only this one may reserve memory, activate volumes or take the TPM state.
      const ready = await this.#verdict(best.host, { ...request.check, follows: true });
      if (!ready.fits) throw this.refusal(verb, [ready], options);
    }
    const { unlocked, autostart, copied } = request;
    return {
      target: best.host,
      dataAddress: best.address,
      unlocked,
      autostart,
      copied,
      initiator: best.initiator,
      loss: best.obstacles.find(({ code }) => code === "settings")?.message,
      flattening: flattened(request)[0]?.message,
      shortage: best.obstacles.find(({ code }) => code === "memory")?.message,
      transport: this.#o.rekeying.transport({ ...options, host: best.host }, request.check, best),
    };
  }

  async #describe(uuid: string, definition: string, options: VmMigrateOptions): Promise<MigrationRequest> {
    const { monitor } = this.#o;
    const live = options.migration_type === MigrationType.live;
    const request = await describeForTarget(this.#o, uuid, definition, live, options.copy_disks);
    const check = {
      ...request.check,
      isDormant: !live && !options.willStart && !request.autostart && monitor.isDormant(uuid),
      ignoresMemory: options.ignore_memory,
      residentMiB: live ? monitor.demand(uuid)?.residentMiB : undefined,
      ...live && options.convergence.includes("postcopy") && { postCopy: true } as const,
    };
    return { ...request, check };
  }

  async #ask(
    request: MigrationRequest,
    definition: string,
    options: VmMigrateOptions,
  ): Promise<MigrationVerdict[]> {
    const { host } = options;
    const { check, bound, unseen } = request;
    const { inventory, monitor, ranking } = this.#o;
    const targets = host === "" ? await ranking.candidates(check) : [await ranking.named(check, host)];
    const verdicts = await Promise.all(targets.map((target) => this.#ranked(target, check)));
    const tied = bound.map((what) => against("device", msg`it has ${safe(what)}`));
    const untold = unseen.map((disk): MigrationObstacle => ({
      ...against(
        "disk_unseen",
        msg`it is unknown whether it reaches disk "${disk}", or whether another VM there has that`,
      ),
      soft: true,
    }));
    const objections = await this.#o.lunHosts.objections(
      { uuid: check.vm, xml: definition },
      { from: monitor.uuid, mayRun: check.live },
    );
    const kept = ({ host }: MigrationVerdict) =>
      inventory.host(host) && host !== monitor.uuid
        ? objections(host).map((why) => against("disk_host", why))
        : [];
    return verdicts.map((verdict) =>
      adding(verdict, [
        ...tied,
        ...kept(verdict),
        ...untold,
        ...flattened(request),
        ...leftLocal(request, verdict),
        ...this.#unconfirmedLeases(request, verdict),
        ...unconfirmedNeeds(check, verdict),
        ...this.#o.rekeying.warnings(options, check, verdict),
        ...overload(verdict.load),
      ])
    )
      .sort(compareVerdicts);
  }

  /** A host that is ruled out already is not asked, because a host that fits prepares for the guest. */
  async #ranked(target: RankedTarget, check: TargetCheck): Promise<MigrationVerdict> {
    const { host, name, obstacles, penalty } = target;
    if (obstacles.some(({ soft }) => !soft)) return { host, name, fits: false, obstacles, load: 0 };
    const verdict = adding(await this.#verdict(host, check), obstacles);
    return { ...verdict, load: Math.max(verdict.load, target.load), ...penalty > 0 && { penalty } };
  }

  async #verdict(host: string, check: TargetCheck): Promise<MigrationVerdict> {
    const { inventory, monitor, peers } = this.#o;
    const known = inventory.host(host);
    const name = known?.def.name ?? host;
    const refused = (code: ObstacleCode, message: MessageLike): MigrationVerdict => {
      return { host, name, fits: false, obstacles: [against(code, message)], load: 0 };
    };
    if (known === undefined) return refused("unknown", msg`host ${host} is not known`);
    if (host === monitor.uuid) return refused("same", msg`the VM is already there`);
    const state = enumName(HostState, known.cstate);
    if (known.cstate !== HostState.active || peers.address(host) === undefined) {
      return refused("inactive", msg`it is ${safe(state)}, not active; start Serf and virtxd there`);
    }
    const away = virtxdAway(known.conditions);
    if (away) return refused("away", away.reason);
    const otherVendor = vendorChange(check, inventory.host(monitor.uuid), known);
    if (otherVendor) return refused("cpu", otherVendor);
    const limitMs = check.follows ? ACTIVATION_TIMEOUT_MS : CHECK_TIMEOUT_MS;
    const limit = AbortSignal.timeout(limitMs);
    try {
      const [verdict, unreached] = await Promise.all([
        peers.check(host, check, limit),
        this.#way(peers.address(host) ?? "", check.live),
      ]);
      return adding(verdict, [
        ...await this.#viaMigrationNetwork(verdict, unreached),
        ...await this.#unregistered(verdict, check),
      ]);
    } catch (error) {
      if (isDefect(error)) throw error;
      const why = error === limit.reason
        ? msg`it did not answer within ${limitMs / 1_000} s`
        : errorDetail(error);
      return refused("unreachable", why);
    }
  }

  /**
   * A VM with leases only goes to a host that says that it takes them: libvirt migrates it to one that
   * ignores them without a word. The prototype cannot say so. It gets VMs whose disks QEMU's locks guard as
   * well.
   */
  #unconfirmedLeases({ check, unlocked }: MigrationRequest, verdict: MigrationVerdict): MigrationObstacle[] {
    if (!check.leases || verdict.leases || !verdict.fits) return [];
    const obstacle = against(
      "leases",
      msg`the VM has leases, and this host does not report whether it takes them`,
    );
    return [this.#o.peers.isPrototype(verdict.host) && !unlocked ? { ...obstacle, soft: true } : obstacle];
  }

  /** A host that knows nothing of fences would take a guest that cannot write there. */
  async #unregistered(
    { fits, registered }: MigrationVerdict,
    { live, disks }: TargetCheck,
  ): Promise<MigrationObstacle[]> {
    if (!live || !fits || registered) return [];
    return (await this.#o.fences.fenced(disks.map(({ path }) => path))).map(({ path }) =>
      against(
        "disk_fence",
        msg`LUN "${path}" is fenced, and the virtxd there cannot register with it; update it`,
      )
    );
  }

  /** Checks the connection from this host's libvirt and QEMU to those of another host. */
  async #way(address: string, live: boolean): Promise<MigrationObstacle[]> {
    const { hypervisor } = this.#o;
    const [refusal, isOpen] = await Promise.all([
      hypervisor.remotes.reach(address).then(() => undefined, (error) => {
        if (isDefect(error)) throw error;
        return errorMessage(error);
      }),
      !live || hypervisor.remotes.reachesQemu(address),
    ]);
    const unencrypted = live ? hypervisor.encryptionProblem : undefined;
    const closed =
      msg`port 49215 there does not answer: a firewall must let 49152 to 49215 through, or what qemu.conf there has`;
    return [
      ...refusal === undefined ? [] : [against("libvirt", refusal)],
      ...unencrypted === undefined ? [] : [against("certificate", msg`QEMU on the VM's host ${unencrypted}`)],
      ...isOpen ? [] : [{ ...against("ports", closed), soft: true as const }],
    ];
  }

  /** With a migration address, the ports at the cluster address only tell whether the probe is meaningful. */
  async #viaMigrationNetwork(
    { address }: MigrationVerdict,
    found: MigrationObstacle[],
  ): Promise<MigrationObstacle[]> {
    if (address === undefined) return found;
    const others = found.filter(({ code }) => code !== "ports");
    if (await this.#o.hypervisor.remotes.reachesQemu(address)) return others;
    const obstacle = against(
      "migration_address",
      msg`port 49215 at its migration address ${address} is unreachable
        ([virtx host set --migration-address])`,
    );
    return [...others, others.length < found.length ? { ...obstacle, soft: true } : obstacle];
  }

  /** The error for verdicts of which none fits. */
  refusal(verb: MessageLike, verdicts: readonly MigrationVerdict[], { host }: VmMigrateOptions): VirtxError {
    const issues = verdicts.flatMap(({ name, obstacles }) =>
      obstacles.filter(({ soft }) => !soft)
        .map((obstacle) => fieldIssue("host", msg`${name}: ${messageAt(obstacle, "message")}`))
    );
    const told = joinedMessages(issues);
    const codes = new Set(verdicts.flatMap(({ obstacles }) => obstacles.map(({ code }) => code)));
    const { peers } = this.#o;
    if (host !== "") {
      const kind = codes.has("unknown") && peers.areKnown
        ? "no_such_host"
        : codes.has("unknown") || codes.has("inactive") || codes.has("away")
        ? "unavailable"
        : codes.has("unreachable")
        ? "unreachable"
        : "conflict";
      return new VirtxError(kind, msg`Cannot ${verb}: ${told}`, { issues });
    }
    if (verdicts.length === 0) {
      return new VirtxError("unimplemented", msg`Cannot ${verb}: there is no other host`);
    }
    if (verdicts.every(({ obstacles }) => obstacles.some(({ code }) => code === "inactive"))) {
      const why = msg`no other host is active; start Serf and virtxd there`;
      return new VirtxError("host_unavailable", msg`Cannot ${verb}: ${why}`, { issues });
    }
    const why = msg`no host can take it: ${refusalMessage(verdicts)}`;
    return new VirtxError("no_suitable_host", msg`Cannot ${verb}: ${why}`, { issues });
  }
}

function adding(verdict: MigrationVerdict, added: readonly MigrationObstacle[]): MigrationVerdict {
  const fits = verdict.fits && added.every(({ soft }) => soft);
  return { ...verdict, fits, obstacles: [...verdict.obstacles, ...added] };
}

function against(code: ObstacleCode, message: MessageLike): MigrationObstacle {
  return { code, ...withFields("message", message) };
}

/** Tells what to do about local disks that a host lacks. A bind mount looks local, but may be shared. */
function leftLocal({ uncopied }: MigrationRequest, { obstacles }: MigrationVerdict): MigrationObstacle[] {
  const lacking = obstacles.filter(({ code }) => code === "disk_missing" || code === "disk_other");
  if (!uncopied.some((path) => lacking.some(({ message }) => message.includes(path)))) return [];
  return [
    against("disk_local", msg`it can take its local disks along ([virtx vm migrate --copy-disks])`),
  ];
}

/** Warns that top layers get the data of their snapshots, see LocalFile.isCopiedWhole. */
function flattened({ copied }: MigrationRequest): MigrationObstacle[] {
  if (!copied.some(({ base, isCopiedWhole }) => base && isCopiedWhole)) return [];
  const message = msg`its QEMU may lose writes when it copies only the top layer of a disk, so that layer gets
      the data of the snapshots too, and takes more space; an upgrade of QEMU and a restart avoid that`;
  return [{ ...against("disk_copy", message), soft: true }];
}

/** openSUSE/virtx knows nothing of needs, and would take a VM that cannot start there. */
function unconfirmedNeeds({ needs }: TargetCheck, { fits, equipped }: MigrationVerdict): MigrationObstacle[] {
  if (needs === undefined || equipped || !fits) return [];
  const what = needs.map(needText).join(" and ");
  return [
    against("equipment", msg`the VM needs ${safe(what)}, and the version on this host cannot check that`),
  ];
}
