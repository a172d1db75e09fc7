// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type FieldIssue, VirtxError } from "../../../lib/model/error.ts";
import type { Vm, Vmdef } from "../../../lib/model/vm.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { find } from "../../../scripts/lab/images.ts";
import { tryHostileDefinitions } from "../../support/hostile/hostile_definitions.ts";
import { FORGERIES } from "../../support/hostile/hostile_images.ts";
import { HOSTILE_PATHS } from "../../support/hostile/hostile_paths.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { LabDaemon } from "./lab_daemon.ts";
import { TestLab } from "./test_lab.ts";

const NEW_DISK = { man: 1, prov: 1, size: 4 } as const;
/** No request may change what is there. */
const UNTOUCHED = ["/vms/other", "/vms/ds/precious.raw", "/etc/shadow"];

/**
 * Sends hostile definitions, paths and images to a real host. Each is refused with its field, or is read back
 * as it was sent. Nothing else changes, and the daemon continues to run.
 * @param texts how many texts go into definitions
 */
export async function tryHostileHost(t: Deno.TestContext, texts: number): Promise<void> {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  for (const path of UNTOUCHED) await host.exec(["tee", path], { stdin: "precious" });
  await using daemon = await LabDaemon.start(host, { args: ["--log-level", "warn"] });
  const { pid } = daemon.process;
  const create = async (vmdef: Vmdef) => await daemon.json<string>("POST", "/vms", { vmdef, host: "" });
  const refuse = async (def: Vmdef): Promise<readonly FieldIssue[]> => {
    try {
      await create(def);
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      return error.issues.map(({ field, message }) => ({ field: field.replace(/^vmdef\./, ""), message }));
    }
    throw new Error(`It was accepted: ${JSON.stringify(def)}`);
  };
  const fieldsOf = async (def: Vmdef) => [...new Set((await refuse(def)).map(({ field }) => field))];
  const files = async () => await find(host, "/vms/ds", "-not", "-path", "*/.virtxd*");

  await t.step(`${texts} texts in definitions`, async () => {
    const { refused, kept } = await tryHostileDefinitions({
      disk: NEW_DISK,
      refuse: fieldsOf,
      make: async (sent) => {
        const uuid = await create(sent);
        const { def } = await daemon.json<Vm>("GET", `/vms/${uuid}`);
        const xml = await host.exec(["virsh", "dumpxml", "--inactive", uuid]);
        await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
        return { def, xml };
      },
    }, texts);
    assert.ok(refused > 0 && kept > 0, `${refused} refused, ${kept} kept`);
  });
  await t.step(`${HOSTILE_PATHS.length} paths, and those that symbolic links make`, async () => {
    await host.exec(["ln", "-s", "/etc", "/vms/ds/link"]);
    await host.exec(["ln", "-s", "/vms/other", "/vms/ds/link.raw"]);
    await host.exec(["ln", "-s", "/dev/zero", "/vms/ds/zero.raw"]);
    const before = await files();
    const links = ["/vms/ds/link/a.raw", "/vms/ds/link/../a.raw", "/vms/ds/link.raw", "/vms/ds/zero.raw"];
    for (const path of [...HOSTILE_PATHS, ...links]) {
      for (const fields of [NEW_DISK, {}]) {
        const def = { ...SMALL_VMDEF, osdisk: disk(path, fields) };
        assert.deepEqual(await fieldsOf(def), ["osdisk.path"], path);
      }
    }
    assert.equal(await files(), before);
  });
  await t.step(`${FORGERIES.length} images`, async () => {
    await forgeImages(host);
    const before = await files();
    for (const [at, { what, reason }] of FORGERIES.entries()) {
      const def = { ...SMALL_VMDEF, osdisk: disk(`/vms/ds/forged${at}.qcow2`) };
      const issues = await refuse(def);
      assert.deepEqual(issues.map(({ field }) => field), ["osdisk.path"], what);
      assert.match(issues[0]?.message ?? "", reason);
    }
    assert.equal(await files(), before);
  });
  await t.step("nothing has changed, and the daemon goes on", async () => {
    for (const path of UNTOUCHED) assert.equal(await host.exec(["cat", path]), "precious", path);
    assert.equal((await host.exec(["virsh", "list", "--all", "--name"])).trim(), "");
    assert.equal(daemon.process.pid, pid);
    await daemon.ready();
    const errors = daemon.process.output.split("\n").filter((line) => line.includes('"level":"error"'));
    assert.deepEqual(errors, []);
  });
}

/** Makes /vms/ds/forged0.qcow2 and so on. */
async function forgeImages(host: LabHost): Promise<void> {
  await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", "/vms/ds/valid.qcow2", "64M"]);
  const directory = await host.path("/vms/ds");
  const valid = await Deno.readFile(`${directory}/valid.qcow2`);
  for (const [number, { at, bytes }] of FORGERIES.entries()) {
    const forged = valid.slice();
    forged.set(bytes, at);
    await Deno.writeFile(`${directory}/forged${number}.qcow2`, forged);
  }
}
