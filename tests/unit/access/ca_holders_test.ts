// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { CLUSTER, securedHost } from "../pki/support/credentials.ts";
import { type CaHost, CaHosts } from "./support/ca_hosts.ts";

const DAY_MS = 86_400_000;

async function withKey(all: CaHosts): Promise<string> {
  const names = await Promise.all(all.hosts.map(async ({ name, file }) => await file.read() ? [name] : []));
  return names.flat().join(" ");
}

async function token({ access }: CaHost, name: string): Promise<string> {
  return (await access.createToken({ name, role: "admin", expires: Date.now() + DAY_MS, by: "ada" })).text;
}

function renew({ ca, credentials, all }: CaHost, { uuid: host }: CaHost, now = Date.now()): Promise<unknown> {
  const certify = async () => (await securedHost({ authority: all.authority, host, now })).credentials;
  return ca.renewing(host, () => credentials.isOut(host), certify);
}

const codes = (host: CaHost) => host.status().problems.map(({ code }) => code);

Deno.test("a new cluster gets three holders, and an existing one only when asked", async () => {
  for (const isNew of [true, false]) {
    await using all = await CaHosts.create(4, async ({ file }) => {
      if (isNew) await Deno.writeTextFile(file.claimPath, "");
    });
    await all.host(1).holders.fill();
    await all.follow();
    if (!isNew) {
      assert.equal(await withKey(all), "virt1");
      assert.match(all.host(4).status().problems[0]?.remedy ?? "", /virtx ca set --auto/);
      await all.host(1).holders.choose("auto");
    }
    assert.equal(await withKey(all), "virt1 virt2 virt3");
    await assert.rejects(all.host(2).ca.keyFor(all.host(4).uuid, all.authority.certificate), {
      code: "denied",
    });
  }
});

Deno.test("changes of access go to a holder with the newest release", async () => {
  await using all = await CaHosts.shared(4);
  all.host(1).version = "0.7.0";
  assert.equal(all.host(4).signers.any(), all.host(2).uuid);
  all.host(2).isUp = false;
  all.host(3).isUp = false;
  assert.equal(all.host(4).signers.any(), all.host(1).uuid);
});

Deno.test("a dead holder is replaced once it is removed, and deletes its key if it returns", async () => {
  await using all = await CaHosts.shared(4);
  const [dead, two] = [all.host(1), all.host(2)];
  dead.isUp = false;
  assert.deepEqual(
    [two.signers.leads, all.host(3).signers.leads, all.host(4).signers.any()],
    [true, false, two.uuid],
  );
  await two.holders.fill();
  assert.equal(two.ca.state?.holders.length, 3);
  await two.access.revokeHost(dead.uuid);
  assert.ok(two.ca.state?.exposed);
  await two.holders.fill();

  // It has not read the list since.
  await assert.rejects(token(dead, "late"), /no longer holds/);
  await assert.rejects(renew(dead, dead), { code: "denied" });
  await assert.rejects(two.ca.keyFor(dead.uuid, all.authority.certificate), { code: "denied" });
  await dead.start();
  await all.follow();
  assert.equal(await withKey(all), "virt2 virt3 virt4");
});

Deno.test("holders that write at once lose no revocation and raise no alarm", async () => {
  await using all = await CaHosts.shared(4);
  await Promise.all(
    all.hosts.slice(0, 3).map(async (host) => {
      for (let n = 0; n < 4; n++) {
        await token(host, `${host.name}-${n}`);
        if (n > 0) await host.access.revokeToken(`${host.name}-${n}`);
        await host.access.refresh();
        assert.deepEqual(host.health.conditions, []);
      }
    }),
  );
  await all.host(4).follow();
  assert.deepEqual(all.host(4).access.tokens.map(({ name }) => name).sort(), [
    "virt1-0",
    "virt2-0",
    "virt3-0",
  ]);
});

Deno.test("a slow holder does not hide a revocation by one that then dies", async () => {
  await using all = await CaHosts.shared(4);
  const stolen = await token(all.host(1), "stolen");
  let files = 0;
  all.host(1).fault = async (point) => {
    if (point === "access.written" && ++files === 2) await all.host(2).access.revokeToken("stolen");
  };
  await token(all.host(1), "slow");
  await all.host(4).follow();
  assert.equal(all.host(4).access.userOf(stolen), undefined);
  assert.equal(all.host(4).access.tokens.length, 1);
});

Deno.test("another holder publishes a revocation whose writer died half-way", async () => {
  await using all = await CaHosts.shared(4);
  await token(all.host(1), "stolen");
  all.host(1).fault = (point) => {
    if (point === "access.named") throw new Error("power failure");
  };
  await assert.rejects(all.host(1).access.revokeToken("stolen"));
  all.host(1).isUp = false;
  await all.follow();
  assert.deepEqual(all.host(4).access.tokens, []);
});

Deno.test("a holder with an old list neither renews a removed host nor shortens its revocation", async () => {
  await using all = await CaHosts.shared(4);
  const { uuid } = all.host(4);
  await all.host(1).access.revokeHost(uuid, all.now);
  await assert.rejects(renew(all.host(2), all.host(4)), { code: "denied" });
  await all.host(3).access.revokeHost(uuid, all.now - DAY_MS);
  assert.equal(all.host(3).credentials.removed.get(uuid), all.now);
});

Deno.test("a removal covers a certificate from a holder whose clock is ahead", async () => {
  await using all = await CaHosts.shared(4);
  await renew(all.host(2), all.host(4), all.now + 61_000);
  await all.host(1).access.revokeHost(all.host(4).uuid);
  await all.follow();
  assert.ok(all.host(3).credentials.isRevoked({ host: all.host(4).uuid, issued: all.now + 60_000 }));
});

Deno.test("a holder without the storage renews nothing", async () => {
  await using all = await CaHosts.shared(2);
  await Deno.rename(all.dir.at("vms"), all.dir.at("away"));
  await Deno.writeTextFile(all.dir.at("vms"), "");
  await assert.rejects(renew(all.host(1), all.host(1)), /Cannot read the access list/);
});

Deno.test("holders are dropped only once the chosen ones have the key", async () => {
  await using all = await CaHosts.create(3);
  const [one, two, three] = [all.host(1), all.host(2), all.host(3)];
  three.canHold = false;
  await assert.rejects(one.holders.choose([three.uuid]), /virt3 is not secured/);
  three.isTooOld = true;
  await assert.rejects(one.holders.choose([three.uuid]), /virt3 has to be upgraded/);
  three.isTooOld = false;
  three.isUp = false;
  await assert.rejects(one.holders.choose([three.uuid]), /virt3 is down/);
  await one.holders.choose([two.uuid], { isDryRun: true });
  assert.deepEqual(one.ca.state?.holders, [one.uuid]);

  all.pause = () => Promise.resolve();
  await assert.rejects(one.holders.choose([two.uuid]), { code: "timeout" });
  assert.deepEqual(one.status().holders.map(({ state }) => state), ["ready", "pending"]);
  all.pause = () => all.follow();
  await one.holders.choose([two.uuid]);
  await all.follow();
  assert.equal(await withKey(all), "virt2");
  assert.ok(two.ca.state?.exposed);

  // As virtxd init --restore does.
  await one.file.write(all.authority);
  await Deno.writeTextFile(one.file.claimPath, "");
  await one.follow();
  assert.deepEqual(one.ca.state?.holders, [two.uuid, one.uuid]);
});

Deno.test("two holders that drop each other at once leave one with the key", async () => {
  const drops: ((by: CaHost, other: CaHost) => Promise<void>)[] = [
    (by, other) => by.holders.retire(other.uuid),
    (by, other) => by.access.revokeHost(other.uuid),
    (by) => by.holders.choose([by.uuid]),
  ];
  for (const drop of drops) {
    await using all = await CaHosts.shared(2);
    await Promise.allSettled([drop(all.host(1), all.host(2)), drop(all.host(2), all.host(1))]);
    await all.follow();
    await all.hosts.find(({ isSigner }) => isSigner)?.holders.fill();
    await all.follow();
    assert.match(await withKey(all), /^virt\d$/);
  }
});

Deno.test("the holders list themselves again if the stored list names none", async () => {
  await using all = await CaHosts.shared(3);
  await all.host(3).access.list.change("Cannot write", (list) => ({ ...list, ca: undefined }));
  await all.host(1).follow();
  assert.equal(all.host(1).ca.state?.holders.length, 3);
});

Deno.test("any host tells of missing holders, backups and days", async () => {
  await using all = await CaHosts.shared(4);
  const [one, four] = [all.host(1), all.host(4)];
  assert.deepEqual(codes(four), ["cluster_backup_missing"]);
  await assert.rejects(one.holders.recordBackup("another"), { code: "conflict" });
  await one.holders.recordBackup(all.authority.certificate);
  await four.follow();
  assert.deepEqual(codes(four), []);
  const { certificate } = await foundAuthority(CLUSTER, all.now);
  await one.ca.change(
    "Cannot",
    (state) => ({ ...state, rotation: { next: { certificate, qemu: "" }, signsFrom: 0 } }),
  );
  await four.follow();
  for (const n of [1, 2, 3]) all.host(n).isUp = false;
  all.now += 3_600 * DAY_MS;
  assert.deepEqual(codes(four), ["ca_unavailable", "ca_expiring", "cluster_backup_outdated"]);
  await assert.rejects(token(four, "ci"), /virtxd init --restore/);
});

Deno.test("a host that has joined again stays a member while it is off and the holders restart", async () => {
  await using all = await CaHosts.create(2);
  const [one, two] = [all.host(1), all.host(2)];
  await one.access.revokeHost(two.uuid, all.now - DAY_MS);
  await one.ca.recordRejoined();
  assert.ok(one.credentials.isOut(two.uuid));
  one.credentials.meet(two.credentials.current);
  await one.ca.recordRejoined();
  await one.start();
  assert.ok(!one.credentials.isOut(two.uuid));
  await one.access.revokeHost(two.uuid);
  assert.ok(one.credentials.isOut(two.uuid));
});
