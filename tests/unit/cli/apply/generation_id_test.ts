// SPDX-License-Identifier: GPL-2.0-or-later
/** The generation ID of Windows VMs, against the real daemon on libvirt's test driver. */
import assert from "node:assert/strict";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { isUuid } from "../../../../lib/model/uuid.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, vm } from "./support/applying.ts";

const WINDOWS_11 = "os: windows11\nfirmware: bios\ntpm: false";

Deno.test("the generation ID", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, converge } = applying(daemon);
  const exported = async (name: string) => JSON.parse((await virtx(`vm export ${name} -o json`)).stdout);
  const genidOf = async (name: string) => (await exported(name)).genid;

  await t.step("of a new Windows VM is generated, unless the file refuses it", async () => {
    await converge([
      vm("new", WINDOWS_11),
      vm("dc", "os: windows"),
      vm("bare", `${WINDOWS_11}\ngenid: none`),
    ]);
    await virtx("vm create flagged --os windows --memory 64MiB --disk size=1MiB");
    for (const name of ["new", "dc", "flagged"]) assert.ok(isUuid(await genidOf(name)), name);
    assert.equal(await genidOf("bare"), undefined);
  });

  await t.step("is not added to an existing VM by a file, its preset or its export", async () => {
    await virtx("preset set win --os windows11 --firmware bios");
    const files = [
      vm("bare", WINDOWS_11),
      vm("bare", "preset: win\ntpm: false"),
      JSON.stringify(await exported("bare")),
    ];
    for (const file of files) assert.equal(await converge([file]), "");
  });

  await t.step("is added to Windows VMs by vm modernize, and stays until a file says none", async () => {
    await converge([vm("server", "os: windows\ngenid: none"), vm("other")]);
    const files = [JSON.stringify(await exported("bare")) + "\n", vm("server", "os: windows"), vm("other")];
    await virtx("vm modernize bare server other");
    const genid = await genidOf("server");
    assert.ok(isUuid(genid) && isUuid(await genidOf("bare")));
    assert.equal(await genidOf("other"), undefined);
    assert.equal(await converge(files), "");
    await converge([vm("server", "os: windows\ndescription: changed")]);
    assert.equal(await genidOf("server"), genid);
    await converge([vm("server", "os: windows\ngenid: none")]);
    assert.equal(await genidOf("server"), undefined);
  });

  await t.step("of another system goes with its line in the file", async () => {
    await converge([vm("other", "genid: auto")]);
    assert.equal(await converge([vm("other")]), "update vm/other");
    assert.equal(await genidOf("other"), undefined);
  });

  await t.step("of a Windows VM survives an update by the API that leaves it out", async () => {
    using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
    const uuid = (await virtx("vm get new -o template={uuid}")).stdout.trim();
    const { genid, ...rest } = readDefinition(await exported("new"), "");
    const update = async (vmdef: object) => {
      const answer = await fetch(`http://localhost/vms/${uuid}`, {
        client,
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ vmdef }),
      });
      assert.ok(answer.ok, await answer.text());
      return await genidOf("new");
    };
    assert.equal(await update(rest), genid);
    assert.equal(await update({ ...rest, genid: "" }), undefined);
    assert.equal(await update(rest), undefined);
  });
});
