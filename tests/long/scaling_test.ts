// SPDX-License-Identifier: GPL-2.0-or-later
/** Continues tests/unit/api/scaling_test.ts with the routes that need two clusters or mounts of their own. */
import assert from "node:assert/strict";
import { AuthorityFile } from "../../lib/pki/authority_file.ts";
import { until } from "../../scripts/lab/until.ts";
import { addAbsentHosts } from "../support/absent_hosts.ts";
import { FEW_AND_MANY, needsLab, scanIn, uncalledRoutes } from "../support/scaling.ts";
import { tracedCalls } from "../support/traced.ts";
import { askAsHost } from "../lab/support/secured_hosts.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { pairVault } from "../lab/support/vault_sites.ts";
import { haltUefiGuests } from "./support/halted_firmware.ts";

const IMAGES = "/var/lib/libvirt/images";

/** Each has the site that runs it, and the error if it is only counted up to a refusal. */
const LINES: readonly (readonly [site: number, line: string, refusal?: RegExp])[] = [
  [2, "remote update a --quota 1GiB --accept-memory yes"],
  [1, "vm replicate web --to b --every 1d"],
  [1, "replica sync web"],
  [1, "replica verify web"],
  [1, "replica list"],
  [2, "replica list"],
  [1, "remote list"],
  // The guest has no agent.
  [2, "replica test web --deadline 1s", /agent/],
  [1, "vm switchover web --suspend --yes"],
  [1, "remote vms"],
  [1, "vm release web --yes", /still has it/],
  [2, "replica sync web"],
  [1, "replica promote web --no-start --yes"],
  [2, "replica failback web --yes"],
  [1, "remote update b --share viewer"],
  [2, "remote overview"],
  [2, "remote login a"],
  [1, "remote confirm-down b --yes", /answers/],
  [2, "remote fence a none --host virt1", /there is none/],
  [1, "replica delete web --yes"],
  [1, "remote delete b --yes"],
  [1, "vm backup saved"],
  [2, "vault pull berlin"],
  [2, "vault update berlin --quota 1GiB"],
  [1, "backup delete saved --all --yes"],
  [2, "vault pull berlin"],
  [2, "vault accept berlin --yes"],
  [2, "vault delete berlin --yes"],
  [1, `storage adopt ${IMAGES} --host virt1 --yes`],
  [1, `storage adopt ${IMAGES} --host virt1 --undo --yes`],
];

/** These take or delete disks, as in the unit test. */
const MAY_STAT = /^(vm switchover|replica (promote|failback)|storage adopt) /;

Deno.test("the routes of replication, vaults and adoption do not scan the VMs of other hosts", async () => {
  const absentHosts: string[][] = [];
  await using sites = await TwoSites.up(2, {
    async beforeStart(host) {
      const authority = await new AuthorityFile(`${host.disk}/var/lib/virtxd/pki`).read() ?? assert.fail();
      absentHosts.push(await addAbsentHosts(await host.path("/vms"), FEW_AND_MANY, authority));
    },
  });
  await haltUefiGuests(sites.lab.lab.hosts);
  const faults: string[] = [];
  let definitionsOpened = 0;
  /** Traces the daemons of both sites. */
  const count = async (line: string, work: () => Promise<unknown>): Promise<void> => {
    const [first, second] = sites.hosts.numbers.map((n) => sites.hosts.daemon(n).process.pid);
    let atSecond: string[] = [];
    const atFirst = await tracedCalls(first, async () => {
      atSecond = await tracedCalls(second, () => work().catch((error) => faults.push(`${line}: ${error}`)));
    });
    for (const [index, calls] of [atFirst, atSecond].entries()) {
      const scan = scanIn(calls, absentHosts[index] ?? assert.fail(), MAY_STAT.test(line));
      if (scan) faults.push(`${line}: ${scan} at site ${index + 1}`);
      definitionsOpened += calls.filter((call) => call.includes('.xml"')).length;
    }
  };
  const desk = sites.desk(1);
  const create =
    "virtx vm create -q --name web --memory 128MiB --firmware uefi --tpm --cpu-model maximum --disk size=1MiB";
  const uuid = (await desk.must(create)).trim();
  await desk.must(`mkdir -p ${IMAGES}; qemu-io -c 'write -P 1 0 64k' /vms/ds/web/disk0.qcow2`);
  await desk.must("virtx vm create -q --name saved --memory 64MiB --disk size=1MiB");
  await desk.must("qemu-io -c 'write -P 1 0 64k' /vms/ds/saved/disk0.qcow2");
  await desk.must("virtx vm start web && virtx vm kill web --yes");

  await count("pairing", async () => {
    await desk.must("virtx remote delete b --yes");
    await sites.desk(2).must("virtx remote delete a --yes");
    await desk.must((await sites.desk(2).must("virtx remote invite a")).trim().replace(" virt2 ", " b "));
    await pairVault(sites);
  });
  for (const [site, line, refusal] of LINES) {
    if (line.startsWith("vm switchover")) await desk.must("virtx vm start web");
    await count(
      line,
      () => refusal ? sites.refuses(site, `virtx ${line}`, refusal) : sites.desk(site).must(`virtx ${line}`),
    );
    if (line.startsWith("vm switchover")) {
      assert.deepEqual(faults, []);
      await sites.desk(2).must("virtx vm kill web --yes");
    }
    if (line === "remote login a") {
      // A host that does not hold the CA sends this to one that does.
      const { spec } = await sites.hosts.daemon(1).json<{ spec: { id: string } }>(
        "GET",
        "/objects/remotes/b",
      );
      const body = JSON.stringify({ remote: spec.id, person: "ann", role: "viewer" });
      await count(
        "visitors",
        () => askAsHost(desk.host, desk.host, { method: "POST", path: "/replication/visitors", body }),
      );
      // The host that a remote asks sends this to the one that has the visitor's browser session.
      const check = {
        method: "POST",
        path: "/replication/browser-sessions",
        body: JSON.stringify({ logins: [] }),
      };
      await count("sessions of visitors", () => askAsHost(desk.host, desk.host, check));
      // The visitor's home is asked on a timer, and only as long as the two clusters are paired.
      const isAsked = async () => {
        const metrics = await (await sites.hosts.daemon(2).fetch("/metrics")).text();
        return metrics.includes('operation="RemoteConfirmLogins"') || undefined;
      };
      await count("logins of visitors", () => until("the home to be asked about a login", isAsked, 120_000));
    }
    if (line !== "replica verify web") continue;
    // A host sends these to another host of its cluster that has the VM.
    for (const [path, body] of [["releases", { isDryRun: true }], ["last-cycles", { id: uuid }]] as const) {
      const request = { method: "POST", path: `/replication/${path}/${uuid}`, body: JSON.stringify(body) };
      await count(path, () => askAsHost(desk.host, desk.host, request));
    }
  }
  assert.ok(definitionsOpened > 0, "nothing was traced");

  const metrics = await Promise.all(
    sites.hosts.numbers.map(async (n) => (await sites.hosts.daemon(n).fetch("/metrics")).text()),
  );
  assert.deepEqual(
    [...faults, ...uncalledRoutes(metrics.join("\n"), needsLab).map((id) => `${id} has no line`)],
    [],
  );
});
