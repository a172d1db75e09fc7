// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { checkScene } from "../../../support/cli_documents.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { KnownVm } from "../../support/known_vm.ts";
import { TwoSites } from "../../support/two_sites.ts";
import { pairVault } from "../../support/vault_sites.ts";

Deno.test("a vault keeps what the source deletes, and the source's report says so", async () => {
  await using sites = await TwoSites.up();
  const source = sites.desk(1);
  const vault = sites.desk(2);
  const json = (line: string) => vault.must(`virtx vault ${line} -o json`);
  const reported = async () => JSON.parse(await source.must("virtx report -o json")).vms[0];
  const vm = await KnownVm.start(sites.hosts, seededRandom(1), "/vms/ds/web", { second: "b.qcow2" });
  await vm.write(12);
  await source.must("virtx vm backup web && virtx backup protect web --note clean");
  assert.equal((await reported()).immutable.status, "none");

  await pairVault(sites);
  checkScene("vault update", await json("update berlin --keep-weekly 4"));
  checkScene("vault pull", await json("pull berlin"));
  const { newest, immutable } = await reported();
  assert.deepEqual([immutable.kind, immutable.place, immutable.taken], ["vault", "vault2", newest.taken]);

  await source.must("virtx backup unprotect web && virtx backup delete web --all --yes");
  await source.must("virtx vm kill web --yes && virtx vm delete web --yes && virtx vault list");
  await json("pull berlin");
  assert.match(JSON.parse(await json("vms berlin"))[0].alert, /no longer has any backup/);
  assert.match(await vault.must("virtx problem list -o json; true"), /vault_backups_suspect/);
  assert.match(await vault.must("virtx backup list"), /web \(from berlin\)/);

  await sites.refuses(2, "virtx backup restore web --live", /run twice.*pass --yes/s);
  await vault.must("virtx backup restore web --live --yes");
  vm.at = 2;
  await vm.untilRestored();
  await vm.check("restored in the vault");
  checkScene("vault accept", await json("accept berlin --yes"));
  await source.must("virtx vault delete vault2 --yes");
  await sites.refuses(2, "virtx vault pull berlin", /revoked/);
  await json("delete berlin --yes");
});
