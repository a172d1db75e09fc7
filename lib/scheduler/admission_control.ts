// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import { fieldIssue, VirtxError } from "../model/error.ts";
import { CORDON_REASON, maintenanceReason } from "../model/cluster/host_settings.ts";
import { NO_RULES, rulesOf } from "../model/placement_rules.ts";
import type { CustomField, DefinitionVerdict, VmBootOptions } from "../model/vm.ts";
import { allWarnings, type MessageLike, msg, safe } from "../model/message.ts";
import { isRule } from "../placement/facts.ts";
import { placementHost, residentsOf } from "../placement/from_inventory.ts";
import { Placement } from "../placement/placement.ts";
import type { Responsive } from "../posix/files.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import { methodsOf } from "../std/methods_of.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { TrashUseCases, VmUseCases } from "../vm/interfaces/use_cases.ts";
import type { Workflow } from "../vm/interfaces/workflow.ts";
import type { OperationControl } from "../vm/operations/operation_handle.ts";
import { admitMemory, type MemoryAdmissionOptions, memoryVerdict } from "./memory_admission.ts";

/** Dependencies of {@link AdmissionControl}. */
export interface AdmissionControlOptions extends MemoryAdmissionOptions {
  readonly hostUuid: string;
  readonly inventory: Pick<Inventory, "host" | "hosts" | "vm" | "vms" | "claimsOf">;
  readonly hostSettings: Pick<HostSettingsRecords, "of" | "all">;
  readonly storage: Pick<Storage, "refusal">;
  readonly files: Responsive;
}

/**
 * Refuses what users would add to this host, or start here, against its maintenance, its memory limits or a
 * hard rule of the VM. Migrations are checked by their planner and their target.
 */
export class AdmissionControl {
  readonly #o: AdmissionControlOptions;

  constructor(options: AdmissionControlOptions) {
    this.#o = options;
  }

  /**
   * The use cases for requests of users. @param vms must have its methods as properties, as VmService does
   */
  guard(vms: VmUseCases): VmUseCases {
    const { inventory, monitor, hostUuid } = this.#o;
    const isHere = (vm: string) => inventory.claimsOf(hostUuid).has(vm);
    const admitRegistration = async (uuid: string) => {
      if (!isHere(uuid)) await this.#admit(`register VM ${uuid}`);
    };
    const admitStart = async (uuid: string) => {
      const vm = inventory.claimsOf(hostUuid).get(uuid);
      if (vm && OFF.includes(vm.runstate)) await this.#admit(`start VM "${vm.name}"`, vm);
    };
    // Before the first step: afterwards, a refusal would leave a guest off that ran here.
    const admitWorkflow = async (uuid: string, { start, restart, change }: Workflow<unknown>) => {
      const vm = inventory.claimsOf(hostUuid).get(uuid);
      const starts = start ? !change?.places : restart && vm && !OFF.includes(vm.runstate);
      if (vm && starts) await this.#admit(`start VM "${vm.name}"`, vm);
    };
    // A guest that restarts keeps its memory, and one that moves away is checked by its target.
    const holdMemory = (
      uuid: string,
      start?: VmBootOptions,
      control?: Pick<OperationControl, "warn">,
    ): Disposable | undefined => {
      const vm = monitor.demand(uuid);
      return start && vm && !vm.active
        ? admitMemory(this.#o, vm, start.ignore_memory, control)
        : monitor.memory.hold(uuid);
    };
    const memoryWarnings = (uuid: string, start: VmBootOptions): readonly string[] => {
      const warnings: string[] = [];
      using _memory = holdMemory(uuid, start, { warn: (text) => void warnings.push(String(text)) });
      return warnings;
    };
    /** The VMs that a workflow creates and then starts. */
    const startingNew = new Set<string>();
    return {
      ...vms,
      workflows: {
        plan: async (uuid, workflow) => {
          await admitWorkflow(uuid, workflow);
          const warnings = workflow.start && !workflow.change?.places
            ? memoryWarnings(uuid, workflow.start)
            : [];
          const plan = await vms.workflows.plan(uuid, workflow);
          return { ...plan, warnings: [...warnings, ...plan.warnings] };
        },
        run: async (uuid, workflow, control) => {
          const { start, restart, change } = workflow;
          await admitWorkflow(uuid, workflow);
          using held = new DisposableStack();
          if (start || restart) held.use(holdMemory(uuid, change?.places ? undefined : start, control));
          if (start && change?.places === "here") {
            startingNew.add(uuid);
            held.defer(() => startingNew.delete(uuid));
          }
          return await vms.workflows.run(uuid, workflow, control);
        },
      },
      create: async (options, uuid, control) => {
        const { name, memory } = options.vmdef;
        await this.#admit(`create VM "${name}"`, { ...options.vmdef, uuid: "" });
        using _memory = uuid !== undefined && startingNew.has(uuid)
          ? admitMemory(
            this.#o,
            { uuid, name, memoryMiB: memory.total, hugepages: memory.hp },
            false,
            control,
          )
          : undefined;
        return await vms.create(options, uuid, control);
      },
      checkCreate: async (options) => {
        const { name, memory } = options.vmdef;
        const [verdict, why] = await Promise.all([
          vms.checkCreate(options),
          this.#objection({ ...options.vmdef, uuid: "" }),
        ]);
        const checked = withHostObstacle(verdict, why);
        if (!options.starts) return checked;
        const vm = { uuid: crypto.randomUUID(), name, memoryMiB: memory.total, hugepages: memory.hp };
        return withHostObstacle(checked, memoryVerdict(this.#o, vm, false).refusal);
      },
      checkImport: async (options, uuid) =>
        withHostObstacle(
          await vms.checkImport(options, uuid),
          isHere(uuid) ? undefined : await this.#objection(undefined),
        ),
      import: async (options, uuid, control) => {
        if (!isHere(uuid)) await this.#admit("import a VM");
        return await vms.import(options, uuid, control);
      },
      register: (uuid, ...others) => admitRegistration(uuid).then(() => vms.register(uuid, ...others)),
      boot: async (uuid, options, control) => {
        await admitStart(uuid);
        using _memory = holdMemory(uuid, options, control);
        await vms.boot(uuid, options, control);
      },
      check: {
        ...vms.check,
        register: (uuid) => admitRegistration(uuid).then(() => vms.check.register(uuid)),
        boot: async (uuid, options) => {
          await admitStart(uuid);
          const warnings = memoryWarnings(uuid, options);
          return allWarnings([...warnings.map(safe), await vms.check.boot(uuid, options)]);
        },
      },
    };
  }

  /** The trash for requests of users. A restored VM would be defined here. */
  guardTrash(trash: TrashUseCases): TrashUseCases {
    const admit = (id: string) => this.#admit(`restore trash entry ${id}`);
    return {
      hours: trash.hours,
      ...methodsOf(trash, "list", "empty", "emptyAll", "checkEmpty", "hostOf", "undo"),
      restore: (id, options) => admit(id).then(() => trash.restore(id, options)),
      checkRestore: (id, options) => admit(id).then(() => trash.checkRestore(id, options)),
    };
  }

  /**
   * @param what for the message: `start VM "web1"`
   * @param vm whose rules count. Its UUID is empty if it is new
   * @throws VirtxError host_refused
   */
  async #admit(what: string, vm?: Newcomer): Promise<void> {
    const why = await this.#objection(vm).catch((error) =>
      Promise.reject(VirtxError.wrap(error, `Cannot ${what}`))
    );
    if (why === undefined) return;
    const { inventory, hostUuid } = this.#o;
    const name = inventory.host(hostUuid)?.def.name ?? hostUuid;
    throw new VirtxError("host_refused", msg`Cannot ${what} on host "${name}": ${why}`);
  }

  /** Without the shared storage nothing is known. What needs the storage is then refused for that reason. */
  async #objection(vm: Newcomer | undefined): Promise<MessageLike | undefined> {
    const { storage, files } = this.#o;
    if (files.refusal() || await storage.refusal({ atGlance: true })) return undefined;
    try {
      return await files.whileAnswering(this.#look(vm));
    } catch (error) {
      if (error instanceof VirtxError && (files.refusal() || await storage.refusal())) return undefined;
      throw error;
    }
  }

  async #look(vm: Newcomer | undefined): Promise<MessageLike | undefined> {
    const { inventory, hostSettings, hostUuid } = this.#o;
    const { maintenance, cordon } = await hostSettings.of(hostUuid);
    if (maintenance) return maintenanceReason(maintenance);
    if (cordon && !inventory.claimsOf(hostUuid).has(vm?.uuid ?? "")) return CORDON_REASON;
    const rules = rulesOf(vm?.custom ?? []);
    if (vm === undefined || rules === NO_RULES) return undefined;
    const settings = await hostSettings.all();
    // A VM that is off must not keep another one from starting. It is checked when it starts itself.
    const partners = [...inventory.vms()].filter(({ runstate }) => vm.uuid === "" || !OFF.includes(runstate));
    const placement = new Placement(
      Array.from(
        inventory.hosts(),
        (host) => placementHost(host, { ...settings.get(host.uuid), cordon: undefined }),
      ),
      residentsOf(partners),
    );
    const placed = {
      uuid: vm.uuid,
      name: vm.name,
      host: "",
      rules,
      memoryMiB: 0,
      hugepages: false,
      vcpus: 0,
    };
    const broken = placement.verdict(placed, hostUuid)?.obstacles.filter((one) => isRule(one) && !one.soft) ??
      [];
    return broken.map(({ message }) => message).join(", and ") || undefined;
  }
}

/** Adds the reason why this host refuses, if there is one, to the answer of a dry run. */
function withHostObstacle<Verdict extends Pick<DefinitionVerdict, "fits" | "obstacles">>(
  verdict: Verdict,
  why: MessageLike | undefined,
): Verdict {
  if (why === undefined) return verdict;
  return { ...verdict, fits: false, obstacles: [...verdict.obstacles, fieldIssue("host", why)] };
}

interface Newcomer {
  readonly uuid: string;
  readonly name: string;
  readonly custom: readonly CustomField[];
}
