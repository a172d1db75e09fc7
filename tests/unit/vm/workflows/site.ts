// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { Operations } from "../../../../lib/vm/operations/operations.ts";
import type { VmService } from "../../../../lib/vm/service/service.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { apiFixture } from "../../../support/api_fixture.ts";
import { replaced } from "../../../support/cli_in_process.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

export const VMDEF = {
  ...SMALL_VMDEF,
  name: "web",
  osdisk: diskAt("/vms/ds/web.raw", { size: 1 }),
  disks: [],
};
const ASYNC = { prefer: "respond-async" };
export const REVERT = { name: "a", stop: true, start: true };

/** A host on which the VM "web" runs, with the snapshot "a". */
export async function site(more: Parameters<typeof VmHost.start>[4] = {}) {
  const held = new AsyncDisposableStack();
  const faults = new Map<string, () => void | Promise<void>>();
  const host = held.use(
    await VmHost.start(
      (point) => {
        const fault = faults.get(point);
        faults.delete(point);
        return fault?.();
      },
      undefined,
      undefined,
      undefined,
      more,
    ),
  );
  const { hypervisor, monitor, inventory } = host.host;
  const dir = held.use(await TempDir.create());
  let current: VmService = host.vms;
  const serve = async (vms: VmService) => {
    current = vms;
    const options = { host: monitor.uuid, clock: Date.now, log: silentLogger };
    const operations = held.use(await Operations.open(options, dir.at("operations")));
    await operations.settle((...interrupted) => vms.resumeOperation(...interrupted));
    await vms.primitives.owed.recover("start");
    return apiFixture({ vms, operations, inventory, hostUuid: monitor.uuid, disks: vms.disks });
  };
  let api = await serve(host.vms);
  const uuid = await host.vms.create({ vmdef: VMDEF, host: "" });
  const snapshots = await host.vms.disks.snapshots();
  await snapshots.take(uuid, { name: "a", description: "", memory: false, exclude: [] });
  await host.vms.boot(uuid, { cloud_init: [] });
  const guest = async () => /<domain [^>]*id='(\d+)'/.exec(await hypervisor.liveXml(uuid))?.[1];
  const begin = async (method: string, path: string, body?: unknown): Promise<string> =>
    (await (await api.call(method, path.replace("@", `/vms/${uuid}`), body, ASYNC)).json()).id;
  const ended = (id: string) =>
    until(
      "the operation to end",
      () => {
        const operation = api.operations.get(id);
        return operation?.state === "running" ? undefined : operation;
      },
      30_000,
      10,
    );
  return {
    host,
    hypervisor,
    uuid,
    faults,
    begin,
    ended,
    /** The id of the domain, which changes with each start. Undefined if it is off. */
    guest,
    first: await guest(),
    vms: () => current,
    operation: (id: string) => api.operations.get(id),
    app: () => api.app,
    call: (method: string, path: string, body?: unknown, headers = {}) =>
      api.call(method, path.replace("@", `/vms/${uuid}`), body, headers),
    run: async (...request: Parameters<typeof begin>) => await ended(await begin(...request)),
    top: async () => /<source file='([^']*)'/.exec(await hypervisor.definition(uuid))?.[1],
    ignoreShutdown: () => replaced(hypervisor, "shutdown", () => Promise.resolve()),
    waiting: (id: string) =>
      until("the wait for the guest", async () => (await api.operations.progress(id))?.waitsfor, 30_000, 10),
    /** Begins a request, and lets the next virtxd find it at a fault point. */
    async killedAt(point: string, ...request: Parameters<typeof begin>) {
      const reached = Promise.withResolvers<void>();
      faults.set(point, () => new Promise(() => reached.resolve()));
      const id = await begin(...request);
      await reached.promise;
      api = await serve(held.use(host.startVms()));
      return id;
    },
    /** @param whileDown may also lose the operations, as a reboot does */
    async stopVirtxd(whileDown?: (operationsFile: string) => Promise<void>) {
      await current[Symbol.asyncDispose]();
      await whileDown?.(dir.at("operations"));
      api = await serve(held.use(await host.restart()));
    },
    [Symbol.asyncDispose]: () => held.disposeAsync(),
  };
}
