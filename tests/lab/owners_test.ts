// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { Vmdef } from "../../lib/model/vm.ts";
import { find, imagesOf } from "../../scripts/lab/images.ts";
import { until } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { ageRecords } from "./support/age_records.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";
import { HALTABLE, haltAt } from "./support/victim.ts";

const MADE = { man: 1, prov: 1, size: 8 } as const;
const ROUNDS = 20;

function vmdef(path: string, but: { man: 1; prov?: 1; size?: number } = MADE): Vmdef {
  return { ...SMALL_VMDEF, name: "own1", osdisk: disk(path, but) };
}

/** The files below /vms/ds that are not in the trash, with their inodes. */
async function images(cluster: LabCluster): Promise<Map<string, string>> {
  const printed = await imagesOf(cluster.host(1), "%p %i\\n");
  const lines = printed.split("\n").filter(Boolean);
  return new Map(lines.map((line) => line.split(" ")).map(([path = "", inode = ""]) => [path, inode]));
}

async function journals(cluster: LabCluster): Promise<string> {
  return (await find(cluster.host(1), "/vms/xml", "-path", "*/.journal/*.json")).trim();
}

function isConflict(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.kind === "conflict";
}

Deno.test("only one of two hosts has a VM, or a disk", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  await t.step(
    "exactly one of two hosts that want a disk at the same instant gets it, and the other leaves nothing behind",
    () => getsTheDisk(cluster),
  );
  await t.step(
    "a host that finishes a deletion late deletes nothing that another host's VM has by then",
    () => deletesNothingLate(cluster),
  );
  await t.step(
    "a VM that two hosts have defined is reported by both until that is settled",
    () => isReportedIfTwice(cluster),
  );
  await t.step(
    "a VM is registered on one host only: not on two at the same instant, and not while another has it",
    () => isRegisteredOnce(cluster),
  );
});

/** Of two hosts that want one disk at the same instant exactly one gets it; nothing is left of the other. */
async function getsTheDisk(cluster: LabCluster): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    const path = `/vms/ds/round${round}/os.qcow2`;
    const exists = round % 2 === 1; // the file is made by hand before, and is to be used as it is
    if (exists) {
      await cluster.host(1).exec(["mkdir", `/vms/ds/round${round}`]);
      await cluster.host(1).exec(["qemu-img", "create", "-q", "-f", "qcow2", path, "8M"]);
    }
    const wanted = vmdef(path, exists ? { man: 1 } : MADE);
    const answers = await Promise.allSettled(
      cluster.numbers.map((n) =>
        cluster.daemon(n).json<string>("POST", "/vms", {
          vmdef: { ...wanted, name: `own${n}` },
          host: cluster.uuid(n),
        })
      ),
    );
    const made = answers.flatMap((answer) => answer.status === "fulfilled" ? [answer.value] : []);
    const refused = answers.flatMap((answer) => answer.status === "rejected" ? [answer.reason] : []);
    assert.equal(made.length, 1, `round ${round}: ${refused.map(String).join("; ")}`);
    assert.ok(isConflict(refused[0]) || /already exists/.test(String(refused[0])), String(refused[0]));
    assert.deepEqual([...(await images(cluster)).keys()], [path]);
    assert.equal(await journals(cluster), "");
    const winner = 1 + answers.findIndex(({ status }) => status === "fulfilled");
    await cluster.daemon(winner).json("DELETE", `/vms/${made[0]}`, { deletestorage: true });
    assert.deepEqual([...(await images(cluster)).keys()], []);
  }
}

/** A host that finishes a deletion late deletes nothing that another host's VM has by then. */
async function deletesNothingLate(cluster: LabCluster): Promise<void> {
  const path = "/vms/ds/own1.qcow2";
  const [one, two] = [cluster.daemon(1), cluster.daemon(2)];
  const old = await one.json<string>("POST", "/vms", { vmdef: vmdef(path), host: cluster.uuid(1) });
  await haltAt(cluster.host(1), "delete.deleted");
  const request = one.json("DELETE", `/vms/${old}`, { deletestorage: true }).catch(() => {});
  await one.says("halted at a fault point");
  await cluster.killDaemon(1);
  await request;
  await haltAt(cluster.host(1), "");
  assert.deepEqual([...(await images(cluster)).keys()], []);

  const again = { vmdef: vmdef(path), host: cluster.uuid(2) };
  const create = "/vms?duplicate_name=allow"; // host 1 may not have told that the old one is gone
  await assert.rejects(two.json("POST", create, again), isConflict); // it may be that host 1 has only just taken it
  await ageRecords(cluster.host(1));
  const vm = await two.json<string>("POST", create, again);
  await two.json("POST", `/vms/${vm}/runstate/boot`, null);
  const before = await images(cluster);
  assert.deepEqual([...before.keys()], [path]);

  await cluster.startDaemon(1, HALTABLE);
  await cluster.daemon(1).says("keeping a disk that another VM has by now");
  assert.equal(await journals(cluster), "");
  assert.deepEqual(await images(cluster), before);
  await two.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  await two.json("DELETE", `/vms/${vm}`, { deletestorage: true });
  assert.deepEqual([...(await images(cluster)).keys()], []);
}

/** Copies a VM's registry file with its signature from the directory of one host to that of the other. */
async function copyToOther(cluster: LabCluster, vm: string, from: number): Promise<void> {
  const [source, target] = [from, 3 - from].map((n) => `/vms/xml/${cluster.uuid(n)}`);
  await cluster.host(from).exec(["install", "-D", "-m", "600", `${source}/${vm}.xml`, `${target}/${vm}.xml`]);
}

async function definedOn(cluster: LabCluster, vm: string): Promise<number[]> {
  const found = await Promise.all(cluster.numbers.map(async (n) => {
    const printed = await cluster.host(n).exec(["virsh", "list", "--all", "--uuid"]);
    return printed.includes(vm) ? [n] : [];
  }));
  return found.flat();
}

/** A VM is registered on one host only: not on two at the same instant, and not while another has it. */
async function isRegisteredOnce(cluster: LabCluster): Promise<void> {
  const one = cluster.daemon(1);
  const vm = await one.json<string>("POST", "/vms", {
    vmdef: { ...vmdef("/vms/ds/once.qcow2"), name: "once" },
    host: cluster.uuid(1),
  });
  const register = (n: number) =>
    cluster.daemon(n).json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(n) });

  await copyToOther(cluster, vm, 1);
  await assert.rejects(register(2), { kind: "conflict", message: /host virt1 has it, off/ });
  await cluster.host(1).exec(["rm", "-r", "/vms/.virtxd/vms"]); // as before there were records
  await assert.rejects(register(2), { kind: "conflict", message: /host virt1 has it, off/ });
  assert.deepEqual(await definedOn(cluster, vm), [1]);

  for (let round = 0; round < 5; round++) {
    await cluster.agreed(); // else a host might only hear of the last winner after the next one
    const [last = 0] = await definedOn(cluster, vm);
    await cluster.host(last).exec(["virsh", "undefine", vm]);
    await until("both daemons to know that nobody has the VM", async () => {
      const known = await Promise.all(cluster.numbers.map((n) => cluster.vm(n, vm)));
      // After half a minute it is listed as one that only the registry has.
      return known.every((entry) => (entry?.runstate ?? Runstate.none) === Runstate.none) || undefined;
    }, 90_000);
    await copyToOther(cluster, vm, last); // the latest file, because hosts refuse an older one
    await ageRecords(cluster.host(1));
    const answers = await Promise.allSettled(cluster.numbers.map(register));
    const won = answers.flatMap(({ status }, at) => status === "fulfilled" ? [at + 1] : []);
    assert.equal(
      won.length,
      1,
      answers.map((answer) => answer.status === "rejected" ? String(answer.reason) : "").join(),
    );
    assert.deepEqual(await definedOn(cluster, vm), won);
  }
}

/** A VM that two hosts have defined is reported by both until that is settled. */
async function isReportedIfTwice(cluster: LabCluster): Promise<void> {
  const [one, two] = [cluster.daemon(1), cluster.daemon(2)];
  const vm = await one.json<string>("POST", "/vms", {
    vmdef: { ...vmdef("/vms/ds/twice.qcow2"), name: "twice" },
    host: cluster.uuid(1),
  });
  const xml = await cluster.host(1).exec(["virsh", "dumpxml", "--inactive", vm]);
  await cluster.host(2).exec([
    "sh",
    "-c",
    `printf %s "$1" > /tmp/twin.xml && virsh define /tmp/twin.xml`,
    "sh",
    xml,
  ]);
  for (const daemon of [one, two]) {
    await until("both hosts to report it", async () => {
      const { degraded } = await daemon.json<{ degraded: string[] }>("GET", "/readyz");
      return degraded.some((reason) => reason.includes("is defined on hosts virt1 and virt2")) || undefined;
    }, 180_000);
  }
  await cluster.host(2).exec(["virsh", "undefine", vm]);
  await one.json("DELETE", `/vms/${vm}`, { deletestorage: true });
  assert.deepEqual([...(await images(cluster)).keys()], []);
}
