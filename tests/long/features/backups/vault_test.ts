// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { until } from "../../../../scripts/lab/until.ts";
import {
  firmwareFiles,
  readFirmwareMarkers,
  writeFirmwareMarkers,
} from "../../../lab/support/firmware_markers.ts";
import { type Content, KnownVm } from "../../../lab/support/known_vm.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

const DAY_MS = 86_400_000;
/** What is killed on each day. The number of days is odd, so the last one has a marker of its own. */
const KILLS = IS_LONG
  ? ["source", "vault.copied", undefined, "vault.finished", "vault.arrived", undefined, "source"]
  : ["source", "vault.finished", "vault.arrived"];
const LAST_DAY = KILLS.length - 1;
/** More empty backups than the vault keeps days. */
const FLOOD = IS_LONG ? 100 : 8;
/** Each backup takes seconds on a busy machine. */
const FLOOD_MS = 1_200_000;
const PULL = "virtx vault pull berlin";

Deno.test("a vault restores each day after its source has done its worst", async (t) => {
  await using sites = await TwoSites.up();
  const step = dependentSteps(t);
  const source = sites.desk(1);
  const vault = sites.desk(2);
  const more = "--firmware uefi --tpm";
  const vm = await KnownVm.start(sites.hosts, seededRandom(1), "/vms/ds/web", { second: "b.qcow2", more });
  const firmware = firmwareFiles(await source.must(`virsh dumpxml ${vm.uuid}`));
  const days: { name: string; content: Content; marker: string }[] = [];
  const held = async (): Promise<readonly { name: string; doubt: string | null }[]> =>
    JSON.parse(await vault.must("virtx backup list web -o json"));
  await pairVault(sites, { flags: `--keep-daily ${KILLS.length} --bandwidth 1MiB` });

  await step("daily backups arrive, although both sides are killed", async () => {
    let marker = "";
    for (const [day, kill] of KILLS.entries()) {
      if (day > 0) await sites.shiftClock(2, day * DAY_MS);
      // On the other days the guest has kept running, so the backup is an increment.
      if (day % 2 === 0) {
        marker = `day${day}`;
        await vm.must("vm kill --yes");
        await writeFirmwareMarkers(source.host, firmware, { variables: marker, tpm: marker });
      }
      await vm.must(day % 2 === 0 ? "vm start" : "vm resume");
      await vm.write(day === 0 ? 40 : 4);
      const [{ backup: name }] = JSON.parse(await vm.must("vm backup -o json"));
      await vm.must("vm pause"); // its firmware would only burn CPU time
      days.push({ name, content: vm.content, marker });
      if (kill === "source") {
        const pulling = awaitedLater(vault.sh(PULL));
        await vault.shows(`ls /vms/ds/.virtxd/backups/${vm.uuid}`, new RegExp(`pulling-|${name}`));
        await (await sites.withoutDaemon(1))[Symbol.asyncDispose]();
        await pulling;
      } else if (kill) await sites.killAt(2, kill, () => vault.sh(PULL));
      await vault.must(PULL);
      assert.deepEqual((await held()).map(({ name }) => name), days.map(({ name }) => name));
    }
  });

  await step("the vault follows a rotation of the source's CA", async () => {
    const trusted = "grep -rho BEGIN /vms/.virtxd/vaults | wc -l";
    const before = await vault.must(trusted);
    await source.must("virtx cluster recertify");
    await vault.shows(
      `${PULL} > /dev/null && [ "$(${trusted})" != '${before.trim()}' ] && echo learned`,
      /learned/,
    );
    await source.must("virtx cluster recertify --now");
    const cas = async () =>
      (await (await sites.hosts.daemon(1).fetch("/cluster/authority")).text()).match(/BEGIN/g);
    await until("the old CA to be dropped", async () => (await cas())?.length === 1 || undefined, 120_000);
    await vault.must(PULL);
  });

  await step(
    "the source deletes all, moves its clock by a year, and makes many empty backups",
    async () => {
      await source.must("virtx vm kill web --yes && virtx backup delete web --all --yes");
      await sites.shiftClock(1, 365 * DAY_MS);
      for (const disk of await vm.tops()) await source.must(`qemu-io -c 'write -z 0 2M' ${disk}`);
      for (let round = 0; round < FLOOD; round++) {
        await sites.hosts.daemon(1).json(
          "POST",
          `/vms/${vm.uuid}/backups`,
          {},
        );
      }
      const renewed = new RegExp(`listener has a new certificate.*${source.host.address}:8080`);
      const isRenewed = () => renewed.test(sites.hosts.daemon(1).process.output) || undefined;
      await until("the source to serve a new certificate", isRenewed, 120_000);
      await sites.shiftClock(2, 8 * DAY_MS);
      await vault.must("virtx vault update berlin --bandwidth 0");
      // The source has renewed its certificate by its own clock, so it falls silent until that is reset.
      assert.match((await vault.sh(PULL)).stderr, /its certificate is not trusted/);
      assert.equal((await held()).length, KILLS.length);
      await sites.shiftClock(1, 0);
      const hasPulled = async () =>
        new RegExp(`\\b${FLOOD} backups pulled`).test((await vault.sh(`${PULL} 2>&1`, FLOOD_MS)).stdout) ||
        undefined;
      await until("the empty backups to be pulled", hasPulled, FLOOD_MS);
      await sites.shiftClock(2, 20 * DAY_MS);
      assert.doesNotMatch(await vault.must(PULL), /pruned/);
      const all = await held();
      assert.deepEqual(
        [all.length, all.filter(({ doubt }) => !doubt).map(({ name }) => name)],
        [KILLS.length + FLOOD, days.map(({ name }) => name)],
      );
      await vault.shows("virtx problem list -o json", /vault_backups_suspect[^]*erased or replaced/);
    },
  );

  await step("each day is restored exactly, with its UEFI variables and TPM state", async () => {
    vm.at = 2;
    for (const [day, { name, content, marker }] of days.entries()) {
      // Without a name, the choice is the latest from before the attack.
      await vault.must(`virtx backup restore web ${day === LAST_DAY ? "" : name} --yes`);
      await vm.check(`day ${day}`, content);
      assert.deepEqual(await readFirmwareMarkers(vault.host, firmware), { variables: marker, tpm: marker });
      await vault.must("virtx vm delete web --storage --now --yes");
    }
  });

  await step("a rebuilt cluster pulls the VM back, and the vault goes on with it", async () => {
    await sites.shiftClock(1, 20 * DAY_MS);
    await source.must("virtx backup delete web --all --yes; virtx vm delete web --storage --now --yes");
    await source.must("virtx vault delete vault2 --yes");
    await pairVault(sites, { vault: 1, name: "cellar" });
    assert.match(await source.must("virtx vault pull cellar --latest"), /1 backup pulled/);
    await source.must("virtx backup restore web --yes && virtx vault delete cellar --yes");
    vm.at = 1;
    await vm.check("back at the source", days[LAST_DAY]?.content);
    const marker = `day${LAST_DAY}`;
    assert.deepEqual(await readFirmwareMarkers(source.host, firmware), { variables: marker, tpm: marker });
    await vault.must("virtx vault delete vault1 --yes");
    await pairVault(sites);
    assert.equal((await held()).length, KILLS.length + FLOOD);
  });
});
