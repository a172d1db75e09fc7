// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Standing } from "../../../../lib/cluster/members/members.ts";
import type { Member } from "../../../../lib/cluster/members/ports.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import type { Machine } from "../../../../lib/model/cluster/machine.ts";
import { machineRecords } from "../../../../lib/registry/machine_record.ts";
import { HostIdentity } from "../../../../lib/vm/ownership/host_identity.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const HOST = numberedUuid(1);
const ONE: Machine = { installation: "one", hardware: ["3c:ec:ef:00:00:01"] };
/** Has a copy of its disk. */
const OTHER: Machine = { installation: "one", hardware: ["3c:ec:ef:00:00:02"] };

/** Storage as a host finds it that looks whose UUID it has: with its own id. */
async function storage(): Promise<SharedStorage> {
  const shared = await SharedStorage.create();
  await Deno.mkdir(shared.at("/vms/.virtxd"));
  return shared;
}

/** One run of virtxd on a machine with the UUID. In reality, Serf would tell the others how to see it. */
function life(shared: SharedStorage, machine: Machine, name = "virt1") {
  const records = machineRecords({ tree: shared.tree, log: silentLogger });
  const serf = { standing: "nobody" as Standing, twin: undefined as Member | undefined };
  const cluster = {
    twin: () => Promise.resolve(serf.twin),
    get standing() {
      return serf.standing;
    },
    stand: (standing: Standing) => Promise.resolve(void (serf.standing = standing)),
  };
  return { serf, records, identity: new HostIdentity({ records, cluster, host: HOST, name, machine }) };
}

Deno.test("a UUID belongs to the first machine that comes by it, until its record is removed", async () => {
  await using shared = await storage();
  const one = life(shared, ONE);
  assert.equal(await one.identity.objection(), undefined);
  assert.equal(one.serf.standing, "host");

  const other = life(shared, OTHER, "virt9");
  const objection = await other.identity.objection() ?? "";
  assert.match(
    objection,
    /this machine has the same host UUID as "virt1": .*1\. The guests of "virt1" may be running/,
  );
  assert.match(objection, /host_uuid = "[0-9a-f-]{36}".* systemctl restart \$d virtxd$/);
  assert.equal(other.serf.standing, "twin");
  assert.equal(await other.identity.objection(), objection, "it says the same each time");

  const [, file = ""] = /Remove (\S+) if "virt1" is gone permanently/.exec(objection) ?? [];
  await Deno.remove(file);
  assert.equal(await other.identity.objection(), undefined);
  assert.equal(other.serf.standing, "host");
  assert.match(await one.identity.objection() ?? "", /as "virt9"/);
  assert.equal(one.serf.standing, "twin");
});

Deno.test("only one of two machines that claim a UUID at the same instant gets it", async () => {
  await using shared = await storage();
  const objections = await Promise.all(
    [ONE, OTHER].map((machine) => life(shared, machine).identity.objection()),
  );
  assert.equal(objections.filter((objection) => objection === undefined).length, 1);
});

Deno.test("a machine that is renamed, installed anew and given other hardware part by part stays the host", async () => {
  await using shared = await storage();
  const [a, b, c] = ["3c:ec:ef:00:00:0a", "3c:ec:ef:00:00:0b", "3c:ec:ef:00:00:0c"];
  const lives: [string, Machine][] = [
    ["virt1", { installation: "one", hardware: [a, b] }],
    ["web1", { installation: "two", hardware: [b, c] }],
    ["web1", { installation: "two", hardware: [] }], // its drivers are late
    ["web1", { installation: "three", hardware: [c] }],
  ];
  for (const [name, machine] of lives) {
    const { identity, records } = life(shared, machine, name);
    assert.equal(await identity.objection(), undefined);
    await identity.renew();
    assert.equal((await records.peek(HOST))?.name, name);
  }
});

const TWIN: Member = { name: "virt9", address: "10.0.0.9", port: 7946, status: "alive", tags: new Map() };

Deno.test("a machine gives way to one that is alive as this host, until that one is gone; it claims nothing meanwhile", async () => {
  await using shared = await storage();
  const { identity, serf, records } = life(shared, ONE);
  serf.twin = TWIN;
  assert.match(await identity.objection() ?? "", /as "virt9" at 10\.0\.0\.9/);
  assert.equal(serf.standing, "twin");
  assert.equal(await records.peek(HOST), undefined);
  serf.twin = undefined;
  assert.equal(await identity.objection(), undefined);
  assert.equal(serf.standing, "host");
});

Deno.test("a host goes on when a machine with its UUID appears; one that is another's by the record gives way", async () => {
  await using shared = await storage();
  const one = life(shared, ONE);
  const other = life(shared, OTHER, "virt9");
  for (const { serf } of [one, other]) Object.assign(serf, { twin: TWIN, standing: "host" });
  assert.equal(await one.identity.objection(), undefined);
  assert.match(await other.identity.objection() ?? "", /as "virt1"/);
  assert.deepEqual([one.serf.standing, other.serf.standing], ["host", "twin"]);
});

Deno.test("a record that cannot be read does not stop the host, which renews it, and lets no other machine become it", async () => {
  await using shared = await storage();
  const { identity, records, serf } = life(shared, ONE);
  await identity.objection();
  await Deno.writeTextFile(records.path(HOST), "{");
  const other = life(shared, OTHER);
  assert.match(await other.identity.objection() ?? "", /\/machines\/.*1\.json cannot be read: remove it if/);
  assert.equal(other.serf.standing, "nobody");
  assert.equal(serf.standing, "host");
  assert.equal(await identity.objection(), undefined);
  await identity.renew();
  assert.deepEqual((await records.peek(HOST))?.machine, ONE);
});
