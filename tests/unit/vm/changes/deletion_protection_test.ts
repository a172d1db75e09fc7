// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "../../cli/apply/support/applying.ts";

const REFUSAL = /deletion protection is on/;

Deno.test("deletion protection", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, names, apply, converge } = applying(daemon);
  using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
  const api = async (method: string, path: string, body?: unknown) => {
    const sent = body ? { headers: { "content-type": "application/json" }, body: JSON.stringify(body) } : {};
    const text = await (await fetch(`http://localhost${path}`, { method, client, ...sent })).text();
    return text ? JSON.parse(text) : undefined;
  };
  const uuidOf = async (name: string) => (await virtx(`vm get ${name} -o template={uuid}`)).stdout.trim();
  const defOf = async (name: string) => (await api("GET", `/vms/${await uuidOf(name)}`)).def;
  const refused = async (line: string) => {
    const { stdout, stderr } = await virtx(line, line.endsWith("--dry-run") ? 1 : 5);
    assert.match(stdout + stderr, REFUSAL, line);
  };

  await virtx("vm create db --memory 64MiB --disk size=1MiB --disk size=1MiB --deletion-protection yes");
  const uuid = await uuidOf("db");
  const data = "/vms/ds/db/disk1.qcow2";

  await t.step("the VM cannot be deleted, and its guest is not stopped for nothing", async () => {
    await refused("vm delete db --yes");
    await refused("vm delete db --dry-run");
    await refused("vm delete db --storage --now --yes");
    await virtx("vm start db");
    await refused("vm delete db --yes");
    await refused("vm delete db --storage --force --yes");
    const body = { deletestorage: true, stop: { force: 1 } };
    const { items } = await api("POST", "/batches", { route: "DELETE /vms/{uuid}", items: [{ uuid, body }] });
    assert.equal(items[0].error.code, "deletion_protected");
    assert.equal(await names("vm list -l state=running"), "db test");
    await virtx("vm kill db --yes");
  });

  await t.step("a disk cannot leave, not even in the update that turns it off", async () => {
    await refused(`vm update db --remove-disk ${data} --yes`);
    await refused(`vm update db --remove-disk ${data} --storage --deletion-protection no --yes`);
    assert.equal((await defOf("db")).disks[0].path, data);
  });

  await t.step("an update by a client that does not know the field keeps it", async () => {
    const { deletion_protection, ...old } = await defOf("db");
    assert.equal(deletion_protection, true);
    assert.equal(await api("PUT", `/vms/${uuid}`, { vmdef: { ...old, description: "new" } }), undefined);
    assert.partialDeepStrictEqual(await defOf("db"), { description: "new", deletion_protection: true });
    const { code } = await api("PUT", `/vms/${uuid}`, { vmdef: { ...old, disks: [] }, deletestorage: true });
    assert.equal(code, "deletion_protected");
  });

  await t.step("disks are added, grow and move", async () => {
    await virtx(`vm update db --disk ${data},size=2MiB --disk size=1MiB`);
    const { disks: [moving, ...others], ...def } = await defOf("db");
    const disks = [{ ...moving, path: "/vms/ds/db/moved.qcow2", source: data }, ...others];
    await api("PUT", `/vms/${uuid}`, { vmdef: { ...def, disks }, deletestorage: true });
    assert.equal((await defOf("db")).disks[0].path, "/vms/ds/db/moved.qcow2");
  });

  await t.step("neither a restore, nor its undo, nor a revert overwrites its disks", async () => {
    await virtx("vm backup db");
    await refused("backup restore db --yes");
    await virtx("vm update db --deletion-protection no");
    await virtx("backup restore db --yes");
    assert.equal((await defOf("db")).deletion_protection, undefined);
    await virtx("vm update db --deletion-protection yes");
    const entry = (await api("GET", "/trash")).items.find(({ kind }: { kind: string }) => kind === "restore");
    await refused(`trash restore ${entry.id} --yes`);
    await virtx("snapshot create db before");
    await refused("snapshot revert db before --yes");
    await virtx("snapshot delete db before --yes");
  });

  await t.step("copies start without it, and the VM itself comes back with it", async () => {
    await virtx("vm clone db clone");
    await virtx("vm template db golden");
    await virtx("vm create --name derived --template golden");
    await virtx("backup restore db --name copy");
    await virtx("vm delete clone derived copy --storage --yes");
    await virtx("vm update db --deletion-protection no");
    await virtx("vm delete db --storage --now --yes");
    await virtx("backup restore db");
    await refused("vm delete db --yes");
  });

  await t.step("apply sets it, and prunes the VM only once it is off", async () => {
    const running = "state: running";
    assert.equal(
      await converge([stack("s"), vm("a", `${running}\ndeletion_protection: true`), vm("b")]),
      "create vm/a, create vm/b",
    );
    assert.match((await apply([stack("s"), vm("b")], "--prune --yes --force-after 1s", 64)).stderr, REFUSAL);
    assert.equal(await names("vm list -l state=running"), "a test");
    const unprotected = [stack("s"), vm("a", running), vm("b")];
    assert.match((await apply(unprotected, "", 64)).stderr, /Remove the deletion protection/);
    assert.equal(await converge(unprotected, "--yes"), "update vm/a");
    assert.equal(await converge([stack("s"), vm("b")], "--prune --yes --force-after 1s"), "delete vm/a");
  });
});
