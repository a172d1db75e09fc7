// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Question, Told } from "../../../lib/iscsi/initiator.ts";
import { devicePattern } from "../../../lib/model/storage/device_pattern.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { IscsiSurvey } from "../../../lib/storage/drivers/iscsi/iscsi_survey.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

const TARGET = "iqn.2026-01.test:disks";
const PATH = `iscsi://san/${TARGET}/1`;
const NAME = "600a098038303053453f463045727a4f";

/** A portal with one LUN, which counts the logins. */
class Portal {
  logins = 0;
  isAway = false;
  identity = `naa.${NAME}`;

  ask({ target }: Question): Promise<Told> {
    this.logins++;
    if (this.isAway) return Promise.reject(new VirtxError("storage_unavailable", "it is away"));
    const luns = [{ lun: 1, identity: this.identity, bytes: 8 << 20 }];
    return Promise.resolve(target === undefined ? { targets: [TARGET], luns: [] } : { targets: [], luns });
  }
}

Deno.test("a host connects only to allowed portals, whichever LUNs are allowed", async () => {
  await using shared = await SharedStorage.create();
  const initiator = new Portal();
  const storage = shared.storage({ initiator });
  storage.devices.allowed.follow(["*", "iscsi://san:3261", "iscsi://san.example/*/*"]);
  await assert.rejects(storage.disks.identify(PATH), {
    kind: "denied",
    message: /storage allow iscsi:\/\/san$/,
  });
  assert.equal(initiator.logins, 0);
  storage.devices.allowed.follow(["iscsi://san"]);
  await assert.rejects(storage.disks.identify(PATH), {
    kind: "denied",
    message: new RegExp(`allow ${NAME}$`),
  });
  for (const patterns of [["iscsi://san", "600a*"], ["iscsi://san/*/*"]]) {
    storage.devices.allowed.follow(patterns);
    assert.deepEqual(await storage.disks.identify(PATH), { identity: `naa.${NAME}`, sizeMiB: 8 });
  }
  assert.equal(storage.paths.worldWideName(PATH), NAME);
  initiator.identity = "";
  await assert.rejects(storage.disks.identify(PATH), /has no WWN/);
});

Deno.test("a pattern names one portal", () => {
  assert.equal(devicePattern("iscsi://SAN:3260/"), "iscsi://san");
  assert.equal(devicePattern("iscsi://[fd00::5]:3261/*/*"), "iscsi://[fd00::5]:3261/*/*");
  for (const text of ["iscsi://*", "iscsi://10.0.0.*/*/*", "iscsi://u%p@san", "iscsi://san/*", "iscsi://"]) {
    assert.equal(devicePattern(text), undefined, text);
  }
});

Deno.test("lists share one login for a while, and keep the LUNs of a portal that is away", async () => {
  await using shared = await SharedStorage.create();
  const initiator = new Portal();
  const storage = shared.storage({ initiator });
  let now = 0;
  const survey = new IscsiSurvey(storage.iscsi, () => now);
  const list = async () => (await survey.list([])).map(({ lun, fault }) => [lun?.name, fault?.health]);
  assert.deepEqual([await list(), initiator.logins], [[], 0]);
  storage.devices.allowed.follow(["iscsi://san"]);
  await storage.iscsi.look(PATH); // loads the modules, for which a list would not wait on a busy machine
  storage.iscsi.initiatorName = () => Promise.resolve("iqn.2026-01.test:host");
  assert.deepEqual(await list(), [[NAME, undefined]]);
  const { logins } = initiator;
  initiator.isAway = true;
  assert.deepEqual([await list(), initiator.logins], [[[NAME, undefined]], logins]);
  now += 6_000;
  assert.deepEqual(await list(), [[NAME, "silent"]]);
});
