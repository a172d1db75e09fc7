// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Canaries } from "../lab/support/canaries.ts";
import { type CliHost, DESK } from "../lab/support/cli_host.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { seededRandom } from "../support/virtual_time.ts";

const CANARY = "join-token-canary";
const HARDWARE = "--memory 64MiB --disk name=root,size=8MiB --disk name=data,size=8MiB,keep=yes";

Deno.test("user-data and kept disks, with snapshots, backups and a replica", async (t) => {
  await using sites = await TwoSites.up();
  const here = sites.desk(1);
  const there = sites.desk(2);
  const canaries = new Canaries();
  canaries.add("the user-data", CANARY, /\/seed.iso$|\/user-data$/);
  // Nearly as large as it may be, and incompressible.
  const random = seededRandom(1);
  const padding = Uint8Array.from({ length: 49_000 }, () => random() * 256).toBase64();
  await here.host.exec(["tee", `${DESK}/user-data`], {
    stdin: `#cloud-config\nruncmd: [${CANARY}]\n# ${padding}\n`,
  });
  const boots = (desk: CliHost, vm: string): Promise<string> =>
    desk.must(
      `seed=/vms/ds/ci/$(virtx vm get ${vm} -o 'template={uuid}')/seed.iso && rm -f $seed && ` +
        `virtx vm start ${vm} && virtx vm kill ${vm} --yes && grep -q 'join-token-c[a]nary' $seed`,
    );
  await here.must(`virtx vm create node ${HARDWARE} --user me --user-data user-data`);

  await t.step("a revert of the definition and a backup bring the document back", async () => {
    await here.must("virtx snapshot create node first && virtx vm backup node");
    await here.must("virtx vm update node --user-data none");
    await here.must("virtx snapshot revert node first --definition --no-start --yes");
    await boots(here, "node");
    await here.must("virtx backup restore node --name copy");
    await boots(here, "copy");
    await here.must("virtx backup restore node --yes");
    assert.match(await here.must("virtx vm export node"), /keep: true/);
    await here.must("virtx vm export-ova copy /vms/ds/copy.ova && ! grep -qE 'user.data' /vms/ds/copy.ova");
  });

  await t.step("both move to a cluster with other keys, and leave no disk behind", async () => {
    await here.must("virtx vm replicate node --to b --every 1d && virtx replica sync node");
    await there.must("! grep -rq '>H4sI' /vms");
    await here.must("virtx vm switchover node --yes");
    await boots(there, "node");
    assert.match(await there.must("virtx vm export node"), /keep: true/);
    assert.equal(await here.must("virtx storage kept -o name"), "");
    for (const desk of [here, there]) {
      await desk.must("! grep -rq '>H4sI' /vms /etc/libvirt");
      assert.deepEqual(await canaries.inFiles(desk.host), []);
    }
  });

  await t.step("the successor of a VM with snapshots gets the latest data, despite a crash", async () => {
    const create = `virtx vm create db ${HARDWARE} --tpm`;
    await here.must(`${create.replace(",keep=yes", "")} --start && virtx snapshot create db one`);
    await here.must("virtx vm update db --disk name=data,keep=yes && virtx vm backup db");
    await here.must("virtx snapshot create db two && virtx vm kill db --yes");
    await here.must(
      `top=$(virsh domblklist $(virtx vm get db -o 'template={uuid}') | awk '/disk1/ {print $2}') && ` +
        "qemu-io -c 'write -P 7 0 1M' $top",
    );
    await sites.refuses(1, "virtx vm delete db --yes", /disk0.qcow2" would stay without its latest data/);
    const deletion = "virtx vm delete db --storage --now";
    assert.match(await here.must(`${deletion} --dry-run 2>&1`), /permanently: one.* two/);
    await sites.killAt(1, "delete.kept", () => here.sh(`${deletion} --yes`));
    await here.shows("virtx storage kept", /db +data +8/);
    await here.shows(`${create} --dry-run >/dev/null && echo fits`, /fits/);
    await here.must(`${create} && qemu-io -r -c 'read -P 7 0 1M' /vms/ds/db/disk1.qcow2`);
    assert.match(await here.must("virtx vm export db"), /db\/disk1.qcow2/);
    await here.must("virtx vm start db && virtx vm backup db && virtx snapshot create db three");
  });
});
