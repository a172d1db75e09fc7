// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { cloneDefinition } from "../../../lib/cli/definition/copy.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { Restores } from "../../../lib/features/backups/server/restores.ts";
import { JOB_DEFAULTS } from "../../../lib/features/snapshot_jobs/model/job.ts";
import { SNAPSHOT_JOBS } from "../../../lib/features/snapshot_jobs/schema/job.ts";
import type { Association } from "../../../lib/model/association.ts";
import { startRuleOf } from "../../../lib/model/definition/start_order.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { stackField } from "../../../lib/model/stack.ts";
import { ClusterObjects } from "../../../lib/registry/cluster_objects.ts";
import { SAVED_ASSOCIATIONS, SavedAssociations } from "../../../lib/registry/saved_associations.ts";
import { jobAssociations } from "../../../lib/scheduler/jobs/associations.ts";
import { subjectOf } from "../../../lib/vm/associations/associations.ts";
import { DeletedVms } from "../../../lib/vm/changes/deleted_vms.ts";
import type { AssociationProvider } from "../../../lib/vm/interfaces/hooks.ts";
import { OperationHandle, type WorkflowControl } from "../../../lib/vm/operations/operation_handle.ts";
import { dependentSteps } from "../../support/dependent_steps.ts";
import { diskAt, SharedStorage } from "../../support/shared_storage.ts";
import { VmHost } from "../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const WEB = {
  ...SMALL_VMDEF,
  name: "web",
  osdisk: diskAt("/vms/ds/web/os.qcow2"),
  custom: [
    { name: "virtx.autostart", value: "yes" },
    { name: "env", value: "prod" },
    stackField("shop", "web"),
  ],
};
const COPY_WARNINGS = [
  "unlike the original, the copy does not start when its host boots",
  "the copy keeps the tags that jobs and firewalls select by: env=prod",
  'the copy does not get snapshot job "hourly", membership of stack "shop" and high availability',
];

/** HA's side of the hook. The real one needs sanlock, and is tested in the lab. */
class Policies extends Map<string, Association["settings"]> implements AssociationProvider {
  readonly kind = "ha";
  readonly objectKinds = [];
  refusal: string | undefined;

  readonly list: AssociationProvider["list"] = ({ uuid }) =>
    Promise.resolve(this.has(uuid) ? [{ name: "", settings: this.get(uuid) }] : []);

  readonly restore: NonNullable<AssociationProvider["restore"]> = ({ uuid }, { settings }, { isDryRun }) => {
    if (!isDryRun && !this.refusal) this.set(uuid, settings);
    return Promise.resolve(this.refusal);
  };
}

async function warningOf(
  change: (control: OperationHandle) => Promise<unknown>,
): Promise<string | undefined> {
  const control = new OperationHandle();
  await change(control);
  return control.warning;
}

Deno.test("what a cluster has for a VM is carried along, or its loss is named", async (t) => {
  const step = dependentSteps(t);
  const policies = new Policies();
  await using host = await VmHost.start(undefined, undefined, silentLogger, undefined, {
    associations: (
      { tree },
      self,
    ) => [policies, jobAssociations("snapshot-job", new ClusterObjects(SNAPSHOT_JOBS, { tree }), self)],
  });
  const { vms, registry, storage: { trash }, host: { inventory, monitor, hypervisor } } = host;
  const { associations } = vms.primitives;
  const parts = { hostUuid: monitor.uuid, secrets: host.trashSecrets, log: silentLogger };
  const deleted = new DeletedVms({ ...parts, ...vms.forTrash, trash, inventory, registry });
  const restores = new Restores({ vms, service: vms.backupService });
  const uuid = await vms.create({ vmdef: WEB, host: "" });
  const job = { id: uuid, name: "hourly", selector: {}, schedule: "02:00", since: 0, requested: 0 };
  await new ClusterObjects(SNAPSHOT_JOBS, { tree: host.shared.tree }).change(
    "hourly",
    () => ({ ...JOB_DEFAULTS, ...job, only: [uuid] }),
  );
  policies.set(uuid, { priority: 1 });
  const { name: backup } = await (await vms.backupService.backups()).take(uuid, {
    pool: "/vms",
    full: false,
    exclude: [],
    deadline: 60,
  });
  policies.set(uuid, { priority: 2 });
  const remove = async (control?: OperationHandle): Promise<string> => {
    const { trash, warning } = await vms.delete(uuid, { deletestorage: true }, undefined, control);
    assert.equal(warning, undefined, "that would change the status of the answer");
    policies.delete(uuid);
    return trash?.id ?? "";
  };
  const autostarts = async (vm: string): Promise<boolean> =>
    startRuleOf((await vms.get(vm)).def.custom).autostart;

  await step("a deletion names it as its dry run does, and an undelete brings it back", async () => {
    const expected = 'unless it is restored, it loses membership of stack "shop" and high availability; ' +
      'snapshot job "hourly" stays configured for it, but will not apply to a new VM that replaces it';
    assert.equal((await vms.check.delete(uuid, { deletestorage: true }))?.toString(), expected);
    const control = new OperationHandle();
    const entry = await remove(control);
    assert.equal(control.warning, expected);
    assert.equal(await deleted.checkRestore(entry), undefined);
    assert.equal(policies.size, 0);
    assert.deepEqual((await deleted.restore(entry)).warnings, []);
    assert.deepEqual([policies.get(uuid), await autostarts(uuid)], [{ priority: 2 }, true]);
  });

  await step("a clone and a restored copy inherit the same", async () => {
    const clone = { vmdef: cloneDefinition(WEB, "clone"), host: "", clone_of: uuid };
    for (
      const verdict of [await vms.checkCreate(clone), await restores.checkNewVm(uuid, { backup, name: "b" })]
    ) {
      assert.deepEqual(
        verdict.warnings.map(({ message }) => message).filter((text) => /copy/.test(text)),
        COPY_WARNINGS,
      );
    }
    const copy = "00000000-0000-4000-8000-000000000001";
    assert.ok(
      (await warningOf((control) => vms.create(clone, copy, control)))?.endsWith(COPY_WARNINGS.join("; ")),
    );
    assert.deepEqual([policies.has(copy), await autostarts(copy)], [false, false]);
  });

  const restore = async (control: WorkflowControl = new OperationHandle()) => {
    const { plan } = await restores.checkNewVm(uuid, { backup });
    return await restores.newVm(uuid, { backup, plan }, uuid, control);
  };

  await step("a restore prefers the policy at the deletion to that of the backup", async () => {
    const entry = await remove();
    await restore();
    assert.deepEqual(policies.get(uuid), { priority: 2 });
    assert.equal(String(await deleted.checkRestore(entry, { name: "old" })), COPY_WARNINGS.join("; "));
    const { vm, warnings } = await deleted.restore(entry, { name: "old" });
    assert.deepEqual([warnings, policies.has(vm), await autostarts(vm)], [COPY_WARNINGS, false, false]);
  });

  await step("a policy that was removed does not come back from the trash, but from a backup", async () => {
    policies.delete(uuid);
    await deleted.restore(await remove());
    await associations.catchUp();
    assert.equal(policies.size, 0);
    await remove();
    await restore();
    assert.deepEqual(policies.get(uuid), { priority: 1 });
  });

  await step("a restore names what the VM had only gained after its backup", async () => {
    const vmdef = { ...(await vms.get(uuid)).def, custom: [stackField("later", "web")] };
    await vms.update(uuid, { vmdef, deletestorage: false });
    await remove();
    const warning = await warningOf(restore);
    assert.match(warning ?? "", /it loses membership of stack "later"$/);
  });

  await step("a restore that ends after the definition is finished later", async () => {
    const xml = await hypervisor.definition(uuid);
    await vms.delete(uuid, { deletestorage: false });
    policies.delete(uuid);
    await vms.forTrash.define(uuid, xml);
    await associations.catchUp();
    assert.deepEqual(policies.get(uuid), { priority: 1 });
  });

  await step("a deletion that fails leaves nothing to restore", async () => {
    const failure = new VirtxError("conflict", "refused");
    await assert.rejects(associations.deleting({ uuid, def: WEB }, () => Promise.reject(failure)), failure);
    policies.delete(uuid);
    await associations.catchUp();
    assert.equal(policies.size, 0);
  });

  await step("what cannot be set up is named, kept for the next site, and can be given up", async () => {
    policies.refusal = "no leases";
    const ha = { kind: "ha", name: "", settings: { priority: 3 } };
    const recorded = [
      ha,
      { kind: "snapshot-job", name: "other" },
      { kind: "backup-job", name: "b" },
      { kind: "later-kind", name: "x" },
    ];
    const vm = subjectOf(uuid, await hypervisor.definition(uuid));
    const arrival = { vm, by: "switchover", recorded } as const;
    const losses = [
      'it loses backup job "b"',
      'it loses later-kind "x"',
      "it loses high availability: no leases",
    ];
    assert.deepEqual((await associations.checkArrival(arrival)).map(String), losses);
    await associations.expect(arrival);
    assert.deepEqual((await associations.arrived(arrival)).map(String), losses);
    policies.refusal = undefined;
    await associations.catchUp();
    assert.deepEqual([policies.size, [...associations.lacking("ha")]], [0, [[uuid, [ha]]]]);
    assert.deepEqual((await associations.toRecord(vm, "switchover", "fresh"))?.at(-1), ha);
    await associations.forget(uuid, "ha");
    await associations.catchUp();
    assert.deepEqual([associations.lacking("ha").size, associations.lacking("backup-job").size], [0, 1]);
  });

  await step("an undelete under another name gets no policy, even with the old UUID", async () => {
    policies.set(uuid, { priority: 4 });
    const { vm, warnings } = await deleted.restore(await remove(), { name: "renamed" });
    await associations.catchUp();
    assert.match(warnings.join(), /the copy does not get .*high availability/);
    assert.deepEqual([vm, policies.size, await autostarts(vm)], [uuid, 0, false]);
  });
});

Deno.test("saved associations make room by dropping the VM that was deleted first", async () => {
  await using shared = await SharedStorage.create();
  const saved = new SavedAssociations(new ClusterObjects(SAVED_ASSOCIATIONS, { tree: shared.tree }));
  const items = Array.from({ length: 40 }, () => ({ kind: "backup-job", name: "x".repeat(230) }));
  for (const name of "0123456") {
    const vm = `00000000-0000-4000-8000-000000000${name}00`;
    await saved.change(vm, () => ({ vm, name, items, isPending: name !== "0" }));
  }
  assert.equal(saved.cached.map(({ name }) => name).join(""), "03456");
});
