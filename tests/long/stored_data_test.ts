// SPDX-License-Identifier: GPL-2.0-or-later
/** The stored data of older releases still opens. If not, fix the product, never the recordings. */
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { opensStoredData, requireListings } from "../lab/support/stored_data.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { recordedReleases, recording, RECORDINGS } from "../support/releases/recordings.ts";
import { clockAfter, shellWith, type StoredState, unpack } from "../support/releases/stored_state.ts";

const [FIRST_RELEASE = "", ...LATER_RELEASES] = recordedReleases();

// That release has no numbered format, certificates or leases. Its state.json says how it was made.
Deno.test(`what ${FIRST_RELEASE} has stored opens whole`, async (t) => {
  const state = recording<StoredState>("state.json", FIRST_RELEASE);
  await using lab = await TestLab.up({
    hosts: 1,
    uuids: [state.hostUuid],
    certified: false,
    prepare: (host) => unpack(host, `${RECORDINGS}/${FIRST_RELEASE}/state.tar.gz`),
  });
  const env = clockAfter(state.recordedAt);
  await using cluster = await LabCluster.start(lab, { env });
  const desk = await CliHost.set(cluster);
  const must = shellWith(desk, env);

  await t.step("definitions and operations read as they did", () => requireListings(must, state));

  // The record does not identify the file, and a path alone could be another VM's by now.
  await t.step("a deletion that was cut off is finished, and leaves the disk", async () => {
    await desk.shows("ls /vms/xml/*/.journal | wc -l", /^0$/m);
    await desk.shows("virtx vm list -o name | grep -c doomed", /^0$/m);
    await must("test -e $(cat doomed.path)");
  });

  await t.step("a VM that libvirt has lost returns from the registry", async () => {
    await must("virtx vm register $(cat unregistered.uuid) --host virt1 --yes && has unregistered 0 3");
    const readiness = await until("no VM to be missing", async () => {
      const answer = await (await cluster.daemon(1).fetch("/readyz")).json();
      return answer.degraded.length === 0 ? answer : undefined;
    }, 30_000);
    assert.deepEqual(readiness, { ready: true, degraded: [] });
  });

  await t.step("a VM starts with its UEFI variables", async () => {
    await must("virtx vm start efi");
    const xml = await must("virsh dumpxml $(virtx vm get efi -o template={uuid})");
    await must("virtx vm kill efi --yes");
    // The firmware takes seconds to fill a new file.
    const [, variables] = /<nvram.*>(\/.*)<\/nvram>/.exec(xml) ?? assert.fail(xml);
    await must(`tr -d '\\0' < ${variables} | grep -ac BootOrder`);
  });

  await t.step("VMs start, and their disks can be backed up and restored", async () => {
    await must("virtx vm start plain seeded && virtx vm backup plain && virtx vm kill plain seeded --yes");
    await must("virtx backup restore plain --name copy && has copy 0 1 && has copy 0 2 2");
  });

  await t.step("a client's profile works", async () => {
    assert.match(await must("virtx vm list --profile lab"), /plain/);
  });
});

// CI opens the newest.
for (const release of LATER_RELEASES.slice(0, -1)) {
  Deno.test(`what ${release} has stored opens whole`, (t) => opensStoredData(t, release));
}
