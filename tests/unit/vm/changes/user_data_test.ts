// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withCloudInstance } from "../../../../lib/domain_xml/copies/cloud_instance.ts";
import { showDomain } from "../../../../lib/domain_xml/show.ts";
import { withUserData } from "../../../../lib/domain_xml/user_data.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { planSeed } from "../../../../lib/vm/guest/seed_plan.ts";
import { userDataToBoot } from "../../../../lib/vm/changes/user_data.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const DEF = { ...SMALL_VMDEF, user_data: "hidden:1" };

Deno.test("user-data alone reaches the seed unchanged, and other user-data is another instance", async () => {
  const { files, instance } = await planSeed("a", DEF, undefined, [], undefined, [], "{}");
  assert.equal(files["user-data"], "{}");
  assert.match(files["meta-data"] ?? "", /local-hostname/);
  assert.equal((await planSeed("a", DEF, instance, [])).instance?.id, instance?.id);
  assert.notEqual(
    (await planSeed("a", { ...DEF, user_data: "hidden:2" }, instance, [])).instance?.id,
    instance?.id,
  );
});

Deno.test("a lost key keeps down only a guest that has yet to get its user-data", async () => {
  const lost = (): Promise<never> => Promise.reject(new VirtxError("conflict", "no key"));
  const fixture = await Deno.readTextFile(
    new URL("../../../fixtures/domain_xml/web-debian.xml", import.meta.url),
  );
  const xml = withUserData(fixture, { id: "hidden:1", content: "e30=" });
  const warnings: string[] = [];
  const boot = (xml: string): Promise<unknown> =>
    userDataToBoot(
      { seal: lost, unseal: lost },
      { uuid: "a", xml },
      { cloud_init: [] },
      { warn: (text) => void warnings.push(String(text)) },
    );
  await assert.rejects(boot(xml), /Cannot start .* with its user-data .*no key/);
  const { instance } = await planSeed("a", showDomain("a", xml).def, undefined, []);
  assert.ok(instance);
  assert.equal(await boot(withCloudInstance(xml, instance)), undefined);
  assert.match(warnings.join(), /starts without its user-data/);
});
