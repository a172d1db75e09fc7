// SPDX-License-Identifier: GPL-2.0-or-later
import type { Requester } from "../../../api/batches/requester.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { isPool } from "../../../client/pools.ts";
import { poolList } from "../../../client/storage.ts";
import type { FeatureHost } from "../../../daemon/feature.ts";
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import { LOCAL_USER } from "../../../model/access/principal.ts";
import type { ImportCheck, ImportRecord, ImportSurvey } from "../../../model/api.gen.ts";
import { orFailure, orRefusal, VirtxError } from "../../../model/error.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import { noFault } from "../../../std/fault.ts";
import { listed } from "../../../std/listed.ts";
import { once } from "../../../std/once.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { isSsh, isVsphere } from "../model/plan.ts";
import { msg } from "../../../model/message.ts";
import type { Plan } from "../schema/plans.ts";
import { ProxmoxSource } from "./proxmox/source.ts";
import { Logins } from "./vsphere/logins.ts";
import { VsphereSource } from "./vsphere/source.ts";
import { checkVm, explained, Totals } from "./plans/check.ts";
import { type Destination, settingsOf } from "./plans/creation.ts";
import { type CutoverRequest, Cutovers } from "./plans/cutovers.ts";
import { DirectorySource } from "./plans/directory.ts";
import { recordKey, shownRecord, type StoredRecord } from "./plans/records.ts";
import { Requests } from "./plans/requests.ts";
import { mountsOf, type Source } from "./plans/source.ts";
import { candidatesOf, clusterMappings } from "./plans/survey.ts";
import type { UnfinishedImports } from "./plans/unfinished.ts";

const READERS = 8;
const ROOT: Sender = { principal: LOCAL_USER, client: undefined };

type Sender = Pick<Requester, "principal" | "client">;
type Outlook = Omit<ImportCheck, "id" | "name">;

interface ImportPlansOptions extends Pick<FeatureHost, "core" | "context"> {
  readonly routes: Pick<RouteContext, "inNameOf" | "vms" | "peerOf">;
  readonly unfinished: UnfinishedImports;
  readonly stopping: AbortSignal;
}

/** Surveys sources, and checks and runs plans. */
export class ImportPlans {
  readonly logins: Logins;
  readonly #cutovers: Cutovers;

  constructor(private readonly o: ImportPlansOptions) {
    this.logins = new Logins(
      o.core.secrets,
      o.stopping,
      o.context.clock,
      `${o.context.directories.run}/${o.core.hostUuid}.ssh`,
    );
    this.#cutovers = new Cutovers({ ...o, asRoot: this.#destination(ROOT).api });
  }

  async survey(options: Pick<Plan, "source" | "datastores">, signal: AbortSignal): Promise<ImportSurvey> {
    await using source = await this.#open(options);
    const { vms, datastores, containers = [] } = await source.survey(signal);
    const hasDevices = vms.some(({ facts }) => facts?.hostDevices?.length);
    const mappings = hasDevices ? await clusterMappings(this.#destination(ROOT).api, signal) : [];
    return {
      source: options.source,
      datastores,
      vms: candidatesOf(options.source, vms, mappings),
      ...containers.length > 0 && { warnings: [`containers cannot be imported: ${listed(containers)}`] },
    };
  }

  async list(): Promise<readonly ImportRecord[]> {
    const records = await mapConcurrently(
      READERS,
      await this.#cutovers.records.keys(),
      (key) => this.#cutovers.read(key),
    );
    return records.flatMap((record) => record ? shownRecord(record) : []).sort((a, b) =>
      a.changed - b.changed
    );
  }

  async check(plan: Plan, sender: Sender, cancelled: AbortSignal): Promise<readonly ImportCheck[]> {
    await using source = await this.#open(plan);
    return await this.#check(
      this.#requests(plan, source, sender).map((request) => ({ ...request, cancelled })),
    );
  }

  /** It ends at the first failure, because later VMs may depend on that one. */
  async run(plan: Plan, sender: Sender, control: OperationControl): Promise<void> {
    await using source = await this.#open(plan);
    const requests = this.#requests(plan, source, sender, control);
    const obstacles = (await this.#check(requests)).flatMap(({ name, obstacles }) =>
      obstacles.map((text) => `VM "${name}": ${text}`)
    );
    if (obstacles.length > 0) throw new VirtxError("conflict", `Cannot run the plan: ${listed(obstacles)}`);
    for (const request of requests) {
      request.report("the import");
      await this.#cutovers.run(request).catch((error) => {
        throw VirtxError.wrap(error, `Cannot import VM "${request.entry.name}"`);
      });
    }
  }

  /** The host that has to undo an import, if not this one. */
  async ownerOf(key: string): Promise<string | undefined> {
    return this.#cutovers.activeOwner(await this.#record(key));
  }

  async checkUndo(key: string): Promise<StoredRecord> {
    const record = await this.#record(key);
    await this.#cutovers.checkUndo(record).catch((error) => {
      throw VirtxError.wrap(error, `Cannot undo the import of "${record.name}"`);
    });
    return record;
  }

  async undo(key: string): Promise<void> {
    const { source, id, name } = await this.checkUndo(key);
    await using held = new AsyncDisposableStack();
    await this.#cutovers.undo(
      await this.#reopen(held, key, { source, networks: {}, datastores: {}, vms: [{ id, name }] }),
    );
  }

  /** No original stays off because virtxd has restarted, or vSphere was away for a while. */
  async finishInterrupted(): Promise<void> {
    const { unfinished, context } = this.o;
    for (const [key, plan] of await unfinished.all()) {
      // One long download must not hold up the others.
      this.#cutovers.resume(key, plan.vms[0]?.name ?? key, (held) => this.#reopen(held, key, plan))
        .catch((error) => logPeriodicFailure(context.log, "cannot finish an import", error));
    }
  }

  async #check(requests: readonly CutoverRequest[]): Promise<readonly ImportCheck[]> {
    const [first] = requests;
    if (!first) throw new VirtxError("invalid", "The plan has no VM to import");
    const totals = await Totals.of(first.destination, first.plan, this.o.core.storage);
    const seen = new Set<string>();
    const outlookOf = async (request: CutoverRequest): Promise<Outlook> => {
      const { key, destination, plan, entry, original } = request;
      if (seen.has(key)) throw new VirtxError("invalid", "the plan has its id twice");
      seen.add(key);
      const record = await this.#cutovers.read(key);
      if (record && record.step !== "reverted") return await this.#checkBegun(request, record);
      const alone = await checkVm(destination, plan, entry, original);
      const together = totals.add(entry, alone);
      return {
        method: alone.method,
        obstacles: [...alone.obstacles, ...together.obstacles],
        warnings: [...alone.warnings, ...together.warnings],
      };
    };
    return await Array.fromAsync(requests, async (request): Promise<ImportCheck> => {
      const { id, name } = request.entry;
      request.cancelled?.throwIfAborted();
      request.report("the check");
      const outlook = await orRefusal(outlookOf(request));
      return outlook instanceof VirtxError
        ? { id, name, method: "none", obstacles: [explained(outlook)], warnings: [] }
        : { id, name, ...outlook };
    });
  }

  async #checkBegun(
    { plan, entry, original }: CutoverRequest,
    record: StoredRecord,
  ): Promise<Outlook> {
    if (isVsphere(plan.source) && record.source !== plan.source) {
      throw new VirtxError(
        "conflict",
        `a VM with its instance UUID has come from ${record.source} as "${record.name}"`,
      );
    }
    this.#cutovers.requireFree(record);
    if (record.step !== "imported") return { method: "continue", obstacles: [], warnings: [] };
    const isOff = (): Promise<boolean> => (original.controls ?? original).isOff?.() ?? Promise.resolve(true);
    const warnings = !entry.template && !this.o.core.inventory.vm(record.vm)
      ? [msg`it was imported, but is no longer here; [virtx import undo] lets it be imported again`.text]
      : await orFailure(isOff()) === false
      ? ["it was imported, but somebody has started the original; power that off"]
      : [];
    return { method: "none", obstacles: [], warnings };
  }

  async #record(key: string): Promise<StoredRecord> {
    const record = await this.#cutovers.read(key);
    if (record) return record;
    throw new VirtxError("not_found", `There is no import ${key}`);
  }

  async #reopen(held: AsyncDisposableStack, key: string, plan: Plan): Promise<CutoverRequest> {
    const [request] = this.#requests(plan, held.use(await this.#open(plan)), ROOT);
    if (request) return { ...request, key };
    throw new VirtxError("internal", `import ${key} has no VM`);
  }

  #requests(
    plan: Plan,
    source: Source,
    sender: Sender,
    control?: OperationControl,
  ): readonly CutoverRequest[] {
    const destination = this.#destination(sender);
    return plan.vms.filter(({ skip }) => !skip).map((entry, at, { length }) => {
      const key = recordKey(plan.source, entry);
      return {
        key,
        plan,
        entry: settingsOf(plan, entry),
        original: source.original(entry, key),
        destination,
        ...control && { cancelled: control.signal },
        report(what, { done, total } = { done: 0, total: 0 }): void {
          const waitsfor = `${what} of VM "${entry.name}" (${at + 1} of ${length})`;
          control?.follow(() => ({ done, total, rate: 0, timeleft: 0, waitsfor }));
        },
      };
    });
  }

  #destination(sender: Sender): Destination {
    const { routes: { inNameOf, vms, peerOf }, core, stopping } = this.o;
    const api = new Requests(inNameOf(sender), stopping);
    return {
      api,
      vms,
      pools: once(async () => poolList(await api.call("GET /storage")).items.filter(isPool)),
      canImport: (host) => host === core.hostUuid || peerOf(host)?.prototype === false,
    };
  }

  async #open({ source, datastores }: Pick<Plan, "source" | "datastores">): Promise<Source> {
    const { core: { tree, storage: { appliances, images, room } }, routes: { vms }, context } = this.o;
    const mounts = mountsOf(datastores);
    const storage = { tree, uploads: images.uploads, room, fault: context.fault ?? noFault };
    if (isSsh(source)) {
      if (Object.keys(mounts).length > 0) throw new VirtxError("invalid", "A plan over SSH takes no mounts");
      return new ProxmoxSource(await this.logins.openSsh(source), storage);
    }
    if (!isVsphere(source)) return new DirectorySource({ directory: source, mounts, tree, appliances, vms });
    return await VsphereSource.open({
      url: source,
      libc: this.o.core.libc,
      logins: this.logins,
      mounts,
      storage,
      clock: context.clock,
    });
  }
}
