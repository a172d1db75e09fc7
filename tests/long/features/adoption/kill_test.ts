// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { Victim } from "../../../lab/support/victim.ts";
import { IMAGES, OldHost, POOL } from "../../../lab/support/old_host.ts";

const ADOPT = `virtx storage adopt ${IMAGES} --yes`;
const UNDO = `${ADOPT} --undo`;
const IMPORT = "virtx vm import old --yes";

/** Each kill, and whether the disk is adopted after it. */
type Kills = readonly (readonly [command: string, point: string, isAdopted: boolean])[];

const WHILE_OFF: Kills = [
  [IMPORT, "adoption.linked", false],
  [IMPORT, "update.registered", false],
  [IMPORT, "update.released", true],
  [UNDO, "update.defined", true],
  [UNDO, "adoption.unlinked", false],
];
const WHILE_RUNNING: Kills = [
  [IMPORT, "update.defined", false],
  [IMPORT, "adoption.translated", true],
  [UNDO, "update.registered", true],
  [UNDO, "adoption.translated", false],
];

Deno.test("a killed adoption leaves each disk whole, with one name and its ID", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using victim = new Victim(lab.host(1));
  const old = new OldHost(lab.host(1));
  const kill = async (command: string, point: string): Promise<void> => {
    await victim.killAt(point, async ({ process }) => {
      // A waiting client would outlast the daemon.
      await old.sh(command === IMPORT ? `${command} --no-wait` : command);
      await process.status;
    });
    await victim.start();
  };
  await victim.start();
  await kill(ADOPT, "adoption.recorded");
  await old.sh(ADOPT);

  for (const [file, kills] of [["old", WHILE_OFF], ["old.qcow2", WHILE_RUNNING]] as const) {
    await old.define("old", file);
    if (kills === WHILE_RUNNING) await old.sh("virtx vm start old");
    const ids = await old.diskIds("old");
    for (const [command, point, isAdopted] of kills) {
      await t.step(`${file}: ${command} at ${point}`, async () => {
        await kill(command, point);
        await old.eventually("! virsh dumpxml old --inactive | grep virtxd-renaming");
        const path = isAdopted ? `${POOL}/old.qcow2` : `${IMAGES}/${file}`;
        assert.equal(await old.sh("ls"), `${isAdopted ? "old.qcow2" : file}\n`);
        await old.sh(`virtx vm get old | grep ${path}; grep "file='${path}'" /vms/xml/*/*.xml`);
        assert.deepEqual(await old.diskIds("old"), ids);
        if (isAdopted) await old.sh("virtx snapshot create old one; virtx snapshot delete old one --yes");
        await old.assertPattern("old", 1);
      });
    }
    await old.sh(
      `${kills === WHILE_RUNNING ? "virtx vm kill old --yes;" : ""} virtx vm delete old --yes; rm old*`,
    );
  }

  await kill(UNDO, "adoption.unmounted");
  await old.sh(`${UNDO}; test ! -e ${POOL}; test ! -e /etc/systemd/system/vms-ds-images.mount`);
  assert.doesNotMatch(await old.sh("virtx storage list"), /images/);
});
