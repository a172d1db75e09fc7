// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger as log } from "../../../../lib/diagnostics/log.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { ImageReach } from "../../../../lib/storage/image_reach.ts";
import { regainImages } from "../../../../lib/vm/attach/regain_images.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

Deno.test("a guest gets back the images that it writes to and that root has, and no other file", {
  ignore: Deno.uid() !== 0,
}, async () => {
  await using shared = await SharedStorage.create();
  const reach = new ImageReach(new Tree(shared.at("/vms/ds"), shared.tree.files), () => false);
  const regain = (disks: Readonly<Record<string, string>>, relabel = "yes") => {
    const devices = Object.entries(disks)
      .map(([name, more]) => `<disk device='disk'><source file='/vms/ds/${name}'/>${more}</disk>`).join("");
    const xml = `<domain><name>a</name><devices>${devices}</devices><seclabel model='apparmor' relabel='yes'/>
      <seclabel model='dac' relabel='${relabel}'><imagelabel>+64055:+64056</imagelabel></seclabel></domain>`;
    const hypervisor = { liveXml: () => Promise.resolve(xml) };
    return regainImages({ hypervisor, storage: { reach }, log }, numberedUuid(1), "resume");
  };
  const names = ["ds/taken", "ds/read", "ds/others", "outside"];
  for (const name of names) await Deno.writeTextFile(shared.at(`/vms/${name}`), "", { mode: 0o600 });
  await Deno.chown(shared.at("/vms/ds/others"), 7, 7);
  await Deno.symlink("../outside", shared.at("/vms/ds/link"));
  const owners = () =>
    names.map((name) => Deno.statSync(shared.at(`/vms/${name}`))).map(({ uid, gid }) => `${uid}:${gid}`);

  await regain({ taken: "" }, "no");
  assert.equal(owners()[0], "0:0");
  await regain({ taken: "", read: "<readonly/>", others: "", missing: "" });
  await assert.rejects(regain({ link: "" }), { kind: "conflict" });
  assert.deepEqual(owners(), ["64055:64056", "0:0", "7:7", "0:0"]);
});
